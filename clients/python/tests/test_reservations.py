import asyncio
import json
from datetime import datetime
from typing import Any

import anyio
import httpx
import pytest
from faults import Network, Script, deliver, refuse_connection, until

from raftally import AsyncClient, Client, LimitExceeded, Refused, Unavailable
from raftally.testing import Node

COSTS = {"api": 1, "jobs": 1, "tokens": 40}
FREED = {"api": 19, "jobs": 2, "tokens": 100}


def remaining(client: Client, subject: str) -> dict[str, int]:
    return {
        row["policy"]: row["remaining"] for row in client.subject(subject)["limits"] if row["policy"] in COSTS
    }


def test_settles(client: Client, name: str) -> None:
    with client.reserve(name, {**COSTS, "sliding": 1}, label="small") as call:
        assert remaining(client, name) == {"api": 19, "jobs": 1, "tokens": 60}
        assert '"tokens";r=60' in call.headers["RateLimit"]
        results = call.settle(tokens=25, label="large")
        assert {policy: r["status"] for policy, r in results.items()} == {
            "jobs": "released",
            "tokens": "counted",
        }
        assert call.settle({"tokens": 25})["tokens"]["status"] == "duplicate"
    with client.reserve(name, COSTS, label="small") as call:
        call.settle()
    assert remaining(client, name) == {"api": 18, "jobs": 2, "tokens": 35}
    [row] = client.usage("tokens", subject=name, group_by="label")["usage"]
    assert row["parts"] == [{"label": "large", "used": 25}, {"label": "small", "used": 40}]


@pytest.mark.parametrize("policy", COSTS)
def test_settles_after_a_negative_amount(client: Client, name: str, policy: str) -> None:
    with client.reserve(name, COSTS) as call:
        with pytest.raises(ValueError, match=policy):
            call.settle({policy: -1})
        assert remaining(client, name) == {"api": 19, "jobs": 1, "tokens": 60}
        assert call.settle(tokens=0)["tokens"]["status"] == "released"
    assert remaining(client, name) == FREED


@pytest.mark.anyio
async def test_frees_after_a_negative_amount(client: Client, aclient: AsyncClient, name: str) -> None:
    with pytest.raises(ValueError, match="tokens"):
        async with aclient.reserve(name, COSTS) as call:
            await call.settle(tokens=-500)
    assert remaining(client, name) == FREED


def test_a_refusal_skips_the_block(client: Client, name: str) -> None:
    with pytest.raises(LimitExceeded) as refusal, client.reserve(name, {**COSTS, "tokens": 101}):
        pytest.fail("the block has run")
    assert refusal.value.policy == "tokens"
    assert "Retry-After" not in refusal.value.headers
    assert remaining(client, name) == {**FREED, "api": 20}


def test_a_missing_cost_skips_the_block(client: Client, name: str) -> None:
    costs: Any = {"tokens": None}
    with pytest.raises(TypeError), client.reserve(name, costs):
        pytest.fail("the block has run")


def test_an_exception_frees_the_hold_and_the_id(
    client: Client, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    with pytest.raises(KeyError), client.reserve(name, COSTS, event="job-1"):
        raise KeyError
    assert remaining(client, name) == FREED
    with client.reserve(name, COSTS, event="job-1") as call:
        assert call.settle(tokens=5)["tokens"]["status"] == "counted"
    with pytest.raises(Refused, match="EVENT_CONFLICT"), client.reserve(name, COSTS, event="job-1"):
        pass
    assert remaining(client, name)["tokens"] == 95
    assert not caplog.messages


def test_frees_credit(client: Client, name: str) -> None:
    subject = f"{name}/a:b%20 é"
    client.grant("tokens", subject, "order-1", 50)
    with client.reserve(subject, {"tokens": 140}):
        assert remaining(client, subject)["tokens"] == 10
    assert remaining(client, subject)["tokens"] == 150
    with pytest.raises(Refused), client.reserve(subject, {"tokens": -1}):
        pytest.fail("the block has run")


@pytest.mark.parametrize("policy", COSTS)
def test_a_single_policy(client: Client, name: str, policy: str) -> None:
    before = remaining(client, name)
    with client.reserve(name, estimates={policy: 2}):
        assert remaining(client, name)[policy] == before[policy] - 2
    assert remaining(client, name) == before
    with client.reserve(name, estimates={policy: 2}) as call:
        call.settle({policy: 1})
    assert remaining(client, name)[policy] == before[policy] - (policy != "jobs")


@pytest.mark.parametrize(
    ("arguments", "error"),
    [({"token": 1}, ValueError), ({"tokens": "1"}, TypeError)],
)
def test_a_wrong_settlement_frees_the_hold(client: Client, name: str, arguments: Any, error: Any) -> None:
    with pytest.raises(error), client.reserve(name, COSTS) as call:
        call.settle(**arguments)
    assert remaining(client, name) == FREED


def test_logs_usage_that_can_be_sent_later(node: Node, name: str, caplog: pytest.LogCaptureFixture) -> None:
    script = Script(deliver, refuse_connection)
    client = Client(node.url, transport=script, timeout=60, attempt_timeout=30)
    with client.reserve(name, COSTS, estimates={"sliding": 9}) as call:
        client._timeout = 0.01
        with pytest.raises(Unavailable):
            call.settle(tokens=7, sliding=3)
        script.faults, client._timeout = [deliver], 60
    node.client.record(**json.loads(caplog.messages[0].split("): ", 1)[1]))
    assert remaining(node.client, name) == {**FREED, "tokens": 93}
    assert node.client.limit("sliding", name, cost=0)["remaining"] == 17


@pytest.mark.anyio
@pytest.mark.parametrize("is_async", [False, True])
async def test_a_long_block_renews(
    node: Node, aclient: AsyncClient, name: str, is_async: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("raftally._reservation.RENEWALS_PER_HOLD", 60_000)

    async def outlast(key: str) -> None:
        # This also outlasts the window of the policy api.
        for _ in range(3):
            now = node.advance("30m").timestamp()

            def is_renewed(now: float = now) -> bool:
                expiry = node.client.holds(key)["holds"][0]["expiresAt"]
                return datetime.fromisoformat(expiry.replace("Z", "+00:00")).timestamp() > now + 3000

            await until(is_renewed)
        assert remaining(node.client, name) == {"api": 20, "jobs": 1, "tokens": 60}
        assert node.client.limit("sliding", name, cost=0)["held"] == 5

    if is_async:
        async with aclient.reserve(name, COSTS, estimates={"sliding": 5}, hold="1h") as held:
            await outlast(held.result["limits"][2]["key"])
    else:
        with node.client.reserve(name, COSTS, estimates={"sliding": 5}, hold="1h") as call:
            await outlast(call.result["limits"][2]["key"])
    assert remaining(node.client, name) == {**FREED, "api": 20}


@pytest.mark.anyio
@pytest.mark.parametrize("moment", ["reserve", "block", "settle"])
@pytest.mark.parametrize("canceller", ["task", "scope"])
async def test_cancellation(
    client: Client, aclient: AsyncClient, network: Network, name: str, moment: str, canceller: str
) -> None:
    """A cancel scope, as in Starlette, also cancels every later `await`."""
    scope = anyio.CancelScope()

    async def cancel_at(current: str) -> None:
        if current == moment:
            network.before = None
            (task if canceller == "task" else scope).cancel()
            await asyncio.sleep(0)

    async def before(request: httpx.Request) -> None:
        await cancel_at("settle" if request.url.path == "/v1/usage" else "reserve")

    async def work() -> None:
        with scope:
            async with aclient.reserve(name, COSTS, estimates={"sliding": 9}) as call:
                await cancel_at("block")
                await call.settle(tokens=7, sliding=3)

    network.before = before
    task = asyncio.create_task(work())
    await asyncio.wait([task])
    assert task.cancelled() or scope.cancelled_caught
    await aclient.aclose()
    assert remaining(client, name) == {**FREED, "tokens": 93 if moment == "settle" else 100}
    assert client.limit("sliding", name, cost=0)["remaining"] == (17 if moment == "settle" else 20)
