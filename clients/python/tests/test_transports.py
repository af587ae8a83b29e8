"""A user's transport in several processes and event loops."""

import asyncio
import http.client
import multiprocessing
import os
import pickle
import sqlite3
from collections import defaultdict
from collections.abc import Callable
from contextlib import closing
from types import ModuleType
from typing import Any

import httpx
import pytest
import requests

from raftally import AsyncClient, Client, OutcomeUnknown
from raftally._references import OBJECTS_MAX
from raftally.testing import Node

pytestmark = pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")

POOL: Any = ModuleType("pool")


def fork(work: Callable[[], object]) -> None:
    child = multiprocessing.get_context("fork").Process(target=work)
    child.start()
    child.join(60)
    child.kill()
    assert child.exitcode == 0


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


@pytest.mark.parametrize("kind", ["own responses", "responses of httpx", "mock"])
def test_a_child_warns_once_of_a_used_transport_that_builds_its_own_responses(
    node: Node, name: str, caplog: pytest.LogCaptureFixture, kind: str
) -> None:
    pool = Wrapper(is_opaque=kind != "responses of httpx")
    transport = httpx.MockTransport(pool.handle_request) if kind == "mock" else pool
    client = Client(node.url, transport=transport, timeout=60)
    inherited = None

    def count(warnings: int) -> None:
        for _ in range(2):
            client.increment(name)
            assert pool.address != inherited
        levels = [record.levelname for record in caplog.records if record.name == "raftally"]
        assert levels == ["WARNING"] * warnings

    fork(lambda: count(0))
    count(0)
    inherited = pool.address
    fork(lambda: count(1 if kind == "own responses" else 0))
    assert client.increment(name)["value"] == 7
    assert pool.address == inherited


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


def test_a_stateless_transport_crosses_a_fork(node: Node, name: str) -> None:
    client = Client(node.url, transport=Oneshot(), timeout=60)
    client.increment(name)
    fork(lambda: client.increment(name))
    assert client.increment(name)["value"] == 3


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


def connect(node: Node) -> http.client.HTTPConnection:
    connection = http.client.HTTPConnection(node.url.removeprefix("http://"), timeout=60)
    connection.connect()
    return connection


@pytest.mark.parametrize("kind", ["node", "proxy", "proxy without a scheme"])
def test_a_child_replaces_a_connection_of_the_standard_library(
    node: Node, name: str, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    def count() -> None:
        client.increment(name)
        assert connection.sock.getsockname() != inherited

    monkeypatch.setenv("all_proxy", "http://malformed:port")
    if kind != "node":
        monkeypatch.setenv("http_proxy", node.url if kind == "proxy" else node.url.removeprefix("http://"))
    with closing(connect(node)) as connection:
        url = node.url if kind == "node" else "http://127.0.0.1:1"
        client = Client(url, transport=Adapter(connection), timeout=60)
        client.increment(name)
        inherited = connection.sock.getsockname()
        fork(count)
        assert client.increment(name)["value"] == 3
        assert connection.sock.getsockname() == inherited


def test_a_child_replaces_a_connection_of_requests(node: Node, name: str) -> None:
    class Requests(httpx.BaseTransport):
        address = None

        def handle_request(self, request: httpx.Request) -> httpx.Response:
            url, headers = str(request.url), dict(request.headers)
            response: Any = session.request(
                request.method, url, data=request.content, headers=headers, stream=True, timeout=60
            )
            self.address = response.raw.connection.sock.getsockname()
            return httpx.Response(response.status_code, content=response.content)

    def count() -> None:
        client.increment(name)
        assert transport.address != inherited

    with requests.Session() as session:
        session.trust_env = False
        client = Client(node.url, transport=(transport := Requests()), timeout=60)
        client.increment(name)
        inherited = transport.address
        fork(count)
        assert client.increment(name)["value"] == 3
        assert transport.address == inherited


@pytest.mark.parametrize("kind", ["mock", "async", "timed out", "new wrapper", "no call"])
@pytest.mark.parametrize("is_connected", [False, True])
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
def test_a_child_finds_a_connection_that_no_call_has_opened(node: Node, place: str) -> None:
    class Holder(httpx.BaseTransport):
        shared: object = None

        def handle_request(self, request: httpx.Request) -> httpx.Response:
            return httpx.Response(200, json={})

    def read() -> None:
        client.request("GET", "/v1/top")
        assert POOL.connection.sock is None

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


def assert_child_keeps(connection: http.client.HTTPConnection, node_url: str) -> None:
    """The transport refers to the connection, but sends nothing to `node_url`."""

    def report(request: httpx.Request) -> httpx.Response:
        assert connection.sock.getsockname() == inherited
        connection.request("GET", "/livez")
        (response := connection.getresponse()).read()
        return httpx.Response(response.status, json={})

    inherited = connection.sock.getsockname()
    client = Client(node_url, transport=httpx.MockTransport(report), timeout=60)
    client.request("GET", "/v1/top")
    fork(lambda: client.request("GET", "/v1/top"))


def test_a_child_keeps_a_connection_to_another_host_with_the_port_of_a_node(node: Node) -> None:
    with closing(connect(node)) as connection:
        assert_child_keeps(connection, f"http://127.0.0.2:{connection.port}")


def test_a_variable_of_another_kind_of_proxy_does_not_close_a_connection(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SQL_PROXY", node.url)
    with closing(connect(node)) as connection:
        assert_child_keeps(connection, "http://127.0.0.1:1")


def test_a_daemon_keeps_the_file_that_has_replaced_an_inherited_connection(node: Node, name: str) -> None:
    def count() -> None:
        os.dup2(null := os.open(os.devnull, os.O_WRONLY), descriptor)
        Client(node.url, transport=httpx.HTTPTransport(), timeout=60).increment(name)
        assert os.path.samestat(os.fstat(descriptor), os.fstat(null))

    def forward(request: httpx.Request) -> httpx.Response:
        response = pool.handle_request(request)
        descriptors.append(response.extensions["network_stream"].get_extra_info("socket").fileno())
        return response

    descriptors: list[int] = []
    with httpx.HTTPTransport() as pool:
        Client(node.url, transport=httpx.MockTransport(forward), timeout=60).increment(name)
        (descriptor,) = descriptors
        fork(count)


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


def test_a_used_transport_can_be_pickled(node: Node, name: str) -> None:
    transport = Oneshot()
    Client(node.url, transport=transport, timeout=60).increment(name)
    copy = pickle.loads(pickle.dumps(transport))
    assert Client(node.url, transport=copy, timeout=60).increment(name)["value"] == 2


def test_a_mock_that_passes_some_requests_to_a_pool_has_its_own_connection_after_a_fork(
    node: Node, name: str
) -> None:
    inner, faults = Wrapper(), [httpx.Response(200, json={})]
    transport = httpx.MockTransport(lambda request: faults.pop() if faults else inner.handle_request(request))
    client = Client(node.url, transport=transport, timeout=60)
    client.request("GET", "/v1/top")
    assert_child_reconnects(client, inner, name)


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


def test_a_new_wrapper_replaces_a_connection_that_the_parent_used(node: Node, name: str) -> None:
    def count() -> None:
        Client(node.url, transport=Adapter(connection), timeout=60).increment(name)
        assert connection.sock.getsockname() != inherited

    connection = http.client.HTTPConnection(node.url.removeprefix("http://"), timeout=60)
    Client(node.url, transport=Adapter(connection), timeout=60).increment(name)
    inherited = connection.sock.getsockname()
    fork(count)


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
        asyncio.run(client.increment(name))
        assert transport.address != inherited

    transport = Proxied(lambda: None)
    transport.pools[None] = httpx.AsyncHTTPTransport(limits=httpx.Limits(keepalive_expiry=None))
    client = AsyncClient("http://127.0.0.1:1", transport=transport, timeout=60)
    with closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(client.increment(name))
        inherited = transport.address
        fork(count)
        assert loop.run_until_complete(client.increment(name))["value"] == 3
        loop.run_until_complete(transport.pools[None].aclose())


def test_an_asynchronous_pool_of_httpx_crosses_a_fork(node: Node, name: str) -> None:
    transport = httpx.AsyncHTTPTransport(limits=httpx.Limits(keepalive_expiry=None))
    client = AsyncClient(node.url, transport=transport, timeout=60)
    with closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(client.increment(name))
        fork(lambda: asyncio.run(client.increment(name)))
        assert loop.run_until_complete(client.increment(name))["value"] == 3
        loop.run_until_complete(client.aclose())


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
