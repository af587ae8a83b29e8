"""The circuit breaker that limiters share, and limiters under freezegun."""

import asyncio
import socket
import subprocess
import sys
from collections.abc import Awaitable, Callable
from typing import Any

import httpx
import pytest
from faults import Network, until
from test_middleware import Site
from test_wsgi import get, limit

from raftally import AsyncClient, Client, Unavailable
from raftally._checks import Checker

pytestmark = pytest.mark.anyio


class Clock:
    def __init__(self) -> None:
        self.now, self.moved = 1000.0, asyncio.Event()

    async def advance(self, seconds: float) -> None:
        """The tasks that wait for `moved` run only afterwards, as after a freeze."""
        self.now += seconds
        self.moved.set()
        self.moved.clear()
        await asyncio.sleep(0)


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    monkeypatch.setattr("raftally._checks.monotonic", lambda: clock.now)
    return clock


async def open_breaker(aclient: AsyncClient, network: Network, name: str, **options: Any) -> Site:
    site = Site(aclient, **{"fail": "closed", "timeout": 0.02, "pause": 100, **options})
    network.is_down = True
    assert [(await site.get(name)).status_code for _ in range(3)] == [503] * 3
    network.is_down = False
    return site


def test_ten_views_share_the_failures_of_their_client(name: str, caplog: pytest.LogCaptureFixture) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        client = Client(f"http://127.0.0.1:{silent.getsockname()[1]}")
        views = [limit(client, name, timeout=0.02, pause=3600) for _ in range(10)]
        assert [get(view) for view in views[:3]] == [200] * 3
        caplog.clear()
        assert [get(view) for view in views[3:]] == [200] * 7
        assert not caplog.records


async def test_a_short_timeout_does_not_switch_off_another_limit(
    aclient: AsyncClient, network: Network, name: str
) -> None:
    await open_breaker(aclient, network, name)
    assert (await Site(aclient, pause=100, cost=21).get(name)).status_code == 429


@pytest.mark.parametrize("policy", ["api", "jobs"])
async def test_no_request_waits_for_a_probe_and_it_counts_nothing(
    client: Client, aclient: AsyncClient, network: Network, name: str, clock: Clock, policy: str
) -> None:
    site = await open_breaker(aclient, network, name, policy=policy)
    requests, may_respond = network.requests, asyncio.Event()
    network.after = lambda _: may_respond.wait()
    clock.now += 100
    assert [(await asyncio.wait_for(site.get(name), 30)).status_code for _ in range(3)] == [503] * 3
    may_respond.set()
    await until(lambda: not aclient._find_pool().tasks)
    assert network.requests == requests + 1
    assert client.limit(policy, name, cost=0, dry_run=True)["used"] == 0
    assert (await site.get(name)).status_code == 200


async def test_one_failed_check_after_a_probe_opens_the_breaker_again(
    aclient: AsyncClient, network: Network, name: str, clock: Clock
) -> None:
    async def fail_writes(request: httpx.Request) -> None:
        if b"dryRun" not in request.content:
            raise httpx.ReadTimeout("the disk hangs")

    site = await open_breaker(aclient, network, name)
    network.before = fail_writes
    clock.now += 100
    await site.get(name)
    await until(lambda: not aclient._find_pool().tasks)
    await site.get(name)
    requests = network.requests
    await site.get(name)
    assert network.requests == requests


async def test_the_first_request_long_after_an_outage_is_checked(
    aclient: AsyncClient, network: Network, name: str, clock: Clock
) -> None:
    site = await open_breaker(aclient, network, name)
    clock.now += 501
    assert (await site.get(name)).status_code == 200


async def open_breaker_with_silent_probes(
    aclient: AsyncClient,
    name: str,
    clock: Clock,
    monkeypatch: pytest.MonkeyPatch,
    timeout: float,
    pause: float,
) -> Callable[[float], Awaitable[int]]:
    """The result lets seconds pass in which the loop stands still, and returns the status of a request."""
    limit, is_down = aclient.limit, True

    async def check(*, timeout: float, dry_run: bool = False, **fields: Any) -> Any:
        deadline = clock.now + timeout
        while dry_run and clock.now < deadline:
            await clock.moved.wait()
        if dry_run or is_down:
            raise Unavailable("UNREACHABLE", "timed out")
        return await limit(**fields)

    async def serve_after(seconds: float) -> int:
        await clock.advance(seconds)
        return (await site.get(name)).status_code

    monkeypatch.setattr(aclient, "limit", check)
    # A tick in real time would hide a part of the stall.
    monkeypatch.setattr("raftally._checks.call_later", lambda *_: None)
    site = Site(aclient, fail="closed", cost=0, timeout=timeout, pause=pause)
    assert [await serve_after(seconds) for seconds in (0, 0, 0, pause)] == [503] * 4
    is_down = False
    return serve_after


@pytest.mark.parametrize(("frozen", "pause"), [(0.3, 1), (0.7, 1), (1.3, 1), (3, 1), (60, 1), (3, 5), (6, 5)])
async def test_a_process_that_is_frozen_between_requests_leaves_an_outage_within_six_pauses(
    aclient: AsyncClient,
    name: str,
    clock: Clock,
    monkeypatch: pytest.MonkeyPatch,
    frozen: float,
    pause: float,
) -> None:
    serve_after = await open_breaker_with_silent_probes(aclient, name, clock, monkeypatch, 0.25, pause)
    for _ in range(int(5 * pause / frozen)):
        await serve_after(frozen)
    statuses = [await serve_after(frozen) for _ in range(12)]
    await end_probes(aclient, clock)
    assert statuses == [200] * 12


@pytest.mark.parametrize(("timeout", "pause"), [(0.25, 1), (2, 0.2)])
async def test_no_request_of_a_busy_route_waits_although_the_probes_are_late(
    aclient: AsyncClient,
    name: str,
    clock: Clock,
    monkeypatch: pytest.MonkeyPatch,
    timeout: float,
    pause: float,
) -> None:
    serve_after = await open_breaker_with_silent_probes(aclient, name, clock, monkeypatch, timeout, pause)
    statuses = {await serve_after(0.1) for _ in range(300)}
    await end_probes(aclient, clock)
    # A request that waited for its check would have been served.
    assert statuses == {503}


async def test_no_request_waits_during_an_outage_if_a_short_stall_makes_each_probe_repeat(
    aclient: AsyncClient, name: str, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    ticks: list[Callable[[], None]] = []
    dry_runs: list[bool] = []

    async def time_out(*, timeout: float, dry_run: bool = False, **_: Any) -> None:
        dry_runs.append(dry_run)
        deadline = clock.now + timeout
        # Only a probe's first attempt stalls. The repeat has a longer timeout, so the probe fails late.
        if dry_run and timeout == 0.25:
            clock.now += 0.1
        while clock.now < deadline:
            clock.now += 0.01
            ticks.pop()()
        raise Unavailable("UNREACHABLE", "timed out")

    monkeypatch.setattr(aclient, "limit", time_out)
    monkeypatch.setattr("raftally._checks.call_later", lambda _, tick: ticks.append(tick))
    site = Site(aclient, fail="closed", timeout=0.25, pause=1)
    for _ in range(3 + 10):
        assert (await site.get(name)).status_code == 503
        await until(lambda: not aclient._find_pool().tasks)
        clock.now += 1.5
    # Three checks open the breaker. Each later request starts a probe, which has two attempts.
    assert dry_runs == [False] * 3 + [True, True] * 10


async def end_probes(aclient: AsyncClient, clock: Clock) -> None:
    while aclient._find_pool().tasks:
        await clock.advance(1)


@pytest.mark.parametrize("is_listening", [False, True])
def test_fail_applies_under_freezegun_without_a_node(is_listening: bool) -> None:
    program = f"""
import socket, fastapi, fastapi.testclient, freezegun, werkzeug.test
import raftally.asgi, raftally.wsgi
port = socket.socket()
port.bind(("127.0.0.1", 0))
if {is_listening}:
    port.listen()
url = "http://127.0.0.1:%d" % port.getsockname()[1]
options = dict(policy="api", subject=lambda _: "ada", fail="closed")
wsgi = raftally.wsgi.RateLimitMiddleware(None, raftally.Client(url), **options)
asgi = raftally.asgi.RateLimitMiddleware(fastapi.FastAPI(), raftally.AsyncClient(url), **options)
with freezegun.freeze_time("2031-01-01"):
    for http in (werkzeug.test.Client(wsgi), fastapi.testclient.TestClient(asgi)):
        print(*(http.get("/").status_code for _ in range(4)))
"""
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, timeout=60, text=True)
    assert result.stdout.split() == ["503"] * 8, result.stderr


async def test_an_unknown_subject_gets_the_largest_recent_limit(
    client: Client,
    aclient: AsyncClient,
    network: Network,
    name: str,
    clock: Clock,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("raftally._allowance.monotonic", lambda: clock.now)
    for plan, most in {"pro": 4, "free": 2, "blocked": 0}.items():
        client.update_override("api", name + plan, max=most)
    site = Site(aclient)

    async def refuse(**_: Any) -> None:
        raise Unavailable("UNREACHABLE", "down")

    async def count_served(*seen: str) -> int:
        for plan in seen:
            await site.get(name + plan)
        with monkeypatch.context() as outage:
            outage.setattr(Checker, "is_paused", True)
            outage.setattr(aclient, "limit", refuse)
            return [(await site.get(f"{name}{clock.now}")).status_code for _ in range(9)].count(200)

    assert await count_served("pro", "free", "blocked") == 4
    clock.now += 600
    assert await count_served("free", "blocked") == 2


async def send_every_second(site: Site, aclient: AsyncClient, clock: Clock, count: int) -> list[int]:
    statuses = []
    for _ in range(count):
        clock.now += 1
        statuses.append((await site.get(f"visitor {clock.now}")).status_code)
        await until(lambda: not aclient._find_pool().tasks)
    return statuses


@pytest.mark.parametrize(("fail", "status"), [(None, 503), ("open", 200)])
async def test_a_process_without_a_known_limit_serves_for_ten_seconds(
    aclient: AsyncClient, clock: Clock, monkeypatch: pytest.MonkeyPatch, fail: str | None, status: int
) -> None:
    async def refuse(**_: Any) -> None:
        raise Unavailable("UNREACHABLE", "down")

    site = Site(aclient, timeout=0.25, **({"fail": fail} if fail else {}))
    with monkeypatch.context() as outage:
        outage.setattr(aclient, "limit", refuse)
        statuses = await send_every_second(site, aclient, clock, 16)
    assert (statuses[:11], statuses[-1]) == ([200] * 11, status)
    monkeypatch.setattr(aclient, "limit", lambda timeout, limit=aclient.limit, **fields: limit(**fields))
    clock.now += 60
    assert await send_every_second(site, aclient, clock, 2) == [200, 200]


async def test_a_cluster_that_is_slower_than_the_timeout_causes_no_503(
    aclient: AsyncClient, clock: Clock, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def respond_slowly(timeout: float, limit: Any = aclient.limit, **fields: Any) -> Any:
        if timeout < 2:
            raise Unavailable("UNREACHABLE", "timeout")
        return await limit(**fields)

    monkeypatch.setattr(aclient, "limit", respond_slowly)
    assert await send_every_second(Site(aclient, timeout=0.25), aclient, clock, 30) == [200] * 30
