"""Keeps blocking I/O within a deadline. httpx times only each read, and cannot interrupt a resolver."""

import ipaddress
import os
import select
import socket
import sys
import threading
import weakref
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

import httpcore
import httpx

from ._clock import monotonic
from ._retries import Send

# A lookup that has outlasted its attempt serves the next connection within this time.
LOOKUP_SECONDS_MAX = 60
POLL_SECONDS = 0.02
# httpcore restarts the timeout whenever a part of a buffer has been sent.
WRITE_BYTES_MAX = 16_384


class Deadline:
    """The end of an attempt."""

    def __init__(self, step: Send) -> None:
        self.step, self._call_end = step, monotonic() + step.remaining
        self.restart()

    def restart(self) -> None:
        self._end = min(monotonic() + self.step.timeout, self._call_end)

    def left(self) -> float:
        return self._end - monotonic()


# Connections outlive attempts, so they find the deadline here.
current_deadline: ContextVar[Deadline | None] = ContextVar("raftally_deadline", default=None)


def limit_timeout(timeout: float | None, error: type[Exception]) -> float | None:
    """A timeout of None stays, because a transport can turn the timeouts of a request off."""
    deadline = current_deadline.get()
    if deadline is None or timeout is None:
        return timeout
    if (left := deadline.left()) <= 0:
        raise error("timed out")
    return min(timeout, left)


def limit_stream(stream: Any) -> None:
    """Gives each read and write only the time that is left."""
    # A reference cycle would keep the socket of a dropped client open.
    kind, proxy = type(stream), weakref.proxy(stream)

    def read(max_bytes: int, timeout: float | None = None) -> Any:
        return kind.read(proxy, max_bytes, limit_timeout(timeout, httpcore.ReadTimeout))

    def write(buffer: bytes, timeout: float | None = None) -> None:
        for start in range(0, len(buffer), WRITE_BYTES_MAX):
            part = buffer[start : start + WRITE_BYTES_MAX]
            kind.write(proxy, part, limit_timeout(timeout, httpcore.WriteTimeout))

    def get_extra_info(name: str) -> Any:
        if name != "is_readable" or (descriptor := kind.get_extra_info(proxy, "socket").fileno()) < 0:
            return kind.get_extra_info(proxy, name)
        poll = sys.modules["gevent.monkey"].get_original("select", "poll")()
        poll.register(descriptor, select.POLLIN)
        return bool(poll.poll(0))

    # The stream of a user's own backend may not work through a proxy object.
    if kind.__module__.startswith("httpcore."):
        stream.read, stream.write = read, write
        # gevent's poll switches greenlets while httpcore holds a lock, which deadlocks with `thread=False`.
        if find_gevent() and hasattr(select, "POLLIN"):
            stream.get_extra_info = get_extra_info


def find_gevent() -> Any:
    monkey = sys.modules.get("gevent.monkey")
    return sys.modules["gevent"] if monkey and monkey.is_module_patched("socket") else None


class Lookup:
    """Resolves a name in a thread that the caller can abandon."""

    def __init__(self, host: str, port: int) -> None:
        self.addresses: list[Any] = []
        self.error: Exception | None = None
        self.ended_at: float | None = None
        self.is_used = False
        self.worker: Any = None
        if gevent := find_gevent():
            # Waiting for a native thread would block all greenlets.
            self.worker = gevent.spawn(self._run, host, port)
            return
        self.worker = threading.Thread(target=self._run, args=[host, port], name="raftally-dns", daemon=True)
        # While Python shuts down, starting a thread fails, or before 3.12 blocks forever.
        with suppress(RuntimeError):
            if not sys.is_finalizing():
                self.worker.start()
        if self.worker.ident is None:
            self.worker = None
            self._run(host, port)

    def _run(self, host: str, port: int) -> None:
        try:
            self.addresses = [found[4] for found in socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM)]
        except Exception as error:
            self.error = error
        finally:
            self.ended_at = monotonic()

    def is_stale(self) -> bool:
        if self.ended_at is None:
            return False
        return self.is_used or not self.addresses or monotonic() - self.ended_at > LOOKUP_SECONDS_MAX


class Backend(httpcore.SyncBackend):
    def __init__(self) -> None:
        self._lookups: dict[object, Lookup] = {}

    def connect_tcp(
        self, host: str, port: int, timeout: float | None = None, *args: Any, **kwargs: Any
    ) -> httpcore.NetworkStream:
        deadline = current_deadline.get()
        if deadline is None or timeout is None or is_address(host):
            return super().connect_tcp(host, port, timeout, *args, **kwargs)
        addresses = self._resolve(host, port, deadline)
        # A slow resolver must not use up the time for the response, which would make the outcome unknown.
        deadline.restart()
        failure: Exception = httpcore.ConnectError(f"{host} has no address")
        for index, (ip, ip_port, *ipv6) in enumerate(addresses, 1):
            left = limit_timeout(deadline.step.timeout, httpcore.ConnectTimeout)
            # A silent address leaves time for the others.
            share = left / 2 if left and index < len(addresses) else left
            scoped = f"{ip}%{ipv6[1]}" if ipv6 and ipv6[1] else ip
            try:
                return super().connect_tcp(scoped, ip_port, share, *args, **kwargs)
            except (httpcore.ConnectError, httpcore.ConnectTimeout) as error:
                failure = error
        raise failure

    def _resolve(self, host: str, port: int, deadline: Deadline) -> list[Any]:
        # A worker does not survive a fork, and a greenlet belongs to one hub.
        key = host, port, os.getpid(), (gevent := find_gevent()) and gevent.get_hub()
        lookup = self._lookups.get(key)
        if lookup is None or lookup.is_stale():
            lookup = self._lookups[key] = Lookup(host, port)
        abandoned = deadline.step.call.abandoned_lookups
        while lookup.ended_at is None:
            # If every name is slow, the call returns to the first one that resolves.
            if deadline.left() <= 0 or any(other.addresses and not other.is_stale() for other in abandoned):
                abandoned.append(lookup)
                raise httpcore.ConnectTimeout(f"{host} was not resolved in time")
            lookup.worker.join(max(0, min(deadline.left(), POLL_SECONDS)))
        if lookup.worker is not None:
            # Python warns if a process with threads forks.
            lookup.worker.join()
        lookup.is_used = True
        if lookup.error:
            raise httpcore.ConnectError(str(lookup.error)) from lookup.error
        return lookup.addresses


def is_address(host: str) -> bool:
    try:
        return bool(ipaddress.ip_address(host))
    except ValueError:
        return False


def install_backend(transport: object) -> None:
    """httpx has no option for the backend of its pool. A user's own backend stays."""
    pool: Any = getattr(transport, "_pool", None) if isinstance(transport, httpx.HTTPTransport) else None
    if type(getattr(pool, "_network_backend", None)) is httpcore.SyncBackend:
        pool._network_backend = Backend()
