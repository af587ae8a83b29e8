"""Reservations that a job queue passes on, retries and cancels."""

import json
from datetime import timedelta
from typing import Any

import pytest
from test_reservations import COSTS, FREED, remaining

from raftally import AsyncClient, Client, Refused
from raftally.testing import Node

HELD = {"api": 19, "jobs": 1, "tokens": 60}


def test_a_detached_reservation_outlasts_its_block(client: Client, node: Node, name: str) -> None:
    with client.reserve(name, COSTS, label="small") as call:
        ticket = json.loads(json.dumps(call.detach(timedelta(minutes=5))))
    node.advance("4m")
    client.reservation(ticket).renew()
    node.advance("4m")
    assert remaining(client, name) == HELD
    assert client.reservation(ticket).settle(tokens=25)["tokens"]["status"] == "counted"
    client.reservation(ticket).cancel()
    [row] = client.usage("tokens", subject=name, group_by="label")["usage"]
    assert row["parts"] == [{"label": "small", "used": 25}]


def test_the_ticket_has_the_format_of_the_typescript_client(client: Client) -> None:
    with client.reserve(
        17, {"tokens": 4, "jobs": 1, "sliding": 2}, estimates={"api": 3}, event="job"
    ) as call:
        quota = call.result["limits"][0]
        limits = [
            {"policy": "tokens", "by": "4", "kind": "period", "key": quota["key"], "at": quota["at"]},
            {"policy": "jobs", "by": "1", "kind": "slot"},
            {"policy": "sliding", "by": "2", "kind": "rate", "reservedAs": "cost"},
            {"policy": "api", "by": "3", "kind": "rate", "reservedAs": "estimate"},
        ]
        assert call.ticket == {
            "event": "job",
            "hold": "1m",
            "limits": [{**one, "subject": "17"} for one in limits],
        }


@pytest.mark.parametrize("is_settled", [True, False])
def test_a_ticket_of_release_4_leaves_its_rate_limits_alone(
    client: Client, name: str, is_settled: bool
) -> None:
    with client.reserve(name, {**COSTS, "sliding": 2}) as call:
        ticket: Any = call.detach("5m")
    window, _, _, sliding = ticket["limits"]
    del window["reservedAs"], sliding["reservedAs"]
    window.update(kind="window", key=call.result["limits"][0]["key"])
    job = client.reservation(ticket)
    job.renew()
    if is_settled:
        assert job.settle(api=5, sliding=9, tokens=25).keys() == {"jobs", "tokens"}
    else:
        job.cancel()
    assert remaining(client, name) == {**FREED, "tokens": 75 if is_settled else 100}
    assert client.limit("sliding", name, cost=0)["used"] == 2


@pytest.mark.anyio
async def test_a_cancelled_job_can_be_retried_until_it_is_settled(
    client: Client, aclient: AsyncClient, name: str
) -> None:
    async with aclient.reserve(name, COSTS, event="job") as call:
        ticket = await call.detach("1h")
    for _ in range(2):
        await aclient.reservation(ticket).cancel()
    assert remaining(client, name) == FREED
    async with aclient.reserve(name, COSTS, event="job") as call:
        await call.settle()
    with pytest.raises(Refused) as refusal, client.reserve(name, COSTS, event="job"):
        pass
    assert (refusal.value.code, refusal.value.state) == ("EVENT_CONFLICT", "recorded")


def test_settling_0_frees_the_id_and_each_attempt_counts(client: Client, name: str) -> None:
    for tokens in (0, 0, 25):
        with client.reserve(name, COSTS, event="job") as call:
            call.settle(tokens=tokens)
    assert remaining(client, name) == {"api": 17, "jobs": 2, "tokens": 75}


def test_settling_0_gives_the_rate_limits_their_amounts(client: Client, name: str) -> None:
    for _ in range(2):
        with client.reserve(name, estimates={"tokens": 40, "api": 5, "sliding": 1}, event="job") as call:
            results = [call.settle(tokens=0, api=2, sliding=4) for _ in range(2)]
        assert [one["sliding"]["status"] for one in results] == ["counted", "ignored"]
    assert client.limit("sliding", name, cost=0)["used"] == 8
    assert remaining(client, name) == {"api": 16, "jobs": 2, "tokens": 100}


def test_a_missing_amount_counts_nothing(client: Client, name: str) -> None:
    missing: Any = None
    for count in (client.increment, client.allocate):
        with pytest.raises(Refused, match="INVALID_BODY"):
            count(name, missing)
    assert client.get(name) is None
    with pytest.raises(Refused, match="estimate must be an integer"):
        client.limit("tokens", name, estimate=missing, event="a", hold="1m")


def test_a_retry_renews_a_hold_that_is_left(client: Client, node: Node, name: str) -> None:
    with client.reserve(name, COSTS, event="job") as call:
        call.detach("5m")
    node.advance("4m")
    with client.reserve(name, COSTS, event="job", hold="5m"):
        node.advance("2m")
        assert remaining(client, name) == HELD


def test_lists_the_blocked_subjects(client: Client, name: str) -> None:
    client.put_policy(name, max=1, window="1m", block_for="1h")
    client.update_override(name, "eve", max=0)
    for _ in range(2):
        client.limit(name, "ada")
    rows = [row for page in client.pages(client.blocked, name) for row in page["subjects"]]
    assert [(row["subject"], row["reason"]) for row in rows] == [("eve", "override"), ("ada", "blockFor")]
    client.delete_policy(name)
