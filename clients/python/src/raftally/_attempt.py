"""Sends one request within its timeout, in the caller's thread or task."""

import inspect
import ssl
import sys
import threading
from asyncio import CancelledError
from collections.abc import Coroutine, Iterator
from contextlib import AbstractAsyncContextManager, aclosing, closing
from typing import Any, cast

import anyio
import httpx

from ._clock import call_later
from ._network import Deadline, current_deadline, limit_stream, limit_timeout
from ._retries import Reply, Send, read_response, to_request_error
from ._transports import Connections, add_stream

# The timeouts of httpx fire first, because they know more precisely whether a request was sent.
GRACE_SECONDS = 0.05
CONNECTING = ("connect_tcp.started", "connect_unix_socket.started")
CONNECTED = ("connect_tcp.complete", "connect_unix_socket.complete", "start_tls.complete")


class Progress:
    """The `trace` extension of a request, which httpcore calls at each stage, even inside a wrapper."""

    def __init__(self, connections: Connections | None) -> None:
        self._connections = connections
        # An asynchronous transport may run a blocking one in a thread.
        self._lock = threading.Lock()
        self._is_connecting = self._is_sent = self._is_abandoned = False
        self._stream: Any = None

    def __call__(self, event: str, info: dict[str, Any]) -> Coroutine[Any, Any, None] | None:
        # Either client may have either kind of transport. httpcore demands a coroutine only if it awaits.
        if sys._getframe(1).f_code.co_flags & inspect.CO_COROUTINE:
            return self._note_async(event, info)
        self._note(event, info, is_async=False)
        return None

    async def _note_async(self, event: str, info: dict[str, Any]) -> None:
        self._note(event, info, is_async=True)
        if event.endswith(CONNECTED):
            self._stream = info["return_value"]
        # httpcore forgets the socket of a cancelled handshake without closing it.
        if (
            event.endswith("start_tls.failed")
            and self._stream
            and isinstance(info["exception"], CancelledError)
        ):
            with anyio.CancelScope(shield=True):
                await self._stream.aclose()

    def _note(self, event: str, info: dict[str, Any], is_async: bool) -> None:
        if event.endswith("send_request_headers.started"):
            if not self._is_sent:
                limit_timeout(
                    info["request"].extensions.get("timeout", {}).get("write"), httpx.ConnectTimeout
                )
            with self._lock:
                # The caller may already have reported that nothing has changed.
                if self._is_abandoned:
                    raise httpx.ConnectTimeout("the attempt was abandoned")
                self._is_connecting, self._is_sent = False, True
            # The later events cost CPU time, and matter only if a user's transport sends the request again.
            if self._connections is None:
                info["request"].extensions.pop("trace", None)
        elif event.endswith(CONNECTED):
            stream = info["return_value"]
            if not is_async:
                limit_stream(stream)
            if self._connections and is_async:
                self._connections.add_async_stream(stream)
            elif self._connections:
                add_stream(stream)
        elif event.endswith(CONNECTING):
            self._is_connecting = not self._is_sent
        elif event.endswith("start_tls.started") and "timeout" in info:
            # httpcore passes these arguments on. Raising here would leave the socket open.
            deadline = current_deadline.get()
            if deadline and info["timeout"] is not None:
                info["timeout"] = min(info["timeout"], max(deadline.left(), 0.001))

    def abandon(self) -> httpx.RequestError:
        with self._lock:
            self._is_abandoned = True
            return (httpx.ConnectTimeout if self._is_connecting else httpx.ReadTimeout)("timed out")


class TimedBody(httpx.SyncByteStream):
    """Ends a dripping response of a transport that is not built on httpcore."""

    def __init__(self, stream: Any, deadline: Deadline) -> None:
        self._stream, self._deadline = stream, deadline

    def __iter__(self) -> Iterator[bytes]:
        for index, chunk in enumerate(self._stream):
            # A late response in one piece is better than an unknown outcome.
            if index > 0 and self._deadline.left() <= 0:
                raise httpx.ReadTimeout("timed out")
            yield chunk

    def close(self) -> None:
        self._stream.close()


def read_content(response: httpx.Response) -> bytes:
    """Skips the decoders of httpx unless the response needs one."""
    if response.is_stream_consumed or "Content-Encoding" in response.headers:
        return response.read()
    return b"".join(cast(httpx.SyncByteStream, response.stream))


class Attempt:
    def __init__(self, request: httpx.Request, step: Send, connections: Connections | None) -> None:
        self._request, self._step, self._connections = request, step, connections
        self._progress = request.extensions["trace"] = Progress(connections)
        request.extensions["timeout"] = dict.fromkeys(("connect", "read", "write", "pool"), step.timeout)

    def send(self, transport: httpx.BaseTransport) -> Reply:
        token = current_deadline.set(deadline := Deadline(self._step))
        try:
            with closing(transport.handle_request(self._request)) as response:
                if self._is_timed() and "network_stream" not in response.extensions:
                    response.stream = TimedBody(response.stream, deadline)
                content = read_content(response)
        except (httpx.RequestError, ssl.SSLError) as error:
            return to_request_error(error)
        finally:
            current_deadline.reset(token)
        return self._finish(response, content, is_blocking=True)

    async def send_async(self, loan: AbstractAsyncContextManager[httpx.AsyncBaseTransport]) -> Reply:
        def expire() -> None:
            if self._is_timed():
                scope.cancel()

        with anyio.CancelScope() as scope:
            timer = call_later(self._step.timeout + GRACE_SECONDS, expire)
            try:
                async with (
                    loan as transport,
                    aclosing(await transport.handle_async_request(self._request)) as response,
                ):
                    content = await response.aread()
                return self._finish(response, content, is_blocking=False)
            except (httpx.RequestError, ssl.SSLError) as error:
                return to_request_error(error)
            finally:
                timer.cancel()
        return self._progress.abandon()

    def _finish(self, response: httpx.Response, content: bytes, *, is_blocking: bool) -> Reply:
        if self._connections:
            self._connections.add_response(response, is_blocking=is_blocking)
        return read_response(response, content)

    def _is_timed(self) -> bool:
        """A transport can turn the timeouts of a request off."""
        return "timeout" in self._request.extensions
