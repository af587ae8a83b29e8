"""Named labels and budgets in both clients."""

import asyncio
import enum
import json
import pickle
import uuid
from typing import Any

import pytest
from faults import Script, deliver, respond

from raftally import AsyncClient, Client, LimitExceeded, Refused
from raftally.fastapi import refuse
from raftally.testing import Node

WEB = {"project": "web", "key": "k1"}


@pytest.fixture
def policy(client: Client, name: str) -> str:
    """The subject acme has a quota of 1,000, and the budget `project=web` of 600."""
    client.put_policy(name, max=1000, per="month", labels=["project", "key"])
    client.put_budget(name, "acme", "project=web", max=600)
    return name


def read_usage(client: Client, policy: str) -> list[tuple[int, int]]:
    return [(budget["used"], budget["held"]) for budget in client.iter_budgets(policy, "acme")]


def test_puts_lists_and_deletes_budgets(client: Client, policy: str) -> None:
    name = "key=a/b?c%"
    stored = client.put_budget(policy, "acme", name, max=5, notify_at=[80], reason="ticket 7")
    assert stored == {"name": name, "max": 5, "notifyAt": [80], "changed": True}
    assert [budget["name"] for budget in client.iter_budgets(policy, "acme", limit=1)] == [
        name,
        "project=web",
    ]
    assert client.budgets(policy, "acme", name=name)["budgets"][0]["remaining"] == 5
    assert [client.delete_budget(policy, "acme", name)["changed"] for _ in range(2)] == [True, False]


def test_a_budget_keeps_an_omitted_notify_at_and_none_removes_it(client: Client, policy: str) -> None:
    client.put_budget(policy, "acme", "total", max=5, notify_at=[80])
    assert client.put_budget(policy, "acme", "total", max=9)["notifyAt"] == [80]
    assert "notifyAt" not in client.put_budget(policy, "acme", "total", max=9, notify_at=None)


def test_a_check_without_an_event_must_fit_the_budget(client: Client, policy: str) -> None:
    assert client.limit(policy, "acme", cost=550, labels={"project": "web", "key": None})["allowed"]
    result = client.wait_for_limit(policy, "acme", cost=51, labels=WEB, wait=0)
    assert (result["allowed"], result["remaining"], result["budget"]["name"]) == (False, 50, "project=web")
    with pytest.raises(Refused, match="POLICY_CONFLICT"):
        client.limit(policy, "acme", labels={"project": "web"})


@pytest.mark.anyio
async def test_a_refused_reservation_names_its_budget(aclient: AsyncClient, policy: str) -> None:
    async def reserve(cost: int, project: str) -> LimitExceeded:
        with pytest.raises(LimitExceeded) as raised:
            async with aclient.reserve("acme", {policy: cost}, labels={"project": project, "key": None}):
                pass
        return raised.value

    error = await reserve(601, "web")
    assert (error.policy, pickle.loads(pickle.dumps(error)).budget) == (policy, "project=web")
    assert f'"{policy}";r=600' in error.headers["RateLimit"]
    request: Any = None
    assert json.loads(bytes((await refuse(request, error)).body))["budget"] == "project=web"
    assert (await reserve(1001, "app")).budget is None


def test_a_ticket_counts_in_its_budgets_after_the_hold_has_expired(
    node: Node, client: Client, policy: str
) -> None:
    with client.reserve("acme", {policy: 500}, labels=WEB) as call:
        ticket = json.loads(json.dumps(call.detach("1m")))
    node.advance("2m")
    assert read_usage(client, policy) == [(0, 0)]
    client.reservation(ticket).settle({policy: 450}, labels={"model": "large", "key": None})
    held = ticket["limits"][0]
    assert client.events(held["key"])["events"][0]["labels"] == {"project": "web", "model": "large"}
    at, labels = held["at"], ticket["labels"]
    client.record(
        [{"policy": policy, "subject": "acme", "event": "refund", "by": -50, "at": at, "labels": labels}]
    )
    assert read_usage(client, policy) == [(400, 0)]


@pytest.mark.anyio
async def test_an_async_settlement_adds_labels(client: Client, aclient: AsyncClient, policy: str) -> None:
    async with aclient.reserve("acme", {policy: 500}, labels=WEB) as call:
        assert read_usage(client, policy) == [(0, 500)]
        await call.settle({policy: 450}, labels={"model": "large"})
    rows = aclient.iter_usage(policy, group_by="labels.model")
    assert [row["parts"] async for row in rows] == [[{"label": "large", "used": 450}]]


@pytest.mark.parametrize(
    ("options", "added"),
    [
        ({"labels": {"a": "1", "b": "2", "c": "3", "d": "4"}}, {"a": "1", "b": "2", "c": "3"}),
        ({"labels": {"Model": "large", 7: "x", "a": "1"}}, {"a": "1"}),
        ({"labels": {"model": "", "a": "1", "b": "2", "c": "3"}}, {"a": "1", "b": "2", "c": "3"}),
        ({"labels": {"model": 4.5}}, {}),
        ({"labels": {"project": "é" * 32 + "x"}}, {}),
        ({"labels": {"key": "k1\n"}}, {}),
        ({"label": "x" * 65, "labels": {"a": "1"}}, {"a": "1"}),
    ],
)
def test_settle_bills_once_without_an_invalid_or_a_sixth_label_and_then_raises(
    client: Client, policy: str, options: dict[str, Any], added: dict[str, str]
) -> None:
    labels = {"project": "web", "key": None}
    with client.reserve("acme", {policy: 5}, label="small", labels=labels) as call:
        for _ in range(2):
            with pytest.raises(ValueError, match="without label"):
                call.settle({policy: 9}, **options)
    [event] = client.events(call.result["key"])["events"]
    assert (event["by"], event["label"], event["labels"]) == (9, "small", {"project": "web", **added})


def test_settle_sends_the_nulls_of_its_ticket_and_none_for_an_invalid_value(node: Node, policy: str) -> None:
    script = Script(deliver)
    client = Client(node.url, transport=script)
    with client.reserve("acme", {policy: 5}, labels={"project": "web", "key": None}) as call:
        ticket = json.loads(json.dumps(call.detach("1m")))
    with pytest.raises(ValueError, match="model"):
        client.reservation(ticket).settle(labels={"model": ""})
    [event] = json.loads(script.requests[-1].content)["events"]
    assert event["labels"] == {"project": "web", "key": None, "model": None}


def test_settle_ignores_an_invalid_label_if_nothing_was_used(client: Client, policy: str) -> None:
    with client.reserve("acme", {policy: 5}, labels=WEB) as call:
        assert call.settle({policy: 0}, labels={"model": ""}) == {policy: {"status": "released"}}


def test_a_ticket_has_the_labels_as_text(client: Client, policy: str) -> None:
    class Model(str, enum.Enum):
        LARGE = "large"

    key = uuid.uuid4()
    labels: Any = {"project": 7, "key": key, "model": Model.LARGE, "end_user": b"ann"}
    with client.reserve("acme", {policy: 1}, labels=labels) as call:
        labels["project"] = "another call's"
        assert call.ticket["labels"] == {"project": "7", "key": str(key), "model": "large", "end_user": "ann"}


def test_a_reservation_without_labels_keeps_the_ticket_and_requests_of_release_3(
    node: Node, name: str
) -> None:
    script = Script(deliver)
    with Client(node.url, transport=script).reserve(name, {"tokens": 5}, labels={}) as call:
        assert call.ticket.keys() == {"event", "hold", "limits"}
        call.settle()
    assert [b"labels" in request.content for request in script.requests] == [False, False]


def test_an_amount_named_labels_is_refused(client: Client, name: str) -> None:
    with client.reserve(name, {"tokens": 5}) as call, pytest.raises(TypeError):
        call.settle(labels=0)  # type: ignore[arg-type]


def test_a_hold_cannot_be_resized_beyond_its_budget(client: Client, policy: str) -> None:
    with client.reserve("acme", {policy: 500}, labels=WEB) as call, pytest.raises(Refused) as raised:
        client.resize(call.result["key"], 601, event=call.event)
    assert raised.value.problem and raised.value.problem["budget"]["name"] == "project=web"


def test_iter_usage_reads_all_parts_of_each_row(client: Client, name: str) -> None:
    policy = name
    client.put_policy(policy, max=1000, per="month")
    # The row has only the beginning of this subject.
    subject = "long" * 200
    client.update_policy(policy, labels=None)
    for first in range(0, 2100, 700):
        keys = [f"k{number}" for number in range(first, first + 700)]
        client.record(
            [{"policy": policy, "subject": subject, "event": key, "labels": {"key": key}} for key in keys]
        )
    client.record([{"policy": policy, "subject": subject, "event": "unlabelled", "by": 9}])
    assert "nextParts" in client.usage(policy, group_by="labels.key")["usage"][0]
    [row] = client.iter_usage(policy, group_by="labels.key")
    assert (len(row["parts"]), sum(part["used"] for part in row["parts"])) == (2101, 2109)
    assert "nextParts" not in row


def test_iter_usage_raises_if_a_period_is_removed_between_two_pages_of_parts(node: Node) -> None:
    row = {"key": "p:acme:2100-01", "parts": [], "nextParts": "more"}
    script = Script(*(respond(200, policy="p", usage=rows, leftOut=0) for rows in ([row], [])))
    with pytest.raises(Refused, match="COUNTER_NOT_FOUND"):
        next(Client(node.url, transport=script).iter_usage("p", group_by="labels.key"))


def test_a_budget_sends_a_notice(client: Client, policy: str) -> None:
    client.put_budget(policy, "acme", "key=k1", max=100, notify_at=[80])
    client.record([{"policy": policy, "subject": "acme", "event": "a", "by": 85, "labels": WEB}])
    [notice] = (notice for notice in client.iter_notices() if notice["policy"] == policy)
    assert (notice["kind"], notice["budget"], notice["percent"]) == ("budget", "key=k1", 80)


def test_a_webhook_update_sends_the_name_that_divides_invoices(node: Node) -> None:
    script = Script(respond(404, code="WEBHOOK_NOT_FOUND", outcome="not-applied", detail="none"))
    with pytest.raises(Refused):
        Client(node.url, transport=script).update_webhook("default", group_by="labels.project")
    assert json.loads(script.requests[0].content) == {"groupBy": "labels.project"}


@pytest.mark.anyio
async def test_an_invalid_label_fails_only_its_own_call(node: Node, client: Client, policy: str) -> None:
    async with AsyncClient(node.url, timeout=60, attempt_timeout=30) as shared:
        for _ in range(3):
            projects = ["web", "app", "x" * 65] * 10
            checks = (shared.limit(policy, "acme", labels={"project": p, "key": None}) for p in projects)
            results = await asyncio.gather(*checks, return_exceptions=True)
            assert [isinstance(result, Refused) for result in results] == [False, False, True] * 10
    assert read_usage(client, policy) == [(30, 0)]
