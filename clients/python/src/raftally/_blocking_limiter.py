"""Lets threads use the limiter, which runs on one background event loop in each process.

A request that overlaps no other one is checked in its own thread, which costs less CPU time.
"""

import asyncio
import atexit
import functools
import inspect
import logging
import os
import sys
import threading
import weakref
from collections.abc import Awaitable, Callable, Container, Coroutine, Iterable, Iterator
from contextlib import suppress
from typing import Any, Generic, TypeVar, cast

import httpx
from typing_extensions import Unpack

from ._checks import BlockingAttempt
from ._client import AsyncClient, Client
from ._limiter import Decision, Demand, FromRequest, Limiter, Options, Policies, Subject
from ._loop import Loop, find_gevent, start_loop

R = TypeVar("R")
T = TypeVar("T")

# A process waits this long at its exit to free its slots.
EXIT_SECONDS_MAX = 2


class Background:
    """Starts with the first check of a process, because a thread does not survive a fork."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._loop: Loop | None = None
        self.clients: weakref.WeakSet[AsyncClient] = weakref.WeakSet()
        self.admissions: weakref.WeakSet[Admission] = weakref.WeakSet()

    def run(self, work: Coroutine[Any, Any, T], timeout: float = float("inf")) -> T:
        with self._lock:
            if self._loop is None:
                self._loop = start_loop()
        return self._loop.run(work, timeout)

    def stop(self) -> None:
        with suppress(Exception):
            self.run(self._finish(), EXIT_SECONDS_MAX)
        if find_gevent("socket") and self._loop is not None:
            loop, self._loop = self._loop, None
            with suppress(Exception):
                loop.shut_down(EXIT_SECONDS_MAX)

    async def _finish(self) -> None:
        for admission in self.admissions:
            admission.decision.end()
        await asyncio.gather(*(client.aclose() for client in self.clients))


# By process ID. A child keeps its parent's entry, because closing that loop would disturb the parent.
_backgrounds: dict[int, Background] = {}


def find_background() -> Background:
    return _backgrounds.get(os.getpid()) or _backgrounds.setdefault(os.getpid(), Background())


@atexit.register
def finish_background() -> None:
    if background := _backgrounds.get(os.getpid()):
        background.stop()
        if find_gevent("threading"):
            drop_handler_callbacks()


def drop_handler_callbacks() -> None:
    """When a log handler is collected after the exit, its callback takes a lock, and gevent's lock raises."""
    # `logging.shutdown` still finds the handlers in this list, and flushes them.
    references: list[weakref.ref[logging.Handler]] = getattr(logging, "_handlerList", [])
    references[:] = [weakref.ref(handler) for reference in references if (handler := reference())]


class Admission:
    """A decision for the request's thread. `status` is None if the request is served."""

    def __init__(self, limiter: Limiter[Any], decision: Decision) -> None:
        self._limiter, self.decision, self._thread = limiter, decision, threading.get_ident()
        self.status, self.headers = decision.status, decision.headers
        self.has_slot = decision.free_slot is not None
        # Equal for the checks of one limiter with the same demand. None without a check.
        self.key: object = None
        if self.has_slot:
            find_background().admissions.add(self)
            # A framework may drop a response without closing it, and its slot must not be renewed forever.
            weakref.finalize(self, asyncio.get_running_loop().call_soon_threadsafe, decision.end)

    def end(self) -> None:
        """Frees the slot. Repeating the call changes nothing."""
        # The garbage collector can close a body on the loop's own thread, or after that has stopped.
        if self.has_slot and threading.get_ident() != self._thread and not sys.is_finalizing():
            self.has_slot = False
            find_background().run(self._limiter.end(self.decision))


class Body(Iterator[T]):
    """Frees the slot when the chunks end or fail, or when the server closes them."""

    def __init__(self, chunks: Iterable[T], admission: Admission) -> None:
        self._chunks, self._iterator, self._admission = chunks, iter(chunks), admission

    def __next__(self) -> T:
        try:
            return next(self._iterator)
        except BaseException:
            self._admission.end()
            raise

    def close(self) -> None:
        try:
            if hasattr(self._chunks, "close"):
                self._chunks.close()
        finally:
            self._admission.end()


async def resolve(value: Awaitable[T]) -> T:
    return await value


def run_async(value: Awaitable[T]) -> T:
    return asyncio.run(resolve(value))


# The limiters of a client share its copies, and thereby connections and circuit breakers.
_copies: weakref.WeakKeyDictionary[Client, tuple[AsyncClient, Client | None]] = weakref.WeakKeyDictionary()


def find_copies(client: Client) -> tuple[AsyncClient, Client | None]:
    """Returns clients for the event loop and for the requests' threads. Only the loop uses a transport."""
    transport = client._settings.transport
    if not isinstance(transport, httpx.AsyncBaseTransport | None):
        raise TypeError("a rate limit with a custom transport needs an AsyncClient")
    blocking = client._copy_as(Client) if transport is None else None
    return _copies.setdefault(client, (client._copy_as(AsyncClient), blocking))


class BlockingLimiter(Generic[R]):
    def __init__(
        self,
        client: Client | AsyncClient,
        policy: Policies | FromRequest[R, Policies],
        subject: FromRequest[R, Subject],
        **options: Unpack[Options[R]],
    ) -> None:
        if not callable(subject):
            raise TypeError("subject must be a function of the request")
        copies = find_copies(client) if isinstance(client, Client) else (client, None)
        self._client, self._blocking_client = copies
        # The IDs of the demands that are being checked.
        self._checking: set[int] = set()
        self._create: Callable[[], Limiter[R]] = functools.partial(Limiter, self._client, policy, **options)
        self._subject, self._limiter, self._pid = subject, self._create(), os.getpid()

    def admit(
        self, request: R, wait: Callable[[Any], Any] = run_async, checked: Container[object] = ()
    ) -> Admission:
        """Runs the callbacks in this thread. `wait` returns the result of an async callback.

        `checked` has the keys of the admissions that the request already has, and these are not repeated.
        """

        async def evaluate(option: Any, request: R) -> Any:
            value = option(request) if callable(option) else option
            return wait(value) if inspect.isawaitable(value) else value

        # Django's ORM refuses to run on an event loop. This coroutine never suspends, so it needs none.
        try:
            self._limiter.read(request, self._subject, evaluate).send(None)
        except StopIteration as end:
            demand = cast(Demand | None, end.value)
        key = demand and (self, sorted(demand.policies), demand.subject, demand.labels, demand.cost)
        if demand is None or key in checked:
            return Admission(self._limiter, Decision())
        admission = self._check(demand)
        admission.key = key
        return admission

    def _check(self, demand: Demand) -> Admission:
        # The checks that were in flight at a fork never end in the child.
        if self._pid != os.getpid():
            self._limiter, self._checking, self._pid = self._create(), set(), os.getpid()
        limiter, checking = self._limiter, self._checking
        checking.add(id(demand))
        try:
            # Under gevent, a busy greenlet would keep the response from being read in time.
            is_alone = len(checking) == 1 and not find_gevent("socket")
            client = self._blocking_client if is_alone else None
            first = limiter.check_blocking(client, demand) if client else None
            if isinstance(first, Decision):
                return Admission(limiter, first)
            return find_background().run(self._decide(limiter, demand, first))
        finally:
            checking.discard(id(demand))

    async def _decide(self, limiter: Limiter[R], demand: Demand, first: BlockingAttempt | None) -> Admission:
        find_background().clients.add(self._client)
        return Admission(limiter, await limiter.submit(demand, first))
