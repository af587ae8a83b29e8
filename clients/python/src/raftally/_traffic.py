"""Detects the sockets and pipes that a blocking transport uses, even if no Python object wraps them."""

import select
import stat
import sys
from contextlib import suppress
from typing import Any, NamedTuple

from ._descriptors import Socket, list_channels, list_descriptors, list_sockets


class Used(NamedTuple):
    peers: set[Any]
    # The inode of each descriptor. A pipe or a socket pair has no address.
    inodes: dict[int, int]


class Traffic:
    """Watches one attempt. A socket or pipe counts as used, unless the system shows that it was idle."""

    def __init__(self, descriptors: set[str]) -> None:
        self._channels = list_channels(descriptors)
        self._sockets = list_linux_sockets(descriptors)
        has_pipe = any(stat.S_ISFIFO(status.st_mode) for status in self._channels.values())
        self._writes = count_writes() if has_pipe else None
        self._poller: Any = None
        # gevent removes `epoll`.
        if sys.platform == "linux" and hasattr(select, "epoll"):
            with suppress(OSError):
                poller = select.epoll()
                for descriptor, status in self._channels.items():
                    if stat.S_ISSOCK(status.st_mode):
                        # A socket is writable, so it reports each arrival even after its data was read.
                        poller.register(descriptor, select.EPOLLIN | select.EPOLLOUT | select.EPOLLET)
                poller.poll(0)
                self._poller = poller

    def finish(self) -> Used:
        idle = self._list_idle_inodes()
        descriptors = list_descriptors()
        sockets = list_linux_sockets(descriptors)
        # A count of sent segments also shows a request that had no response, and ignores a server's messages.
        counted = {socket.inode for socket in sockets if socket.sent_segments is not None}
        inodes = {
            descriptor: status.st_ino
            for descriptor, status in list_channels(descriptors).items()
            if status.st_ino not in idle | counted
        }
        used = (self._sockets ^ sockets) | {socket for socket in sockets if socket.inode in inodes.values()}
        return Used({socket.peer for socket in used}, inodes)

    def _list_idle_inodes(self) -> set[int]:
        # A pipe shows no past traffic, but a request in a pipe needs a call of write(2).
        idle_kinds = {stat.S_IFIFO} if self._writes is not None and self._writes == count_writes() else set()
        active = {}
        if self._poller:
            idle_kinds.add(stat.S_IFSOCK)
            with self._poller:
                active = dict(self._poller.poll(0))
        return {
            status.st_ino
            for descriptor, status in self._channels.items()
            if stat.S_IFMT(status.st_mode) in idle_kinds and descriptor not in active
        }


def list_linux_sockets(descriptors: set[str]) -> set[Socket]:
    """Elsewhere, reading a socket's address can briefly make it non-blocking for the thread that uses it."""
    return list_sockets(descriptors) if sys.platform == "linux" else set()


def count_writes() -> int | None:
    """The calls of write(2), but not of send(2), by all threads. None if the system has no count."""
    with suppress(OSError, KeyError, ValueError), open("/proc/self/io", "rb") as file:
        counts = dict(line.split(b":") for line in file)
        # Every process has read its modules, but an emulated kernel may leave the counts at 0.
        return int(counts[b"syscw"]) if int(counts[b"syscr"]) else None
    return None
