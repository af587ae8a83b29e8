"""Checks that a `Client` without a `transport` makes in the request's own thread."""

import asyncio
import gzip
import subprocess
import sys
import threading
from collections import Counter
from collections.abc import AsyncIterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import httpx
import pytest
from faults import until
from proxy import Exchange, Proxy, start_proxy
from test_wsgi import get, limit
from werkzeug import Response

from raftally import Client, Refused
from raftally.testing import Node
from raftally.wsgi import RateLimitMiddleware

pytestmark = pytest.mark.anyio


@pytest.fixture
async def proxy(node: Node) -> AsyncIterator[Proxy]:
    async with start_proxy(node.url) as proxy:
        yield proxy


@pytest.fixture
def senders(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The thread of each blocking request."""
    threads, send = list[int](), httpx.HTTPTransport.handle_request

    def note(transport: Any, request: httpx.Request) -> httpx.Response:
        threads.append(threading.get_ident())
        return send(transport, request)

    monkeypatch.setattr(httpx.HTTPTransport, "handle_request", note)
    return threads


async def visit(app: RateLimitMiddleware, count: int = 1) -> list[int]:
    return [await asyncio.to_thread(get, app) for _ in range(count)]


def test_a_lone_request_is_checked_in_its_own_thread(node: Node, name: str, senders: list[int]) -> None:
    refusals: list[Any] = []

    def refuse(result: Any, _: object) -> Response:
        refusals.append(result)
        return Response(status=429)

    app = limit(Client(node.url), name, cost=10, refuse=refuse)
    assert [get(app) for _ in range(3)] == [200, 200, 429]
    assert senders == [threading.get_ident()] * 3
    assert (refusals[0]["position"], [verdict["used"] for verdict in refusals[0]["limits"]]) == (0, [20])


def test_an_error_of_configuration_is_raised(client: Client, name: str) -> None:
    with pytest.raises(Refused, match="POLICY_NOT_FOUND"):
        get(limit(client, name, policy="missing"))


async def test_reads_a_response_that_a_proxy_has_compressed(proxy: Proxy, name: str) -> None:
    async def compress(exchange: Exchange) -> None:
        body = gzip.compress((await exchange.fetch()).content)
        head = b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: %d\r\n\r\n" % len(body)
        exchange.writer.write(head + body)

    proxy.handle = compress
    assert await visit(limit(Client(proxy.url), name, cost=20), 2) == [200, 429]


async def test_the_other_threads_of_a_flood_share_checks(proxy: Proxy, name: str, senders: list[int]) -> None:
    async def wait_for_all(exchange: Exchange) -> None:
        await until(lambda: len(arrived) == 100)
        await exchange.forward()

    arrived: list[object] = []
    app, proxy.handle = limit(Client(proxy.url, attempt_timeout=30), name, skip=arrived.append), wait_for_all
    with ThreadPoolExecutor(100) as pool:
        statuses = await asyncio.to_thread(lambda: Counter(pool.map(get, [app] * 100)))
    assert statuses == {200: 20, 429: 80}
    assert 0 < len(senders) < len(proxy.exchanges) < 50


async def test_a_silent_node_gets_one_attempt_from_each_request_until_the_breaker_opens(
    proxy: Proxy, name: str
) -> None:
    app = limit(Client(proxy.url), name, cost=4, timeout=1, pause=3600)
    assert await visit(app) == [200]
    proxy.handle = Exchange.hang
    assert await visit(app, 7) == [200] * 4 + [429] * 3
    assert len(proxy.exchanges) == 1 + 3


async def test_checks_return_to_the_thread_after_an_outage(
    proxy: Proxy, name: str, senders: list[int]
) -> None:
    app = limit(Client(proxy.url), name, fail="closed", timeout=1, pause=3600)
    proxy.handle = Exchange.hang
    assert await visit(app) == [503]
    proxy.handle = Exchange.forward
    assert await visit(app, 3) == [200] * 3
    assert len(senders) == 1 + 2


async def test_a_check_that_a_busy_process_has_delayed_is_repeated_and_counts_once(
    client: Client, proxy: Proxy, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def keep_busy(exchange: Exchange) -> None:
        proxy.handle = Exchange.forward
        await exchange.fetch()
        monkeypatch.setattr("time.process_time", lambda: 1)
        await exchange.hang()

    monkeypatch.setattr("time.process_time", lambda: 0)
    proxy.handle = keep_busy
    assert await visit(limit(Client(proxy.url), name, fail="closed", timeout=1)) == [200]
    assert client.limit("api", name)["used"] == 2


async def test_frees_the_slot_of_a_check_without_a_response(client: Client, proxy: Proxy, name: str) -> None:
    async def lose(exchange: Exchange) -> None:
        proxy.handle = Exchange.forward
        await exchange.fetch()
        await exchange.hang()

    app = limit(Client(proxy.url), name, policy="jobs", cost=2, fail="closed", timeout=1)
    assert await visit(app) == [200]
    proxy.handle = lose
    assert await visit(app) == [503]
    await until(lambda: client.limit("jobs", name, dry_run=True)["allowed"])


FORKING = """
import os, sys, threading, raftally.wsgi

client, subject = raftally.Client(sys.argv[1]), lambda _: f"{sys.argv[2]}{os.getpid()}"
app = raftally.wsgi.RateLimitMiddleware(lambda *_: None, client, policy="api", subject=subject, timeout=30)
request = lambda: app({"REQUEST_METHOD": "GET"}, lambda *_: None) is None
request()
child = os.fork()
assert sum(request() for _ in range(40)) == (19 if child else 20)
assert threading.active_count() == 1
assert not child or os.waitpid(child, 0)[1] == 0
"""


def test_a_forked_process_gets_its_own_results_without_a_thread(node: Node, name: str) -> None:
    result = subprocess.run([sys.executable, "-c", FORKING, node.url, name], capture_output=True, timeout=60)
    assert (result.returncode, result.stderr) == (0, b"")
