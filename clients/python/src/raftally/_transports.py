"""Keeps the connections of a user's transport to the process and the event loop that opened them."""

import asyncio
import os
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from functools import partial
from typing import Any
from weakref import WeakSet

import httpx

from ._hidden import HiddenConnections
from ._references import list_held_descriptors
from ._retries import NEVER_SENT, Reply

Owner = tuple[int, asyncio.AbstractEventLoop]

FOREIGN_LOOP = (
    "the transport has connections of another event loop or process; "
    "create a transport for each loop, or await aclose() before a loop ends"
)


def find_owner() -> Owner:
    return os.getpid(), asyncio.get_running_loop()


class Connections:
    def __init__(self, transport: object) -> None:
        self._transport = transport
        self._is_mock = isinstance(transport, httpx.MockTransport)
        self._is_local = isinstance(transport, httpx.WSGITransport | httpx.ASGITransport)
        send = getattr(type(transport), "handle_async_request", None)
        self._has_one_pool = send is httpx.AsyncHTTPTransport.handle_async_request
        self._streams: dict[int, WeakSet[Any]] = {}
        self._sockets: dict[Any, Owner] = {}
        self._is_revealing = False
        self._hidden = HiddenConnections()
        # The process that has used a transport which does not reveal its connections.
        self._opaque_pid: int | None = None
        # A blocking transport, other than a mock, has returned a response without its connection.
        self._is_suspect = False

    def watch(self, *, is_blocking: bool) -> AbstractContextManager[None]:
        """Closes or refuses inherited connections, and records those that the block may have used."""
        self._close_inherited()
        if self._is_local:
            return nullcontext()
        is_opaque = self._is_suspect or not self._is_revealing
        # A mock's handler, or another task of the event loop, may use the application's database meanwhile.
        return self._hidden.watch(can_measure=is_blocking and is_opaque and not self._is_mock)

    def end_attempt(self, node_url: str, reply: Reply, *, is_blocking: bool) -> None:
        if self._is_local or isinstance(reply, NEVER_SENT):
            return
        is_response = isinstance(reply, httpx.Response)
        stream = reply.extensions.get("network_stream") if isinstance(reply, httpx.Response) else None
        if stream and not hasattr(stream, "aclose"):
            self.add_stream(stream)
        elif hasattr(stream, "write") and hasattr(stream, "__dict__"):
            # A wrapper that builds a new request drops the trace, so the connection's loop is unknown.
            if "write" not in vars(stream):
                self._guard(stream, os.getpid)
        else:
            # After a failed attempt, the late response may still arrive on a hidden connection.
            self._opaque_pid = os.getpid()
            self._is_suspect |= is_response and is_blocking and not self._is_mock
            self._hidden.node_urls.add(node_url)

    def add_stream(self, stream: Any) -> None:
        self._is_revealing = True
        self._streams.setdefault(os.getpid(), WeakSet()).add(stream)

    def add_async_stream(self, stream: Any) -> None:
        """Only its own event loop can use or close a connection."""
        if self._has_one_pool and (socket := stream.get_extra_info("socket")):
            self._sockets[socket] = find_owner()
        self._guard(stream, find_owner)

    def _guard(self, stream: Any, identify: Callable[[], object]) -> None:
        self._is_revealing = True
        owner, write, close = identify(), stream.write, stream.aclose

        # A wrapper may have a pool for each loop, so only the use of a connection shows a mistake.
        async def write_if_owned(*args: Any, **kwargs: Any) -> None:
            if identify() != owner:
                raise RuntimeError(FOREIGN_LOOP)
            await write(*args, **kwargs)

        async def close_if_owned() -> None:
            if identify() == owner:
                await close()

        stream.write, stream.aclose = write_if_owned, close_if_owned

    def _close_inherited(self) -> None:
        """Closes only this process's descriptors. The transport then opens new connections."""
        if self._opaque_pid not in (None, os.getpid()):
            # Meanwhile another thread may have passed this check, and opened a connection of its own.
            if self._may_hide_connections() and self._opaque_pid != os.getpid():
                raise RuntimeError("the transport was used before a fork; create one in each process")
            self._opaque_pid = os.getpid()
        for pid, streams in self._streams.copy().items():
            if pid != os.getpid():
                for stream in list(streams):
                    stream.close()
                self._streams.pop(pid, None)

    def _may_hide_connections(self) -> bool:
        if self._is_revealing and not self._is_suspect:
            return False
        kind = type(self._transport)
        methods = [getattr(kind, name, None) for name in ("handle_request", "handle_async_request")]
        list_held = partial(list_held_descriptors, [self._transport, *methods], ignored=Connections)
        # 0.7.0 refused only suspect transports, so refusing any other one needs evidence.
        return self._hidden.may_exist(list_held) if self._is_suspect else self._hidden.is_evident(list_held)

    def check_loop(self) -> None:
        current = find_owner()
        for socket, owner in self._sockets.copy().items():
            if socket.fileno() < 0:
                self._sockets.pop(socket, None)
            elif owner != current:
                raise RuntimeError(FOREIGN_LOOP)


class WatchedTransport(httpx.BaseTransport):
    """Watches only the transport's own work, because the log line of httpx would count as traffic."""

    def __init__(self, transport: httpx.BaseTransport, connections: Connections) -> None:
        self._transport, self._connections = transport, connections

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        with self._connections.watch(is_blocking=True):
            return self._transport.handle_request(request)

    def close(self) -> None:
        self._transport.close()


def find_connections(transport: object) -> Connections | None:
    """The record is stored in the transport, because several clients can share a transport."""
    return None if transport is None else vars(transport).setdefault("_raftally", Connections(transport))
