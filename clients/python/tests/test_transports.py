"""A user's transport in several processes and event loops."""

import asyncio
import functools
import gc
import http.client
import itertools
import logging
import multiprocessing
import os
import pickle
import socket
import sqlite3
import sys
import threading
from collections import defaultdict
from collections.abc import Callable
from contextlib import ExitStack, closing, nullcontext
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from tempfile import TemporaryDirectory
from types import ModuleType, SimpleNamespace
from typing import Any
from unittest.mock import mock_open, patch

import httpx
import pytest

from raftally import AsyncClient, Client, OutcomeUnknown
from raftally._descriptors import list_channels, list_descriptors
from raftally._hidden import QUICK_SEARCH_MAX, WATCHED_DESCRIPTORS
from raftally._inherited import _exact_pids, _inodes
from raftally._references import OBJECTS_MAX, list_reachable
from raftally._traffic import INSPECTED_MAX, Traffic, open_poller
from raftally.testing import Node

pytestmark = pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
linux_only = pytest.mark.skipif(sys.platform != "linux", reason="only Linux shows that a channel was idle")

POOL: Any = ModuleType("pool")


def fork(work: Callable[[], object]) -> None:
    child = multiprocessing.get_context("fork").Process(target=work)
    child.start()
    child.join(60)
    child.kill()
    assert child.exitcode == 0


def isolated(test: Callable[..., None]) -> Callable[..., None]:
    """Runs a test without the threads and connections of earlier tests, which could cause a refusal."""

    def run_alone(arguments: dict[str, Any]) -> None:
        gc.collect()
        null = os.open(os.devnull, os.O_RDWR)
        for descriptor in list_channels(list_descriptors()):
            os.dup2(null, descriptor)
        test(**arguments)

    @functools.wraps(test)
    def run(**arguments: Any) -> None:
        fork(lambda: run_alone(arguments))

    return run


class Wrapper(httpx.BaseTransport):
    def __init__(self, is_opaque: bool = False) -> None:
        self.inner, self.is_opaque, self.address = httpx.HTTPTransport(), is_opaque, None

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        response = self.inner.handle_request(request)
        self.address = response.extensions["network_stream"].get_extra_info("client_addr")
        return httpx.Response(response.status_code, content=response.read()) if self.is_opaque else response


@pytest.mark.parametrize("is_new_client", [False, True])
def test_a_child_has_its_own_connection(node: Node, name: str, is_new_client: bool) -> None:
    transport = Wrapper()
    client = Client(node.url, transport=transport, timeout=60)
    client.increment(name)
    inherited = transport.address

    def count() -> None:
        (Client(node.url, transport=transport, timeout=60) if is_new_client else client).increment(name)
        assert transport.address != inherited

    fork(count)
    assert client.increment(name)["value"] == 3


def assert_child_reconnects(client: Client, pool: Wrapper, name: str) -> None:
    client.increment(name)
    inherited = pool.address

    def count() -> None:
        client.increment(name)
        assert pool.address != inherited

    fork(count)
    assert client.increment(name)["value"] == 3


def test_a_wrapped_pool_crosses_a_fork_although_its_first_attempt_failed(node: Node, name: str) -> None:
    faults = [httpx.ReadError("reset")]

    class Flaky(Wrapper):
        def handle_request(self, request: httpx.Request) -> httpx.Response:
            if faults:
                raise faults.pop()
            return super().handle_request(request)

    transport = Flaky()
    client = Client(node.url, transport=transport, timeout=60)
    assert_child_reconnects(client, transport, name)


def test_hidden_connections_do_not_cross_a_fork(node: Node, name: str) -> None:
    client = Client(node.url, transport=Wrapper(is_opaque=True), timeout=60)
    fork(lambda: client.increment(name))
    client.increment(name)

    def count() -> None:
        with pytest.raises(RuntimeError, match="before a fork"):
            client.increment(name)

    fork(count)
    assert client.increment(name)["value"] == 3


def test_connections_stay_on_their_loop(node: Node, name: str) -> None:
    client = AsyncClient(node.url, transport=httpx.AsyncHTTPTransport(), timeout=60)
    for value in (1, 2):
        loop = asyncio.new_event_loop()
        assert loop.run_until_complete(client.increment(name))["value"] == value
        with pytest.raises(RuntimeError, match="another event loop"):
            asyncio.run(client.increment(name))
        loop.run_until_complete(client.aclose())
        loop.close()


def test_a_transport_without_idle_connections_serves_any_loop(node: Node, name: str) -> None:
    transport = httpx.AsyncHTTPTransport(limits=httpx.Limits(max_keepalive_connections=0))
    client = AsyncClient(node.url, transport=transport, timeout=60)
    assert [asyncio.run(client.increment(name))["value"] for _ in range(2)] == [1, 2]


class Oneshot(httpx.BaseTransport):
    """Closes its connection after each request."""

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        with httpx.HTTPTransport() as inner:
            response = inner.handle_request(request)
            return httpx.Response(response.status_code, content=response.read())


@linux_only
@isolated
def test_a_stateless_transport_crosses_a_fork() -> None:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")

    # The server's end of a connection could be this transport's.
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        process = multiprocessing.get_context("fork").Process(target=server.serve_forever, daemon=True)
        process.start()
        url = f"http://127.0.0.1:{server.server_port}"
    client = Client(url, transport=Oneshot(), timeout=60)
    try:
        # The connection of a client without a transport is no reason to refuse.
        with Client(url, timeout=60) as other:
            other.request("GET", "/v1/top")
            client.request("GET", "/v1/top")
            fork(lambda: client.request("GET", "/v1/top"))
    finally:
        process.kill()
        process.join()


class Adapter(httpx.BaseTransport, httpx.AsyncBaseTransport):
    def __init__(self, connection: http.client.HTTPConnection) -> None:
        self.connection = connection
        self.faults: list[Exception] = []

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        self.connection.request(request.method, request.url.path, request.content, dict(request.headers))
        response = self.connection.getresponse()
        content = response.read()
        if self.faults:
            raise self.faults.pop()
        return httpx.Response(response.status, content=content)

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        return self.handle_request(request)


@pytest.mark.parametrize("kind", ["connected before", "proxy"])
def test_a_pool_that_httpx_cannot_see_does_not_cross_a_fork(node: Node, name: str, kind: str) -> None:
    connection = http.client.HTTPConnection(node.url.removeprefix("http://"), timeout=60)
    if kind == "connected before":
        connection.connect()

    url = "http://127.0.0.1:1" if kind == "proxy" else node.url
    client = Client(url, transport=Adapter(connection), timeout=60)

    def count() -> None:
        with pytest.raises(RuntimeError, match="before a fork"):
            client.increment(name)

    with closing(connection):
        client.increment(name)
        fork(count)
        assert client.increment(name)["value"] == 2


@pytest.mark.parametrize("kind", ["mock", "async", "timed out", "new wrapper", "no call"])
@pytest.mark.parametrize("is_connected", [False, True])
@isolated
def test_a_child_replaces_a_connection_that_httpx_cannot_see(
    node: Node, name: str, kind: str, is_connected: bool
) -> None:
    connection = http.client.HTTPConnection(node.url.removeprefix("http://"), timeout=60)
    adapter = Adapter(connection)
    transport = httpx.MockTransport(adapter.handle_request) if kind == "mock" else adapter
    client = Client(node.url, transport=transport, timeout=60)

    def increment() -> int:
        if kind == "async":
            return asyncio.run(AsyncClient(node.url, transport=transport, timeout=60).increment(name))[
                "value"
            ]
        current = (
            Client(node.url, transport=Adapter(connection), timeout=60) if kind == "new wrapper" else client
        )
        return current.increment(name)["value"]

    def count() -> None:
        increment()
        assert connection.sock.getsockname() != inherited

    if is_connected or kind == "no call":
        connection.connect()
    if kind == "timed out":
        adapter.faults.append(httpx.ReadTimeout("late"))
        # This write is not repeated, so the transport has never returned a response.
        with pytest.raises(OutcomeUnknown):
            client.remove_webhook(name)
    elif kind != "no call":
        increment()
    inherited = connection.sock.getsockname()
    fork(count)
    assert increment() == (2 if kind in ("timed out", "no call") else 3)
    assert connection.sock.getsockname() == inherited


@pytest.mark.parametrize("place", ["class", "helper", "lambda", "beside a large table"])
@isolated
def test_a_child_finds_a_connection_that_no_call_has_opened(node: Node, place: str) -> None:
    class Holder(httpx.BaseTransport):
        shared: object = None

        def handle_request(self, request: httpx.Request) -> httpx.Response:
            return httpx.Response(200, json={})

    def read() -> None:
        client.request("GET", "/v1/top")
        assert POOL.connection.recv(1, socket.MSG_DONTWAIT) == b""

    POOL.connection = connect(node)
    holdings: dict[str, list[object]] = {
        "class": [POOL.connection],
        "helper": [lambda: POOL.connection],
        "lambda": [lambda: lambda: POOL.connection],
        "beside a large table": [[[row] for row in range(OBJECTS_MAX)], [[[POOL.connection]]]],
    }
    Holder.shared = holdings[place]
    client = Client(node.url, transport=Holder())
    fork(read)


@isolated
def test_a_variable_of_another_kind_of_proxy_does_not_close_a_connection(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    def report(request: httpx.Request) -> httpx.Response:
        return httpx.Response(200, json={"peer": database.getpeername()})

    monkeypatch.setenv("SQL_PROXY", node.url)
    client = Client("http://127.0.0.1:1", transport=httpx.MockTransport(report))
    with connect(node) as database:
        fork(lambda: client.request("GET", "/v1/top"))


def test_the_search_for_connections_ends_in_a_large_application() -> None:
    application = [[[row] for row in range(500)] for _ in range(500)]
    assert 500 < len(list_reachable(application, ignored=Node)) <= OBJECTS_MAX
    assert len(list_reachable(defaultdict(list, {row: [] for row in range(5000)}), ignored=Node)) < 1000


@isolated
def test_a_daemon_keeps_the_file_that_has_replaced_an_inherited_connection(node: Node, name: str) -> None:
    def count() -> None:
        os.dup2(null, descriptor)
        Client(node.url, transport=httpx.HTTPTransport(), timeout=60).increment(name)
        assert os.path.samestat(os.fstat(descriptor), os.fstat(null))

    null = os.open(os.devnull, os.O_WRONLY)
    client = Client(node.url, transport=httpx.HTTPTransport(), timeout=60)
    client.increment(name)
    (descriptor,) = list_channels(list_descriptors())
    fork(count)


@isolated
def test_a_new_wrapper_of_a_shared_pool_has_its_own_connection_to_a_proxy(node: Node, name: str) -> None:
    pool = Wrapper()

    def increment() -> None:
        def forward(request: httpx.Request) -> httpx.Response:
            request.url = httpx.URL(node.url).copy_with(raw_path=request.url.raw_path)
            return pool.handle_request(request)

        Client("http://127.0.0.1:1", transport=httpx.MockTransport(forward), timeout=60).increment(name)

    def count() -> None:
        increment()
        assert pool.address != inherited

    increment()
    inherited = pool.address
    fork(count)


@pytest.mark.parametrize(
    "kind", ["another library's", "opened after the fork", "opened before a late listing"]
)
@isolated
def test_a_child_keeps_a_connection_that_is_not_an_inherited_one_of_the_transport(
    node: Node, kind: str
) -> None:
    held: list[socket.socket] = []

    def read() -> None:
        if kind == "opened before a late listing":
            del _inodes[os.getpid()]
            _exact_pids.remove(os.getpid())
        if kind != "another library's":
            held.append(connect(node))
        client.request("GET", "/v1/top")
        assert all(connection.getpeername() == address for connection in [other, *held])

    client = Client(
        node.url, transport=httpx.MockTransport(lambda _: httpx.Response(200, json={"held": len(held)}))
    )
    client.request("GET", "/v1/top")
    with connect(node) as other:
        address = other.getpeername()
        fork(read)


@linux_only
@isolated
def test_a_stateless_transport_crosses_a_fork_although_the_child_has_connected_to_a_node(node: Node) -> None:
    def read() -> None:
        with connect(node):
            client.request("GET", "/v1/top")

    client = Client(node.url, transport=Stateless())
    client.request("GET", "/v1/top")
    fork(read)


@isolated
def test_a_fork_without_pythons_hooks_is_refused_too(node: Node) -> None:
    def read() -> None:
        del _inodes[os.getpid()]
        with pytest.raises(RuntimeError, match="before a fork"):
            client.request("GET", "/v1/top")

    client = Client(node.url, transport=Stateless())
    with connect(node):
        client.request("GET", "/v1/top")
        fork(read)


@isolated
def test_a_transport_that_reveals_only_some_connections_is_measured(node: Node) -> None:
    ends, calls = open_channel("socket pair"), itertools.count(1)

    class Mixed(httpx.BaseTransport):
        def handle_request(self, request: httpx.Request) -> httpx.Response:
            if next(calls) == 1:
                with httpx.HTTPTransport() as inner:
                    (response := inner.handle_request(request)).read()
                    return response
            os.write(ends[1], b"{}")
            return httpx.Response(200, content=os.read(ends[0], 2))

    def read() -> None:
        with pytest.raises(RuntimeError, match="before a fork"):
            client.request("GET", "/v1/top")

    client = Client(node.url, transport=Mixed(), timeout=60)
    for _ in range(3):
        client.request("GET", "/v1/counters")
    fork(read)


def test_a_used_transport_can_be_pickled(node: Node, name: str) -> None:
    transport = Oneshot()
    Client(node.url, transport=transport, timeout=60).increment(name)
    copy = pickle.loads(pickle.dumps(transport))
    assert Client(node.url, transport=copy, timeout=60).increment(name)["value"] == 2


@pytest.mark.parametrize("kind", ["proxy", "socket pair", "pipe"])
def test_a_channel_from_before_the_first_call_does_not_cross_a_fork(node: Node, kind: str) -> None:
    class Relay(httpx.BaseTransport):
        def __init__(self, channel: object) -> None:
            self.pools = {"default": [channel]}

        def handle_request(self, request: httpx.Request) -> httpx.Response:
            return httpx.Response(200, json={})

    def read() -> None:
        with pytest.raises(RuntimeError, match="before a fork"):
            client.request("GET", "/v1/top")

    with ExitStack() as stack:
        ends: Any = multiprocessing.Pipe(duplex=False) if kind == "pipe" else socket.socketpair()
        for end in ends:
            stack.enter_context(end)
        proxy = stack.enter_context(connect(node))
        client = Client("http://127.0.0.1:1", transport=Relay(proxy if kind == "proxy" else ends[1]))
        client.request("GET", "/v1/top")
        fork(read)


@isolated
def test_a_socket_pair_in_another_module_does_not_cross_a_fork() -> None:
    def forward(request: httpx.Request) -> httpx.Response:
        POOL.connection.send(b"GET")
        return httpx.Response(200, json={})

    class Relay(httpx.BaseTransport):
        def handle_request(self, request: httpx.Request) -> httpx.Response:
            return forward(request)

    def read() -> None:
        with pytest.raises(RuntimeError, match="before a fork"):
            client.request("GET", "/v1/top")

    client = Client("http://127.0.0.1:1", transport=Relay())
    POOL.connection, POOL.helper = socket.socketpair()
    client.request("GET", "/v1/top")
    fork(read)


@pytest.mark.parametrize("kind", ["queue", "socket pair", "TCP", "TCP on first use"])
@pytest.mark.parametrize("is_async", [False, True])
@isolated
def test_a_mock_that_reports_its_requests_crosses_a_fork(kind: str, is_async: bool) -> None:
    collector = socket.create_server(("127.0.0.1", 0))
    pair = socket.socketpair()
    queue: multiprocessing.SimpleQueue[bytes] = multiprocessing.SimpleQueue()
    sends: dict[str, Callable[[bytes], object]] = {
        "queue": queue.put,
        "socket pair": pair[0].send,
        "TCP": socket.create_connection(collector.getsockname()).send,
    }

    def report(request: httpx.Request) -> httpx.Response:
        if kind not in sends:
            sends[kind] = socket.create_connection(collector.getsockname()).send
        sends[kind](request.url.raw_path)
        return httpx.Response(200, json={})

    def read() -> None:
        if is_async:
            asyncio.run(AsyncClient("http://127.0.0.1:1", transport=transport).request("GET", "/v1/top"))
        else:
            Client("http://127.0.0.1:1", transport=transport).request("GET", "/v1/top")

    transport = httpx.MockTransport(report)
    read()
    fork(read)


@isolated
def test_a_mock_that_passes_some_requests_to_a_pool_has_its_own_connection_after_a_fork(
    node: Node, name: str
) -> None:
    inner, faults = Wrapper(), [httpx.Response(200, json={})]
    transport = httpx.MockTransport(lambda request: faults.pop() if faults else inner.handle_request(request))
    client = Client(node.url, transport=transport, timeout=60)
    client.request("GET", "/v1/top")
    assert_child_reconnects(client, inner, name)


def crowd(files: int = len(WATCHED_DESCRIPTORS)) -> None:
    for _ in range(files):
        os.open(os.devnull, os.O_RDONLY)


@pytest.mark.parametrize("is_crowded", [False, True])
@isolated
def test_a_stateless_async_transport_crosses_a_fork_beside_a_busy_database_connection(
    is_crowded: bool,
) -> None:
    class Stateless(httpx.AsyncBaseTransport):
        async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
            await asyncio.sleep(0)
            return httpx.Response(200, json={})

    async def query() -> None:
        while True:
            connection.send(b"SELECT 1")
            await asyncio.sleep(0)

    async def read_beside_queries() -> None:
        queries = asyncio.create_task(query())
        await client.request("GET", "/v1/top")
        queries.cancel()

    client = AsyncClient("http://127.0.0.1:1", transport=Stateless())
    database = socket.create_server(("127.0.0.1", 0))
    with database, socket.create_connection(database.getsockname()) as connection:
        if is_crowded:
            crowd()
        for _ in range(2):
            asyncio.run(read_beside_queries())
        fork(lambda: asyncio.run(client.request("GET", "/v1/top")))


def connect(node: Node) -> socket.socket:
    return socket.create_connection(("127.0.0.1", httpx.URL(node.url).port or 80))


@pytest.mark.parametrize("kind", ["late", "beside files", "crowded", "proxy variable", "unrelated"])
@isolated
def test_a_bare_descriptor_stops_a_fork_unless_it_is_unrelated(
    node: Node, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    """A library written in C has no socket objects."""
    descriptors = [connect(node).detach()] if kind == "proxy variable" else []
    database = socket.create_server(("127.0.0.1", 0))
    if kind == "unrelated":
        descriptors.append(socket.create_connection(database.getsockname()).detach())
        os.write(descriptors[0], b"SELECT 1")
    monkeypatch.setenv("http_proxy", node.url if kind == "proxy variable" else "")
    if kind == "crowded":
        crowd()
    if kind == "late":
        monkeypatch.setattr("raftally._hidden.QUICK_SEARCH_MAX", WATCHED_DESCRIPTORS.stop)
    if kind == "beside files":
        crowd(QUICK_SEARCH_MAX)
    url, calls = node.url, itertools.count(1)

    class Native(httpx.BaseTransport):
        def handle_request(self, request: httpx.Request) -> httpx.Response:
            if next(calls) == 30 and not descriptors:
                descriptors.append(
                    socket.create_connection(("127.0.0.1", httpx.URL(url).port or 80)).detach()
                )
            return httpx.Response(200, json={})

    def read() -> None:
        with nullcontext() if kind == "unrelated" else pytest.raises(RuntimeError, match="before a fork"):
            client.request("GET", "/v1/top")

    client = Client("http://127.0.0.1:1", transport=Native())
    try:
        file = os.open(os.devnull, os.O_RDONLY)
        for call in range(30):
            # A lower descriptor becomes free, or the free ones are taken.
            if call == 20 and kind == "late":
                os.close(file)
            if call == 20 and kind == "beside files":
                crowd(10)
            client.request("GET", "/v1/top")
        fork(read)
    finally:
        os.close(descriptors[0])
        database.close()


@isolated
def test_a_child_disconnects_the_bare_descriptors_that_a_call_opened_to_a_node(node: Node) -> None:
    pool: list[int] = []

    def open_pool(request: httpx.Request) -> httpx.Response:
        pool.extend([] if pool else [connect(node).detach() for _ in range(8)])
        return httpx.Response(200, json={})

    def read() -> None:
        client.request("GET", "/v1/top")
        for descriptor in pool:
            os.set_blocking(descriptor, False)
            assert os.read(descriptor, 1) == b""

    client = Client(node.url, transport=httpx.MockTransport(open_pool), timeout=60)
    client.request("GET", "/v1/top")
    fork(read)


@isolated
def test_a_child_leaves_each_connection_to_its_owner(node: Node, name: str) -> None:
    def count() -> None:
        for client in clients:
            client.increment(name)
        own.request("GET", "/livez")
        assert own.getresponse().status == 200

    own, *others = (
        http.client.HTTPConnection(node.url.removeprefix("http://"), timeout=60) for _ in range(3)
    )
    transports = [httpx.MockTransport(Adapter(connection).handle_request) for connection in others]
    clients = [Client(node.url, transport=transport, timeout=60) for transport in transports]
    for client in clients:
        client.increment(name)
    own.connect()
    fork(count)
    assert clients[0].increment(name)["value"] == 5


@pytest.mark.parametrize("situation", ["crowded", "late listing"])
@isolated
def test_a_new_wrapper_replaces_a_connection_that_the_parent_used(
    node: Node, name: str, situation: str
) -> None:
    def count() -> None:
        if situation == "late listing":
            del _inodes[os.getpid()]
            _exact_pids.remove(os.getpid())
        Client(node.url, transport=Adapter(connection), timeout=60).increment(name)
        assert connection.sock.getsockname() != inherited

    if situation == "crowded":
        crowd()
    connection = http.client.HTTPConnection(node.url.removeprefix("http://"), timeout=60)
    Client(node.url, transport=Adapter(connection), timeout=60).increment(name)
    inherited = connection.sock.getsockname()
    fork(count)


@pytest.mark.parametrize("kind", ["TCP", "Unix", "closed after use"])
@isolated
def test_a_bare_descriptor_that_carried_a_request_does_not_cross_a_fork(kind: str) -> None:
    """The pool connects before the first call, to a proxy that no variable names."""

    class Native(httpx.BaseTransport):
        def handle_request(self, request: httpx.Request) -> httpx.Response:
            os.write(pool[-1], b"GET")
            if kind == "closed after use":
                os.close(pool.pop())
            return httpx.Response(200, json={})

    def read() -> None:
        with pytest.raises(RuntimeError, match="before a fork"):
            client.request("GET", "/v1/top")

    def open_descriptor() -> int:
        with socket.socket(family) as connection:
            connection.connect(proxy.getsockname())
            return connection.detach()

    family = socket.AF_UNIX if kind == "Unix" else socket.AF_INET
    with TemporaryDirectory() as directory, socket.socket(family) as proxy:
        proxy.bind(f"{directory}/proxy" if kind == "Unix" else ("127.0.0.1", 0))
        proxy.listen()
        pool = [open_descriptor(), open_descriptor()]
        client = Client("http://127.0.0.1:1", transport=Native())
        try:
            client.request("GET", "/v1/top")
            fork(read)
        finally:
            for descriptor in pool:
                os.close(descriptor)


class Stateless(httpx.BaseTransport):
    def handle_request(self, request: httpx.Request) -> httpx.Response:
        return httpx.Response(200, json={})


def open_channel(kind: str) -> tuple[int, int]:
    """Returns bare descriptors. The first one reads what the second one writes."""
    if kind == "pipe":
        return os.pipe()
    near, far = socket.socketpair(type=socket.SOCK_DGRAM if kind == "datagram pair" else socket.SOCK_STREAM)
    return near.detach(), far.detach()


@pytest.mark.parametrize("kind", ["pipe", "socket pair", "datagram pair"])
@pytest.mark.parametrize(
    "situation", ["opened before", "opened later", "replaced", "crowded", "no epoll", "macOS"]
)
@isolated
def test_a_bare_channel_to_a_helper_does_not_cross_a_fork(
    monkeypatch: pytest.MonkeyPatch, kind: str, situation: str
) -> None:
    if situation == "crowded":
        crowd()
    if situation == "no epoll":
        monkeypatch.delitem(sys.modules, "gevent.monkey", raising=False)
        monkeypatch.delattr("select.epoll", raising=False)
    if situation == "macOS":
        for module in ("_descriptors", "_traffic"):
            monkeypatch.setattr(f"raftally.{module}.sys", SimpleNamespace(platform="darwin"))
        monkeypatch.setattr("raftally._traffic.count_writes", lambda: None)
    ends = [] if situation in ("opened later", "crowded") else list(open_channel(kind))
    calls = itertools.count(1)

    class Native(httpx.BaseTransport):
        def handle_request(self, request: httpx.Request) -> httpx.Response:
            if next(calls) == 1:
                return httpx.Response(200, json={})
            ends.extend(() if ends else open_channel(kind))
            os.write(ends[1], b"{}")
            return httpx.Response(200, content=os.read(ends[0], 2))

    def read() -> None:
        with pytest.raises(RuntimeError, match="before a fork"):
            client.request("GET", "/v1/top")

    client = Client("http://127.0.0.1:1", transport=Native())
    try:
        for _ in range(2):
            client.request("GET", "/v1/top")
        if situation == "replaced":
            ends.extend(open_channel(kind))
            os.close(ends.pop(0))
            os.close(ends.pop(0))
        fork(read)
    finally:
        for descriptor in ends:
            os.close(descriptor)


@linux_only
@pytest.mark.parametrize("kind", ["pipe", "socket pair", "datagram pair"])
@isolated
def test_a_stateless_transport_crosses_a_fork_beside_an_unrelated_channel(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture, kind: str
) -> None:
    """The channel carries the log lines of httpx, and the application has replaced `open`."""

    def log(record: logging.LogRecord) -> bool:
        return os.write(ends[1], b"log") > 0

    caplog.set_level(logging.INFO, "httpx")
    monkeypatch.setattr(logging.getLogger("httpx"), "filters", [log])
    client = Client("http://127.0.0.1:1", transport=Stateless())
    ends = open_channel(kind)
    try:
        with patch("builtins.open", mock_open(read_data="key: value")):
            for _ in range(2):
                client.request("GET", "/v1/top")
        fork(lambda: client.request("GET", "/v1/top"))
    finally:
        for descriptor in ends:
            os.close(descriptor)


@linux_only
@isolated
def test_a_socket_that_another_thread_closes_does_not_make_idle_sockets_count_as_used() -> None:
    closed, _ = open_channel("socket pair")
    descriptors = list(list_channels(list_descriptors()))

    def close_and_open_poller() -> object:
        poller = open_poller()
        os.close(closed)
        return poller

    with patch("raftally._traffic.open_poller", close_and_open_poller):
        assert Traffic(descriptors).finish() == (set(), False)


@linux_only
@isolated
def test_a_socket_that_takes_the_descriptor_of_a_file_does_not_count_as_a_used_pipe() -> None:
    file = os.open(os.devnull, os.O_WRONLY)
    traffic = Traffic([file])
    os.write(file, b"log")
    os.dup2(open_channel("socket pair")[0], file)
    assert traffic.finish() == (set(), False)


@linux_only
@isolated
def test_a_connection_that_another_thread_opens_or_accepts_does_not_make_every_channel_suspect() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, socket.socket() as connection:
        traffic = Traffic([server.fileno(), connection.fileno()])
        connection.connect(server.getsockname())
        assert not traffic.finish().has_used_other_channel


@pytest.mark.parametrize("kind", ["file", "socket pair"])
@isolated
def test_too_many_descriptors_count_as_used_without_being_inspected(kind: str) -> None:
    null = os.open(os.devnull, os.O_WRONLY)
    descriptors = [
        os.dup(null) if kind == "file" else open_channel(kind)[0] for _ in range(INSPECTED_MAX + 1)
    ]
    with patch("raftally._traffic.list_channels") as inspect, patch("raftally._traffic.open_poller") as poll:
        traffic = Traffic(descriptors)
        os.write(null, b"log")
        assert traffic.finish().has_used_other_channel
    assert not inspect.called and not poll.called


@pytest.mark.parametrize(("calls", "samples"), [(4, 4), (1000, 11)])
@isolated
def test_ever_fewer_attempts_are_measured(calls: int, samples: int) -> None:
    client = Client("http://127.0.0.1:1", transport=Stateless())
    with patch("raftally._hidden.Traffic", wraps=Traffic) as measure:
        for _ in range(calls):
            client.request("GET", "/v1/top")
    assert measure.call_count == samples


@linux_only
@isolated
def test_a_stateless_transport_crosses_a_fork_after_many_calls_and_with_many_later_pipes() -> None:
    client = Client("http://127.0.0.1:1", transport=Stateless())
    for _ in range(100):
        client.request("GET", "/v1/top")
    for _ in range(150):
        os.pipe()
    fork(lambda: client.request("GET", "/v1/top"))


@pytest.mark.parametrize("function", ["close", "fstat", "get_inheritable", "listdir", "open", "read"])
@isolated
def test_a_call_ignores_the_mocks_of_its_application(function: str) -> None:
    class Opening(httpx.BaseTransport):
        def handle_request(self, request: httpx.Request) -> httpx.Response:
            os.write(os.pipe()[1], b"log")
            return httpx.Response(200, json={})

    os.pipe()
    client = Client("http://127.0.0.1:1", transport=Opening())
    with patch(f"os.{function}") as mock:
        assert client.request("GET", "/v1/top") == {}
    mock.assert_not_called()


@isolated
def test_a_failing_transport_leaves_no_descriptor_open() -> None:
    class Failing(httpx.BaseTransport):
        def handle_request(self, request: httpx.Request) -> httpx.Response:
            raise ValueError("broken")

    client = Client("http://127.0.0.1:1", transport=Failing())
    before = set(os.listdir("/dev/fd"))
    # An application may keep the exception, and thereby its frames.
    with pytest.raises(ValueError, match="broken") as kept:
        client.request("GET", "/v1/top")
    assert len(os.listdir("/dev/fd")) <= len(before), kept


def test_threads_of_a_child_drop_its_inherited_connections_once(monkeypatch: pytest.MonkeyPatch) -> None:
    checks = itertools.count()
    threads: list[threading.Thread] = []

    def drop_inherited(connections: object) -> None:
        if next(checks) == 0:
            threads.append(threading.Thread(target=client.request, args=("GET", "/v1/top")))
            threads[0].start()
            threads[0].join(0.2)

    def read() -> None:
        client.request("GET", "/v1/top")
        threads[0].join()
        assert next(checks) == 1

    client = Client("http://127.0.0.1:1", transport=Stateless())
    client.request("GET", "/v1/top")
    monkeypatch.setattr("raftally._transports.Connections._drop_inherited", drop_inherited)
    fork(read)


def test_a_transport_runs_in_the_thread_of_its_caller(node: Node, name: str) -> None:
    with closing(sqlite3.connect(":memory:")) as database:

        def forward(request: httpx.Request) -> httpx.Response:
            database.execute("select 1")
            assert 0 < request.extensions["timeout"]["read"] <= 60
            return Oneshot().handle_request(request)

        client = Client(node.url, transport=httpx.MockTransport(forward), timeout=60, attempt_timeout=99)
        assert client.increment(name)["value"] == 1


class Pools(httpx.AsyncBaseTransport):
    def __init__(self, find_key: Callable[[], object]) -> None:
        self.find_key, self.address = find_key, None
        self.pools: dict[object, httpx.AsyncHTTPTransport] = defaultdict(httpx.AsyncHTTPTransport)

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        response = await self.pools[self.find_key()].handle_async_request(request)
        self.address = response.extensions["network_stream"].get_extra_info("client_addr")
        return response


def test_a_transport_with_a_pool_for_each_loop_serves_any_loop(node: Node, name: str) -> None:
    client = AsyncClient(node.url, transport=Pools(asyncio.get_running_loop), timeout=60)
    assert [asyncio.run(client.increment(name))["value"] for _ in range(2)] == [1, 2]


def test_a_wrapped_pool_refuses_another_loop(node: Node, name: str) -> None:
    transport = Pools(lambda: None)
    transport.pools[None] = httpx.AsyncHTTPTransport(limits=httpx.Limits(keepalive_expiry=None))
    client = AsyncClient(node.url, transport=transport, timeout=60)
    with closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(client.increment(name))
        with pytest.raises(RuntimeError, match="another event loop"):
            asyncio.run(client.increment(name))
        loop.run_until_complete(transport.pools[None].aclose())


def test_a_wrapped_pool_to_another_port_does_not_cross_a_fork(node: Node, name: str) -> None:
    class Proxied(Pools):
        async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
            request.url = httpx.URL(node.url).copy_with(raw_path=request.url.raw_path)
            return await super().handle_async_request(request)

    def count() -> None:
        with pytest.raises(RuntimeError, match="another event loop or process"):
            asyncio.run(client.increment(name))

    transport = Proxied(lambda: None)
    transport.pools[None] = httpx.AsyncHTTPTransport(limits=httpx.Limits(keepalive_expiry=None))
    client = AsyncClient("http://127.0.0.1:1", transport=transport, timeout=60)
    with closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(client.increment(name))
        fork(count)
        assert loop.run_until_complete(client.increment(name))["value"] == 2
        loop.run_until_complete(transport.pools[None].aclose())


class Rebuilder(Pools):
    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        copy = httpx.Request(request.method, request.url, headers=request.headers, content=request.content)
        return await super().handle_async_request(copy)


@pytest.mark.parametrize("wrapper", [Pools, Rebuilder])
def test_a_wrapped_pool_for_each_loop_crosses_a_fork(node: Node, name: str, wrapper: type[Pools]) -> None:
    transport = wrapper(asyncio.get_running_loop)
    client = AsyncClient(node.url, transport=transport, timeout=60)
    with closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(client.increment(name))
        fork(lambda: asyncio.run(client.increment(name)))
        assert loop.run_until_complete(client.increment(name))["value"] == 3
        loop.run_until_complete(transport.pools[loop].aclose())


@pytest.mark.parametrize("wrapper", [Pools, Rebuilder])
def test_a_wrapped_asynchronous_pool_has_its_own_connection_after_a_fork(
    node: Node, name: str, wrapper: type[Pools]
) -> None:
    transport = wrapper(lambda: None)
    transport.pools[None] = httpx.AsyncHTTPTransport(limits=httpx.Limits(keepalive_expiry=None))
    client = AsyncClient(node.url, transport=transport, timeout=60)

    def count() -> None:
        assert asyncio.run(client.increment(name))["value"] == 2
        assert transport.address != inherited

    with closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(client.increment(name))
        inherited = transport.address
        fork(count)
        assert loop.run_until_complete(client.increment(name))["value"] == 3
        assert transport.address == inherited
        loop.run_until_complete(transport.pools[None].aclose())


@pytest.mark.parametrize("has_thread", [False, True])
def test_an_async_transport_can_wrap_a_blocking_one(node: Node, name: str, has_thread: bool) -> None:
    class Bridge(httpx.AsyncBaseTransport):
        async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
            send = Oneshot().handle_request
            return await asyncio.to_thread(send, request) if has_thread else send(request)

    client = AsyncClient(node.url, transport=Bridge(), timeout=60)
    assert [asyncio.run(client.increment(name))["value"] for _ in range(2)] == [1, 2]
