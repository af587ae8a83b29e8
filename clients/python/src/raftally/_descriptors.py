"""Finds the open connections of this process, which a forked process would share."""

import _socket
import gc
import io
import logging
import os
import stat
import struct
import sys
from collections.abc import Iterable
from contextlib import suppress
from types import FrameType, FunctionType, ModuleType
from typing import Any, NamedTuple

# The socket of a `requests.Session` behind a proxy is 21 references away from the session.
REFERENCES_DEPTH_MAX = 32

# The fields `tcpi_segs_out` and `tcpi_data_segs_out` of Linux's `struct tcp_info`.
TCP_INFO = struct.Struct("136xI16xI")


class Socket(NamedTuple):
    inode: int
    peer: Any
    sent_segments: int | None


def find_unpatched(module: ModuleType, name: str) -> Any:
    """gevent removes `select.epoll`, and its `os.close` leaves a descriptor open until its loop runs."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey.get_original(module.__name__, name) if monkey else getattr(module, name)


def list_descriptors() -> set[str]:
    """The set is empty if the system does not list them."""
    try:
        # The listing has its own descriptor, the lowest free one, which the next connection would get.
        find_unpatched(os, "close")(free := os.open("/dev/fd", os.O_RDONLY))
        names = set(os.listdir("/dev/fd"))
    except OSError:
        return set()
    return names - {str(free)}


def list_channels(descriptors: Iterable[str | int]) -> dict[int, os.stat_result]:
    """Returns the sockets and pipes from which a response could be read, other than the standard streams."""
    statuses = {}
    for descriptor in {0, 1, 2, *map(int, descriptors)}:
        with suppress(OSError):
            mode = (status := os.fstat(descriptor)).st_mode
            if stat.S_ISFIFO(mode) and descriptor > 2:
                # An empty read fails on a pipe's write end, which cannot carry a response.
                os.read(descriptor, 0)
            if stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode):
                statuses[descriptor] = status
    # A program may have copies of the standard streams.
    standard = {statuses[descriptor].st_ino for descriptor in (0, 1, 2) if descriptor in statuses}
    return {descriptor: status for descriptor, status in statuses.items() if status.st_ino not in standard}


def list_sockets(descriptors: Iterable[str | int]) -> set[Socket]:
    """Returns the stream sockets that have a remote address, other than the standard streams."""
    sockets = set()
    for descriptor in map(int, descriptors):
        with suppress(OSError):
            if descriptor > 2 and stat.S_ISSOCK((status := os.fstat(descriptor)).st_mode):
                # gevent's socket class, or a default timeout, would make the descriptor non-blocking.
                kind = _socket.SOCK_STREAM | getattr(_socket, "SOCK_NONBLOCK", 0)
                is_blocking = os.get_blocking(descriptor)
                socket = _socket.socket(_socket.AF_INET6, kind, 0, descriptor)
                try:
                    if is_blocking and not os.get_blocking(descriptor):
                        os.set_blocking(descriptor, True)
                    is_stream = socket.getsockopt(_socket.SOL_SOCKET, _socket.SO_TYPE) == _socket.SOCK_STREAM
                    if is_stream and (peer := socket.getpeername()):
                        sockets.add(Socket(status.st_ino, peer, count_sent_segments(socket)))
                finally:
                    socket.detach()
    return sockets


def count_sent_segments(socket: _socket.socket) -> int | None:
    """Counts only segments with data. Returns None if the system does not count them."""
    with suppress(OSError, struct.error):
        if sys.platform == "linux":
            info = socket.getsockopt(_socket.IPPROTO_TCP, _socket.TCP_INFO, TCP_INFO.size)
            segments, data_segments = TCP_INFO.unpack(info)
            # Every connection has sent a handshake, but an emulated kernel may leave both fields at 0.
            return int(data_segments) if segments else None
    return None


def holds_channel(roots: list[Any], ignored: type) -> bool:
    """Whether the objects refer to a connected socket, or to a pipe other than the standard streams."""
    seen: dict[int, Any] = {}
    for _ in range(REFERENCES_DEPTH_MAX):
        level = {id(item): item for item in roots if id(item) not in seen}
        seen |= level
        if any(map(is_channel, level.values())):
            return True
        roots = [referent for item in level.values() for referent in list_referents(item, ignored)]
    return False


def list_referents(item: Any, ignored: type) -> list[Any]:
    # `isinstance` would evaluate a lazy object. Through these types, every object is reachable.
    if issubclass(type(item), (ignored, type, ModuleType, FrameType, logging.Logger)):
        return []
    if type(item) is FunctionType:
        names = item.__code__.co_names
        values = list(map(item.__globals__.get, names))
        scopes = [vars(value) for value in values if issubclass(type(value), (type, ModuleType))]
        attributes = [scope.get(name) for scope in scopes for name in names]
        return [item.__closure__, item.__defaults__, *values, *attributes]
    return gc.get_referents(item)


def is_channel(item: Any) -> bool:
    kind = type(item)
    is_pipe = kind.__name__ == "Connection" and kind.__module__ == "multiprocessing.connection"
    if not is_pipe and not issubclass(kind, (_socket.socket, io.FileIO)):
        return False
    try:
        descriptor = item.fileno()
        mode = os.fstat(descriptor).st_mode
        if issubclass(kind, _socket.socket):
            item.getpeername()
    except (OSError, ValueError):
        return False
    return (descriptor > 2 or kind is not io.FileIO) and (stat.S_ISSOCK(mode) or stat.S_ISFIFO(mode))
