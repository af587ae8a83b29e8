"""Keeps the connections of a user's transport to the process and the event loop that opened them."""

import asyncio
import os
from typing import Any
from weakref import WeakSet

import httpx

from ._retries import Reply

Owner = tuple[int, asyncio.AbstractEventLoop]


def find_owner() -> Owner:
    return os.getpid(), asyncio.get_running_loop()


class Connections:
    def __init__(self, transport: object) -> None:
        self._is_local = isinstance(transport, httpx.MockTransport | httpx.WSGITransport)
        self._streams: dict[int, WeakSet[Any]] = {}
        # The process that has used a transport which does not reveal its connections.
        self._opaque_pid: int | None = None
        self._sockets: dict[Any, Owner] = {}

    def add_reply(self, reply: Reply) -> None:
        if not isinstance(reply, httpx.Response):
            return
        if stream := reply.extensions.get("network_stream"):
            self._streams.setdefault(os.getpid(), WeakSet()).add(stream)
        elif not self._is_local:
            self._opaque_pid = os.getpid()

    def close_inherited(self) -> None:
        """Closes only this process's descriptors. The transport then opens new connections."""
        if self._opaque_pid not in (None, os.getpid()):
            raise RuntimeError("the transport was used before a fork; create one in each process")
        for pid, streams in self._streams.copy().items():
            if pid != os.getpid():
                for stream in list(streams):
                    stream.close()
                self._streams.pop(pid, None)

    def add_async_stream(self, stream: Any) -> None:
        if socket := stream.get_extra_info("socket"):
            self._sockets[socket] = find_owner()

    def check_loop(self) -> None:
        """Only its own event loop can use or close a connection."""
        current = find_owner()
        for socket, owner in self._sockets.copy().items():
            if socket.fileno() < 0:
                self._sockets.pop(socket, None)
            elif owner != current:
                raise RuntimeError(
                    "the transport has connections of another event loop or process; "
                    "create a transport for each loop, or await aclose() before a loop ends"
                )


def find_connections(transport: object) -> Connections | None:
    """The record is stored in the transport, because several clients can share a transport."""
    return None if transport is None else vars(transport).setdefault("_raftally", Connections(transport))
