"""FastAPI in uvicorn, on a Unix socket."""

import asyncio
import functools
import inspect
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from ipaddress import ip_address
from typing import Any
from uuid import UUID

import httpx
import pytest
import uvicorn
from fastapi import APIRouter, BackgroundTasks, Depends, FastAPI, Response, WebSocket
from fastapi.responses import StreamingResponse
from fastapi.routing import APIRoute, request_response
from faults import until
from starlette.background import BackgroundTask
from starlette.types import Receive, Scope, Send
from websockets.asyncio.client import unix_connect
from websockets.exceptions import InvalidStatus

from raftally import AsyncClient, Client
from raftally.asgi import RateLimitMiddleware
from raftally.fastapi import rate_limit

pytestmark = pytest.mark.anyio

ID = "0b0e7c1c-6f0d-4d55-9d53-7c2f6f3f8a11"


@asynccontextmanager
async def serve(app: FastAPI) -> AsyncIterator[str]:
    with tempfile.TemporaryDirectory() as directory:
        server = uvicorn.Server(
            uvicorn.Config(app, uds=f"{directory}/socket", log_config=None, timeout_graceful_shutdown=5)
        )
        serving = asyncio.create_task(server.serve())
        await until(lambda: server.started or serving.done())
        try:
            yield f"{directory}/socket"
        finally:
            server.should_exit = True
            await serving


async def get(path: str) -> int:
    async with httpx.AsyncClient(transport=httpx.AsyncHTTPTransport(uds=path), timeout=60) as http:
        return (await http.get("http://localhost/")).status_code


async def test_a_websocket_is_checked_once(client: Client, aclient: AsyncClient, name: str) -> None:
    client.update_override("api", name, max=1)
    limit = rate_limit(aclient, policy=["api", "jobs"], subject=lambda _: name, timeout=30)
    app, router = FastAPI(), APIRouter(dependencies=[limit])

    @router.websocket("/")
    async def echo(socket: WebSocket) -> None:
        await socket.accept()
        async for text in socket.iter_text():
            await socket.send_text(text)

    app.include_router(router)
    async with serve(app) as path:
        async with unix_connect(path, open_timeout=60) as socket:
            for text in "abc":
                await socket.send(text)
                assert await socket.recv() == text
            assert not client.limit("jobs", name, cost=2, dry_run=True)["allowed"]
        await until(lambda: client.limit("jobs", name, cost=2, dry_run=True)["allowed"])
        with pytest.raises(InvalidStatus) as refusal:
            await unix_connect(path, open_timeout=60)
    assert refusal.value.response.status_code == 429
    assert "Retry-After" in refusal.value.response.headers


@pytest.mark.parametrize("kind", ["middleware", "dependency"])
async def test_a_background_task_holds_no_slot(
    client: Client, aclient: AsyncClient, name: str, kind: str
) -> None:
    def add_task(tasks: BackgroundTasks) -> None:
        tasks.add_task(may_end.wait)

    options: dict[str, Any] = {"policy": "jobs", "subject": lambda _: name, "cost": 2, "timeout": 30}
    app, may_end = FastAPI(dependencies=[Depends(add_task)]), asyncio.Event()
    app.get("/", dependencies=[rate_limit(aclient, **options)] if kind == "dependency" else [])(add_task)
    if kind == "middleware":
        app.add_middleware(RateLimitMiddleware, aclient, **options)
    async with serve(app) as path:
        for _ in range(2):
            assert await get(path) == 200
            await until(lambda: client.limit("jobs", name, dry_run=True)["allowed"])
        may_end.set()


class RebuiltRoute(APIRoute):
    """Builds its handler for each request, as route classes do that negotiate the content type."""

    async def handle(self, scope: Scope, receive: Receive, send: Send) -> None:
        self.app = request_response(self.get_route_handler())
        await super().handle(scope, receive, send)


class CopiedRoute(APIRoute):
    """Runs a copy of the route, as FastAPI does for included routers since 0.137."""

    async def handle(self, scope: Scope, receive: Receive, send: Send) -> None:
        route = APIRoute(self.path, self.endpoint, dependencies=self.dependencies)
        await route.app({**scope, "fastapi": {"effective_route_context": route}}, receive, send)


@pytest.mark.parametrize("route_class", [APIRoute, RebuiltRoute, CopiedRoute])
@pytest.mark.parametrize("kind", ["sync", "stream"])
async def test_the_task_of_a_returned_response_holds_no_slot(
    aclient: AsyncClient, name: str, kind: str, route_class: type[APIRoute]
) -> None:
    may_end, seen = asyncio.Event(), list[str]()

    async def note(step: str) -> None:
        is_free = (await aclient.limit("jobs", name, cost=2, dry_run=True))["allowed"]
        seen.append(f"{step} {'without' if is_free else 'with'} a slot")

    async def work() -> None:
        await note("task")
        await may_end.wait()

    async def produce() -> AsyncIterator[str]:
        yield "text"
        await note("stream")

    async def stream() -> Response:
        return StreamingResponse(produce(), background=task)

    task = BackgroundTask(work)
    shared = Response(background=task)
    limits = [rate_limit(aclient, policy="jobs", subject=lambda _: name, timeout=30) for _ in range(2)]
    app, router = FastAPI(), APIRouter(dependencies=limits, route_class=route_class)
    router.add_api_route("/", stream if kind == "stream" else lambda: shared)
    app.include_router(router)
    steps = ["stream with a slot", "task without a slot"] if kind == "stream" else ["task without a slot"]
    async with serve(app) as path:
        for _ in range(3):
            assert await get(path) == 200
            await until(lambda: len(seen) == len(steps))
            assert seen == steps
            seen.clear()
        may_end.set()
    assert shared.background is task


class PartialRoute(RebuiltRoute):
    """Looks for a coroutine function behind partials and then decorators, as newer FastAPI does."""

    def get_route_handler(self) -> Any:
        dependant, call = self.dependant, self.dependant.call
        inner: Any = call
        while isinstance(inner, functools.partial):
            inner = inner.func
        is_async = inspect.iscoroutinefunction(inspect.unwrap(inner))
        dependant.call = Greeter().greet if is_async else lambda: None
        handler = super().get_route_handler()
        dependant.call = call
        return handler


class Greeter:
    async def greet(self, text: str = "hello") -> str:
        return text


@pytest.mark.parametrize("kind", ["partial", "method"])
async def test_a_route_that_holds_a_slot_stays_async(aclient: AsyncClient, name: str, kind: str) -> None:
    greet = Greeter().greet
    decorated = functools.wraps(greet)(lambda text: greet(text))
    limit = rate_limit(aclient, policy="jobs", subject=lambda _: name, timeout=30)
    route_class = PartialRoute if kind == "partial" else RebuiltRoute
    app, router = FastAPI(), APIRouter(dependencies=[limit], route_class=route_class)
    router.add_api_route("/", functools.partial(decorated, text="hi") if kind == "partial" else greet)
    app.include_router(router)
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app)) as http:
        assert [(await http.get("http://site/")).status_code for _ in range(2)] == [200, 200]


async def test_subjects_and_costs(client: Client, aclient: AsyncClient, name: str) -> None:
    subject: Any = None
    cost: Any = 1
    client.put_policy(policy := f"p{name[:8]}", max=9, window="1h")
    app = FastAPI()
    app.add_middleware(
        RateLimitMiddleware,
        aclient,
        policy=policy,
        subject=lambda _: subject,
        cost=lambda _: cost,
        timeout=30,
    )
    async with serve(app) as path:
        for value, text in {
            UUID(ID): ID,
            ip_address("192.0.2.1"): "192.0.2.1",
            b"a": "a",
            0: "0",
            None: "-",
        }.items():
            subject = value
            assert (await get(path), client.limit(policy, text)["used"]) == (404, 2)
        for mistake in [(object(), 1), (("192.0.2.1", 50000), 1), (name, None), (name, 0.5), (name, "1")]:
            subject, cost = mistake
            assert await get(path) == 500
    assert client.limit(policy, name)["used"] == 1
