"""Keeps the connections of a user's transport to the process and the event loop that opened them."""

import asyncio
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from urllib.request import getproxies
from weakref import WeakSet

import httpx

from ._descriptors import holds_channel, list_channels, list_descriptors, list_sockets
from ._retries import NEVER_SENT, Reply
from ._traffic import Traffic

Owner = tuple[int, asyncio.AbstractEventLoop]

FOREIGN_LOOP = (
    "the transport has connections of another event loop or process; "
    "create a transport for each loop, or await aclose() before a loop ends"
)

# Listing more descriptors for each attempt, or measuring more sockets and pipes, would slow a server down.
WATCHED_DESCRIPTORS_MAX = 256
MEASURED_CHANNELS_MAX = 40

# The connections of clients without a custom transport, which no transport can share.
own_streams: WeakSet[Any] = WeakSet()


def find_owner() -> Owner:
    return os.getpid(), asyncio.get_running_loop()


def find_port(url: str) -> int:
    """The URL of a proxy may lack its scheme."""
    port = re.search(r":(\d+)(?:/|$)", url)
    return int(port[1]) if port else 443 if url.startswith("https:") else 80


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
        # The process that has used a transport which does not reveal its connections.
        self._opaque_pid: int | None = None
        self._has_opaque_response = False
        # Where its hidden connections may lead: to a node, or to a peer that an attempt may have sent to.
        self._node_urls: set[str] = set()
        self._peers: set[Any] = set()
        # The used sockets and pipes (channels) that have no count of segments, by descriptor.
        self._inodes: dict[int, int] = {}
        self._may_use_any_channel = False
        self._is_crowded = False
        self._has_unwatched_attempt = False

    @contextmanager
    def watch(self, *, is_blocking: bool) -> Iterator[None]:
        """Closes or refuses inherited connections, and records those that the block may have used."""
        self._close_inherited()
        is_known = self._is_local or (self._is_revealing and self._opaque_pid is None)
        # A mock's handler, or another task of the event loop, may use the application's database meanwhile.
        is_measured = is_blocking and not self._is_mock
        if is_known or self._is_crowded:
            self._has_unwatched_attempt = True
            self._may_use_any_channel |= is_measured and not is_known
            yield
            return
        before = list_descriptors()
        channels = list_channels(before) if is_measured else {}
        self._is_crowded = len(before) > WATCHED_DESCRIPTORS_MAX or len(channels) > MEASURED_CHANNELS_MAX
        traffic = Traffic(channels) if is_measured else None
        try:
            yield
        finally:
            if traffic:
                used = traffic.finish()
                self._peers |= used.peers
                self._inodes |= used.inodes
                self._may_use_any_channel |= used.has_old_inode
            else:
                self._peers |= {socket.peer for socket in list_sockets(list_descriptors() - before)}

    def end_attempt(self, node_url: str, reply: Reply) -> None:
        if self._is_local or isinstance(reply, NEVER_SENT):
            return
        if not isinstance(reply, httpx.Response):
            # Otherwise the late response may still arrive on a hidden connection.
            if self._is_revealing:
                return
        elif stream := reply.extensions.get("network_stream"):
            if not hasattr(stream, "aclose"):
                # Only failed attempts have made the transport suspect, and it does reveal its connections.
                if not self._has_opaque_response:
                    self._opaque_pid = None
                return self.add_stream(stream)
            # A wrapper that builds a new request drops the trace, so its connections have no guard.
            if "write" in getattr(stream, "__dict__", ()):
                return
        self._opaque_pid = os.getpid()
        self._has_opaque_response |= isinstance(reply, httpx.Response)
        self._node_urls.add(node_url)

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
        kind = type(self._transport)
        methods = [getattr(kind, name, None) for name in ("handle_request", "handle_async_request")]
        if holds_channel([self._transport, *methods], ignored=Connections):
            return True
        # A library may keep its pool in C, or in a module.
        descriptors = list_descriptors()
        if not descriptors:
            return not self._is_mock
        own = [stream.get_extra_info("socket") for stream in own_streams.copy()]
        descriptors -= {str(socket.fileno()) for socket in own if socket}
        peers = {socket.peer for socket in list_sockets(descriptors)}
        # A mock has the URL of a node without connecting to it.
        if self._is_mock:
            return not self._peers.isdisjoint(peers)
        inodes = {status.st_ino for status in list_channels(descriptors).values()}
        if (inodes and self._may_use_any_channel) or not inodes.isdisjoint(self._inodes.values()):
            return True
        if self._has_unwatched_attempt:
            return bool(peers)
        proxies = [url for scheme, url in getproxies().items() if scheme != "no"]
        ports = set(map(find_port, [*self._node_urls, *proxies]))
        return any(peer in self._peers or (isinstance(peer, tuple) and peer[1] in ports) for peer in peers)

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
