"""What the middleware does when a limit that it has guessed from other subjects would refuse."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
from faults import until
from test_middleware import Site
from test_outages import Clock

from raftally import AsyncClient, Client, OutcomeUnknown, Unavailable

pytestmark = pytest.mark.anyio


class Link:
    """Times out each check whose timeout is below `latency`, without waiting. The node still counts it."""

    def __init__(self, aclient: AsyncClient) -> None:
        self._limit: Callable[..., Awaitable[Any]] = aclient.limit
        self.latency = 0.0
        self.probed: list[str] = []
        self.may_respond = asyncio.Event()
        self.may_respond.set()

    async def limit(self, *, timeout: float = 60, **fields: Any) -> Any:
        if fields.get("cost") == 0:
            self.probed.append(fields["subject"])
            await self.may_respond.wait()
        result = await self._limit(**fields) if self.latency < 10 else None
        if timeout > self.latency:
            return result
        raise Unavailable("UNREACHABLE", "timeout") if "dry_run" in fields else OutcomeUnknown("lost", "key")


@pytest.fixture
def link(aclient: AsyncClient, monkeypatch: pytest.MonkeyPatch) -> Link:
    link = Link(aclient)
    monkeypatch.setattr(aclient, "limit", link.limit)
    return link


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    monkeypatch.setattr("raftally._checks.monotonic", lambda: clock.now)
    return clock


@pytest.fixture
async def site(client: Client, aclient: AsyncClient, link: Link, clock: Clock, name: str) -> Site:
    """A process that has seen only a limit of 5. The other subjects have a limit of 20."""
    for subject in ("seen", "free"):
        client.update_override("api", name + subject, max=5)
    site = Site(aclient, timeout=0.25, cost=lambda scope: int(scope["query_string"] or 1))
    await site.get(name + "seen")
    return site


@pytest.mark.parametrize(("plan", "limit"), [("pro", 20), ("free", 5)])
async def test_a_subject_gets_exactly_its_own_limit_from_a_slow_cluster(
    site: Site, link: Link, name: str, plan: str, limit: int
) -> None:
    link.latency = 0.3
    responses = [await site.get(name + plan) for _ in range(30)]
    assert [response.status_code for response in responses] == [200] * limit + [429] * (30 - limit)
    assert int(responses[-1].headers["Retry-After"]) > 5
    assert link.probed == [name + plan]


async def test_a_cost_above_the_guess_counts_once(site: Site, link: Link, name: str) -> None:
    link.latency = 0.3
    assert [(await site.get(name, "/?15")).status_code for _ in range(2)] == [200, 429]


async def test_concurrent_subjects_each_get_their_own_limit(site: Site, link: Link, name: str) -> None:
    link.latency = 0.3
    floods = await asyncio.gather(*(site.flood(name + plan, 25) for plan in ("free", "pro", "other")))
    assert floods == [{200: 5, 429: 20}, {200: 20, 429: 5}, {200: 20, 429: 5}]


async def test_the_limit_of_another_subject_does_not_let_a_flood_in(
    site: Site, link: Link, name: str
) -> None:
    link.latency = 0.3
    assert [(await site.get(name)).status_code for _ in range(10)] == [200] * 10
    assert await site.flood(name + "free", 25) == {200: 5, 429: 20}


async def test_floods_share_one_probe_and_are_then_refused_at_once(
    site: Site, aclient: AsyncClient, link: Link, clock: Clock, name: str
) -> None:
    link.latency = float("inf")
    for subject in "abc":
        assert [(await site.get(name + subject)).status_code for _ in range(5)] == [200] * 5
    link.may_respond.clear()
    floods = asyncio.gather(*(site.flood(name + subject, 50) for subject in "abc"))
    await until(lambda: link.probed)
    assert (await site.get(name + "seen")).status_code == 200
    assert not floods.done()
    link.may_respond.set()
    assert sum(await floods, Counter()) == {429: 150}
    # Another long probe would never end.
    link.may_respond.clear()
    for query in ["", "?15"] * 10:
        clock.now += 1
        response = await asyncio.wait_for(site.get(name + "b", f"/{query}"), 30)
        assert (response.status_code, response.headers["Retry-After"]) == (429, "5")
        await until(lambda: not aclient._find_pool().tasks)
    assert len(link.probed) == 1


@pytest.mark.parametrize("gap", [1, 60])
async def test_a_slow_cluster_that_is_back_ends_the_refusals(
    site: Site, aclient: AsyncClient, link: Link, clock: Clock, name: str, gap: float
) -> None:
    link.latency = float("inf")
    assert [(await site.get(name)).status_code for _ in range(7)] == [200] * 5 + [429] * 2
    link.latency = 0.3
    clock.now += gap
    await site.get(name + "seen")
    await until(lambda: not aclient._find_pool().tasks)
    assert (await site.get(name)).status_code == 200


async def test_running_requests_keep_their_slots_when_the_guess_is_corrected(
    client: Client, aclient: AsyncClient, link: Link, name: str
) -> None:
    client.update_override("jobs", name, max=4)
    site = Site(aclient, policy="jobs", timeout=0.25, pause=3600)
    await site.get(name + "seen")
    link.latency = float("inf")
    for _ in range(3):
        await site.get(name + "seen")
    link.latency = 0.3
    requests = [asyncio.create_task(site.get(name, "/stream")) for _ in range(6)]
    await until(lambda: site.streams + sum(request.done() for request in requests) == 6)
    site.may_end.set()
    assert Counter(response.status_code for response in await asyncio.gather(*requests)) == {200: 4, 429: 2}
