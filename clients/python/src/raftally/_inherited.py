"""Lists the sockets and pipes that this process has inherited through a fork."""

import os
from typing import Any
from weakref import WeakSet

from ._descriptors import is_open, list_channels, list_descriptors

# With more descriptors, a child lists them only at its first call, so that other children stay fast.
QUICK_FORK_DESCRIPTORS_MAX = 128

# The connections of clients without a custom transport, which no transport can share.
own_streams: WeakSet[Any] = WeakSet()

# The inherited descriptors with their inodes, by process. Empty until a process has a custom transport.
_inodes: dict[int, dict[int, int]] = {}


def watch_forks() -> None:
    if not _inodes and hasattr(os, "register_at_fork"):
        _inodes[os.getpid()] = {}
        os.register_at_fork(after_in_child=record_inodes_if_quick)


def record_inodes_if_quick() -> None:
    if not is_open(QUICK_FORK_DESCRIPTORS_MAX):
        record_inodes()


def record_inodes() -> None:
    if os.getpid() not in _inodes:
        channels = list_channels(list_descriptors())
        _inodes[os.getpid()] = {descriptor: status.st_ino for descriptor, status in channels.items()}


def list_inherited() -> dict[int, os.stat_result]:
    # A server written in C, such as uWSGI, may fork without calling Python's hooks.
    record_inodes()
    if not (inodes := _inodes[os.getpid()]):
        return {}
    own = [stream.get_extra_info("socket") for stream in own_streams.copy()]
    channels = list_channels(inodes.keys() - {socket.fileno() for socket in own if socket})
    return {
        descriptor: status for descriptor, status in channels.items() if status.st_ino == inodes[descriptor]
    }
