"""Sends requests straight to httpx's transports. The cookies, redirects and hooks of its clients are slow."""

import asyncio
import functools
import ssl
from collections import defaultdict
from collections.abc import Coroutine, Mapping
from dataclasses import dataclass, replace
from typing import Any, TypeVar

import anyio
import httpx

from ._attempt import Attempt
from ._clock import call_later, monotonic
from ._retries import Reply, Send
from ._transports import Connections

T = TypeVar("T")

# For each node, so that a frozen node does not block the others. Further requests of an `AsyncClient` wait.
IN_FLIGHT_MAX = 32
NO_LIMITS = httpx.Limits(max_connections=None, max_keepalive_connections=None)


@functools.lru_cache(256)
def parse_url(text: str) -> tuple[httpx.URL, str]:
    """Returns the URL and the value of its `Host` header."""
    url = httpx.URL(text)
    return url, url.netloc.decode()


@dataclass(frozen=True)
class Settings:
    headers: Mapping[str, str]
    verify: ssl.SSLContext
    # The user's transport.
    transport: Any

    def create_transport(self, kind: type[httpx.HTTPTransport | httpx.AsyncHTTPTransport]) -> Any:
        if self.transport is not None:
            return self.transport
        return kind(verify=self.verify, limits=NO_LIMITS, trust_env=False)

    def build_request(
        self, method: str, url: str, headers: Mapping[str, str], body: httpx.AsyncByteStream
    ) -> httpx.Request:
        """With a stream as the body, httpx adds no headers, which saves CPU time."""
        target, host = parse_url(url)
        return httpx.Request(method, target, headers={"Host": host, **self.headers, **headers}, stream=body)

    def prepare(self, step: Send, connections: Connections | None) -> Attempt:
        call, body = step.call, (step.call.body or "").encode()
        # Only pages are long enough for a proxy to compress them, and each header costs CPU time.
        own = {"Accept-Encoding": "gzip"} if call.method == "GET" else {"Content-Length": str(len(body))}
        url = step.node_url + call.path
        request = self.build_request(call.method, url, {**call.headers, **own}, httpx.ByteStream(body))
        # A transport may use `request.content`.
        request.read()
        return Attempt(request, step, connections)


class Pool:
    """The connections and tasks of one event loop. A test client may start a new loop for each request."""

    def __init__(self, settings: Settings, connections: Connections | None) -> None:
        self.settings, self._connections = settings, connections
        # httpx needs quadratic time for many connections, so each request in flight has its own transport.
        self.idle: list[httpx.AsyncBaseTransport] = []
        self.room: dict[str, asyncio.Semaphore] = defaultdict(lambda: asyncio.Semaphore(IN_FLIGHT_MAX))
        self.tasks: set[asyncio.Task[Any]] = set()

    def spawn(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Starts work that outlives the cancellation of its caller."""
        task = asyncio.create_task(work)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)
        return task

    async def send(self, step: Send) -> Reply:
        if self._connections:
            self._connections.check_process()
            self._connections.check_loop()
        room = self.room[step.node_url]
        if room.locked():
            start = monotonic()
            with anyio.CancelScope() as scope:
                # The rest of the time is for the response, so that a queue does not cause unknown outcomes.
                timer = call_later(step.timeout / 2, scope.cancel)
                try:
                    await room.acquire()
                finally:
                    timer.cancel()
            if scope.cancelled_caught:
                return httpx.PoolTimeout(f"{IN_FLIGHT_MAX} other requests are in flight")
            step = replace(step, timeout=max(step.timeout / 2, step.timeout - (monotonic() - start)))
        else:
            await room.acquire()
        try:
            return await self.settings.prepare(step, self._connections).send_async(Loan(self))
        finally:
            room.release()

    async def aclose(self) -> None:
        for transport in self.idle:
            await transport.aclose()


class Loan:
    """Lends a transport of the pool to one request."""

    def __init__(self, pool: Pool) -> None:
        self._pool = pool

    async def __aenter__(self) -> httpx.AsyncBaseTransport:
        idle, settings = self._pool.idle, self._pool.settings
        self._transport = idle.pop() if idle else settings.create_transport(httpx.AsyncHTTPTransport)
        return self._transport

    async def __aexit__(self, _: object, error: BaseException | None, __: object) -> None:
        # A user's transport also carries other requests.
        if not isinstance(error, asyncio.CancelledError) or self._pool.settings.transport is not None:
            self._pool.idle.append(self._transport)
            return
        # After a cancellation, httpcore can keep a connection that it never uses or closes again.
        with anyio.CancelScope(shield=True):
            await asyncio.shield(self._pool.spawn(self._transport.aclose()))
