"""Finds the sockets and pipes that a transport can reach through Python objects."""

import _socket
import gc
import io
import logging
import stat
from collections import deque
from http.client import HTTPConnection
from itertools import islice
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any

from ._descriptors import system

# The socket of a `requests.Session` behind a proxy is 21 references away from the session.
REFERENCES_DEPTH_MAX = 32
# A transport may refer to its whole application. Searching more objects would delay a child's first call.
OBJECTS_MAX = 20_000
CONTAINER_ITEMS_MAX = 1000
CONTAINERS: tuple[Any, ...] = (dict, list, set, frozenset, tuple, deque)


def list_reachable(transport: object, ignored: type) -> list[Any]:
    roots = [transport, *(value for base in type(transport).__mro__ for value in vars(base).values())]
    seen: dict[int, Any] = {}
    for _ in range(REFERENCES_DEPTH_MAX):
        level = {id(item): item for item in roots if id(item) not in seen}
        seen |= level
        referents = (referent for item in level.values() for referent in list_referents(item, ignored))
        roots = list(islice(referents, max(0, OBJECTS_MAX - len(seen))))
    return list(seen.values())


def list_held_descriptors(objects: list[Any]) -> set[int]:
    """Returns the connected sockets, and the pipes other than the standard streams."""
    return {descriptor for descriptor in map(find_descriptor, objects) if descriptor is not None}


def close_http_connections(objects: list[Any], descriptors: set[int]) -> None:
    """Unlike a pool, `http.client` reconnects only after its own `close`."""
    for item in objects:
        socket = getattr(item, "sock", None) if issubclass(type(item), HTTPConnection) else None
        if socket and socket.fileno() in descriptors:
            item.close()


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


def find_descriptor(item: Any) -> int | None:
    kind = type(item)
    is_pipe = kind.__name__ == "Connection" and kind.__module__ == "multiprocessing.connection"
    if not is_pipe and not issubclass(kind, (_socket.socket, io.FileIO)):
        return None
    try:
        descriptor: int = item.fileno()
        mode = system.fstat(descriptor).st_mode
        if issubclass(kind, _socket.socket):
            item.getpeername()
    except (OSError, ValueError):
        return None
    is_standard = descriptor <= 2 and kind is io.FileIO
    return descriptor if not is_standard and (stat.S_ISSOCK(mode) or stat.S_ISFIFO(mode)) else None
