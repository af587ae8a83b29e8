"""Infers which connections belong to a transport that does not reveal them to httpx."""

import os
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import filterfalse, islice
from typing import Any
from urllib.request import getproxies_environment

from ._descriptors import disconnect, is_open, list_descriptors, list_peers, list_sockets, read_inodes
from ._inherited import is_listing_exact, list_inherited
from ._references import close_http_connections, list_held_descriptors
from ._traffic import Traffic

# Watching more would slow a server down. A system without `fork` needs no watching.
WATCHED_DESCRIPTORS = range(3, 256 if hasattr(os, "fork") else 0)
# Measuring is slow, so after these attempts the interval between samples doubles.
FIRST_SAMPLES = 4
# A new connection gets the lowest free descriptor, but a few temporary ones may precede it.
FREE_DESCRIPTORS = 4
# A search takes 1 µs for each open descriptor, so higher descriptors are reused while they are free.
QUICK_SEARCH_MAX = 16
PROXY_SCHEMES = ("http", "https", "all")

# Inodes by descriptor. Several transports can wrap one pool.
_opened_by_any_transport: dict[int, int] = {}


def find_port(url: str) -> int:
    """The URL of a proxy may lack its scheme."""
    port = re.search(r":(\d+)(?:/|$)", url)
    return int(port[1]) if port else 443 if url.startswith("https:") else 80


class HiddenConnections:
    def __init__(self) -> None:
        self.node_urls: set[str] = set()
        self._attempts = 0
        self._free: list[int] = []
        # The inodes that attempts have left open, by descriptor.
        self._opened: dict[int, int] = {}
        # The remote ports of the TCP connections that attempts have opened or used.
        self._ports: set[int] = set()
        # An attempt had too many descriptors to watch, or used a pipe or socket pair, which may be replaced.
        self._may_use_any_channel = False

    @contextmanager
    def watch(self, *, can_measure: bool) -> Iterator[None]:
        """Records the descriptors that the block leaves open. Samples also record the old ones it uses."""
        self._attempts += 1
        is_sample = self._attempts <= FIRST_SAMPLES or self._attempts.bit_count() == 1
        if is_sample or any(free < QUICK_SEARCH_MAX or is_open(free) for free in self._free):
            self._free = list(islice(filterfalse(is_open, WATCHED_DESCRIPTORS), FREE_DESCRIPTORS))
        free = self._free
        self._may_use_any_channel |= can_measure and not free
        is_measured = is_sample and can_measure and not self._may_use_any_channel
        traffic = Traffic(list(filter(is_open, WATCHED_DESCRIPTORS))) if is_measured else None
        try:
            yield
        finally:
            if traffic:
                activity = traffic.finish()
                self._ports |= activity.ports
                self._may_use_any_channel |= activity.has_used_other_channel
            if opened := list(filter(is_open, free)):
                self._add_opened(opened)

    def _add_opened(self, descriptors: list[int]) -> None:
        self._ports |= {state.peer_port for state in list_sockets(descriptors).values() if state}
        self._opened |= (inodes := read_inodes(descriptors))
        _opened_by_any_transport.update(inodes)

    def may_exist(self, list_objects: Callable[[], list[Any]]) -> bool:
        """Whether any inherited channel may be the transport's. A library may keep its pool in C."""
        if not list_descriptors():
            return True
        channels = list_inherited()
        peers = list_peers(channels)
        return (
            (self._may_use_any_channel and bool(channels))
            # On a Unix connection, a request that the server has not read yet leaves no trace.
            or any(not isinstance(peer, tuple) for peer in peers.values())
            or bool(filter_by_port(peers, self._ports | self._list_node_ports()))
            or bool(filter_by_inode(channels, self._opened) or list_held_descriptors(list_objects()))
        )

    def disconnect_inherited(self, list_objects: Callable[[], list[Any]]) -> None:
        """Closes only connections to a node's or proxy's port, whose pools must expect that at any time."""
        channels = list_inherited(ports := self._list_node_ports())
        peers = list_peers(channels)
        if not (to_nodes := filter_by_port(peers, ports)):
            return
        held = to_nodes & list_held_descriptors(list_objects())
        bare = (to_nodes - held) & filter_by_inode(channels, self._opened)
        if is_listing_exact():
            # A pool in C can open more connections than its attempts record.
            addresses = {peers[descriptor] for descriptor in bare}
            bare = {descriptor for descriptor in to_nodes if peers[descriptor] in addresses}
        else:
            # This process may have opened the other connections itself.
            held &= filter_by_inode(channels, _opened_by_any_transport)
        for descriptor in held | bare:
            disconnect(descriptor)
        close_http_connections(list_objects(), held)

    def _list_node_ports(self) -> set[int]:
        # On macOS, `getproxies` can crash a forked process.
        proxies = [url for scheme, url in getproxies_environment().items() if scheme in PROXY_SCHEMES]
        return set(map(find_port, [*self.node_urls, *proxies]))


def filter_by_inode(channels: dict[int, os.stat_result], recorded: dict[int, int]) -> set[int]:
    inodes = set(recorded.values())
    return {descriptor for descriptor, status in channels.items() if status.st_ino in inodes}


def filter_by_port(peers: dict[int, Any], ports: set[int]) -> set[int]:
    return {descriptor for descriptor, peer in peers.items() if isinstance(peer, tuple) and peer[1] in ports}
