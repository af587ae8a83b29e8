"""An application process of scale/python.ts. `GET /meter` reports its CPU time and its number of operations."""

import asyncio
import json
import sys
import time
import uuid

MAX = 1_000_000_000
# On a busy machine, the default timeout would measure an outage.
TIMEOUT_SECONDS = 10
INCREMENT = """
local used = redis.call("INCR", KEYS[1])
if used == 1 then redis.call("EXPIRE", KEYS[1], 3600) end
return used
"""

settings = json.loads(sys.argv[1])
limiter = settings["limiter"]
operations = 0


def next_subject(_=None):
    global operations
    operations += 1
    return f"customer-{operations % settings['subjects']}"


def read_meter():
    return json.dumps({"cpuUs": time.process_time() * 1e6, "operations": operations}).encode()


def greet():
    if limiter == "none":
        next_subject()
    return "hello"


def limit_with_redis(app):
    """Sends the same headers as Raftally's middleware."""
    from limits import RateLimitItemPerHour
    from limits.aio.storage import RedisStorage
    from limits.aio.strategies import FixedWindowRateLimiter

    storage = RedisStorage(f"async+{settings['redisUrl']}", implementation="redispy")
    strategy, item = FixedWindowRateLimiter(storage), RateLimitItemPerHour(MAX)

    async def limited(scope, receive, send):
        subject = next_subject()
        if not await strategy.hit(item, subject):
            raise RuntimeError("a request was refused")
        reset, remaining = await strategy.get_window_stats(item, subject)
        headers = [
            (b"ratelimit-policy", f'"api";q={MAX};w=3600'.encode()),
            (b"ratelimit", f'"api";r={remaining};t={int(reset - time.time())}'.encode()),
        ]

        async def send_with_headers(message):
            if message["type"] == "http.response.start":
                message = {**message, "headers": [*message["headers"], *headers]}
            await send(message)

        await app(scope, receive, send_with_headers)

    return limited


def create_fastapi():
    from fastapi import FastAPI

    app = FastAPI()

    @app.get("/")
    async def index():
        return greet()

    if limiter == "redis":
        app.add_middleware(limit_with_redis)
    elif limiter == "raftally":
        from raftally import AsyncClient
        from raftally.asgi import RateLimitMiddleware

        client = AsyncClient(settings["url"])
        app.add_middleware(
            RateLimitMiddleware, client, policy="api", subject=next_subject, timeout=TIMEOUT_SECONDS
        )
    return app


def create_call():
    if limiter == "redis":
        from redis.asyncio import Redis

        script = Redis.from_url(settings["redisUrl"]).register_script(INCREMENT)
        return lambda: script([next_subject()])
    from raftally import AsyncClient

    client = AsyncClient(settings["url"], attempt_timeout=TIMEOUT_SECONDS)
    if settings["load"] == "limit":
        return lambda: client.limit("api", next_subject())
    run, at = uuid.uuid4().hex, time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
    return lambda: client.record(
        [{"policy": "tokens", "subject": next_subject(), "event": f"{run}-{operations}", "by": 1, "at": at}]
    )


def create_callers():
    """Each request lets the callers run for the seconds in its query."""
    call = create_call()

    async def repeat(end):
        while time.monotonic() < end:
            await call()

    async def app(scope, _, send):
        end = time.monotonic() + float(scope["query_string"])
        await asyncio.gather(*(repeat(end) for _ in range(settings["callers"])))
        await respond(send, b"")

    return app


async def respond(send, body):
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": body})


def serve_asgi(app):
    import uvicorn

    async def metered(scope, receive, send):
        await (respond(send, read_meter()) if scope["path"] == "/meter" else app(scope, receive, send))

    uvicorn.run(metered, port=settings["port"], lifespan="off", log_level="warning")


def decorate(rate_limit, view):
    from raftally import Client

    client = Client(settings["url"])
    return rate_limit(client, policy="api", subject=next_subject, timeout=TIMEOUT_SECONDS)(view)


def create_flask():
    from flask import Flask
    from raftally.flask import rate_limit

    app = Flask(__name__)
    app.get("/")(greet if limiter == "none" else decorate(rate_limit, greet))
    return app


def create_django():
    global urlpatterns
    from django.conf import settings as django_settings
    from django.core.wsgi import get_wsgi_application
    from django.http import HttpResponse
    from django.urls import path
    from raftally.django import rate_limit

    def index(_):
        return HttpResponse(greet())

    django_settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"])
    urlpatterns = [path("", index if limiter == "none" else decorate(rate_limit, index))]
    return get_wsgi_application()


def serve_wsgi(app):
    from gunicorn.app.base import BaseApplication

    def metered(environ, start_response):
        if environ["PATH_INFO"] != "/meter":
            return app(environ, start_response)
        start_response("200 OK", [])
        return [read_meter()]

    class Server(BaseApplication):
        def load_config(self):
            self.cfg.set("bind", f"127.0.0.1:{settings['port']}")

        def load(self):
            return metered

    Server().run()


if settings["load"] in ("flask", "django"):
    serve_wsgi(create_flask() if settings["load"] == "flask" else create_django())
else:
    serve_asgi(create_fastapi() if settings["load"] == "fastapi" else create_callers())
