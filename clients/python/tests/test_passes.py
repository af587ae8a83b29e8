"""A request that passes the same limit twice."""

import asyncio
import functools
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import flask
import pytest
from django.http import HttpResponse
from django.test import RequestFactory
from django.utils.decorators import method_decorator
from fastapi import APIRouter, FastAPI
from fastapi.testclient import TestClient
from flask.views import MethodView
from test_frameworks import configure, create_api_view, has_free_slots  # noqa: F401

import raftally.django
import raftally.fastapi
import raftally.flask
from raftally import AsyncClient, Client
from raftally.testing import Node

LAYOUTS = pytest.mark.parametrize("layout", ["django", "async", "rest", "flask-route", "flask-blueprint"])


def create_limit(layout: str, client: Client, **options: Any) -> Any:
    module: Any = raftally.flask if layout.startswith("flask") else raftally.django
    return module.rate_limit(client, **{"policy": "api", "timeout": 30, **options})


def create_site(layout: str, outer: Any, inner: Any) -> Callable[[], tuple[int, list[str]]]:
    """The returned function sends a request, and returns the status and the `RateLimit` headers."""
    if layout.startswith("flask"):
        app, blueprint = flask.Flask(__name__), flask.Blueprint("pages", __name__)
        app.before_request(outer(lambda: None))
        if layout == "flask-blueprint":
            blueprint.before_request(inner(lambda: None))
        blueprint.get("/")(inner(lambda: "hello") if layout == "flask-route" else lambda: "hello")
        app.register_blueprint(blueprint)
        return lambda: ((r := app.test_client().get("/")).status_code, r.headers.getlist("RateLimit"))

    async def greet(_: object) -> Any:
        return HttpResponse()

    rest = method_decorator(inner, "get")(create_api_view()).as_view()
    views = {"django": inner(lambda _: HttpResponse()), "async": inner(greet)}
    # Django calls an entry of MIDDLEWARE with the next handler. Tests often repeat one request object.
    handle, request = outer(views.get(layout, lambda r: rest(r).render())), RequestFactory().get("/")

    def get() -> tuple[int, list[str]]:
        response = asyncio.run(handle(request)) if layout == "async" else handle(request)
        return response.status_code, response["RateLimit"].split(", ")

    return get


@LAYOUTS
@pytest.mark.parametrize(("policy", "used"), [("api", 6), ("jobs", 0)])
def test_one_limit_checks_a_request_once(
    client: Client, name: str, layout: str, policy: str, used: int
) -> None:
    limit = create_limit(layout, client, policy=policy, subject=lambda _: name, cost=2)
    get = create_site(layout, limit, limit)
    assert [(status, len(headers)) for status, headers in (get(), get(), get())] == [(200, 1)] * 3
    assert client.limit("api", name, cost=0)["used"] == used
    assert has_free_slots(client, name)


@LAYOUTS
def test_two_limits_both_count(client: Client, name: str, layout: str) -> None:
    create_site(layout, *(create_limit(layout, client, subject=lambda _: name) for _ in range(2)))()
    assert client.limit("api", name, cost=0)["used"] == 2


@LAYOUTS
@pytest.mark.parametrize("option", ["policy", "subject", "cost"])
def test_another_policy_subject_or_cost_counts(client: Client, name: str, layout: str, option: str) -> None:
    choices: dict[str, Any] = {"policy": ["api", "tokens"], "subject": [name, f"{name}2"], "cost": [1, 2]}
    options = {"subject": lambda _: name, option: lambda _: choices[option].pop()}
    limit = create_limit(layout, client, **options)
    status, headers = create_site(layout, limit, limit)()
    assert (status, len(headers)) == (200, 2)


def test_each_call_of_a_flask_view_counts_in_one_request_context(client: Client, name: str) -> None:
    view = create_limit("flask", client, subject=lambda _: name)(lambda: "hello")
    with flask.Flask(__name__).test_request_context():
        view(), view()
    assert client.limit("api", name, cost=0)["used"] == 2


@pytest.mark.parametrize(
    ("handler", "method"), [("get", "GET"), ("get", "HEAD"), ("dispatch_request", "GET")]
)
def test_flask_finds_a_hook_and_a_method_inside_other_decorators(
    client: Client, name: str, handler: str, method: str
) -> None:
    def wrap(function: Any) -> Any:
        return functools.wraps(function)(lambda *args: function(*args))

    app, limit = flask.Flask(__name__), create_limit("flask", client, subject=lambda _: name)
    app.before_request(wrap(limit(lambda: None)))
    page: Any = type("Page", (MethodView,), {handler: wrap(limit(lambda _: "hello"))})
    app.add_url_rule("/", view_func=page.as_view("page"))
    assert app.test_client().open("/", method=method).content_length == len("hello")
    assert client.limit("api", name, cost=0)["used"] == 1


def test_each_call_of_a_flask_helper_counts_beside_the_request(client: Client, name: str) -> None:
    app, limit = flask.Flask(__name__), create_limit("flask", client, subject=lambda _: name)
    send = limit(lambda: "sent")
    app.before_request(limit(lambda: None))
    app.get("/")(limit(lambda: str(len([send() for _ in range(10)]))))
    assert app.test_client().get("/").text == "10"
    assert client.limit("api", name, cost=0)["used"] == 11


def test_overlapping_calls_of_a_flask_helper_both_count(client: Client, name: str) -> None:
    entered, done = threading.Event(), threading.Event()
    run = create_limit("flask", client, subject=lambda _: name)(lambda work: str(work()))

    def block() -> None:
        entered.set()
        done.wait(60)

    with flask.Flask(__name__).test_request_context(), ThreadPoolExecutor() as pool:
        first = pool.submit(flask.copy_current_request_context(run), block)
        assert entered.wait(60)
        run(done.set)
        first.result()
    assert client.limit("api", name, cost=0)["used"] == 2


def test_fastapi_runs_a_repeated_dependency_once(node: Node, name: str) -> None:
    limit = raftally.fastapi.rate_limit(
        AsyncClient(node.url), policy="api", subject=lambda _: name, timeout=30
    )
    app, router = FastAPI(dependencies=[limit]), APIRouter(dependencies=[limit])
    router.get("/", dependencies=[limit])(lambda: "hello")
    app.include_router(router)
    assert TestClient(app).get("/").headers["RateLimit"] == '"api";r=19;t=3600'


@pytest.mark.parametrize("outer", ["decorators", "method_decorators"])
def test_a_flask_class_and_its_method_count_once(client: Client, name: str, outer: str) -> None:
    limit = create_limit("flask", client, subject=lambda _: name)

    class Page(MethodView):
        decorators = [limit] if outer == "decorators" else []

        def dispatch_request(self, **_: Any) -> Any:
            """Flask-RESTful applies its `method_decorators` like this."""
            return (self.get if outer == "decorators" else limit(self.get))()

        get = limit(lambda _: "hello")

    app = flask.Flask(__name__)
    app.add_url_rule("/", view_func=Page.as_view("page"))
    assert app.test_client().get("/").text == "hello"
    assert client.limit("api", name, cost=0)["used"] == 1
