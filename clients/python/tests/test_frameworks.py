"""The decorators among caches, hooks and the extensions of Django and Flask."""

import asyncio
import json
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

import django
import flask
import pytest
from django.conf import settings
from django.http import HttpResponse
from django.test import RequestFactory
from django.utils.decorators import method_decorator
from django.views.decorators.cache import cache_page

import raftally.django
import raftally.flask
from raftally import Client


@pytest.fixture(scope="module", autouse=True)
def configure() -> None:
    if not settings.configured:
        settings.configure(ALLOWED_HOSTS=["*"], SECRET_KEY="test")
        django.setup()


def has_free_slots(client: Client, name: str) -> bool:
    return client.limit("jobs", name, cost=2, dry_run=True)["allowed"]


def create_api_view(**members: Any) -> Any:
    # Django REST framework reads the settings when it is imported.
    from rest_framework.renderers import JSONRenderer
    from rest_framework.response import Response
    from rest_framework.views import APIView

    members |= {"renderer_classes": [JSONRenderer], "perform_authentication": lambda *_: None}
    return type("Page", (APIView,), {"get": lambda *_: Response("hello"), **members})


@pytest.mark.parametrize("is_lazy", [False, True])
@pytest.mark.parametrize("first", ["limit", "cache"])
def test_a_cached_page_has_no_headers_of_another_visitor(
    client: Client, name: str, first: str, is_lazy: bool
) -> None:
    def view(request: Any) -> Any:
        rendered.append(request)
        return create_api_view().as_view()(request) if is_lazy else HttpResponse("hello")

    def get() -> list[str]:
        response = page(RequestFactory().get(f"/{name}"))
        response = response.render() if is_lazy else response
        assert response["Cache-Control"] == "max-age=3600"
        return [part for part in response.get("RateLimit", "").split(";") if part.startswith("r=")]

    rendered: list[object] = []
    limit = raftally.django.rate_limit(client, policy="api", subject=lambda _: name, timeout=30)
    page = limit(cache_page(3600)(view)) if first == "limit" else cache_page(3600)(limit(view))
    assert [get(), get()] == [["r=19"], ["r=18"] if first == "limit" else []]
    assert len(rendered) == 1


@pytest.mark.parametrize("policy", ["api", "jobs"])
@pytest.mark.parametrize("result", [{"a": 1}, (201, "made"), None])
def test_django_passes_on_the_results_of_ninja_operations(
    client: Client, name: str, policy: str, result: object
) -> None:
    limit = raftally.django.rate_limit(client, policy=policy, subject=lambda _: name, timeout=30)
    assert limit(lambda _: result)(RequestFactory().get("/")) is result
    assert has_free_slots(client, name)


def test_a_ninja_operation_is_limited_and_keeps_its_string_annotations(client: Client, name: str) -> None:
    # Django Ninja reads the settings when it is imported.
    from ninja import Router
    from ninja.testing import TestClient

    router = Router()

    @router.get("/")
    @raftally.django.rate_limit(client, policy="api", subject=lambda _: name, cost=15, timeout=30)
    def double(request: object, number: "Decimal") -> dict[str, int]:
        return {"double": int(2 * number)}

    served, refused = (TestClient(router).get("/?number=1.5") for _ in range(2))
    assert (served.json(), refused.status_code) == ({"double": 3}, 429)


def test_a_ninja_authenticator_that_would_accept_the_refusal_is_an_error(client: Client, name: str) -> None:
    class Bearer:
        def authenticate(self, request: object, token: str) -> str:
            return token

    limit = raftally.django.rate_limit(client, policy="api", subject=lambda _: name, timeout=30)
    with pytest.raises(TypeError):
        method_decorator(limit)(Bearer.authenticate)(Bearer(), RequestFactory().get("/"), "token")


@pytest.mark.parametrize("method", ["authenticate", "setup"])
def test_a_view_can_have_the_name_of_a_hook(client: Client, name: str, method: str) -> None:
    class TwoFactor:
        def authenticate(self, request: object) -> Any:
            return HttpResponse()

        def setup(self, request: object) -> Any:
            return HttpResponse()

    limit = raftally.django.rate_limit(client, policy="api", subject=lambda _: name, cost=15, timeout=30)
    view = getattr(method_decorator(limit, method)(TwoFactor)(), method)
    assert [view(RequestFactory().get("/")).status_code for _ in range(2)] == [200, 429]


@pytest.mark.parametrize("is_async", [False, True])
def test_a_refused_ninja_auth_function_lets_nobody_in(client: Client, name: str, is_async: bool) -> None:
    from ninja import Router
    from ninja.testing import TestAsyncClient, TestClient

    limit = raftally.django.rate_limit(client, policy="api", subject=lambda _: name, cost=15, timeout=30)
    router = Router(auth=limit(lambda _: "ada"))

    def greet(request: Any) -> str:
        return str(request.auth)

    async def greet_async(request: Any) -> str:
        return greet(request)

    router.get("/")(greet_async if is_async else greet)
    get: Any = (TestAsyncClient if is_async else TestClient)(router).get
    served, refused = (asyncio.run(get("/")) if is_async else get("/") for _ in range(2))
    assert (served.json(), refused.status_code) == ("ada", 401)


def test_a_rest_framework_hook_that_would_drop_the_refusal_is_an_error(client: Client, name: str) -> None:
    limit = raftally.django.rate_limit(client, policy="api", subject=lambda _: name, timeout=30)
    with pytest.raises(TypeError):
        method_decorator(limit, "initial")(create_api_view()).as_view()(RequestFactory().get("/"))


def create_app(client: Client, name: str, policy: str, cost: int = 1) -> flask.Flask:
    app = flask.Flask(__name__)
    limit = raftally.flask.rate_limit(client, policy=policy, subject=lambda _: name, cost=cost, timeout=30)
    app.before_request(limit(lambda: None))
    return app


def test_before_request_limits_every_view(client: Client, name: str) -> None:
    app = create_app(client, name, "api", 15)
    app.get("/")(lambda: "hello")
    served, refused = app.test_client().get("/"), app.test_client().get("/")
    assert (served.text, refused.status_code) == ("hello", 429)
    assert all("r=5;" in response.headers["RateLimit"] for response in (served, refused))


@pytest.mark.parametrize("action", ["plain", "stream", "raise"])
def test_before_request_holds_its_slot_until_the_response_ends(
    client: Client, name: str, action: str
) -> None:
    def produce() -> Iterator[str]:
        yield json.dumps(has_free_slots(client, name))

    def view() -> Any:
        if action == "raise":
            raise LookupError(*produce())
        return produce() if action == "stream" else "".join(produce())

    app = create_app(client, name, "jobs")
    app.get("/")(view)
    app.testing = True
    if action == "raise":
        # The traceback keeps the garbage collector from freeing the slot.
        with pytest.raises(LookupError) as raised:
            app.test_client().get("/")
        assert raised.value.args == ("false",)
    else:
        assert app.test_client().get("/").text == "false"
    assert has_free_slots(client, name)


def test_flask_passes_an_object_on_to_a_serializer(client: Client, name: str) -> None:
    limit = raftally.flask.rate_limit(client, policy="jobs", subject=lambda _: name, timeout=30)
    app, view = flask.Flask(__name__), limit(lambda: {1})
    app.get("/")(lambda: list(view()))
    response = app.test_client().get("/")
    assert (response.json, "RateLimit" in response.headers) == ([1], True)
    assert has_free_slots(client, name)
