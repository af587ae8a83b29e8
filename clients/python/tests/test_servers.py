"""Django and Flask in gunicorn and uvicorn."""

import os
import socket
import subprocess
import sys
import time
import uuid
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import httpx
import pytest

from raftally import Client
from raftally.testing import Node

COMMANDS = {
    "processes": "gunicorn sites:wsgi --preload --workers 3 --bind fd://{}",
    "threads": "gunicorn sites:wsgi --preload --workers 2 --threads 8 --bind fd://{}",
    "gevent": "gunicorn sites:wsgi --workers 2 --worker-class gevent --bind fd://{}",
    "uvicorn": "uvicorn sites:django_asgi --lifespan off --no-access-log --fd {}",
}


@dataclass
class Server:
    http: httpx.Client
    kinds: list[str]

    def get(self, path: str, who: str, policy: str = "api", action: str = "plain") -> httpx.Response:
        return self.http.get(path, params={"who": who, "policy": policy, "action": action})


@pytest.fixture(scope="module", params=COMMANDS)
def server(
    request: pytest.FixtureRequest, node: Node, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Server]:
    log = tmp_path_factory.mktemp("server") / "log"
    listener, frozen = socket.create_server(("127.0.0.1", 0)), socket.create_server(("127.0.0.1", 0))
    url, frozen_url = (f"http://127.0.0.1:{each.getsockname()[1]}" for each in (listener, frozen))
    # A host name needs the resolver, which gevent replaces.
    node_url = node.url.replace("127.0.0.1", "localhost") if request.param == "gevent" else node.url
    with listener, log.open("w") as output:
        process = subprocess.Popen(
            [sys.executable, "-m", *COMMANDS[request.param].format(listener.fileno()).split()],
            cwd=Path(__file__).parent,
            env={**os.environ, "RAFTALLY_URL": node_url, "FROZEN_URL": frozen_url},
            pass_fds=[listener.fileno()],
            stderr=output,
        )
    kinds = ["django", "async", "class", "async-class", "async-method"]
    if request.param == "gevent":
        # Django's own async views do not work in greenlets.
        kinds = ["django", "class"]
    with (
        frozen,
        httpx.Client(base_url=url, timeout=60, trust_env=False, headers={"Connection": "close"}) as http,
    ):
        yield Server(http, kinds if request.param == "uvicorn" else [*kinds, "flask", "wsgi"])
    process.terminate()
    process.wait(60)
    print(text := log.read_text())
    for complaint in ("Exception ignored", "Task was destroyed", "never awaited", "SIGKILL", "SIGSEGV"):
        assert complaint not in text


@pytest.fixture
def who() -> str:
    return str(uuid.uuid4())


def wait_for_free_slots(client: Client, who: str) -> None:
    deadline = time.monotonic() + 30
    while not client.limit("jobs", who, cost=2, dry_run=True)["allowed"]:
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_counts_exactly(server: Server, who: str) -> None:
    for used, kind in enumerate(server.kinds, 1):
        served = server.get(f"/up/{kind}", who)
        assert (served.text, served.headers["RateLimit-Policy"]) == ("hello", '"api";q=20;w=3600')
        assert served.headers["RateLimit"].startswith(f'"api";r={20 - used};')
    with ThreadPoolExecutor(16) as pool:
        flood = list(pool.map(lambda kind: server.get(f"/up/{kind}", who), server.kinds * 8))
    left = 20 - len(server.kinds)
    assert Counter(response.status_code for response in flood) == {200: left, 429: len(flood) - left}
    assert all(("Retry-After" in response.headers) == response.is_error for response in flood)


def test_outage(server: Server, who: str) -> None:
    for kind in server.kinds:
        served, refused = server.get(f"/open/{kind}", who), server.get(f"/closed/{kind}", who)
        assert (served.text, "RateLimit" in served.headers) == ("hello", False)
        assert (refused.status_code, refused.headers["Retry-After"]) == (503, "3600")


def test_misconfiguration_never_fails_open(server: Server, who: str) -> None:
    assert {server.get(f"/up/{kind}", who, "missing").status_code for kind in server.kinds} == {500}


@pytest.mark.parametrize("action", ["plain", "stream", "file", "raise", "template", "broken"])
def test_every_ending_frees_the_slot(server: Server, client: Client, who: str, action: str) -> None:
    for kind in {"django", "async", "flask", "wsgi"}.intersection(server.kinds):
        status = None
        with suppress(httpx.RemoteProtocolError, httpx.ReadError):
            status = server.get(f"/up/{kind}", who, "jobs", action).status_code
        assert status == {"raise": 500, "template": 500, "broken": None}.get(action, 200)
        wait_for_free_slots(client, who)


def test_a_stream_holds_its_slot_until_the_visitor_leaves(server: Server, client: Client, who: str) -> None:
    for kind in server.kinds:
        with server.http.stream("GET", f"/up/{kind}?who={who}&policy=jobs&action=endless"):
            assert not client.limit("jobs", who, cost=2, dry_run=True)["allowed"]
        wait_for_free_slots(client, who)
