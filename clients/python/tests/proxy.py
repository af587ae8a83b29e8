"""A proxy with faults, for clients without a `transport`."""

import asyncio
import json
import ssl
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Any

import httpx


@dataclass
class Exchange:
    method: str
    path: str
    headers: dict[str, str]
    body: bytes
    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    proxy: "Proxy"

    @property
    def calls(self) -> list[Any]:
        """Empty unless the request is shared."""
        return json.loads(self.body)["calls"] if self.path == "/v1/calls" else []

    async def fetch(self) -> httpx.Response:
        headers = {name: value for name, value in self.headers.items() if name != "host"}
        return await self.proxy.http.request(self.method, self.path, headers=headers, content=self.body)

    async def forward(self) -> None:
        response, proxy = await self.fetch(), self.proxy
        is_status = self.path == "/v1/cluster" and proxy.is_member
        text = response.text.replace(proxy.node_url, proxy.url) if is_status else response.text
        self.respond(response.status_code, text, f"X-Request-Id: {response.headers['X-Request-Id']}\r\n")

    def respond(self, status: int, text: str = "", headers: str = "") -> None:
        head = f"HTTP/1.1 {status} -\r\n{headers}Content-Length: {len(text.encode())}\r\n\r\n"
        self.writer.write((head + text).encode())

    def stream(self, *chunks: str, has_begun: bool = False) -> None:
        """An empty chunk ends the response."""
        if not has_begun:
            self.writer.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        for chunk in chunks:
            self.writer.write(b"%x\r\n%s\r\n" % (len(chunk.encode()), chunk.encode()))

    async def hang(self) -> None:
        """Returns when the client has closed the connection."""
        await self.reader.read()
        self.proxy.abandoned += 1

    async def cut(self) -> None:
        self.writer.transport.abort()


Handler = Callable[[Exchange], Awaitable[None]]


class Proxy:
    def __init__(self, node_url: str, prefix: str) -> None:
        self.node_url, self._prefix, self.url = node_url, prefix, ""
        self.http = httpx.AsyncClient(base_url=node_url, trust_env=False, timeout=60)
        # Whether the node's status lists the proxy's URL as that of a member.
        self.is_member = True
        self.handle: Handler = Exchange.forward
        # Handles the shared requests that have calls.
        self.handle_shared: Handler | None = None
        self.exchanges: list[Exchange] = []
        self.abandoned = 0
        self.tasks: list[Any] = []

    def count(self, suffix: str) -> int:
        """Returns the number of requests whose path has this suffix."""
        return sum(exchange.path.endswith(suffix) for exchange in self.exchanges)

    def list_shared(self) -> list[Any]:
        return [call for exchange in self.exchanges for call in exchange.calls]

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.tasks.append(asyncio.current_task())
        with suppress(OSError, EOFError, asyncio.CancelledError):
            while not writer.is_closing():
                first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().splitlines()
                headers = {line.split(": ")[0].lower(): line.split(": ", 1)[1] for line in lines}
                body = await reader.readexactly(int(headers.get("content-length", 0)))
                method, path, _ = first.split()
                assert path.startswith(self._prefix)
                exchange = Exchange(method, path[len(self._prefix) :], headers, body, reader, writer, self)
                self.exchanges.append(exchange)
                await ((self.handle_shared if exchange.calls else None) or self.handle)(exchange)
        writer.close()


@asynccontextmanager
async def start_proxy(
    node_url: str, prefix: str = "/raftally", tls: ssl.SSLContext | None = None
) -> AsyncIterator[Proxy]:
    proxy = Proxy(node_url, prefix)
    server = await asyncio.start_server(proxy.serve, "127.0.0.1", 0, backlog=1024, ssl=tls)
    proxy.url = f"{'https' if tls else 'http'}://127.0.0.1:{server.sockets[0].getsockname()[1]}{prefix}"
    try:
        yield proxy
    finally:
        server.close()
        for task in proxy.tasks:
            task.cancel()
        await asyncio.gather(*proxy.tasks)
        await proxy.http.aclose()
