"""The applications of test_servers.py. The query names the subject, the policy and an action."""

import asyncio
import io
import os
import sys
import time
from collections.abc import AsyncIterator, Iterator
from typing import Any
from urllib.parse import parse_qsl
from uuid import UUID

import flask
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import FileResponse, HttpResponse, StreamingHttpResponse
from django.template.response import SimpleTemplateResponse
from django.urls import path
from django.utils.decorators import method_decorator
from django.views import View

import raftally.django
import raftally.flask
from raftally import Client
from raftally.wsgi import RateLimitMiddleware

client, frozen = Client(attempt_timeout=30), Client(os.environ["FROZEN_URL"])


def stream(action: str) -> Iterator[bytes]:
    yield b"hello"
    while action == "endless":
        time.sleep(0.02)
        yield b"."
    if action == "broken":
        raise LookupError


async def stream_async(action: str) -> AsyncIterator[bytes]:
    chunks = stream(action)
    while chunk := await asyncio.to_thread(next, chunks, b""):
        yield chunk


def flask_view() -> Any:
    action = flask.request.args["action"]
    if action in ("raise", "template"):
        raise LookupError
    if action == "file":
        return flask.send_file(io.BytesIO(b"hello"), "text/plain")
    return "hello" if action == "plain" else stream(action)


def django_view(request: Any) -> Any:
    action = request.GET["action"]
    if action == "raise":
        raise LookupError
    if action == "template":
        return SimpleTemplateResponse("missing.html")
    if action == "file":
        return FileResponse(io.BytesIO(b"hello"))
    if action == "plain":
        return HttpResponse("hello")
    return StreamingHttpResponse((stream_async if hasattr(request, "scope") else stream)(action))


async def async_view(request: Any) -> Any:
    return django_view(request)


def query_database(request: Any) -> UUID:
    with connection.cursor() as cursor:
        return UUID(cursor.execute("SELECT %s", [request.GET["who"]]).fetchone()[0])


def delay(value: str) -> Any:
    """Greenlets share a thread, in which only one event loop can run."""
    return value if "gevent" in sys.modules else asyncio.sleep(0, value)


def find_django_policy(request: Any) -> Any:
    return delay(request.GET["policy"])


def find_flask_policy(_: object) -> Any:
    return delay(flask.request.args["policy"])


settings.configure(
    ROOT_URLCONF=__name__,
    SECRET_KEY="test",
    ALLOWED_HOSTS=["*"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
)
django_wsgi, django_asgi = get_wsgi_application(), get_asgi_application()
flask_app = flask.Flask(__name__)
urlpatterns: list[Any] = []
apps: dict[str, Any] = {}


def add_routes(mode: str, client: Client, **options: Any) -> None:
    limit = raftally.django.rate_limit(client, policy=find_django_policy, subject=query_database, **options)

    async def get(_: object, request: Any) -> Any:
        return django_view(request)

    def as_view(get: Any, name: str) -> Any:
        return method_decorator(limit, name)(type("Page", (View,), {"get": get})).as_view()

    views = {
        "django": limit(django_view),
        "async": limit(async_view),
        "class": as_view(lambda _, request: django_view(request), "dispatch"),
        "async-class": as_view(get, "dispatch"),
        "async-method": as_view(get, "get"),
    }
    urlpatterns.extend(path(f"{mode}/{kind}", view) for kind, view in views.items())

    decorate = raftally.flask.rate_limit(
        client, policy=find_flask_policy, subject=lambda _: flask.request.args["who"], **options
    )
    flask_app.add_url_rule(f"/{mode}/flask", mode, decorate(flask_view))
    flask_app.add_url_rule(f"/{mode}/wsgi", view_func=flask_view)
    apps[f"/{mode}/flask"] = flask_app
    apps[f"/{mode}/wsgi"] = RateLimitMiddleware(
        flask_app,
        client,
        policy=lambda environ: dict(parse_qsl(environ["QUERY_STRING"]))["policy"],
        subject=lambda environ: dict(parse_qsl(environ["QUERY_STRING"]))["who"],
        **options,
    )


flask_app.config["PROPAGATE_EXCEPTIONS"] = True
add_routes("up", client, timeout=30)
add_routes("open", frozen, timeout=0.02, pause=3600)
add_routes("closed", frozen, timeout=0.02, pause=3600, fail="closed")

# With --preload, the workers inherit open connections, and an event loop without its thread.
client.increment("starts")
assert "RateLimit" in flask_app.test_client().get("/up/flask?who=start&policy=api&action=plain").headers


def wsgi(environ: Any, start_response: Any) -> Any:
    return apps.get(environ["PATH_INFO"], django_wsgi)(environ, start_response)
