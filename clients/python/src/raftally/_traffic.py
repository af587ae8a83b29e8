"""Detects the sockets and pipes that a blocking transport uses, even if no Python object wraps them."""

import os
import select
import stat
import sys
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, NamedTuple

from ._descriptors import Socket, find_unpatched, list_channels, list_descriptors, list_sockets


class Used(NamedTuple):
    peers: set[Any]
    # The inode of each descriptor. A pipe or a socket pair has no address.
    inodes: dict[int, int]
    # Whether a used descriptor predates the request. The transport may later replace that descriptor.
    has_old_inode: bool


class Traffic:
    """Watches one request. A socket or pipe counts as used, unless the system shows that it was idle."""

    def __init__(self, channels: dict[int, os.stat_result]) -> None:
        self._channels = channels
        self._sockets = list_linux_sockets(channels)
        has_pipe = any(stat.S_ISFIFO(status.st_mode) for status in self._channels.values())
        self._writes = count_writes() if has_pipe else None
        self._poller: Any = None
        self._registered: set[int] = set()
        if sys.platform == "linux":
            with suppress(OSError, AttributeError):
                poller = find_unpatched(select, "epoll")()
                for descriptor, status in self._channels.items():
                    if stat.S_ISSOCK(status.st_mode):
                        self._register(poller, descriptor)
                poller.poll(0)
                self._poller = poller

    def _register(self, poller: Any, descriptor: int) -> None:
        # Another thread may have closed the socket.
        with suppress(OSError):
            # With EPOLLOUT, epoll reports an arrival even after its data was read.
            poller.register(descriptor, select.EPOLLIN | select.EPOLLOUT | select.EPOLLET)
            self._registered.add(descriptor)

    def finish(self) -> Used:
        idle = self._list_idle_inodes()
        sockets = list_linux_sockets(channels := list_channels(list_descriptors()))
        # A second listing drops the sockets that another thread has just closed, which had no address.
        channels = list_channels(channels)
        # A count of sent segments also shows a request that had no response, and ignores a server's messages.
        counted = {socket.inode for socket in self._sockets | sockets if socket.sent_segments is not None}
        inodes = {
            descriptor: status.st_ino
            for descriptor, status in channels.items()
            if status.st_ino not in idle | counted
        }
        # Without a count, a request that the server has not read yet leaves no trace.
        used = (self._sockets ^ sockets) | {socket for socket in sockets if socket.inode not in counted}
        has_old_inode = any(status.st_ino in inodes.values() for status in self._channels.values())
        return Used({socket.peer for socket in used}, inodes, has_old_inode)

    def _list_idle_inodes(self) -> set[int]:
        # A pipe shows no past traffic, but sending a request through it calls write(2).
        are_pipes_idle = self._writes is not None and self._writes == count_writes()
        idle = set()
        if self._poller:
            with self._poller:
                idle = self._registered.difference(dict(self._poller.poll(0)))
        return {
            status.st_ino
            for descriptor, status in self._channels.items()
            if descriptor in idle or (are_pipes_idle and stat.S_ISFIFO(status.st_mode))
        }


def list_linux_sockets(descriptors: Iterable[int]) -> set[Socket]:
    """On other systems, reading a socket's address can briefly make it non-blocking for another thread."""
    return list_sockets(descriptors) if sys.platform == "linux" else set()


def count_writes() -> int | None:
    """The number of write(2) calls by all threads, without send(2). None if the system has no count."""
    with suppress(OSError, KeyError, ValueError):
        # An application's test may have replaced `open`.
        descriptor = os.open("/proc/self/io", os.O_RDONLY)
        try:
            counts = dict(line.split(b":") for line in os.read(descriptor, 4096).splitlines())
        finally:
            find_unpatched(os, "close")(descriptor)
        # Every process has read its modules, but an emulated kernel may leave the counts at 0.
        return int(counts[b"syscw"]) if int(counts[b"syscr"]) else None
    return None
