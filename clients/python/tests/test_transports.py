"""A user's transport in several processes and event loops."""

import asyncio
import multiprocessing
from collections.abc import Callable

import httpx
import pytest

from raftally import AsyncClient, Client
from raftally.testing import Node

pytestmark = pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")


def fork(work: Callable[[], object]) -> None:
    child = multiprocessing.get_context("fork").Process(target=work, daemon=True)
    child.start()
    child.join(60)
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
