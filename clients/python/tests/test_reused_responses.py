"""A view, an error handler or `refuse` returns the same response object to every visitor."""

import asyncio
from collections.abc import Iterator
from typing import Any

import flask
import httpx
import pytest
from django.contrib.sessions.backends.signed_cookies import SessionStore
from django.contrib.sessions.middleware import SessionMiddleware
from django.http import HttpResponse, JsonResponse
from django.template import Engine
from django.template.backends.django import Template
from django.template.response import SimpleTemplateResponse
from django.test import RequestFactory, override_settings
from fastapi import FastAPI, Request, Response
from fastapi.routing import APIRoute
from starlette.background import BackgroundTask
from test_frameworks import configure, has_free_slots  # noqa: F401
from test_refuse import KINDS, fetch

import raftally.django
import raftally.fastapi
import raftally.flask
from raftally import AsyncClient, Client
from raftally.testing import Node

POLICY = '"api";q=20;w=3600'
SOURCES = pytest.mark.parametrize("source", ["refuse", "view"])


def serve_django(client: Client, name: str, source: str, response: Any, is_async: bool = False) -> Any:
    """Returns a view whose every response comes from `source`."""

    async def respond(_: object) -> Any:
        return response

    cost = 21 if source == "refuse" else 1
    limit = raftally.django.rate_limit(
        client, policy="api", subject=lambda _: name, cost=cost, timeout=30, refuse=lambda *_: response
    )
    return (lambda request: asyncio.run(limit(respond)(request))) if is_async else limit(lambda _: response)


def create_template_response(text: str, context: dict[str, str]) -> Any:
    engine = Engine()
    return SimpleTemplateResponse(
        Template(engine.from_string(text), type("Backend", (), {"engine": engine})), context
    )


@SOURCES
@pytest.mark.parametrize("is_async", [False, True])
def test_a_django_visitor_does_not_get_the_session_of_the_previous_one(
    client: Client, name: str, source: str, is_async: bool
) -> None:
    view = serve_django(client, name, source, JsonResponse({}, status=429), is_async)
    with override_settings(SESSION_ENGINE=SessionStore.__module__, SESSION_SAVE_EVERY_REQUEST=True):
        session = SessionStore()
        session["user"] = "ada"
        session.save()
        site = SessionMiddleware(view)
        known = site(RequestFactory().get("/", HTTP_COOKIE=f"sessionid={session.session_key}"))
        anonymous = site(RequestFactory().get("/"))
        assert SessionStore(known.cookies["sessionid"].value)["user"] == "ada"
    assert list(anonymous.cookies) == []
    assert (known["RateLimit-Policy"], anonymous["RateLimit-Policy"]) == (POLICY, POLICY)


@SOURCES
def test_changes_to_a_django_response_do_not_reach_the_next_one(
    client: Client, name: str, source: str
) -> None:
    shared, closed = HttpResponse("hello"), list[str]()
    shared.set_cookie("theme", "light", max_age=60)
    view = serve_django(client, name, source, shared)
    first = view(RequestFactory().get("/"))
    first.set_cookie("theme", "dark", max_age=5)
    first["X-User"] = "ada"
    first.write(" ada")
    # Django's handler adds `request.close` in this way.
    first._resource_closers.append(lambda: closed.append("first"))
    second = view(RequestFactory().get("/"))
    second.close()
    assert (second.cookies["theme"].value, second.cookies["theme"]["max-age"]) == ("light", 60)
    assert (second.content, second.has_header("X-User"), closed) == (b"hello", False, [])
    first.close()
    assert closed == ["first"]


@SOURCES
def test_each_django_template_response_has_its_own_context_and_callbacks(
    client: Client, name: str, source: str
) -> None:
    view = serve_django(client, name, source, create_template_response("hello {{ user }}", {"user": "guest"}))
    first = view(RequestFactory().get("/"))
    first.context_data["user"] = "ada"
    first.add_post_render_callback(lambda response: response.set_cookie("user", "ada"))
    assert (first.render().content, list(first.cookies)) == (b"hello ada", ["user"])
    second = view(RequestFactory().get("/")).render()
    assert (second.content, list(second.cookies)) == (b"hello guest", [])


def test_a_post_render_callback_can_change_the_response_that_its_view_created(
    client: Client, name: str
) -> None:
    created = create_template_response("hello", {})
    created.add_post_render_callback(lambda _: created.set_cookie("size", str(len(created.content))))
    response = serve_django(client, name, "view", created)(RequestFactory().get("/")).render()
    assert (response.cookies["size"].value, response["RateLimit-Policy"]) == ("5", POLICY)


@KINDS
def test_a_reused_refusal_collects_no_headers(node: Node, name: str, kind: str) -> None:
    shared = {"asgi": Response, "wsgi": flask.Response}.get(kind, HttpResponse)("wait")
    before = dict(shared.headers)
    options = {"subject": lambda _: name, "cost": 21, "refuse": lambda *_: shared}
    responses = fetch(kind, AsyncClient(node.url), 2, **options)
    assert [(one.text, one.headers["RateLimit-Policy"]) for one in responses] == [("wait", POLICY)] * 2
    assert dict(shared.headers) == before


@pytest.mark.parametrize("cost", [1, 21], ids=["view", "error handler"])
@pytest.mark.parametrize("is_hook", [False, True])
def test_a_flask_visitor_gets_nothing_of_the_previous_one(
    client: Client, name: str, cost: int, is_hook: bool
) -> None:
    app, shared, closed = flask.Flask(__name__), flask.Response(), list[str]()
    app.secret_key = "test"
    shared.stream.write(b"hello")
    limit = raftally.flask.rate_limit(client, policy="api", subject=lambda _: name, cost=cost, timeout=30)
    if is_hook:
        app.before_request(limit(lambda: None))
    app.get("/")((lambda: shared) if is_hook else limit(lambda: shared))
    app.errorhandler(429)(lambda _: shared)

    @app.after_request
    def log_in(response: flask.Response) -> flask.Response:
        if user := flask.request.args.get("user"):
            flask.session["user"] = user
            response.stream.write(f" {user}".encode())
            response.call_on_close(lambda: closed.append(user))
        return response

    known, anonymous = (app.test_client().get(path, buffered=True) for path in ("/?user=ada", "/"))
    assert (known.text, "Set-Cookie" in known.headers) == ("hello ada", True)
    assert (anonymous.text, "Set-Cookie" in anonymous.headers, closed) == ("hello", False, ["ada"])
    assert anonymous.headers.getlist("RateLimit-Policy") == [POLICY]


def test_a_slot_does_not_use_up_the_repeatable_body_of_a_flask_response(client: Client, name: str) -> None:
    class Chunks:
        def __iter__(self) -> Iterator[bytes]:
            yield b"hello"

    app, shared = flask.Flask(__name__), flask.Response(Chunks())
    limit = raftally.flask.rate_limit(client, policy="jobs", subject=lambda _: name, timeout=30)
    app.get("/")(limit(lambda: shared))
    assert [app.test_client().get("/").text for _ in range(2)] == ["hello", "hello"]
    assert has_free_slots(client, name)


class LoginRoute(APIRoute):
    def get_route_handler(self) -> Any:
        handle = super().get_route_handler()

        async def log_in(request: Request) -> Response:
            response = await handle(request)
            if user := request.query_params.get("user"):
                response.set_cookie("user", user)
                response.headers["X-User"] = user
            return response

        return log_in


@pytest.mark.anyio
@pytest.mark.parametrize("task", [None, BackgroundTask(lambda: None)])
async def test_a_fastapi_response_keeps_nothing_of_a_request_with_a_slot(
    aclient: AsyncClient, name: str, task: BackgroundTask | None
) -> None:
    app, shared = FastAPI(), Response("hello", background=task)
    shared.headers["X-User"] = "guest"
    limit = raftally.fastapi.rate_limit(aclient, policy="jobs", subject=lambda _: name, timeout=30)
    app.router.add_api_route("/", lambda: shared, dependencies=[limit], route_class_override=LoginRoute)
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://site") as http:
        responses = [await http.get(path) for path in ("/?user=ada", "/")]
    seen = [(one.headers["X-User"], dict(one.cookies)) for one in responses]
    assert seen == [("ada", {"user": "ada"}), ("guest", {})]
    assert shared.background is task
    assert (await aclient.limit("jobs", name, cost=2, dry_run=True))["allowed"]


@pytest.mark.anyio
async def test_fastapi_refusals_that_share_a_check_have_their_own_headers(
    aclient: AsyncClient, name: str
) -> None:
    app = FastAPI()
    limit = raftally.fastapi.rate_limit(aclient, policy="api", subject=lambda _: name, cost=21, timeout=30)
    app.get("/", dependencies=[limit])(lambda: "hello")

    @app.exception_handler(429)
    async def label(request: Request, error: Any) -> Response:
        error.headers.setdefault("X-User", request.query_params["user"])
        return Response(None, 429, error.headers)

    users = [str(number) for number in range(10)]
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://site") as http:
        responses = await asyncio.gather(*(http.get(f"/?user={user}") for user in users))
    assert [response.headers["X-User"] for response in responses] == users
