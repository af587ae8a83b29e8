"""Faults between a client and real nodes."""

import asyncio
import time
from collections.abc import Awaitable, Callable

import httpx

Forward = Callable[[], httpx.Response]


class Script(httpx.HTTPTransport):
    """Passes each attempt to the next fault. The last fault handles all further attempts."""

    def __init__(self, *faults: Callable[[Forward], httpx.Response]) -> None:
        super().__init__()
        self.faults = list(faults)
        self.requests: list[httpx.Request] = []

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        self.requests.append(request)
        fault = self.faults.pop(0) if len(self.faults) > 1 else self.faults[0]
        return fault(lambda: super(Script, self).handle_request(request))


def deliver(forward: Forward) -> httpx.Response:
    return forward()


def refuse_connection(_: Forward) -> httpx.Response:
    raise httpx.ConnectError("refused")


def lose_request(_: Forward) -> httpx.Response:
    raise httpx.ReadTimeout("lost")


def lose_response(forward: Forward) -> httpx.Response:
    forward().read()
    raise httpx.ReadTimeout("lost")


def respond(status: int, **body: object) -> Callable[[Forward], httpx.Response]:
    return lambda _: httpx.Response(status, json=body)


class Network(httpx.AsyncHTTPTransport):
    """The hooks run before a request is sent, and before its response is delivered."""

    def __init__(self) -> None:
        super().__init__()
        self.is_down = False
        self.requests = 0
        self.before: Callable[[httpx.Request], Awaitable[object]] | None = None
        self.after: Callable[[httpx.Request], Awaitable[object]] | None = None

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        self.requests += 1
        if self.is_down:
            raise httpx.ConnectError("down")
        if self.before:
            await self.before(request)
        # Only the test's faults fail a request, even on a busy machine.
        request.extensions.pop("timeout")
        response = await super().handle_async_request(request)
        await response.aread()
        if self.after:
            await self.after(request)
        return response


async def until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        await asyncio.sleep(0.01)
