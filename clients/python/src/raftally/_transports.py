"""Keeps the connections of a user's transport to the process and the event loop that opened them."""

import asyncio
import os
import threading
from collections.abc import Iterable
from contextlib import AbstractContextManager, nullcontext
from functools import cache
from typing import Any
from weakref import WeakKeyDictionary

import httpx

from ._descriptors import system
from ._hidden import HiddenConnections
from ._inherited import watch_forks
from ._references import list_reachable
from ._retries import Reply

Owner = tuple[int, asyncio.AbstractEventLoop]

FOREIGN_LOOP = (
    "the transport has connections of another event loop or process; "
    "create a transport for each loop, or await aclose() before a loop ends"
)

# The blocking connections that httpx has revealed, with their inodes, by process. Transports can share them.
_streams: dict[int, WeakKeyDictionary[Any, int | None]] = {}
# By process, because a fork copies a held lock.
_locks: dict[int, threading.Lock] = {}


def find_owner() -> Owner:
    return os.getpid(), asyncio.get_running_loop()


def find_inode(stream: Any) -> int | None:
    try:
        return int(system.fstat(stream.get_extra_info("socket").fileno()).st_ino)
    except (OSError, AttributeError, TypeError):
        return None


def add_stream(stream: Any) -> None:
    streams = _streams.setdefault(os.getpid(), WeakKeyDictionary())
    if stream not in streams:
        streams[stream] = find_inode(stream)


def close_inherited_streams() -> None:
    """Closes only this process's descriptors. The pool then opens new connections."""
    for pid in _streams.keys() - {os.getpid()}:
        for stream, inode in list(_streams.pop(pid).items()):
            # A daemon closes all descriptors, and may have reused this one.
            if find_inode(stream) != inode:
                stream.get_extra_info("socket").detach()
            stream.close()


class Connections:
    def __init__(self, transport: object) -> None:
        watch_forks()
        self._transport = transport
        self._is_mock = isinstance(transport, httpx.MockTransport)
        self._is_local = isinstance(transport, httpx.WSGITransport | httpx.ASGITransport)
        send = getattr(type(transport), "handle_async_request", None)
        self._has_one_pool = send is httpx.AsyncHTTPTransport.handle_async_request
        self._sockets: dict[Any, Owner] = {}
        self._is_revealing = type(transport) is httpx.HTTPTransport
        self._hidden = HiddenConnections()
        # The process that has made the latest attempt.
        self._pid: int | None = None
        # A blocking transport, other than a mock, has returned a response without its connection.
        self._is_opaque = False

    def add_nodes(self, urls: Iterable[str]) -> None:
        self._hidden.node_urls.update(urls)

    def watch(self, *, is_blocking: bool) -> AbstractContextManager[None]:
        """Closes or refuses inherited connections, and records those that the block may have used."""
        if self._is_local:
            return nullcontext()
        if self._pid != os.getpid():
            with _locks.setdefault(os.getpid(), threading.Lock()):
                if self._pid != os.getpid():
                    self._drop_inherited()
                    self._pid = os.getpid()
        may_be_opaque = is_blocking and not self._is_mock and not self._is_revealing
        return self._hidden.watch(can_measure=may_be_opaque or (is_blocking and self._is_opaque))

    def _drop_inherited(self) -> None:
        list_objects = cache(lambda: list_reachable(self._transport, ignored=Connections))
        if self._is_opaque and self._hidden.may_exist(list_objects):
            raise RuntimeError("the transport was used before a fork; create one in each process")
        close_inherited_streams()
        self._hidden.disconnect_inherited(list_objects)

    def add_reply(self, reply: Reply) -> None:
        """Takes the result of a blocking attempt."""
        if not isinstance(reply, httpx.Response) or self._is_local:
            return
        stream = reply.extensions.get("network_stream")
        if stream and not hasattr(stream, "aclose"):
            self._is_revealing = True
            add_stream(stream)
        elif not self._is_mock:
            self._is_opaque = True

    def add_async_stream(self, stream: Any) -> None:
        """Only its own event loop can use or close a connection."""
        owner, write, close = find_owner(), stream.write, stream.aclose
        if self._has_one_pool and (socket := stream.get_extra_info("socket")):
            self._sockets[socket] = owner

        # A wrapper may have a pool for each loop, so only the use of a connection shows a mistake.
        async def write_if_owned(*args: Any, **kwargs: Any) -> None:
            if find_owner() != owner:
                raise RuntimeError(FOREIGN_LOOP)
            await write(*args, **kwargs)

        async def close_if_owned() -> None:
            if find_owner() == owner:
                await close()

        stream.write, stream.aclose = write_if_owned, close_if_owned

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


def find_connections(transport: object, node_urls: Iterable[str]) -> Connections | None:
    """The record is stored in the transport, because several clients can share a transport."""
    if transport is None:
        return None
    connections: Connections = vars(transport).setdefault("_raftally", Connections(transport))
    connections.add_nodes(node_urls)
    return connections
