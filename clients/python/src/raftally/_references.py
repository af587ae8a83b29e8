"""Finds a transport's connections of httpcore and of `http.client`, which urllib3 and requests use."""

import gc
import logging
import os
from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from http.client import HTTPConnection
from itertools import islice
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any
from urllib.parse import urlsplit
from urllib.request import getproxies_environment

import httpcore

PROXY_SCHEMES = ("http", "https", "all")
# A connection of a `requests.Session` behind a proxy is about 20 references away from the session.
REFERENCES_DEPTH_MAX = 32
# A transport may refer to its whole application. Searching more objects would delay a child's first call.
OBJECTS_MAX = 20_000
CONTAINER_ITEMS_MAX = 1000
CONTAINERS: tuple[Any, ...] = (dict, list, set, frozenset, tuple, deque)


def close_http_connections(objects: Iterable[Any], node_urls: Iterable[str]) -> None:
    """Closes the connections to a node or a proxy. They reconnect at their next request."""
    # On macOS, `getproxies` can crash a forked process.
    proxies = [url for scheme, url in getproxies_environment().items() if scheme in PROXY_SCHEMES]
    addresses = set()
    for url in [*node_urls, *proxies]:
        # A proxy variable may be malformed, or lack its scheme.
        with suppress(ValueError):
            parts = urlsplit(url if "://" in url else f"http://{url}")
            addresses.add((parts.hostname, parts.port or (443 if parts.scheme == "https" else 80)))
    for item in objects:
        is_connected = issubclass(type(item), HTTPConnection) and getattr(item, "sock", None)
        if is_connected and (item.host.lower(), item.port) in addresses:
            item.close()


def empty_httpcore_pools(objects: Iterable[Any]) -> None:
    """The connections stay open and referenced: one may be in use, or a daemon may reuse its descriptor."""
    for item in objects:
        if issubclass(type(item), (httpcore.ConnectionPool, httpcore.AsyncConnectionPool)):
            removed_by_pid: dict[int, list[Any]] = vars(item).setdefault("_raftally_removed", {})
            if os.getpid() not in removed_by_pid:
                # The first releases of httpcore 1.0 call the list `_pool`.
                name = "_connections" if "_connections" in vars(item) else "_pool"
                # Taking the pool's lock could hang, because a fork copies a held lock.
                removed_by_pid[os.getpid()], vars(item)[name] = vars(item)[name], []


def list_reachable(transport: object, ignored: type) -> list[Any]:
    roots = [transport, *(value for base in type(transport).__mro__ for value in vars(base).values())]
    seen: dict[int, Any] = {}
    for _ in range(REFERENCES_DEPTH_MAX):
        level = {id(item): item for item in roots if id(item) not in seen}
        seen |= level
        referents = (referent for item in level.values() for referent in list_referents(item, ignored))
        roots = list(islice(referents, max(0, OBJECTS_MAX - len(seen))))
    return list(seen.values())


def list_referents(item: Any, ignored: type) -> list[Any]:
    # `isinstance` would evaluate a lazy object. Through these types, every object is reachable.
    if issubclass(type(item), (ignored, type, ModuleType, FrameType, logging.Logger)):
        return []
    if any(issubclass(type(item), base) and base.__len__(item) > CONTAINER_ITEMS_MAX for base in CONTAINERS):
        return []
    if type(item) is FunctionType:
        names = list_names(item.__code__)
        values = list(map(item.__globals__.get, names))
        scopes = [vars(value) for value in values if issubclass(type(value), (type, ModuleType))]
        attributes = [scope.get(name) for scope in scopes for name in names]
        return [item.__closure__, item.__defaults__, *values, *attributes]
    return gc.get_referents(item)


def list_names(code: CodeType) -> list[str]:
    nested = [constant for constant in code.co_consts if isinstance(constant, CodeType)]
    return [*code.co_names, *(name for inner in nested for name in list_names(inner))]
