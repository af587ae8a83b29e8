import math
import time
from datetime import timedelta
from typing import Any

import httpx
import pytest
from faults import Network, Script, deliver, lose_response, refuse_connection

from raftally import AsyncClient, Client, OutcomeUnknown
from raftally.testing import Node


@pytest.fixture
def pauses(node: Node, monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """The client's pauses move its clock and the node's."""
    slept: list[float] = []

    def sleep(seconds: float) -> None:
        slept.append(seconds)
        node.advance(timedelta(seconds=seconds, milliseconds=1))

    monkeypatch.setattr(time, "sleep", sleep)
    monkeypatch.setattr("raftally._operations.monotonic", lambda: sum(slept))
    monkeypatch.setattr("raftally._retries.monotonic", lambda: sum(slept))
    return slept


def test_sleeps_until_the_cost_fits(node: Node, name: str, pauses: list[float]) -> None:
    script = Script(deliver)
    client = Client(node.url, transport=script, timeout=60, attempt_timeout=30)
    client.limit("api", name, cost=20)
    result = client.wait_for_limit("api", name, cost=3, wait=timedelta(hours=2))
    assert (result["allowed"], result["used"], len(pauses)) == (True, 3, 1)
    assert pauses[0] <= 3601
    assert len({request.headers["Idempotency-Key"] for request in script.requests}) == 3


@pytest.mark.parametrize(
    ("policy", "cost", "wait"), [("api", 21, math.inf), ("jobs", 3, 60), ("api", 20, 60), ("jobs", 2, 0)]
)
def test_does_not_wait_in_vain(
    client: Client, name: str, pauses: list[float], policy: str, cost: int, wait: float
) -> None:
    client.limit(policy, name)
    assert not client.wait_for_limit(policy, name, cost=cost, wait=wait)["allowed"]
    assert not pauses


def test_ends_at_the_deadline(client: Client, name: str, pauses: list[float]) -> None:
    client.limit("jobs", name, cost=2, event="a", hold="1h")
    assert not client.wait_for_limit("jobs", name, wait=3)["allowed"]
    assert sum(pauses) == pytest.approx(3)
    assert pauses[0] != pauses[1]


def test_an_unknown_outcome_ends_the_wait(node: Node, name: str, pauses: list[float]) -> None:
    script = Script(lose_response, refuse_connection)
    with pytest.raises(OutcomeUnknown):
        Client(node.url, transport=script, timeout=3).wait_for_limit("api", name)
    assert len({request.headers["Idempotency-Key"] for request in script.requests}) == 1


@pytest.mark.anyio
@pytest.mark.parametrize("costs", [{"jobs": 2}, {"tokens": 100}])
async def test_notices_an_early_release(
    client: Client, aclient: AsyncClient, network: Network, name: str, costs: dict[str, int]
) -> None:
    async def free(_: httpx.Request) -> None:
        network.after = None
        call.settle(dict.fromkeys(costs, 0))

    with client.reserve(name, costs, hold="1h") as call:
        network.after = free
        result = await aclient.wait_for_limit(subject=name, limits=[{"policy": p} for p in ["api", *costs]])
    assert (result["allowed"], result["limits"][0]["used"], network.requests) == (True, 1, 2)


@pytest.mark.parametrize("options", [{"wait": -1}, {"wait": math.nan}, {"idempotency_key": "a"}])
def test_refuses_wrong_options(client: Client, name: str, options: Any) -> None:
    with pytest.raises((TypeError, ValueError)):
        client.wait_for_limit("api", name, **options)
