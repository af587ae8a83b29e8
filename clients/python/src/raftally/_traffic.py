"""Detects the open sockets and pipes that one request uses, even if no Python object wraps them."""

import os
import select
import stat
import sys
from contextlib import suppress
from typing import Any, NamedTuple

from ._descriptors import list_channels, list_sockets, system

# Inspecting a descriptor other than a TCP socket releases the GIL. Beyond this many, all count as used.
INSPECTED_MAX = 16


class Activity(NamedTuple):
    # The remote ports of the TCP connections that sent data or were closed.
    ports: set[int]
    has_used_other_channel: bool


class Traffic:
    """A channel counts as used, unless the system shows that it was idle."""

    def __init__(self, descriptors: list[int]) -> None:
        self._sockets = list_sockets(descriptors)
        self._non_sockets = set(descriptors).difference(self._sockets)
        self._uncounted = {descriptor for descriptor, state in self._sockets.items() if state is None}
        self._poller: Any = None
        if 0 < len(self._uncounted) <= INSPECTED_MAX:
            with suppress(OSError, AttributeError):
                poller = open_poller()
                for descriptor in self._uncounted:
                    # Another thread may have closed the socket.
                    with suppress(OSError):
                        # With EPOLLOUT, epoll reports an arrival even after its data was read.
                        poller.register(descriptor, select.EPOLLIN | select.EPOLLOUT | select.EPOLLET)
                poller.poll(0)
                self._poller = poller
        self._writes = count_writes() if self._non_sockets else None

    def finish(self) -> Activity:
        active = self._uncounted
        if self._poller:
            with self._poller:
                active = set(dict(self._poller.poll(0)))
        # A count of sent segments also shows a request that had no response, and ignores a server's messages.
        changed = self._sockets.items() ^ list_sockets(self._sockets).items()
        ports = {state.peer_port for _, state in changed if state}
        has_used_socket = len(active) > INSPECTED_MAX or bool(active and list_channels(active))
        return Activity(ports, has_used_socket or self._may_have_used_pipe())

    def _may_have_used_pipe(self) -> bool:
        # A pipe shows no past traffic, but sending a request through it calls write(2).
        if not self._non_sockets or (self._writes is not None and self._writes == count_writes()):
            return False
        if len(self._non_sockets) > INSPECTED_MAX:
            return True
        # On Linux, these were no sockets, but another thread may have reused a descriptor.
        statuses = list_channels(self._non_sockets).values()
        return any(stat.S_ISFIFO(status.st_mode) or sys.platform != "linux" for status in statuses)


def open_poller() -> Any:
    """gevent removes `select.epoll`."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey.get_original("select", "epoll")() if monkey else select.epoll()


def count_writes() -> int | None:
    """The number of write(2) calls by all threads, without send(2). None if the system has no count."""
    with suppress(OSError, KeyError, ValueError):
        descriptor = system.open("/proc/self/io", os.O_RDONLY)
        try:
            counts = dict(line.split(b":") for line in system.read(descriptor, 4096).splitlines())
        finally:
            system.close(descriptor)
        # Every process has read its modules, but an emulated kernel may leave the counts at 0.
        return int(counts[b"syscw"]) if int(counts[b"syscr"]) else None
    return None
