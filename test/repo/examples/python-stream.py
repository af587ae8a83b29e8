"""Serves the streamed response of docs/how-to/python.md with uvicorn, on a Unix socket."""

import asyncio
import gc
import runpy
import tempfile
import uuid
from contextlib import asynccontextmanager, suppress

import httpx
import pytest
import services
import uvicorn

pytestmark = pytest.mark.anyio

MAX = 5000
# More than the socket's buffers hold, so the server waits in `send` while the generator is at its `yield`.
HUGE_TOKEN = "x" * 8_000_000


@pytest.fixture
def anyio_backend():
    return "asyncio"


@pytest.fixture(autouse=True)
def disable_garbage_collection():
    """A collection would close an abandoned generator, and so hide a leaked reservation."""
    gc.disable()
    yield
    gc.enable()


def with_spec_2_4(app):
    """Since ASGI 2.4, `send` raises after a disconnect, and Starlette cancels nothing. uvicorn speaks 2.3."""

    async def serve(scope, receive, send):
        async def checked_send(message):
            await send(message)
            if send.__self__.disconnected:
                raise OSError

        await app({**scope, "asgi": {"spec_version": "2.4"}}, receive, checked_send)

    return serve


def with_middleware(app):
    """This kind of middleware runs the route in a cancel scope of its own."""
    app.middleware("http")(lambda request, call_next: call_next(request))
    return app


class Site:
    """The recipe's application. Its model generates `tokens`, and raises or waits if one is an error or an event."""

    def __init__(self, node, customer, wrap):
        self.node, self.customer, self.wrap = node, customer, wrap
        self.tokens, self.generated = [], 0

    async def generate(self, prompt):
        for token in self.tokens:
            if isinstance(token, Exception):
                raise token
            if isinstance(token, asyncio.Event):
                await token.wait()
            self.generated += 1
            yield token

    @asynccontextmanager
    async def visit(self):
        """Yields a response. Afterwards the visitor leaves, and the application finishes the request."""
        recipe = runpy.run_path("recipe.py")
        app, finished = self.wrap(recipe["app"]), asyncio.Event()

        async def serve(scope, receive, send):
            try:
                await app(scope, receive, send)
            finally:
                finished.set()

        with tempfile.TemporaryDirectory() as directory:
            path = f"{directory}/socket"
            server = uvicorn.Server(uvicorn.Config(serve, uds=path, lifespan="off", log_config=None))
            serving = asyncio.create_task(server.serve())
            while not (server.started or serving.done()):
                await asyncio.sleep(0.01)
            async with httpx.AsyncClient(transport=httpx.AsyncHTTPTransport(uds=path), timeout=60) as http:
                url, headers = "http://site/chat?prompt=hi", {"customer": self.customer}
                async with http.stream("POST", url, headers=headers) as response:
                    yield response
            await asyncio.wait_for(finished.wait(), 60)
            server.should_exit = True
            await serving
        await recipe["raftally"].aclose()

    def count_used(self):
        """Includes an open reservation."""
        return MAX - self.node.client.limit("tokens", self.customer, cost=0, dry_run=True)["remaining"]


@pytest.fixture(scope="module")
def node(raftally_session_node):
    raftally_session_node.advance(to="2100-01-15T00:00:00Z")
    raftally_session_node.client.put_policy("tokens", max=MAX, per="month")
    return raftally_session_node


@pytest.fixture(params=[lambda app: app, with_spec_2_4, with_middleware], ids=["2.3", "2.4", "middleware"])
def site(request, node, monkeypatch):
    site = Site(node, uuid.uuid4().hex, request.param)
    monkeypatch.setenv("RAFTALLY_URL", node.url)
    monkeypatch.setattr(services, "generate", site.generate, raising=False)
    return site


async def test_a_visitor_who_stays_pays_for_all_tokens(site):
    site.tokens = ["a", "b", "c"]
    async with site.visit() as response:
        assert await response.aread() == b"abc"
    assert site.count_used() == 3


@pytest.mark.parametrize("site", [lambda app: app, with_middleware], ids=["2.3", "middleware"], indirect=True)
async def test_a_visitor_leaves_while_the_model_thinks(site):
    site.tokens = ["a", asyncio.Event()]
    async with site.visit() as response:
        chunks = response.aiter_text()
        assert await anext(chunks) == "a"
        assert site.count_used() == 4000
    assert site.count_used() == 1


async def test_a_visitor_leaves_while_the_server_sends(site):
    site.tokens = [HUGE_TOKEN] * 100
    async with site.visit() as response:
        chunks = response.aiter_raw()
        await anext(chunks)
        assert site.count_used() == 4000
    assert site.count_used() == site.generated > 0


async def test_a_model_that_fails_bills_its_tokens_so_far(site):
    site.tokens = ["a", "b", RuntimeError()]
    async with site.visit() as response:
        with suppress(httpx.TransportError):
            await response.aread()
    assert site.count_used() == 2


async def test_a_reservation_that_does_not_fit_gets_429(site):
    site.node.client.limit("tokens", site.customer, cost=MAX)
    async with site.visit() as response:
        assert response.status_code == 429
    assert site.count_used() == MAX
