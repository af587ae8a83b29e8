"""Sends several attempts in one `POST /v1/calls`, and gives each the reply of its own request."""

import asyncio
import re
import ssl
from collections.abc import AsyncIterator, Callable
from json.encoder import encode_basestring_ascii as quote
from typing import Any, Literal

import anyio
import httpx

from ._attempt import Progress
from ._clock import monotonic
from ._pool import IN_FLIGHT_MAX, Loan, Pool
from ._retries import NEVER_SENT, Call, Reply, Response, Send, parse_json, read_response, to_request_error

CALLS_PATH = "/v1/calls"
KEYED_PATH = re.compile(r"/v1/counters/[^/]+/(?:increment|confirm|release|resize)")
# The routes whose paths name no key.
FIXED_PATHS = ("/v1/limit", "/v1/usage")
# The only headers that a call in a shared request can have. Its content type is that of the request.
CALL_HEADERS = frozenset(("Content-Type", "Idempotency-Key", "Raftally-Retry"))
# A longer call is sent alone.
CALL_CHARACTERS_MAX = 4096
# After its last result, a response has this long to end, so that its connection can be reused.
END_SECONDS_MAX = 1
RESULT_LINE = re.compile(rb'^,?(\{"call":.*)', re.MULTILINE)
NO_HEADERS = httpx.Headers()

# What a request has shown about the route.
Outcome = Literal["works", "unknown", "broken", "failed", "rejected"]


def is_shareable(call: Call) -> bool:
    return (
        call.method == "POST"
        and (call.path in FIXED_PATHS or KEYED_PATH.fullmatch(call.path) is not None)
        and len(call.body or "") + len(call.path) <= CALL_CHARACTERS_MAX
        and call.headers.keys() <= CALL_HEADERS
    )


def is_rejection(status: int) -> bool:
    """Whether the route is unknown or forbidden, so that no call was run."""
    return status == 501 or (300 <= status < 500 and status not in (408, 429))


def format_call(call: Call) -> str:
    """A path is percent-encoded, so it needs no escapes."""
    key = call.headers.get("Idempotency-Key")
    headers = "" if key is None else f'"idempotency-key":{quote(key)}'
    if "Raftally-Retry" in call.headers:
        headers += f'{headers and ","}"raftally-retry":"true"'
    return f'{{"path":"{call.path}","headers":{{{headers}}},"body":{call.body or "{}"}}}'


class SharedAttempt:
    """Ends at its own timeout or cancellation, whatever happens to the request that carries it."""

    __slots__ = ("call", "due", "end", "reply", "request")

    def __init__(self, step: Send, reply: asyncio.Future[Reply | None]) -> None:
        self.call, self.end = step.call, monotonic() + step.timeout
        # None tells the caller to send the attempt alone.
        self.reply = reply
        # In a queue, the other half is kept for the response, so that waiting causes no unknown outcomes.
        self.due = self.end - step.timeout / 2
        self.request: SharedRequest | None = None

    def settle(self, reply: Reply | None) -> None:
        if not self.reply.done():
            self.reply.set_result(reply)

    def expire(self) -> None:
        if self.due < self.end or self.request is None:
            self.settle(httpx.PoolTimeout(f"{IN_FLIGHT_MAX} other requests are in flight"))
        else:
            self.settle((httpx.ReadTimeout if self.request.is_written else httpx.ConnectTimeout)("timed out"))


class LateBody(httpx.AsyncByteStream):
    """Gets its bytes only once the connection is open."""

    def __init__(self, write: Callable[[], bytes]) -> None:
        self._write = write

    async def __aiter__(self) -> AsyncIterator[bytes]:
        yield self._write()


class SharedRequest:
    def __init__(self, attempts: list[SharedAttempt]) -> None:
        self._attempts = attempts
        # Only a task can create a scope.
        self._scope: anyio.CancelScope | None = None
        self.is_written = False
        for attempt in attempts:
            attempt.request = self

    def leave_queue(self) -> None:
        for attempt in self._attempts:
            attempt.due = attempt.end

    def abandon_if_unused(self) -> None:
        if self._scope and not self._is_awaited():
            self._scope.cancel()

    def _is_awaited(self) -> bool:
        return not all(attempt.reply.done() for attempt in self._attempts)

    async def send(self, pool: Pool, node_url: str) -> Outcome:
        """Has no timeout, and instead ends when no attempt waits for it."""
        error: httpx.RequestError = httpx.ReadError("the response ended before this call's result")
        try:
            with anyio.CancelScope() as self._scope:
                self.abandon_if_unused()
                async with pool.room[node_url]:
                    self.leave_queue()
                    return await self._exchange(pool, node_url)
            return "unknown"
        except (httpx.RequestError, ssl.SSLError) as cause:
            error = to_request_error(cause)
            return "broken" if self.is_written else "unknown"
        except Exception as cause:
            # A mock can raise any error, which belongs to the callers.
            for attempt in self._attempts:
                if not attempt.reply.done():
                    attempt.reply.set_exception(cause)
            return "unknown"
        finally:
            if not self.is_written and not isinstance(error, NEVER_SENT):
                error = httpx.ConnectError(f"the request was not sent: {error!r}")
            self._settle(error)
            self._attempts = []

    def _settle(self, reply: Reply | None) -> None:
        for attempt in self._attempts:
            attempt.settle(reply)

    async def _exchange(self, pool: Pool, node_url: str) -> Outcome:
        def write() -> bytes:
            self.is_written = True
            if not any(attempt.reply.done() for attempt in self._attempts):
                return body
            # These attempts have reported that nothing was sent. Spaces keep the announced length.
            return self._format_body().ljust(len(body))

        body = self._format_body()
        headers = {"Content-Type": "application/json", "Content-Length": str(len(body))}
        request = pool.settings.build_request("POST", node_url + CALLS_PATH, headers, LateBody(write))
        if request.url.scheme == "https":
            # The trace closes the socket of a cancelled handshake.
            request.extensions["trace"] = Progress(None)
        async with Loan(pool) as transport:
            response = await transport.handle_async_request(request)
            # A server can respond before it has read the body.
            self.is_written = True
            try:
                if response.is_success:
                    await self._read_results(response)
                    return "failed" if self._is_awaited() else "works"
                content = await response.aread()
            finally:
                await response.aclose()
        if is_rejection(response.status_code):
            self._settle(None)
            return "rejected"
        self._settle(reply := read_response(response, content))
        return "works" if is_busy(reply) else "failed"

    def _format_body(self) -> bytes:
        self._attempts = [attempt for attempt in self._attempts if not attempt.reply.done()]
        return f'{{"calls":[{",".join([format_call(one.call) for one in self._attempts])}]}}'.encode()

    async def _read_results(self, response: httpx.Response) -> None:
        if "Content-Length" in response.headers:
            return self._deliver_document(await response.aread(), response)
        # A node streams one result in each line if a call is slow.
        text, start = bytearray(), 0
        async for chunk in response.aiter_bytes():
            text += chunk
            end = text.rfind(b"\n") + 1
            self._deliver(parse_json(b"[%s]" % b",".join(RESULT_LINE.findall(text, start, end))), response)
            start = end
            if self._scope and not self._is_awaited():
                self._scope.deadline = min(self._scope.deadline, anyio.current_time() + END_SECONDS_MAX)
        # A proxy may have formatted the document in its own way.
        if self._is_awaited():
            self._deliver_document(text, response)

    def _deliver_document(self, text: bytes | bytearray, response: httpx.Response) -> None:
        if isinstance(document := parse_json(text), dict):
            self._deliver(document.get("results"), response)

    def _deliver(self, results: Any, response: httpx.Response) -> None:
        for result in results if isinstance(results, list) else ():
            if not isinstance(result, dict):
                continue
            position, status = result.get("call"), result.get("status")
            if isinstance(position, int) and isinstance(status, int) and 0 <= position < len(self._attempts):
                # The request's headers tell a token's rate limit from a shed call.
                headers = response.headers if status == 429 else NO_HEADERS
                self._attempts[position].settle(Response(status, result.get("body"), headers))


def is_busy(response: Response) -> bool:
    """Whether a node or a proxy has refused the request for now, whatever its route."""
    is_shed = isinstance(response.body, dict) and response.body.get("code") == "OVERLOADED"
    return response.status == 429 or is_shed
