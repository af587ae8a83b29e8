"""Cancelled calls and damaged TLS records, on real connections."""

import asyncio
import gc
import itertools
import os
import ssl
import subprocess
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Any

import anyio
import httpx
import pytest
from faults import Script, deliver, until
from proxy import Exchange, Proxy, start_proxy

from raftally import AsyncClient, Client, Unavailable
from raftally.testing import Node

pytestmark = pytest.mark.anyio

DAMAGED_RECORDS = {
    "content": b"\x17\x03\x03\x00\x20" + bytes(32),
    # Some versions of OpenSSL report this like a port that serves no TLS.
    "version": b"\x17\xfc\x03\x00\x20" + bytes(32),
}


@pytest.fixture(scope="module")
def ca(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A self-signed certificate, and its key."""
    folder = tmp_path_factory.mktemp("tls")
    command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1"
    (folder / "both.pem").write_bytes(subprocess.check_output([*command.split(), "-keyout", "-"]))
    return folder / "both.pem"


@pytest.fixture
async def proxy(node: Node, ca: Path) -> AsyncIterator[Proxy]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(ca)
    async with start_proxy(node.url, tls=context) as proxy:
        yield proxy


def damage_once(proxy: Proxy, part: str) -> Callable[[Exchange], Awaitable[None]]:
    """The node performs the request, and the client gets a damaged record instead of the response."""

    async def handle(exchange: Exchange) -> None:
        proxy.handle, proxy.handle_shared = Exchange.forward, None
        await exchange.fetch()
        os.write(exchange.writer.get_extra_info("socket").fileno(), DAMAGED_RECORDS[part])

    return handle


@pytest.mark.parametrize("part", DAMAGED_RECORDS)
@pytest.mark.parametrize("kind", [Client, AsyncClient])
async def test_a_write_whose_response_is_damaged_is_retried_and_counts_once(
    proxy: Proxy, ca: Path, name: str, kind: Any, part: str
) -> None:
    proxy.handle = damage_once(proxy, part)
    client = kind(proxy.url, ca=ca, timeout=60, attempt_timeout=30)
    if kind is Client:
        with client:
            result = await asyncio.to_thread(client.increment, name)
    else:
        async with client:
            result = await client.increment(name)
    assert (result["value"], proxy.count("/increment")) == (1, 2)


@pytest.mark.parametrize("part", DAMAGED_RECORDS)
async def test_the_calls_of_a_damaged_shared_response_are_retried_and_count_once(
    proxy: Proxy, ca: Path, name: str, part: str
) -> None:
    proxy.handle_shared = damage_once(proxy, part)
    values: list[int] = []
    async with AsyncClient(proxy.url, ca=ca, timeout=60, attempt_timeout=30) as client:
        while not proxy.list_shared():
            results = await asyncio.gather(*[client.increment(name) for _ in range(4)])
            values += [result["value"] for result in results]
    assert sorted(values) == list(range(1, len(values) + 1))


@pytest.mark.parametrize("reason", ["DECRYPTION_FAILED_OR_BAD_RECORD_MAC", "WRONG_VERSION_NUMBER"])
def test_a_bare_tls_error_of_a_blocking_transport_is_retried(node: Node, name: str, reason: str) -> None:
    def fail(forward: Callable[[], httpx.Response]) -> httpx.Response:
        forward().read()
        raise ssl.SSLError(f"[SSL: {reason}]")

    with Client(node.url, transport=Script(fail, deliver), timeout=60, attempt_timeout=30) as client:
        assert client.increment(name)["value"] == 1


async def test_a_port_without_tls_fails_the_call_at_once(node: Node, name: str) -> None:
    async with AsyncClient(node.url.replace("http:", "https:"), timeout=3600, attempt_timeout=30) as client:
        with anyio.fail_after(60), pytest.raises(Unavailable):
            await client.increment(name)


# anyio drops a socket whose connect is cancelled in its last step, and leaves it to the garbage collector.
@pytest.mark.filterwarnings("ignore::ResourceWarning")
@pytest.mark.parametrize("is_scoped", [False, True])
@pytest.mark.parametrize("scheme", ["http", "https"])
async def test_a_call_that_is_cancelled_at_any_step_leaves_no_socket_open(
    ca: Path, scheme: str, is_scoped: bool
) -> None:
    """The server lets no connection be reused, and never finishes a TLS handshake."""
    open_sockets: set[asyncio.BaseTransport] = set()
    hellos: list[bytes] = []

    class Server(asyncio.Protocol):
        def connection_made(self, transport: Any) -> None:
            self.transport = transport
            open_sockets.add(transport)

        def data_received(self, data: bytes) -> None:
            if scheme == "https":
                hellos.append(data)
            else:
                self.transport.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}")

        def connection_lost(self, _: Exception | None) -> None:
            open_sockets.discard(self.transport)

    async def call(scope: anyio.CancelScope) -> None:
        with scope:
            await client.request("GET", "/v1/top")

    def is_closed() -> bool:
        gc.collect()
        return not open_sockets

    async with await asyncio.get_running_loop().create_server(Server, "127.0.0.1", 0) as server:
        url = f"{scheme}://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        async with AsyncClient(url, ca=ca, timeout=3600, attempt_timeout=3600) as client:
            for steps in itertools.count(1):
                task = asyncio.create_task(call(scope := anyio.CancelScope()))
                for _ in range(steps):
                    await asyncio.sleep(0)
                is_last = task.done() or bool(hellos)
                # anyio drops a native cancellation that coincides with its own, so it is repeated.
                while not task.done():
                    scope.cancel() if is_scoped else task.cancel()
                    await asyncio.wait([task], timeout=1)
                if is_last:
                    break
            await until(is_closed)
