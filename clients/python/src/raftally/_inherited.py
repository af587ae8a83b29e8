"""Lists the sockets and pipes that this process has inherited through a fork."""

import os
import sys
from typing import Any
from weakref import WeakSet

from ._descriptors import list_channels, list_descriptors, list_sockets, read_inodes

# The connections of clients without a custom transport, which no transport can share.
own_streams: WeakSet[Any] = WeakSet()

# The inherited descriptors with their inodes, by process. Empty until a process has a custom transport.
_inodes: dict[int, dict[int, int]] = {}
# The processes that have listed their descriptors before opening any of their own.
_exact_pids: set[int] = set()


def watch_forks() -> None:
    if not _inodes and hasattr(os, "register_at_fork"):
        _inodes[os.getpid()] = {}
        os.register_at_fork(after_in_child=record_fork)


def record_fork() -> None:
    record_inodes()
    _exact_pids.add(os.getpid())


def is_listing_exact() -> bool:
    return os.getpid() in _exact_pids


def record_inodes() -> None:
    if os.getpid() not in _inodes:
        _inodes[os.getpid()] = read_inodes(list_descriptors())


def list_inherited(ports: set[int] | None = None) -> dict[int, os.stat_result]:
    """`ports` only saves time: the result may omit anything but connections to these ports."""
    # A server written in C, such as uWSGI, may fork without calling Python's hooks.
    record_inodes()
    if not (inodes := _inodes[os.getpid()]):
        return {}
    own = [stream.get_extra_info("socket") for stream in own_streams.copy()]
    descriptors = inodes.keys() - {socket.fileno() for socket in own if socket}
    if ports is not None and sys.platform == "linux":
        sockets = list_sockets(descriptors)
        descriptors = {
            descriptor for descriptor, state in sockets.items() if not state or state.peer_port in ports
        }
    channels = list_channels(descriptors)
    return {
        descriptor: status for descriptor, status in channels.items() if status.st_ino == inodes[descriptor]
    }
