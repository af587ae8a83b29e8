"""Sends one request within its timeout. httpx times only each read, and cannot interrupt a resolver."""

import asyncio
import contextvars
import sys
import threading
from concurrent.futures import Future
from contextlib import closing
from typing import Any

import anyio
import httpx

from ._retries import Reply, Send
from ._transports import Connections

# The timeouts of httpx fire first, because they know more precisely whether a request was sent.
GRACE_SECONDS = 0.05


class Attempt:
    def __init__(self, http: httpx.Client | httpx.AsyncClient, step: Send) -> None:
        call, self._step = step.call, step
        url = step.node_url + call.path
        self._request = http.build_request(
            call.method, url, content=call.body, headers=call.headers, timeout=step.timeout
        )
        self._lock = threading.Lock()
        self._is_connecting = self._is_sent = self._is_abandoned = False

    def send(self, http: httpx.Client) -> Reply:
        """Blocking I/O cannot be cancelled, so it runs in a thread that the caller can abandon."""
        # Before Python 3.12, starting a thread from a finalizer at exit blocks forever.
        if sys.is_finalizing():
            return self._read(http)
        reply: Future[Reply] = Future()

        def run() -> None:
            try:
                reply.set_result(self._read(http))
            except BaseException as error:
                reply.set_exception(error)

        self._request.extensions["trace"] = self._trace
        context = contextvars.copy_context()
        thread = threading.Thread(target=context.run, args=[run], name="raftally-request", daemon=True)
        try:
            thread.start()
        except RuntimeError:
            # Python starts no thread while it shuts down.
            return self._read(http)
        try:
            # The thread ends with the attempt, because Python warns if a process with threads forks.
            thread.join(self._step.timeout + GRACE_SECONDS)
            if not reply.done() and self._is_connecting:
                # Another attempt would wait for the same slow resolver.
                thread.join(min(self._step.remaining - self._step.timeout, threading.TIMEOUT_MAX))
            return reply.result() if reply.done() or not self._is_timed() else self._abandon()
        except BaseException:
            self._abandon()
            raise

    async def send_async(self, http: httpx.AsyncClient, connections: Connections | None) -> Reply:
        async def trace(event: str, info: dict[str, Any]) -> None:
            self._trace(event, info)
            if connections and event.endswith(("connect_tcp.complete", "connect_unix_socket.complete")):
                connections.add_async_stream(info["return_value"])

        def expire() -> None:
            if self._is_timed():
                scope.cancel()

        self._request.extensions["trace"] = trace
        with anyio.CancelScope() as scope:
            timer = asyncio.get_running_loop().call_later(self._step.timeout + GRACE_SECONDS, expire)
            try:
                return await http.send(self._request)
            except httpx.RequestError as error:
                return error
            finally:
                timer.cancel()
        return self._abandon()

    def _read(self, http: httpx.Client) -> Reply:
        try:
            with closing(http.send(self._request, stream=True)) as response:
                body = bytearray()
                for chunk in response.iter_bytes():
                    if self._is_abandoned:
                        return self._abandon()
                    body += chunk
            # The body is already decoded.
            headers = [field for field in response.headers.raw if field[0].lower() != b"content-encoding"]
            return httpx.Response(
                response.status_code, headers=headers, content=bytes(body), extensions=response.extensions
            )
        except httpx.RequestError as error:
            return error

    def _is_timed(self) -> bool:
        """A transport can turn the timeouts of a request off."""
        return "timeout" in self._request.extensions

    def _trace(self, event: str, info: dict[str, Any]) -> None:
        if event.endswith(("connect_tcp.started", "connect_unix_socket.started")):
            self._is_connecting = not self._is_sent
        elif event.endswith("send_request_headers.started"):
            with self._lock:
                # The caller may already have reported that nothing has changed.
                if self._is_abandoned:
                    raise httpx.ConnectTimeout("the attempt was abandoned")
                self._is_connecting, self._is_sent = False, True

    def _abandon(self) -> httpx.RequestError:
        with self._lock:
            self._is_abandoned = True
            return (httpx.ConnectTimeout if self._is_connecting else httpx.ReadTimeout)("timed out")
