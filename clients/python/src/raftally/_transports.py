"""Keeps the connections of a user's transport to the process and the event loop that opened them."""

import _socket
import asyncio
import os
import stat
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from typing import Any
from weakref import WeakSet

import httpx

from ._retries import NEVER_SENT, Reply

Owner = tuple[int, asyncio.AbstractEventLoop]

FOREIGN_LOOP = (
    "the transport has connections of another event loop or process; "
    "create a transport for each loop, or await aclose() before a loop ends"
)

# Listing the descriptors is slow in a busy server, and a pool connects in its first attempts.
WATCHED_ATTEMPTS_PER_NODE = 16

# The connections of clients without a custom transport, which no transport can share.
own_streams: WeakSet[Any] = WeakSet()


def find_owner() -> Owner:
    return os.getpid(), asyncio.get_running_loop()


def list_descriptors() -> set[str]:
    """The set is empty if the system does not list them."""
    try:
        # The listing has its own descriptor, the lowest free one, which the next connection would get.
        os.close(free := os.open("/dev/fd", os.O_RDONLY))
        names = set(os.listdir("/dev/fd"))
    except OSError:
        return set()
    return names - {str(free)}


def find_peers(descriptors: Iterable[str]) -> set[Any]:
    """Returns the remote addresses of the descriptors that are connected sockets."""
    peers = set()
    for descriptor in map(int, descriptors):
        with suppress(OSError):
            if stat.S_ISSOCK(os.fstat(descriptor).st_mode):
                # gevent's socket class, or a default timeout, would make the descriptor non-blocking.
                kind = _socket.SOCK_STREAM | getattr(_socket, "SOCK_NONBLOCK", 0)
                is_blocking = os.get_blocking(descriptor)
                socket = _socket.socket(_socket.AF_INET6, kind, 0, descriptor)
                try:
                    if is_blocking and not os.get_blocking(descriptor):
                        os.set_blocking(descriptor, True)
                    peers.add(socket.getpeername())
                finally:
                    socket.detach()
    return peers - {"", b""}


class Connections:
    def __init__(self, transport: object) -> None:
        self._is_mock = isinstance(transport, httpx.MockTransport)
        self._is_local = isinstance(transport, httpx.WSGITransport | httpx.ASGITransport)
        send = getattr(type(transport), "handle_async_request", None)
        self._has_one_pool = send is httpx.AsyncHTTPTransport.handle_async_request
        self._streams: dict[int, WeakSet[Any]] = {}
        self._sockets: dict[Any, Owner] = {}
        self._is_revealing = False
        # The process that has used a transport which does not reveal its connections.
        self._opaque_pid: int | None = None
        # Where its hidden connections may lead: to a node, or to a peer that an attempt stayed connected to.
        self._attempts: Counter[str] = Counter()
        self._peers: set[Any] = set()

    def begin_attempt(self, node_url: str) -> set[str] | None:
        """Returns the argument for `end_attempt`."""
        self._close_inherited()
        is_known = self._is_local or (self._is_revealing and self._opaque_pid is None)
        is_watched = not is_known and self._attempts[node_url] < WATCHED_ATTEMPTS_PER_NODE
        return list_descriptors() if is_watched else None

    def end_attempt(self, node_url: str, reply: Reply, descriptors: set[str] | None) -> None:
        if self._is_local or isinstance(reply, NEVER_SENT):
            return
        if not isinstance(reply, httpx.Response):
            # Otherwise the late response may still arrive on a hidden connection.
            if self._is_revealing:
                return
        elif stream := reply.extensions.get("network_stream"):
            self._is_revealing = True
            if not hasattr(stream, "aclose"):
                self.add_stream(stream)
            return
        self._opaque_pid = os.getpid()
        self._attempts[node_url] += 1
        if descriptors is not None:
            self._peers |= find_peers(list_descriptors() - descriptors)

    def add_stream(self, stream: Any) -> None:
        self._is_revealing = True
        self._streams.setdefault(os.getpid(), WeakSet()).add(stream)

    def add_async_stream(self, stream: Any) -> None:
        """Only its own event loop can use or close a connection."""
        self._is_revealing = True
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

    def _close_inherited(self) -> None:
        """Closes only this process's descriptors. The transport then opens new connections."""
        if self._opaque_pid not in (None, os.getpid()):
            if self._may_hide_connections():
                raise RuntimeError("the transport was used before a fork; create one in each process")
            self._opaque_pid = os.getpid()
        for pid, streams in self._streams.copy().items():
            if pid != os.getpid():
                for stream in list(streams):
                    stream.close()
                self._streams.pop(pid, None)

    def _may_hide_connections(self) -> bool:
        descriptors = list_descriptors()
        if not descriptors:
            return not self._is_mock
        sockets = [stream.get_extra_info("socket") for stream in own_streams.copy()]
        peers = find_peers(descriptors - {str(socket.fileno()) for socket in sockets if socket})
        # A mock has the URL of a node without connecting to it.
        urls = [] if self._is_mock else [httpx.URL(url) for url in list(self._attempts)]
        ports = {url.port or (443 if url.scheme == "https" else 80) for url in urls}
        return any(peer in self._peers or (isinstance(peer, tuple) and peer[1] in ports) for peer in peers)

    def check_loop(self) -> None:
        current = find_owner()
        for socket, owner in self._sockets.copy().items():
            if socket.fileno() < 0:
                self._sockets.pop(socket, None)
            elif owner != current:
                raise RuntimeError(FOREIGN_LOOP)


def find_connections(transport: object) -> Connections | None:
    """The record is stored in the transport, because several clients can share a transport."""
    return None if transport is None else vars(transport).setdefault("_raftally", Connections(transport))
