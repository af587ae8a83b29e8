"""The option `refuse` of the ASGI, WSGI and Django middleware."""

import asyncio
import json
from collections.abc import Callable
from typing import Any

import flask
import httpx
import pytest
from django.http import HttpResponse, JsonResponse
from django.test import RequestFactory
from fastapi.responses import JSONResponse, PlainTextResponse
from faults import Network
from test_frameworks import configure, create_api_view  # noqa: F401

import raftally.asgi
import raftally.django
import raftally.wsgi
from raftally import AsyncClient, Client
from raftally.testing import Node
from raftally.types import LimitResult

KINDS = pytest.mark.parametrize("kind", ["asgi", "wsgi", "django", "async-django"])


def fetch(kind: str, client: AsyncClient, count: int, **options: Any) -> list[httpx.Response]:
    """Sends `count` requests to an application that responds with `hello`."""
    options = {"policy": "api", "cost": 15, "timeout": 30, **options}
    if kind == "wsgi":
        wsgi: Any = raftally.wsgi.RateLimitMiddleware(flask.Response("hello"), client, **options)
        return [httpx.Client(transport=httpx.WSGITransport(wsgi)).get("http://site") for _ in range(count)]

    async def fetch_asgi() -> list[httpx.Response]:
        asgi = raftally.asgi.RateLimitMiddleware(PlainTextResponse("hello"), client, **options)
        async with client, httpx.AsyncClient(transport=httpx.ASGITransport(asgi)) as http:
            return [await http.get("http://site") for _ in range(count)]

    if kind == "asgi":
        return asyncio.run(fetch_asgi())

    async def greet(_: object) -> Any:
        return HttpResponse("hello")

    limit, request = raftally.django.rate_limit(client, **options), RequestFactory().get("/")
    view: Any = limit(lambda _: HttpResponse("hello")) if kind == "django" else limit(greet)
    responses = [view(request) if kind == "django" else asyncio.run(view(request)) for _ in range(count)]
    return [httpx.Response(r.status_code, headers=dict(r.headers), content=r.content) for r in responses]


def create_refuse(kind: str, is_async: bool = False) -> Callable[[LimitResult, Any], Any]:
    def refuse(result: LimitResult, request: Any) -> Any:
        body = {"left": [limit["remaining"] for limit in result["limits"]]}
        if kind == "asgi":
            return JSONResponse({**body, "method": request["method"]}, 402)
        if kind == "wsgi":
            text = json.dumps({**body, "method": request["REQUEST_METHOD"]})
            return flask.Response(text, 402, content_type="application/json")
        return JsonResponse({**body, "method": request.method}, status=402)

    return (lambda *args: asyncio.sleep(0, refuse(*args))) if is_async else refuse


@KINDS
@pytest.mark.parametrize("is_async", [False, True])
def test_refuse_responds_with_the_headers(node: Node, name: str, kind: str, is_async: bool) -> None:
    refuse = create_refuse(kind, is_async)
    served, refused = fetch(kind, AsyncClient(node.url), 2, subject=lambda _: name, refuse=refuse)
    assert (served.text, refused.status_code) == ("hello", 402)
    assert refused.json() == {"left": [5], "method": "GET"}
    assert refused.headers["Content-Type"] == "application/json"
    assert refused.headers["RateLimit-Policy"] == '"api";q=20;w=3600'
    assert refused.headers["RateLimit"] == f'"api";r=5;t={refused.headers["Retry-After"]}'


@KINDS
def test_the_default_refusal_is_plain_text(node: Node, name: str, kind: str) -> None:
    _, refused = fetch(kind, AsyncClient(node.url), 2, subject=lambda _: name)
    assert (refused.status_code, refused.text) == (429, "Too Many Requests\n")
    assert refused.headers["Content-Type"] == "text/plain; charset=utf-8"
    assert set(refused.headers) - {"content-length", "content-type"} == {
        "ratelimit",
        "ratelimit-policy",
        "retry-after",
    }


class Outage(Network):
    """Passes only the first check. A full disk is an outage that the client does not retry."""

    has_checked = False

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        if self.has_checked:
            return httpx.Response(507, json={"code": "DISK_FULL", "outcome": "not-applied"})
        self.has_checked = request.url.path.endswith("/limit")
        return await super().handle_async_request(request)


@KINDS
@pytest.mark.parametrize(("fail", "status"), [("local", 402), ("closed", 503)])
def test_in_an_outage_refuse_replaces_only_a_429(
    node: Node, name: str, kind: str, fail: str, status: int
) -> None:
    client = AsyncClient(node.url, transport=Outage())
    responses = fetch(kind, client, 2, subject=lambda _: name, refuse=create_refuse(kind), fail=fail)
    assert [response.status_code for response in responses] == [200, status]


@KINDS
@pytest.mark.parametrize("refuse", ["text", lambda *_: None, lambda *_: {"error": "limit"}])
def test_refuse_must_be_a_function_that_returns_a_response(
    node: Node, name: str, kind: str, refuse: object
) -> None:
    with pytest.raises(TypeError, match="refuse"):
        fetch(kind, AsyncClient(node.url), 2, subject=lambda _: name, refuse=refuse)


def limit_django(client: Client, name: str, response: Any) -> Any:
    return raftally.django.rate_limit(
        client, policy="api", subject=lambda _: name, cost=21, timeout=30, refuse=lambda *_: response
    )


def test_refuse_can_return_a_rest_framework_response(client: Client, name: str) -> None:
    from django.utils.decorators import method_decorator
    from rest_framework.response import Response

    limit = limit_django(client, name, Response({"error": "limit"}, 429))
    response = method_decorator(limit, "get")(create_api_view()).as_view()(RequestFactory().get("/")).render()
    assert (response.status_code, json.loads(response.content)) == (429, {"error": "limit"})
    assert "r=20" in response["RateLimit"]


def test_ninja_does_not_take_a_custom_refusal_for_a_user(client: Client, name: str) -> None:
    from ninja import Router
    from ninja.testing import TestClient

    router = Router(auth=limit_django(client, name, JsonResponse({}, status=429))(lambda _: "ada"))
    router.get("/")(lambda request: "hello")
    assert TestClient(router).get("/").status_code == 401
