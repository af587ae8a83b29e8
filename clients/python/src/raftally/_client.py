"""The two clients, which perform the steps of a call with threads or with asyncio."""

import asyncio
import os
import re
import ssl
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager, closing
from dataclasses import replace
from datetime import timedelta
from typing import Any, ParamSpec, TypeVar, cast
from uuid import UUID

import anyio
import httpx
from typing_extensions import Self

from ._attempt import Attempt
from ._clock import call_later, monotonic, sleep
from ._items import find_cursor
from ._network import install_backend
from ._operations import AsyncOperations, BlockingOperations, Operations
from ._reservation import AsyncReservation, Reservation, Ticket, make_ticket
from ._retries import Caller, Reply, Send, Steps
from ._transports import Owner, find_connections, find_owner

P = ParamSpec("P")
T = TypeVar("T")
Page = TypeVar("Page", bound=Mapping[str, Any])

# For each node, so that a frozen node does not block the others. Further requests of an `AsyncClient` wait.
IN_FLIGHT_MAX = 32


class BaseClient(Operations):
    def __init__(
        self,
        urls: str | Sequence[str] | None = None,
        *,
        token: str | None = None,
        timeout: float = 10,
        attempt_timeout: float = 1.5,
        ca: str | os.PathLike[str] | None = None,
        transport: httpx.BaseTransport | httpx.AsyncBaseTransport | None = None,
    ) -> None:
        """The defaults of `urls` and `token` are RAFTALLY_URL and RAFTALLY_TOKEN. Timeouts are in seconds."""
        if urls is None:
            urls = os.environ.get("RAFTALLY_URL") or "http://127.0.0.1:4000"
        bases = [url.strip().rstrip("/") for url in (urls.split(",") if isinstance(urls, str) else urls)]
        if not bases or not all(re.fullmatch(r"https?://[^\s/?#@]+[^\s?#]*", url) for url in bases):
            raise ValueError("urls must be http or https URLs without a query")
        # With a slash in a password, httpx would quote the part before it as an invalid port.
        if any(re.match(r"https?://[^/\[]*:(?!\d*/).*@", url) or httpx.URL(url).userinfo for url in bases):
            raise ValueError("urls must not contain credentials; pass a token instead")
        token = (os.environ.get("RAFTALLY_TOKEN", "") if token is None else token).strip()
        if not re.fullmatch("[!-~]*", token):
            raise ValueError(
                'token must be printable ASCII, without spaces, "Bearer " before it or a # comment after it'
            )
        if not (timeout > 0 and attempt_timeout > 0):
            raise ValueError("timeouts must be positive")
        if ca is not None and transport is not None:
            raise ValueError("specify either ca or transport, not both")
        self._caller, self._timeout, self._attempt_timeout = Caller(bases), timeout, attempt_timeout
        # httpx drops Authorization on a redirect to another host or port, so followers forward instead.
        headers = {"Accept": "application/json", "Prefer": "forward"}
        self._open(
            headers={**headers, "Authorization": f"Bearer {token}"} if token else headers,
            verify=httpx.create_ssl_context() if ca is None else ssl.create_default_context(cafile=ca),
            limits=httpx.Limits(max_connections=None, max_keepalive_connections=None),
            transport=transport,
            # HTTP_PROXY would get the token, even on its way to this machine.
            trust_env=False,
        )

    def _open(self, **settings: Any) -> None:
        raise NotImplementedError


class Client(BaseClient, BlockingOperations):
    """Create one client for the process. Threads and forked processes can share it."""

    def _open(self, **settings: Any) -> None:
        transport = settings["transport"]
        self._connections = find_connections(transport, self._caller.urls)
        if transport is None:
            transport = httpx.HTTPTransport(settings["verify"], limits=settings["limits"], trust_env=False)
        install_backend(transport)
        self._http = httpx.Client(**{**settings, "transport": transport})
        self._settings, self._pid = settings, os.getpid()

    def _find_http(self) -> httpx.Client:
        # On an inherited connection, a forked process could read the response to another process.
        if self._pid != os.getpid():
            self._open(**self._settings)
        return self._http

    def reserve(
        self,
        subject: str | int | UUID,
        costs: Mapping[str, int],
        *,
        hold: str | timedelta = "1m",
        event: str | UUID | None = None,
        label: str | None = None,
    ) -> AbstractContextManager[Reservation]:
        """Reserves the cost in each policy for a `with` block, or raises `LimitExceeded`."""
        return Reservation(self, make_ticket(subject, costs, hold, event, label))._keep()

    def reservation(self, ticket: Ticket) -> Reservation:
        """Continues a reservation from its ticket, as in the worker of a job queue. It sends no request."""
        return Reservation(self, ticket)

    def pages(self, read: Callable[P, Page], /, *args: P.args, **kwargs: P.kwargs) -> Iterator[Page]:
        """Iterates over the pages of a method, as in `client.pages(client.usage, "tokens")`."""
        while True:
            yield (page := read(*args, **kwargs))
            if (cursor := find_cursor(page)) is None:
                return
            kwargs["cursor"] = cursor

    def close(self) -> None:
        self._find_http().close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _run(self, steps: Steps[T]) -> T:
        with closing(steps):
            try:
                step = next(steps)
                while True:
                    if isinstance(step, Send):
                        step = steps.send(self._send(step))
                    else:
                        time.sleep(step)
                        step = next(steps)
            except StopIteration as end:
                return cast(T, end.value)

    def _send(self, step: Send) -> Reply:
        http = self._find_http()
        if self._connections:
            self._connections.check_process()
        reply = Attempt(http, step, self._connections).send(http)
        if self._connections:
            self._connections.add_reply(reply, is_blocking=True)
        return reply


class Pool:
    """The connections and tasks of one event loop. A test client may start a new loop for each request."""

    def __init__(self) -> None:
        # httpx needs quadratic time to manage many connections, so each request in flight has its own client.
        self.idle: list[httpx.AsyncClient] = []
        self.room: dict[str, asyncio.Semaphore] = defaultdict(lambda: asyncio.Semaphore(IN_FLIGHT_MAX))
        self.tasks: set[asyncio.Task[Any]] = set()


class AsyncClient(BaseClient, AsyncOperations):
    """The client for asyncio. A write whose task is cancelled may still be applied."""

    def _open(self, **settings: Any) -> None:
        self._settings = settings
        self._connections = find_connections(settings["transport"], self._caller.urls)
        self._pools: dict[Owner, Pool] = {}

    def reserve(
        self,
        subject: str | int | UUID,
        costs: Mapping[str, int],
        *,
        hold: str | timedelta = "1m",
        event: str | UUID | None = None,
        label: str | None = None,
    ) -> AbstractAsyncContextManager[AsyncReservation]:
        """Reserves the cost in each policy for an `async with` block, or raises `LimitExceeded`."""
        return AsyncReservation(self, make_ticket(subject, costs, hold, event, label))._keep()

    def reservation(self, ticket: Ticket) -> AsyncReservation:
        """Continues a reservation from its ticket, as in the worker of a job queue. It sends no request."""
        return AsyncReservation(self, ticket)

    async def pages(
        self, read: Callable[P, Awaitable[Page]], /, *args: P.args, **kwargs: P.kwargs
    ) -> AsyncIterator[Page]:
        """Iterates over the pages of a method, as in `client.pages(client.usage, "tokens")`."""
        while True:
            yield (page := await read(*args, **kwargs))
            if (cursor := find_cursor(page)) is None:
                return
            kwargs["cursor"] = cursor

    async def aclose(self) -> None:
        """Waits until cancelled tasks have freed their holds, and closes the connections."""
        pool = self._find_pool()
        while pool.tasks:
            await asyncio.wait(pool.tasks)
        self._pools.pop(find_owner(), None)
        for http in pool.idle:
            await http.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    def _find_pool(self) -> Pool:
        owner = find_owner()
        if owner not in self._pools:
            for closed in [other for other in list(self._pools) if other[1].is_closed()]:
                self._pools.pop(closed, None)
            self._pools[owner] = Pool()
        return self._pools[owner]

    def _spawn(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Starts work that outlives the cancellation of its caller."""
        task, tasks = asyncio.create_task(work), self._find_pool().tasks
        tasks.add(task)
        task.add_done_callback(tasks.discard)
        return task

    async def _run(self, steps: Steps[T]) -> T:
        with closing(steps):
            try:
                step = next(steps)
                while True:
                    if isinstance(step, Send):
                        step = steps.send(await self._send(step))
                    else:
                        await sleep(step)
                        step = next(steps)
            except StopIteration as end:
                return cast(T, end.value)

    async def _send(self, step: Send) -> Reply:
        if self._connections:
            self._connections.check_process()
            self._connections.check_loop()
        pool, timeout = self._find_pool(), step.timeout
        room = pool.room[step.node_url]
        if room.locked():
            start = monotonic()
            with anyio.CancelScope() as scope:
                # The rest of the time is for the response, so that a queue does not cause unknown outcomes.
                timer = call_later(timeout / 2, scope.cancel)
                try:
                    await room.acquire()
                finally:
                    timer.cancel()
            if scope.cancelled_caught:
                return httpx.PoolTimeout(f"{IN_FLIGHT_MAX} other requests are in flight")
            timeout = max(timeout / 2, timeout - (monotonic() - start))
        else:
            await room.acquire()
        http = pool.idle.pop() if pool.idle else httpx.AsyncClient(**self._settings)
        try:
            reply = await Attempt(http, replace(step, timeout=timeout), self._connections).send_async(http)
            if self._connections:
                self._connections.add_reply(reply, is_blocking=False)
            return reply
        finally:
            pool.idle.append(http)
            room.release()
