import asyncio
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from faults import Network, until
from werkzeug import Response
from werkzeug.test import create_environ

from raftally import AsyncClient, Client
from raftally.testing import Node
from raftally.wsgi import RateLimitMiddleware


def limit(client: Client | AsyncClient, name: str, **options: Any) -> RateLimitMiddleware:
    options = {"policy": "api", "timeout": 30, **options}
    return RateLimitMiddleware(Response("hello"), client, subject=lambda _: name, **options)


def get(app: RateLimitMiddleware, path: str = "/") -> int:
    return Response.from_app(app, create_environ(path), buffered=True).status_code


def test_the_threads_of_a_flood_share_checks(node: Node, network: Network, name: str) -> None:
    arrived: list[object] = []
    app = limit(AsyncClient(node.url, transport=network), name, skip=arrived.append)
    network.before = lambda _: until(lambda: len(arrived) == 100)
    with ThreadPoolExecutor(100) as pool:
        assert Counter(pool.map(get, [app] * 100)) == {200: 20, 429: 80}
    assert network.requests < 50


def test_limits_locally_in_an_outage(node: Node, network: Network, name: str) -> None:
    app = limit(AsyncClient(node.url, transport=network), name, fail="local", cost=5, timeout=1, pause=3600)
    assert get(app) == 200
    network.is_down = True
    assert [get(app) for _ in range(4)] == [200, 200, 200, 429]


def test_awaits_an_async_skip(client: Client, name: str) -> None:
    app = limit(
        client, name, cost=21, skip=lambda environ: asyncio.sleep(0, environ["PATH_INFO"] == "/health")
    )
    assert [get(app), get(app, "/health")] == [429, 200]


def test_frees_the_slot_of_a_dropped_response(client: Client, name: str) -> None:
    body = limit(client, name, policy="jobs", cost=2)(create_environ(), lambda *_: None)
    assert not client.limit("jobs", name, dry_run=True)["allowed"]
    del body
    asyncio.run(until(lambda: client.limit("jobs", name, dry_run=True)["allowed"]))


def test_an_exit_is_silent_and_frees_the_slots(node: Node, name: str) -> None:
    program = f"""
import raftally.wsgi
raftally._blocking_limiter.EXIT_SECONDS_MAX = 30
client = raftally.Client("{node.url}")
options = dict(policy="jobs", subject=lambda _: "{name}", cost=2, timeout=30)
body = raftally.wsgi.RateLimitMiddleware(lambda *_: [], client, **options)(dict(), None)
assert not client.limit("jobs", "{name}")["allowed"]
"""
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, timeout=60)
    assert (result.returncode, result.stderr) == (0, b"")
    assert node.client.limit("jobs", name, cost=2)["allowed"]
