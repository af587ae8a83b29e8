"""Which connection a request takes."""

import json
import multiprocessing
import subprocess
import sys
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
import pytest

from raftally import AsyncClient, Client
from raftally.testing import Node


@pytest.fixture
def ports() -> list[int]:
    """The client's port in each request that `server` has received."""
    return []


@pytest.fixture
def server(ports: list[int]) -> Iterator[str]:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            ports.append(self.client_address[1])
            body = json.dumps({"key": "k", "value": 1, "revision": 1, "index": 1, "term": 1}).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as listener:
        threading.Thread(target=listener.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{listener.server_port}"
        listener.shutdown()


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_process_has_its_own_connection(server: str, ports: list[int]) -> None:
    with Client(server, timeout=60, attempt_timeout=60) as client:
        client.get("k")
        child = multiprocessing.get_context("fork").Process(target=client.get, args=["k"], daemon=True)
        child.start()
        child.join(60)
    assert child.exitcode == 0
    assert len(set(ports)) == 2


@pytest.mark.anyio
async def test_the_token_skips_the_proxy_of_the_environment(
    node: Node, name: str, server: str, ports: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("http_proxy", server)
    monkeypatch.setenv("no_proxy", "")
    with Client(node.url, token=node.token, timeout=60) as client:
        assert client.get(name) is None
    async with AsyncClient(node.url, token=node.token, timeout=60) as aclient:
        assert await aclient.get(name) is None
    assert not ports


def test_refuses_a_ca_that_the_transport_would_ignore() -> None:
    with pytest.raises(ValueError, match="either ca or transport"):
        Client(ca="ca.pem", transport=httpx.MockTransport(lambda _: httpx.Response(500)))


@pytest.mark.parametrize(
    ("url", "token"),
    [
        ("http://127.0.0.1:1", "Bearer hunter"),
        ("http://127.0.0.1:1", "hunter # production"),
        ("http://ann:hunter@127.0.0.1:1", ""),
        ("http://ann:hunter/hunter@127.0.0.1:1", ""),
    ],
)
def test_refuses_invalid_credentials_without_quoting_them(url: str, token: str) -> None:
    with pytest.raises(ValueError, match="token") as refusal:
        Client(url, token=token)
    assert "hunter" not in str(refusal.value)


@pytest.mark.parametrize("url", ["http://127.0.0.1:1/a:b@c", "http://[::1]:1/@c"])
def test_accepts_an_at_sign_in_the_path_of_a_url(url: str) -> None:
    Client(url).close()


EXITING = """
import atexit, gc, sys, raftally

client = raftally.Client(sys.argv[1], timeout=60)

class Meter:
    def __del__(self):
        client.increment(sys.argv[2], 10)

atexit.register(client.increment, sys.argv[2])
# Only the interpreter's last collection finds this cycle.
gc.set_threshold(0)
meter = Meter()
meter.cycle = meter
del meter
"""


def test_calls_count_while_the_interpreter_exits(node: Node, name: str) -> None:
    subprocess.run([sys.executable, "-c", EXITING, node.url, name], check=True, timeout=60)
    assert node.client.increment(name)["value"] == 12
