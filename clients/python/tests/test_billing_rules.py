"""The obvious call gives the right invoice, or raises."""

from datetime import datetime, timedelta
from typing import Any

import pytest
from faults import Script, deliver, lose_request, lose_response

from raftally import AsyncClient, Client, NotBilled, PeriodsExpired, Refused
from raftally.testing import Node

AT = "2100-01-10T00:00:00Z"


def event(subject: str, /, **fields: object) -> Any:
    return {"policy": "tokens", "subject": subject, "event": "a", "by": 5, "at": AT, **fields}


def connect(node: Node, script: Script) -> Client:
    return Client(node.url, token=node.token, transport=script, timeout=60, attempt_timeout=30)


def start_hour(node: Node) -> datetime:
    return node.advance(to=node.advance("1h").replace(minute=59, second=0) + timedelta(minutes=11))


@pytest.mark.parametrize(
    ("change", "status"),
    [
        ({"by": 6}, "conflict"),
        ({"event": "b", "at": "2099-01-01T00:00:00Z"}, "tooLate"),
        ({"event": "b", "by": -6}, "conflict"),
        ({"event": "b", "at": "2101-01-01T00:00:00Z"}, "conflict"),
    ],
)
def test_an_unbilled_event_raises(client: Client, name: str, change: Any, status: str) -> None:
    with pytest.raises(NotBilled) as raised:
        client.record([event(name), event(name, **change)])
    counted, refused = raised.value.results
    assert (counted["status"], refused["status"], refused["code"]) == ("counted", status, raised.value.code)
    assert not isinstance(raised.value, Refused)
    assert client.record([event(name, event="c", by=-5)])[0]["used"] == 0


def test_ignored_and_released_events_are_successes(client: Client, name: str) -> None:
    results = client.record([event(name, policy=policy, at=None) for policy in ("api", "jobs")])
    assert [result["status"] for result in results] == ["ignored", "released"]


def test_an_unbilled_settlement_raises(client: Client, name: str) -> None:
    with client.reserve(name, {"tokens": 9}) as call:
        call.settle(tokens=4)
        with pytest.raises(NotBilled, match="EVENT_CONFLICT"):
            call.settle(tokens=5)


@pytest.mark.parametrize("amount", [None, float("nan")])
def test_a_missing_amount_settles_the_cost_and_raises(client: Client, name: str, amount: Any) -> None:
    with pytest.raises(TypeError, match="tokens"), client.reserve(name, {"jobs": 1, "tokens": 40}) as call:
        call.settle(tokens=amount)
    assert [row["used"] for row in client.iter_usage("tokens", subject=name)] == [40]
    assert client.limit("jobs", name)["used"] == 1


def test_an_omitted_amount_does_not_settle_a_hold(client: Client, name: str) -> None:
    client.increment(name, -2, event="a", hold="1h")
    with pytest.raises(Refused, match="EVENT_CONFLICT"):
        client.increment(name, event="a")
    assert client.increment(name, -1, event="a")["value"] == -1
    assert client.increment(name, event="b")["value"] == 0


def test_only_a_duplicate_after_a_lost_response_is_retried(node: Node, name: str) -> None:
    [result] = connect(node, Script(lose_response, deliver)).record([event(name)])
    assert (result["status"], result["retried"]) == ("duplicate", True)
    assert "retried" not in node.client.record([event(name)])[0]
    assert "retried" not in connect(node, Script(lose_request, deliver)).record([event(name, event="b")])[0]


def test_figures_are_incomplete_after_a_lost_response(node: Node, name: str) -> None:
    node.client.limit("api", name)
    node.client.put_policy(name, max=1, per="month")
    for is_dry in (True, False):
        erased = connect(node, Script(lose_response, deliver)).erase_subject(name, dry_run=is_dry)
        applied = connect(node, Script(lose_response, deliver)).apply_expiry(name, dry_run=is_dry)
        assert ["incomplete" in erased, "incomplete" in applied] == [not is_dry] * 2


def test_a_put_keeps_the_closing_unless_it_is_none(client: Client, name: str) -> None:
    client.put_policy(name, max=1, per="month", late_events="3d")
    assert client.put_policy(name, max=2, per="month")["lateEvents"] == "3d"
    assert "lateEvents" not in client.put_policy(name, max=2, per="month", late_events=None)


def test_a_direct_write_spares_a_period(client: Client, name: str) -> None:
    with pytest.raises(Refused, match="POLICY_CONFLICT"):
        client.delete(client.record([event(name)])[0]["key"])


@pytest.mark.anyio
async def test_expired_periods_raise_after_the_last_row(node: Node, aclient: AsyncClient, name: str) -> None:
    client = node.client
    start = start_hour(node)
    client.put_policy(name, max=10, per="hour", late_events="1m", expires="2h")
    client.record([event("expired", policy=name, at=None)])
    node.advance("5h")
    client.record([event(subject, policy=name, at=None) for subject in "ab"])
    node.advance("1h")
    rows = client.iter_usage(name, closed_from=start, limit=1)
    assert [next(rows)["subject"] for _ in "ab"] == ["a", "b"]
    with pytest.raises(PeriodsExpired) as raised:
        next(rows)
    assert raised.value.checkpoint == rows.checkpoint
    assert rows.checkpoint in str(raised.value)
    assert not list(client.iter_usage(name, closed_from=rows.checkpoint))
    assert len(list(client.iter_usage(name, since=start))) == 2
    with pytest.raises(PeriodsExpired):
        _ = [row async for row in aclient.iter_usage(name, closed_from=start)]


@pytest.mark.parametrize(("options", "used"), [({}, 1), ({"new_period": False}, 6)])
def test_a_sign_up_starts_a_period(node: Node, client: Client, name: str, options: Any, used: int) -> None:
    client.put_plan(name, {"tokens": {"max": 100}})
    client.limit("tokens", name, cost=5)
    client.update_subject(name, plan=name, anchor=node.advance("1m"), **options)
    assert client.limit("tokens", name)["used"] == used


def test_repeating_a_plan_cancels_nothing(client: Client, name: str) -> None:
    client.put_plan(name, {"tokens": {"max": 100}})
    client.update_subject(name, plan=name, next={"plan": None, "from": "2100-06-01T00:00:00Z"})
    with pytest.raises(Refused, match="PLAN_CONFLICT"):
        client.update_subject(name, plan=name)
    assert not client.update_subject(name, plan=name, next=None).get("next")


def test_a_dated_grant_pays_for_an_ended_period(node: Node, client: Client, name: str) -> None:
    start = start_hour(node)
    client.put_policy(name, max=1, per="hour", late_events="1d")
    client.record([event(subject, policy=name, at=None) for subject in "ab"])
    node.advance("1h")
    client.grant(name, "a", "pack", 10, as_of=start)
    client.grant(name, "b", "pack", 10)
    rows = list(client.iter_usage(name, period="previous"))
    assert [row["overage"] for row in rows] == [0, 4]
    assert rows[0]["id"] != rows[1]["id"]
    client.void_grant(name, "a", "pack")
    client.void_grant(name, "b", "pack")
    client.delete_policy(name)


def test_a_webhook_keeps_its_concurrency_and_url_separately(node: Node, client: Client, name: str) -> None:
    url = "http://127.0.0.1:1/a"
    client.add_webhook(url, name=name, from_=node.advance("1s"), concurrency=8)
    assert client.update_webhook(name, url + "b")["concurrency"] == 8
    webhook = client.update_webhook(name, concurrency=2)
    assert (webhook["url"], webhook["concurrency"]) == (url + "b", 2)
    client.remove_webhook(name)
