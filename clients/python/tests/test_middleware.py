import asyncio
import time
from collections import Counter
from collections.abc import AsyncIterator
from typing import Annotated, Any

import httpx
import pytest
from fastapi import Depends, FastAPI, Header, HTTPException
from fastapi.responses import StreamingResponse
from fastapi.testclient import TestClient
from faults import Network, until

from raftally import AsyncClient, Client, RaftallyError
from raftally.asgi import RateLimitMiddleware
from raftally.fastapi import rate_limit
from raftally.testing import Node

pytestmark = pytest.mark.anyio


class Site:
    """An application whose streamed responses end when `may_end` is set."""

    def __init__(self, client: AsyncClient, kind: str = "middleware", **options: Any) -> None:
        options = {"policy": "api", "timeout": 30, **options}
        options["subject"] = lambda request: dict(request["headers"])[b"customer"].decode()
        self.app = FastAPI(dependencies=[rate_limit(client, **options)] if kind == "dependency" else [])
        if kind == "middleware":
            self.app.add_middleware(RateLimitMiddleware, client, **options)
        self.may_end = asyncio.Event()
        self.streams = 0

        @self.app.get("/")
        async def greet() -> str:
            return "hello"

        @self.app.get("/stream")
        async def stream() -> StreamingResponse:
            async def chunks() -> AsyncIterator[str]:
                self.streams += 1
                yield "hello"
                await self.may_end.wait()

            return StreamingResponse(chunks())

        self._http = httpx.AsyncClient(transport=httpx.ASGITransport(self.app), base_url="http://site")

    async def get(self, customer: str, path: str = "/") -> httpx.Response:
        return await self._http.get(path, headers={"customer": customer})

    async def flood(self, customer: str, count: int) -> Counter[int]:
        responses = await asyncio.gather(*(self.get(customer) for _ in range(count)))
        return Counter(response.status_code for response in responses)


KINDS = pytest.mark.parametrize("kind", ["middleware", "dependency"])


@KINDS
async def test_headers(aclient: AsyncClient, name: str, kind: str) -> None:
    site = Site(aclient, kind, policy=["api", "tokens"], cost=15)
    served, refused = await site.get(name), await site.get(name)
    assert (served.json(), refused.status_code) == ("hello", 429)
    assert served.headers["RateLimit-Policy"] == '"api";q=20;w=3600, "tokens";q=100;w=2678400'
    assert served.headers["RateLimit"].startswith('"api";r=5;t=3600, "tokens";r=85;t=')
    assert "Retry-After" not in served.headers
    assert f'"api";r=5;t={refused.headers["Retry-After"]},' in refused.headers["RateLimit"]


async def test_callbacks(aclient: AsyncClient, name: str) -> None:
    async def cost(scope: Any) -> int:
        return int(scope["query_string"])

    site = Site(aclient, policy=lambda _: "api", cost=cost, skip=lambda scope: not scope["query_string"])
    assert "RateLimit" not in (await site.get(name)).headers
    assert "r=13" in (await site.get(name, "/?7")).headers["RateLimit"]
    with pytest.raises(ValueError):
        await site.get(name, "/?-7")


@KINDS
async def test_each_limiter_warns_once_of_a_missing_subject(
    aclient: AsyncClient, name: str, kind: str, caplog: pytest.LogCaptureFixture
) -> None:
    one, other = Site(aclient, kind, cost=0), Site(aclient, kind, cost=0)
    for site, customer, warnings in [(one, name, 0), (one, "", 1), (one, "", 1), (other, "", 2)]:
        await site.get(customer)
        assert [record.levelname for record in caplog.records] == ["WARNING"] * warnings


def test_a_dependency_as_subject_with_a_loop_for_each_request(node: Node, name: str) -> None:
    def authenticate(customer: Annotated[str, Header()]) -> str:
        return customer

    limit = rate_limit(
        AsyncClient(node.url), policy="api", subject=Depends(authenticate), cost=10, timeout=30
    )
    app = FastAPI(dependencies=[limit])
    app.get("/")(lambda: "hello")
    assert [TestClient(app).get("/", headers={"customer": name}).status_code for _ in range(3)] == [
        200,
        200,
        429,
    ]
    assert node.client.limit("api", name)["used"] == 20


@KINDS
@pytest.mark.parametrize(("query", "status"), [("number=1", 401), ("number=one", 422)])
async def test_a_failed_request_counts_but_only_the_middleware_sets_its_headers(
    client: Client, aclient: AsyncClient, name: str, kind: str, query: str, status: int
) -> None:
    site = Site(aclient, kind)

    @site.app.get("/private")
    async def deny(number: int) -> None:
        raise HTTPException(401)

    response = await site.get(name, f"/private?{query}")
    assert (response.status_code, "RateLimit" in response.headers) == (status, kind == "middleware")
    assert client.limit("api", name)["used"] == 2


@pytest.mark.parametrize("policy", ["api", "sliding"])
async def test_a_flood_gets_exactly_its_limit(
    aclient: AsyncClient, network: Network, name: str, policy: str
) -> None:
    # Each site stands for a process. They have the default timeout, and fail open.
    sites = [Site(aclient, policy=policy, timeout=0.25) for _ in range(2)]
    one, other = await asyncio.gather(*(site.flood(name, 400) for site in sites))
    assert one + other == {200: 20, 429: 780}
    assert network.requests < 100


async def test_a_flood_stores_one_notice(client: Client, aclient: AsyncClient, name: str) -> None:
    client.put_policy(name, max=20, per="month", notify_at=[100])
    assert await Site(aclient, policy=name).flood(name, 100) == {200: 20, 429: 80}
    notices = [notice for notice in client.iter_notices() if notice["policy"] == name]
    assert [(notice["kind"], notice.get("cost")) for notice in notices] == [
        ("threshold", None),
        ("refused", 1),
    ]


async def test_a_flood_gets_what_another_process_has_left(
    client: Client, aclient: AsyncClient, network: Network, name: str
) -> None:
    async def take(_: httpx.Request) -> None:
        network.after = None
        client.limit("api", name, cost=12)

    network.after = take
    assert await Site(aclient).flood(name, 15) == {200: 8, 429: 7}


async def test_a_flood_within_its_limit_is_counted(client: Client, aclient: AsyncClient, name: str) -> None:
    client.update_override("api", name, enforce=False)
    assert await Site(aclient).flood(name, 100) == {200: 100}
    assert client.limit("api", name)["used"] == 101


async def test_a_blocked_loop_is_no_outage(aclient: AsyncClient, network: Network, name: str) -> None:
    async def block(_: httpx.Request) -> None:
        network.after = None
        block_loop(0.3)
        raise httpx.ReadTimeout("late")

    block_loop, network.after = time.sleep, block
    assert "r=19" in (await Site(aclient, timeout=0.2).get(name)).headers["RateLimit"]


async def test_a_slow_check_does_not_let_a_flood_in(
    aclient: AsyncClient, network: Network, name: str
) -> None:
    async def time_out(request: httpx.Request) -> None:
        network.after = None
        await asyncio.sleep(request_timeout)
        raise httpx.ReadTimeout("late")

    request_timeout, network.after = 1, time_out
    assert await Site(aclient, timeout=request_timeout).flood(name, 100) == {200: 20, 429: 80}


@KINDS
@pytest.mark.parametrize(
    ("fail", "known", "unknown"),
    [("open", {200: 9}, 200), ("local", {200: 3, 429: 6}, 200), ("closed", {503: 9}, 503)],
)
async def test_outage(
    aclient: AsyncClient, network: Network, name: str, kind: str, fail: str, known: Any, unknown: int
) -> None:
    site = Site(aclient, kind, fail=fail, cost=5, timeout=0.02, pause=3600)
    assert "RateLimit" in (await site.get(name)).headers
    network.is_down = True
    assert Counter([(await site.get(name)).status_code for _ in range(9)]) == known
    requests = network.requests
    assert (await site.get("another")).status_code == unknown
    assert network.requests == requests


async def test_recovers_after_an_outage(aclient: AsyncClient, network: Network, name: str) -> None:
    site = Site(aclient, fail="closed", timeout=0.02, pause=0.02)
    network.is_down = True
    assert await site.flood(name, 50) == {503: 50}
    network.is_down = False
    for _ in range(1000):
        await asyncio.sleep(0.01)
        if (await site.get(name)).status_code != 503:
            break
    assert await site.flood(name, 50) == {200: 19, 429: 31}


async def test_local_limits_count_networks(aclient: AsyncClient, network: Network) -> None:
    site = Site(aclient, policy="sliding", fail="local", cost=10, timeout=0.02)
    await site.get("2001:db8::1")
    network.is_down = True
    assert [(await site.get(f"2001:db8::{host}")).status_code for host in (2, 3)] == [200, 429]


@pytest.mark.parametrize("address", ["203.0.113.7", "[2001:db8:7::1]"])
async def test_local_limits_ignore_the_port(aclient: AsyncClient, network: Network, address: str) -> None:
    site = Site(aclient, policy="sliding", fail="local", cost=10, timeout=0.02)
    await site.get(f"{address}:1")
    network.is_down = True
    assert [(await site.get(f"{address}:{port}")).status_code for port in (2, 3)] == [200, 429]


async def test_a_throttled_check_does_not_fail_open(
    aclient: AsyncClient, name: str, network: Network, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def throttle(_: httpx.Request) -> httpx.Response:
        return httpx.Response(
            429, json={"code": "TOO_MANY_REQUESTS", "outcome": "not-applied", "retryAfterMs": 60_000}
        )

    site = Site(aclient, cost=10)
    await site.get(name)
    monkeypatch.setattr(network, "handle_async_request", throttle)
    assert [(await site.get(name)).status_code for _ in range(2)] == [200, 429]


@pytest.mark.parametrize("code", ["OVERLOADED", "TOO_MANY_REQUESTS", None])
async def test_a_subject_stays_blocked_in_an_overload(
    aclient: AsyncClient, name: str, network: Network, monkeypatch: pytest.MonkeyPatch, code: str | None
) -> None:
    async def shed(_: httpx.Request) -> httpx.Response:
        if code is None:
            raise httpx.PoolTimeout("the queue is full")
        body = {"code": code, "outcome": "not-applied"}
        return httpx.Response(503 if code == "OVERLOADED" else 429, json=body, headers={"Retry-After": "1"})

    site = Site(aclient, cost=20, timeout=0.25, pause=3600)
    await site.get(name)
    monkeypatch.setattr(network, "handle_async_request", shed)
    assert [(await site.get(name)).status_code for _ in range(5)] == [429] * 5


async def test_misconfiguration_never_fails_open(node: Node, aclient: AsyncClient, name: str) -> None:
    with pytest.raises(RaftallyError, match="POLICY_NOT_FOUND"):
        await Site(aclient, policy="missing").get(name)
    proxy = AsyncClient(node.url, transport=httpx.MockTransport(lambda _: httpx.Response(401)))
    with pytest.raises(RaftallyError):
        await Site(proxy).get(name)


@KINDS
async def test_a_slot_lasts_as_long_as_its_response(
    node: Node, aclient: AsyncClient, network: Network, name: str, kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("raftally._limiter.RENEW_SECONDS", 0.05)
    node.client.update_override("jobs", name, max=3)
    node.client.update_override("api", name, max=3)
    site = Site(aclient, kind, policy=["api", "jobs"])
    requests = [asyncio.create_task(site.get(name, "/stream")) for _ in range(3)]
    await until(lambda: site.streams == 3)
    renewed: list[bytes] = []

    async def note(request: httpx.Request) -> None:
        renewed.append(request.content)

    for _ in range(3):
        node.advance("25s")
        renewed.clear()
        network.after = note
        # The first renewal of a slot may have been sent before the clock moved.
        await until(lambda: sum(count >= 2 for count in Counter(renewed).values()) == 3)
    assert '"jobs";r=0;t=1' in (await site.get(name)).headers["RateLimit"]

    requests[0].cancel()
    await until(lambda: node.client.limit("jobs", name, dry_run=True)["allowed"])
    site.may_end.set()
    await asyncio.wait(requests)
    assert node.client.limit("jobs", name, cost=3)["allowed"]


@pytest.mark.parametrize("fault", ["cancelled", "lost"])
async def test_frees_a_slot_that_no_request_got(
    client: Client, aclient: AsyncClient, network: Network, name: str, fault: str
) -> None:
    async def interrupt(_: httpx.Request) -> None:
        network.after = None
        if fault == "cancelled":
            request.cancel()
        else:
            await asyncio.sleep(0.5)
            raise httpx.ReadTimeout("lost")

    site = Site(aclient, policy="jobs", fail="closed", timeout=0.5)
    await site.get(name)
    network.after = interrupt
    request = asyncio.create_task(site.get(name))
    await asyncio.wait([request])
    await aclient.aclose()
    assert client.limit("jobs", name, cost=2)["allowed"]


@KINDS
async def test_a_list_of_policies_is_atomic(
    client: Client, aclient: AsyncClient, name: str, kind: str
) -> None:
    assert (await Site(aclient, kind, policy=["tokens", "api"], cost=21).get(name)).status_code == 429
    assert client.limit("tokens", name)["used"] == 1
