"""An httpcore pool that the application also uses by itself, before and after a fork."""

import asyncio
import gc
import os
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import httpcore
import httpx
import pytest
from test_transports import fork

from raftally import AsyncClient, Client
from raftally._references import empty_httpcore_pools

pytestmark = pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")

# The servers are on this machine, and a slow test must not let a connection expire.
SETTINGS: dict[str, Any] = {"verify": False, "limits": httpx.Limits(max_connections=1, keepalive_expiry=None)}
# More than httpcore reads with the headers.
BODY_BYTES = 200_000


class PortEcho(BaseHTTPRequestHandler):
    """Responds with the caller's port, which identifies the connection."""

    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Length", str(BODY_BYTES))
        self.end_headers()
        self.wfile.write(f'{{"port": {self.client_address[1]}}}'.encode().ljust(BODY_BYTES))

    def log_message(self, *args: Any) -> None:
        """A fork could copy the held lock of the standard error."""


@pytest.fixture
def scheme() -> str:
    return "http"


@pytest.fixture
def url(scheme: str, tmp_path: Path) -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), PortEcho) as server:
        if scheme == "https":
            command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -keyout key -out certificate"
            subprocess.run(command.split(), cwd=tmp_path, check=True)
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(tmp_path / "certificate", tmp_path / "key")
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield f"{scheme}://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def transport() -> httpx.HTTPTransport:
    return httpx.HTTPTransport(**SETTINGS)


@pytest.fixture
def application(url: str, transport: httpx.HTTPTransport) -> Iterator[httpx.Client]:
    with httpx.Client(base_url=url, transport=transport, timeout=60) as application:
        yield application


def call(url: str, transport: httpx.BaseTransport) -> object:
    return Client(url, transport=transport, timeout=30, attempt_timeout=30).request("GET", "/v1/top")


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_child_leaves_the_connection_of_the_application_to_the_parent(
    url: str, transport: httpx.HTTPTransport, application: httpx.Client
) -> None:
    def work() -> None:
        assert call(url, transport) != inherited
        transport.close()

    inherited = application.get("/readyz").json()
    fork(work)
    assert call(url, transport) == inherited


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_child_leaves_an_asynchronous_connection_to_the_parent(url: str) -> None:
    async def work() -> None:
        assert await client.request("GET", "/v1/top") != inherited
        await client.aclose()
        gc.collect()

    transport = httpx.AsyncHTTPTransport(**SETTINGS)
    client = AsyncClient(url, transport=transport, timeout=30, attempt_timeout=30)
    application = httpx.AsyncClient(base_url=url, transport=transport, timeout=60)
    with closing(asyncio.new_event_loop()) as loop:
        inherited = loop.run_until_complete(application.get("/readyz")).json()
        fork(lambda: asyncio.run(work()))
        assert loop.run_until_complete(client.request("GET", "/v1/top")) == inherited
        loop.run_until_complete(client.aclose())


def test_a_child_has_its_own_connection_if_the_parent_only_imported_the_package(url: str) -> None:
    script = f"""
import os, httpx, raftally
transport = httpx.HTTPTransport(limits=httpx.Limits(keepalive_expiry=None))
inherited = httpx.Client(transport=transport, timeout=60).get({url!r}).json()
if os.fork():
    assert os.wait()[1] == 0
else:
    assert raftally.Client({url!r}, transport=transport, timeout=60).request("GET", "/v1/top") != inherited
"""
    subprocess.run([sys.executable, "-c", script], check=True, timeout=60)


def test_a_child_keeps_its_own_session_if_the_parent_only_imported_the_package(url: str) -> None:
    script = f"""
import os, httpx, raftally, requests
class Wrapper(httpx.BaseTransport):
    def __init__(self, session):
        self.session = session
    def handle_request(self, request):
        return httpx.Response(200, content=self.session.get(str(request.url)).content)
if os.fork():
    assert os.wait()[1] == 0
else:
    session = requests.Session()
    first, second = (raftally.Client({url!r}, transport=Wrapper(session), timeout=60) for _ in range(2))
    assert first.request("GET", "/v1/top") == second.request("GET", "/v1/top")
"""
    subprocess.run([sys.executable, "-c", script], check=True, timeout=60)


def test_each_child_empties_a_pool_once(
    url: str, transport: httpx.HTTPTransport, application: httpx.Client
) -> None:
    def work(generations: int) -> None:
        before = application.get("/readyz").json()
        own = call(url, transport)
        assert own != before
        assert call(url, httpx.MockTransport(transport.handle_request)) == own
        if generations > 1:
            transport.close()
            fork(lambda: work(generations - 1))

    fork(lambda: work(2))


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_child_finishes_the_response_that_it_is_reading(
    url: str, transport: httpx.HTTPTransport, application: httpx.Client
) -> None:
    def work() -> None:
        with application.stream("GET", "/download") as response:
            call(url, transport)
            assert len(response.read()) == BODY_BYTES

    fork(work)


def test_a_daemon_keeps_the_file_that_has_replaced_a_connection_of_the_application(
    url: str, transport: httpx.HTTPTransport, application: httpx.Client
) -> None:
    def work() -> None:
        os.dup2(null := os.open(os.devnull, os.O_WRONLY), descriptor)
        call(url, transport)
        gc.collect()
        assert os.path.samestat(os.fstat(descriptor), os.fstat(null))

    descriptor = application.get("/readyz").extensions["network_stream"].get_extra_info("socket").fileno()
    fork(work)


def test_a_pool_of_an_older_httpcore_is_emptied() -> None:
    pool = httpcore.ConnectionPool.__new__(httpcore.ConnectionPool)
    vars(pool)["_pool"] = [object()]
    empty_httpcore_pools([pool])
    assert vars(pool)["_pool"] == []
