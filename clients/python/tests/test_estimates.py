"""Estimates in rate limits, and the limits that refuse a settlement or a cancellation."""

import json
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import pytest
from faults import Script, deliver

from raftally import AsyncClient, Client, LimitExceeded, NotBilled, Refused, Ticket
from raftally.testing import Node

COSTS = {"api": 1, "jobs": 1, "tokens": 40}


@pytest.fixture(params=["fixed", "sliding", "bucket"])
def tpm(client: Client, name: str, request: pytest.FixtureRequest) -> str:
    """A rate limit of 100, which neither resets nor refills during a test."""
    client.put_policy(name, max=100, window="30d", algorithm=request.param)
    return name


def read(client: Client, subject: str, *policies: str) -> list[tuple[int, int]]:
    """Returns `used` and `held` of each policy."""
    rows = {row["policy"]: row for row in client.subject(subject)["limits"]}
    return [(rows[policy]["used"], rows[policy].get("held", 0)) for policy in policies]


def detach(client: Client, subject: str, costs: dict[str, int], estimates: dict[str, int]) -> Ticket:
    with client.reserve(subject, costs, estimates=estimates) as call:
        ticket: Ticket = json.loads(json.dumps(call.detach("5m")))
    return ticket


@contextmanager
def connect(node: Node, name: str, **may: list[str]) -> Iterator[Client]:
    """Requires tokens for the block, because a token also has the permissions of anonymous clients."""
    token = node.client.request("POST", "/v1/tokens", {"name": name, "may": may})["token"]
    node.client.request("PUT", "/v1/access", {"anyone": {}})
    try:
        with Client(node.url, token=token, timeout=60, attempt_timeout=30) as client:
            yield client
    finally:
        node.client.request("PUT", "/v1/access", {"anyone": "everything"})


@pytest.mark.parametrize("amount", [0, 5, 150])
def test_a_settlement_replaces_the_estimate(client: Client, name: str, tpm: str, amount: int) -> None:
    with client.reserve(name, {"api": 1}, estimates={tpm: 60}) as call:
        assert read(client, name, "api", tpm) == [(1, 0), (0, 60)]
        with pytest.raises(LimitExceeded) as refusal, client.reserve(name, {"api": 1}, estimates={tpm: 60}):
            pytest.fail("the block has run")
        assert refusal.value.policy == tpm
        assert [call.settle({tpm: amount})[tpm]["status"] for _ in range(2)] == ["counted", "ignored"]
    assert read(client, name, "api", tpm) == [(1, 0), (amount, 0)]


@pytest.mark.anyio
async def test_an_omitted_amount_counts_the_estimate(
    client: Client, aclient: AsyncClient, name: str, tpm: str
) -> None:
    async with aclient.reserve(name, estimates={tpm: 60, "tokens": 40}) as call:
        await call.settle()
    assert read(client, name, tpm, "tokens") == [(60, 0), (40, 0)]


@pytest.mark.anyio
@pytest.mark.parametrize("fails", [False, True])
async def test_leaving_the_block_frees_the_estimate_but_not_the_cost(
    client: Client, aclient: AsyncClient, name: str, tpm: str, fails: bool
) -> None:
    with suppress(KeyError), client.reserve(name, COSTS, estimates={tpm: 100}, event="job"):
        if fails:
            raise KeyError
    with suppress(KeyError):
        async with aclient.reserve(name, COSTS, estimates={tpm: 100}, event="job"):
            if fails:
                raise KeyError
    assert read(client, name, *COSTS, tpm) == [(2, 0), (0, 0), (0, 0), (0, 0)]


def test_a_detached_estimate_lasts_for_its_new_hold(node: Node, client: Client, name: str, tpm: str) -> None:
    ticket = detach(client, name, {}, {tpm: 60})
    node.advance("4m")
    assert read(client, name, tpm) == [(0, 60)]
    node.advance("2m")
    assert client.reservation(ticket).settle({tpm: 5})[tpm]["status"] == "ignored"
    assert read(client, name, tpm) == [(0, 0)]


def test_a_late_settlement_counts_once_beside_a_quota(
    node: Node, client: Client, name: str, tpm: str
) -> None:
    ticket = detach(client, name, {"tokens": 40}, {tpm: 60})
    node.advance("6m")
    for _ in range(2):
        client.reservation(ticket).settle({tpm: 5, "tokens": 7})
    assert read(client, name, tpm, "tokens") == [(5, 0), (7, 0)]


def test_a_retried_job_renews_its_estimate(node: Node, client: Client, name: str, tpm: str) -> None:
    ticket = detach(client, name, {}, {tpm: 60})
    node.advance("4m")
    with client.reserve(name, estimates={tpm: 60}, event=ticket["event"], hold="5m"):
        node.advance("2m")
        assert read(client, name, tpm) == [(0, 60)]


@pytest.mark.parametrize("tokens", [25, 0, None])
def test_settling_and_cancelling_take_one_request(node: Node, name: str, tokens: int | None) -> None:
    script = Script(deliver)
    client = Client(node.url, transport=script, timeout=60, attempt_timeout=30)
    with client.reserve(name, COSTS, estimates={"sliding": 9}) as call:
        if tokens is not None:
            call.settle(tokens=tokens, sliding=12)
    assert [request.url.path for request in script.requests] == ["/v1/limit", "/v1/usage"]


@pytest.mark.parametrize("amount", [1, 9])
def test_changing_a_cost_raises_after_the_rest_is_recorded(
    client: Client, name: str, tpm: str, amount: int
) -> None:
    costs = {tpm: 5, "jobs": 1, "tokens": 40}
    with pytest.raises(ValueError, match=f"{tpm} .* Write estimates"), client.reserve(name, costs) as call:
        call.settle({tpm: amount, "tokens": 7})
    assert client.limit(tpm, name, cost=0)["remaining"] == 95
    assert read(client, name, "jobs", "tokens") == [(0, 0), (7, 0)]
    assert call.settle({tpm: 5, "tokens": 7})["tokens"]["status"] == "duplicate"


def test_a_reservation_needs_an_estimate_a_quota_or_a_slot(client: Client, name: str, tpm: str) -> None:
    with pytest.raises(Refused, match=r"INVALID_BODY.*Write estimates"), client.reserve(name, {tpm: 5}):
        pytest.fail("the block has run")


def test_a_policy_cannot_have_a_cost_and_an_estimate(client: Client, name: str) -> None:
    with pytest.raises(ValueError, match="api"):
        client.reserve(name, {"api": 1}, estimates={"api": 1})


@pytest.mark.parametrize("tokens", [30, 0])
def test_a_deleted_rate_limit_leaves_the_call_billed(
    client: Client, name: str, tpm: str, tokens: int
) -> None:
    with pytest.raises(NotBilled) as error, client.reserve(name, COSTS, estimates={tpm: 9}) as call:
        client.delete_policy(tpm)
        call.settle({"tokens": tokens, tpm: 5})
    assert [result.get("code") for result in error.value.results] == [None, None, "POLICY_NOT_FOUND"]
    assert read(client, name, "jobs", "tokens") == [(0, 0), (tokens, 0)]


def test_a_token_without_the_rate_limit_leaves_the_call_billed(node: Node, client: Client, name: str) -> None:
    ticket = detach(client, name, {}, {"sliding": 9, "tokens": 40, "api": 9})
    with connect(node, name, count=["tokens:"]) as worker, pytest.raises(NotBilled) as error:
        worker.reservation(ticket).settle(tokens=7, sliding=1, api=1)
    assert [result.get("code") for result in error.value.results] == ["NOT_ALLOWED", None, "NOT_ALLOWED"]
    assert read(client, name, "tokens") == [(7, 0)]


def test_a_refused_quota_settles_no_rate_limit(node: Node, client: Client, name: str) -> None:
    ticket = detach(client, name, {"tokens": 40}, {"sliding": 9})
    with connect(node, name, count=["sliding:"]) as worker, pytest.raises(Refused, match="NOT_ALLOWED"):
        worker.reservation(ticket).settle(tokens=7, sliding=2)
    client.reservation(ticket).settle(tokens=7, sliding=2)
    assert read(client, name, "tokens", "sliding") == [(7, 0), (2, 0)]


@pytest.mark.parametrize("kind", ["rate", "quota", "slot"])
@pytest.mark.parametrize("others", [{}, {"jobs": 1}, {"jobs": 1, "tokens": 40, "sliding": 9}])
def test_a_deleted_policy_does_not_block_a_cancellation(
    client: Client, name: str, kind: str, others: dict[str, int]
) -> None:
    if kind == "quota":
        client.put_policy(name, max=9, per="month")
    elif kind == "slot":
        client.put_policy(name, max=9, algorithm="concurrent")
    else:
        client.put_policy(name, max=9, window="1h")
    ticket = detach(client, name, {}, {name: 1, **others})
    client.delete_policy(name)
    client.reservation(ticket).cancel()
    assert read(client, name, "jobs", "tokens", "sliding") == [(0, 0)] * 3


@pytest.mark.parametrize("is_settled", [True, False])
def test_freeing_only_slots_needs_only_the_limit_permission(
    node: Node, client: Client, name: str, is_settled: bool
) -> None:
    with connect(node, name, limit=[""]) as gateway, gateway.reserve(name, {"sliding": 1, "jobs": 1}) as call:
        if is_settled:
            assert call.settle() == {"jobs": {"status": "released"}}
    assert read(client, name, "sliding", "jobs") == [(1, 0), (0, 0)]


def test_a_token_without_the_count_permission_cancels_its_slot(node: Node, client: Client, name: str) -> None:
    ticket = detach(client, name, {"jobs": 1, "tokens": 40}, {"sliding": 9})
    with connect(node, name, limit=[""]) as gateway, pytest.raises(NotBilled) as error:
        gateway.reservation(ticket).cancel()
    assert [result.get("code") for result in error.value.results] == [None, "NOT_ALLOWED", "NOT_ALLOWED"]
    assert read(client, name, "jobs", "tokens") == [(0, 0), (0, 40)]


def test_a_slot_beside_a_quota_needs_only_the_limit_permission(node: Node, client: Client, name: str) -> None:
    ticket = detach(client, name, {"jobs": 1, "tokens": 40}, {})
    with connect(node, name, limit=[""], count=["tokens:"]) as worker:
        worker.reservation(ticket).settle(tokens=7)
    assert read(client, name, "jobs", "tokens") == [(0, 0), (7, 0)]
