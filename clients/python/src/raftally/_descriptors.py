"""Reads the descriptors of this process. A channel is a socket or a pipe that can deliver a response."""

import _socket
import errno
import os
import stat
import struct
import sys
from collections.abc import Iterable
from contextlib import closing, suppress
from typing import Any, NamedTuple

# The module behind `os`, whose functions neither gevent nor an application's mocks replace.
system: Any = sys.modules[os.name]

# Linux's value, which Python does not export.
SO_PEERNAME = 28
# The field `sin_port` of `struct sockaddr_in`, which IPv6 has at the same offset.
PEER_PORT = struct.Struct("!2xH")
# The fields `tcpi_segs_out` and `tcpi_data_segs_out` of Linux's `struct tcp_info`.
TCP_INFO = struct.Struct("136xI16xI")


class TcpState(NamedTuple):
    peer_port: int
    sent_segments: int


UNCONNECTED = TcpState(0, 0)


def is_open(descriptor: int) -> bool:
    """Keeps the GIL. Beside a busy thread, each call that releases the GIL takes up to 5 ms."""
    try:
        system.get_inheritable(descriptor)
    except OSError:
        return False
    return True


def list_descriptors() -> set[int]:
    """The set is empty if the system does not list them."""
    try:
        return set(map(int, system.listdir("/dev/fd")))
    except OSError:
        return set()


def read_inodes(descriptors: Iterable[int]) -> dict[int, int]:
    inodes = {}
    for descriptor in descriptors:
        with suppress(OSError):
            inodes[descriptor] = system.fstat(descriptor).st_ino
    return inodes


def list_channels(descriptors: Iterable[int]) -> dict[int, os.stat_result]:
    """Omits the standard streams."""
    statuses = {}
    for descriptor in {0, 1, 2, *descriptors}:
        with suppress(OSError):
            mode = (status := system.fstat(descriptor)).st_mode
            if stat.S_ISFIFO(mode) and descriptor > 2:
                # An empty read fails on a pipe's write end, which cannot carry a response.
                system.read(descriptor, 0)
            if stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode):
                statuses[descriptor] = status
    # A program may have copies of the standard streams.
    standard = {statuses[descriptor].st_ino for descriptor in (0, 1, 2) if descriptor in statuses}
    return {descriptor: status for descriptor, status in statuses.items() if status.st_ino not in standard}


def disconnect(descriptor: int) -> None:
    """In this process only, the connection then looks closed by its server, so that a pool replaces it."""
    with closing(_socket.socket()) as unconnected:
        # Linux reports an error, but marks the socket, so that a read returns the end of the stream.
        with suppress(OSError):
            unconnected.shutdown(_socket.SHUT_RDWR)
        system.dup2(unconnected.fileno(), descriptor, inheritable=False)


def wrap_socket(descriptor: int) -> _socket.socket:
    """Raises `OSError` for anything but a socket. The caller must detach the result."""
    # gevent's socket class, or a default timeout, would make the descriptor non-blocking.
    kind = _socket.SOCK_STREAM | getattr(_socket, "SOCK_NONBLOCK", 0)
    return _socket.socket(_socket.AF_INET6, kind, 0, descriptor)


def list_peers(descriptors: Iterable[int]) -> dict[int, Any]:
    """Returns the remote address of each stream socket that has one."""
    peers = {}
    for descriptor in descriptors:
        with suppress(OSError):
            is_blocking = system.get_blocking(descriptor)
            socket = wrap_socket(descriptor)
            try:
                if is_blocking and not system.get_blocking(descriptor):
                    system.set_blocking(descriptor, True)
                is_stream = socket.getsockopt(_socket.SOL_SOCKET, _socket.SO_TYPE) == _socket.SOCK_STREAM
                if is_stream and (peer := socket.getpeername()):
                    peers[descriptor] = peer
            finally:
                socket.detach()
    return peers


def list_sockets(descriptors: Iterable[int]) -> dict[int, TcpState | None]:
    """Keeps the GIL. Empty outside Linux, where wrapping a socket can briefly make it non-blocking."""
    sockets = {}
    for descriptor in descriptors if sys.platform == "linux" else ():
        with suppress(OSError):
            socket = wrap_socket(descriptor)
            try:
                sockets[descriptor] = read_tcp_state(socket)
            finally:
                socket.detach()
    return sockets


def read_tcp_state(socket: _socket.socket) -> TcpState | None:
    """Counts only segments with data. Returns None for another protocol, or if the system has no count."""
    with suppress(OSError, struct.error):
        if sys.platform == "linux":
            info = socket.getsockopt(_socket.IPPROTO_TCP, _socket.TCP_INFO, TCP_INFO.size)
            segments, data_segments = TCP_INFO.unpack(info)
            try:
                # `getpeername` would release the GIL.
                (port,) = PEER_PORT.unpack(socket.getsockopt(_socket.SOL_SOCKET, SO_PEERNAME, PEER_PORT.size))
            except OSError as error:
                return UNCONNECTED if error.errno == errno.ENOTCONN else None
            # Every connection has sent a handshake, but an emulated kernel may leave both fields at 0.
            return TcpState(port, data_segments) if segments else None
    return None
