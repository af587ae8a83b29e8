"""The clients beside slow resolvers, gevent, freezegun and task queues."""

import json
import pickle
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from raftally import (
    Client,
    LimitExceeded,
    NotBilled,
    OutcomeUnknown,
    PeriodsExpired,
    RaftallyError,
    Refused,
    Unavailable,
)
from raftally.testing import Node

Resolvers = dict[str, Callable[[], object]]


@pytest.fixture
def resolved() -> Iterator[threading.Event]:
    event = threading.Event()
    yield event
    event.set()


@pytest.fixture
def resolvers(monkeypatch: pytest.MonkeyPatch) -> Resolvers:
    """Each name resolves when its function returns. The node listens only on the second address."""
    waits: Resolvers = {}
    resolve = socket.getaddrinfo

    def fake(host: str, *args: Any, **kwargs: Any) -> Any:
        if not host.endswith(".test"):
            return resolve(host, *args, **kwargs)
        waits[host]()
        return resolve("127.0.0.2", *args, **kwargs) + resolve("127.0.0.1", *args, **kwargs)

    monkeypatch.setattr(socket, "getaddrinfo", fake)
    return waits


def connect(node: Node, resolvers: Resolvers, attempt_timeout: float = 0.2) -> Client:
    urls = [node.url.replace("127.0.0.1", host) for host in resolvers]
    return Client(urls, token=node.token, timeout=30, attempt_timeout=attempt_timeout)


def test_a_slow_name_fails_over(
    node: Node, name: str, resolvers: Resolvers, resolved: threading.Event
) -> None:
    resolvers.update({"slow.test": resolved.wait, "fast.test": lambda: None})
    assert connect(node, resolvers).increment(name)["value"] == 1


def test_a_lookup_that_outlasts_its_attempt_serves_the_next(
    node: Node, name: str, resolvers: Resolvers, resolved: threading.Event
) -> None:
    # Only the first lookup of the first name ends, and only after the call has moved on.
    moved_on = threading.Event()
    waits = [moved_on.wait]

    def hang() -> None:
        moved_on.set()
        resolved.wait()

    resolvers.update({"a.test": lambda: (waits.pop() if waits else resolved.wait)(), "b.test": hang})
    assert connect(node, resolvers, attempt_timeout=2).get(name) is None


def test_an_unknown_name_is_unavailable(node: Node, resolvers: Resolvers) -> None:
    def fail() -> None:
        raise socket.gaierror(socket.EAI_NONAME, "unknown")

    resolvers["unknown.test"] = fail
    with pytest.raises(Unavailable):
        Client("http://unknown.test", timeout=0.2).increment("key")


GEVENT = """
import sys
from gevent import monkey
monkey.patch_all(thread=sys.argv[3] == "True")
import gevent, socket, raftally

resolve = socket.getaddrinfo
socket.getaddrinfo = lambda host, *args: resolve("127.0.0.1", *args)
client = raftally.Client(sys.argv[1].replace("127.0.0.1", "node"), timeout=60, attempt_timeout=30)
count = lambda: [client.increment(sys.argv[2]) for _ in range(10)]
count()
gevent.joinall([gevent.spawn(count) for _ in range(2)], raise_error=True)
"""


@pytest.mark.parametrize("patches_threads", [False, True])
def test_each_call_succeeds_under_gevent(node: Node, name: str, patches_threads: bool) -> None:
    arguments = [GEVENT, node.url, name, str(patches_threads)]
    subprocess.run([sys.executable, "-c", *arguments], check=True, timeout=60)
    assert node.client.increment(name)["value"] == 31


FLASK_UNDER_GEVENT = """
import sys
from gevent import monkey
monkey.patch_all(thread=sys.argv[4] == "True")
import logging.handlers, flask, raftally.flask

log = logging.getLogger("script")
log.addHandler(logging.handlers.MemoryHandler(10, target=logging.StreamHandler(sys.stdout)))
log.warning("flushed at the exit")
client, app = raftally.Client(sys.argv[1]), flask.Flask(__name__)
limit = raftally.flask.rate_limit(client, policy=sys.argv[3], subject=lambda _: sys.argv[2], timeout=30)
app.get("/")(limit(lambda: "hello"))
assert "RateLimit" in app.test_client().get("/").headers
"""


@pytest.mark.parametrize("policy", ["api", "jobs"])
@pytest.mark.parametrize("patches_threads", [False, True])
def test_a_flask_script_exits_without_an_error_under_gevent(
    node: Node, name: str, patches_threads: bool, policy: str
) -> None:
    arguments = [FLASK_UNDER_GEVENT, node.url, name, policy, str(patches_threads)]
    result = subprocess.run([sys.executable, "-c", *arguments], capture_output=True, timeout=60, text=True)
    assert (result.returncode, result.stdout, result.stderr) == (0, "flushed at the exit\n", "")


FROZEN = """
import asyncio, socket, freezegun, raftally

async def call_together(url):
    client = raftally.AsyncClient(url, timeout=0.3)
    # Some of these wait in the client's queue.
    for error in await asyncio.gather(*(client.get("key") for _ in range(40)), return_exceptions=True):
        assert isinstance(error, raftally.Unavailable), error

with socket.socket() as refusing, socket.create_server(("127.0.0.1", 0)) as silent:
    refusing.bind(("127.0.0.1", 0))
    with freezegun.freeze_time("2030-01-01"):
        for server in (refusing, silent):
            url = f"http://127.0.0.1:{server.getsockname()[1]}"
            asyncio.run(call_together(url))
            try:
                raftally.Client(url, timeout=0.3).get("key")
            except raftally.Unavailable:
                print("unavailable")
"""


def test_calls_end_while_time_is_frozen() -> None:
    output = subprocess.check_output([sys.executable, "-c", FROZEN], timeout=30, text=True)
    assert output.split() == ["unavailable"] * 2


def test_errors_survive_json_and_pickle(client: Client, name: str) -> None:
    with pytest.raises(LimitExceeded) as exceeded, client.reserve(name, {"tokens": 101}):
        pass
    with pytest.raises(Refused) as refused:
        client.increment(name, max=0)
    unavailable = Unavailable("UNREACHABLE", "no node")
    unavailable.misconfigured = True
    errors = [
        exceeded.value,
        refused.value,
        unavailable,
        OutcomeUnknown("lost", "key"),
        RaftallyError("A", "b"),
        NotBilled([{"status": "conflict", "code": "EVENT_CONFLICT", "detail": "b"}]),
        PeriodsExpired("b", "2100-01-01T00:00:00Z"),
    ]
    for error in errors:
        # The first copy is made like a JSON result of Celery.
        for copy in (type(error)(*json.loads(json.dumps(error.args))), pickle.loads(pickle.dumps(error))):
            assert (type(copy), str(copy), vars(copy)) == (type(error), error.args[0], vars(error))


def test_a_release_ignores_an_amount_of_none(client: Client, name: str) -> None:
    client.increment(name, event="a", hold="1h")
    release: Any = {"op": "release", "key": name, "event": "a", "by": None}
    client.batch([release])
    assert client.increment(name)["value"] == 1
