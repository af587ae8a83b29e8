from datetime import date, datetime, timedelta, timezone
from enum import Enum
from typing import Any
from uuid import uuid4

import pytest
from faults import Script, deliver
from starlette.background import BackgroundTask
from typing_extensions import assert_type

from raftally import AsyncClient, Client, Refused
from raftally.testing import Node
from raftally.types import Incremented


def test_counters(client: Client, name: str) -> None:
    assert client.get(name) is None
    revision = client.set(name, 2**63 - 2, if_revision=0)["revision"]
    assert assert_type(client.increment(name), Incremented)["value"] == 2**63 - 1
    for outdated in (0, revision):
        with pytest.raises(Refused, match="REVISION_MISMATCH"):
            client.set(name, 1, if_revision=outdated)
    assert client.expire(name, timedelta(days=30))["expiresAt"].startswith("2100-02")
    assert client.delete(name)["changed"]
    numbers = client.allocate(name, 10)
    assert (numbers["from"], numbers["to"]) == (1, 10)
    client.increment(name, 3, per="day", at=datetime(2100, 1, 2, 23, tzinfo=timezone(timedelta(hours=-2))))
    history = client.history(name, per="day", from_=date(2100, 1, 2), to=date(2100, 1, 3))
    assert [period["value"] for period in history["periods"]] == [0, 3]


def test_query_takes_keys_literally(client: Client, name: str) -> None:
    keys = sorted(f"{name}:{end}" for end in ("a,b", "post[draft]", "w*", "x+y z", "\\?", "é"))
    client.batch([{"key": key} for key in [*keys, f"{name}:wide", f"{name}:postd"]])
    found = client.query([*keys, f"{name}:missing"], consistency="stale")["counters"]
    assert [counter["key"] for counter in found] == keys
    found = client.query(globs=[f"{name}:w*"])["counters"]
    assert [counter["key"] for counter in found] == [f"{name}:w*", f"{name}:wide"]
    with pytest.raises(Refused, match="INVALID_QUERY"):
        client.query(name)


def test_holds_and_batches(client: Client, name: str) -> None:
    client.batch(
        [{"op": "set", "key": name, "value": 10}, {"key": name, "by": -2, "event": "a", "hold": "1h"}]
    )
    client.increment(name, -3, event="b", hold=timedelta(hours=1))
    assert client.resize(name, -4, event="a")["value"] == 3
    assert client.holds(name)["held"] == -7
    client.confirm(name, event="a")
    assert client.release(name, event="b")["value"] == 6
    assert [event["by"] for event in client.events(name)["events"]] == [-4]
    with pytest.raises(Refused) as refusal:
        client.batch([{"key": name}, {"key": name, "by": -8, "min": 0}])
    assert refusal.value.problem and refusal.value.problem["position"] == 1
    assert client.sum(prefix=name)["sum"] == 6


def test_a_cart(client: Client, name: str) -> None:
    pears, plums = f"{name}:pears", f"{name}:plums"
    for key in (pears, plums):
        client.set(key, 5)
    client.hold_cart("order-1", {pears: 2}, "15m")
    client.hold_cart("order-1", {pears: 0, plums: 4}, timedelta(minutes=15))
    with pytest.raises(Refused, match=f"^LIMIT_REACHED: {pears}: ") as refusal:
        client.hold_cart("order-1", {name: 0, plums: 1, pears: 6}, "15m")
    assert refusal.value.problem and refusal.value.problem["position"] == 2
    assert [client.holds(key)["value"] for key in (pears, plums)] == [5, 1]


def test_a_quantity_that_is_no_number_keeps_its_line(client: Client, name: str) -> None:
    client.set(name, 5)
    client.hold_cart("order-1", {name: 2}, "15m")
    items: Any = {name: float("nan")}
    with pytest.raises(ValueError):
        client.hold_cart("order-1", items, "15m")
    assert client.holds(name)["held"] == -2


def test_an_unknown_revision_does_not_drop_the_condition(client: Client, name: str) -> None:
    client.set(name, 5)
    revision: Any = None
    with pytest.raises(Refused, match="INVALID_HEADER"):
        client.set(name, 1, if_revision=revision)
    assert client.holds(name)["value"] == 5


def test_a_query_has_the_value_of_an_enum(client: Client) -> None:
    class Prefix(str, Enum):
        SEATS = "seats-of-an-enum:"

    client.set(Prefix.SEATS, 5)
    assert client.sum(prefix=Prefix.SEATS)["sum"] == 5


def test_text_stays_text(client: Client, name: str) -> None:
    keys = [f"{name}+ &{end}" for end in ("/../x", "?a=1#b", "%2F{}", "é😀")]
    for key in keys:
        assert client.increment(key, idempotency_key=f'"{keys.index(key)}\\{name}')["key"] == key
    pages = list(client.pages(client.counters, prefix=f"{name}+ &", limit=3))
    assert [row["key"] for page in pages for row in page["counters"]] == sorted(keys)
    assert len(pages) == 2


@pytest.mark.parametrize("key", ["", ".", "..", None])
def test_refuses_keys_that_would_change_the_path(client: Client, key: Any) -> None:
    with pytest.raises(Refused, match="INVALID_KEY"):
        client.delete(key)


@pytest.mark.parametrize(
    "options",
    [
        {"maximum": 1},
        {"by": 1.5},
        {"by": None},
        {"idempotency_key": "a\nb"},
        {"expires": datetime(2200, 1, 1)},
    ],
)
def test_refuses_wrong_options(client: Client, name: str, options: Any) -> None:
    with pytest.raises(Refused, match="INVALID_"):
        client.increment(name, **options)
    assert client.get(name) is None


def test_limits(client: Client, name: str) -> None:
    assert client.limit("api", name, cost=20, dry_run=True)["allowed"]
    assert client.limit(subject=name, limits=[{"policy": "api", "cost": 20}, {"policy": "tokens"}])["allowed"]
    assert not client.limit("api", name)["allowed"]
    assert client.reset("api", name)["used"] == 0
    client.update_override("api", name, max=5)
    assert client.limit("api", name)["remaining"] == 4
    client.update_override("api", name, max=None)
    assert client.limit("api", name)["remaining"] == 18
    assert client.limit(key=name, max=3, window=timedelta(minutes=1))["windowMs"] == 60_000


def test_an_update_keeps_the_other_settings_of_a_policy(client: Client, name: str) -> None:
    client.put_policy(name, max=10, per="month", notify_at=[50])
    policy = client.update_policy(name, late_events=timedelta(days=3), notify_at=None)
    assert (policy["max"], policy["lateEvents"], policy.get("notifyAt")) == (10, "3d", None)


def test_rebill(client: Client, name: str) -> None:
    client.put_policy(name, max=10, per="year")
    client.record([{"policy": name, "subject": name, "event": "a", "by": 13}])
    client.grant(name, name, "typo", 500)
    assert client.void_grant(name, name, "typo", rebill=False)["used"] == 3
    for dry_run in (True, False):
        change = client.void_grant(name, name, "typo", rebill=True, dry_run=dry_run)
        assert change["rebilled"] == {"amount": 3, "overage": 3}
    assert client.usage(name)["usage"][0]["overage"] == 3


def test_billing(node: Node, client: Client, name: str) -> None:
    client.put_policy(name, max=10, per="hour", late_events="1m", notify_at=[50, 100])
    client.put_plan(name, {name: {"max": 20, "maxOverage": 5}})
    client.update_subject(name, plan=name, as_of="2100-01-01T00:00:00Z")
    assert client.subject(name)["plan"] == name
    client.grant(name, name, "order/1", 7)
    client.grant(name, name, "order/2", 9)
    client.void_grant(name, name, "order/2")
    assert [grant["id"] for grant in client.grants(name, name)["grants"]] == ["order/1", "order/2"]
    for status in ("counted", "duplicate"):
        [result] = client.record(
            [{"policy": name, "subject": name, "event": "a", "by": 30, "label": "large"}]
        )
        assert result["status"] == status
    notices = [notice for page in client.pages(client.notices, limit=1) for notice in page["notices"]]
    assert [notice.get("percent") for notice in notices if notice["policy"] == name] == [50, 100, None]

    node.advance("62m")
    [row] = client.usage(name, closed_from="2100-01-01T01:00:00+01:00", group_by="label")["usage"]
    assert (row["included"], row["granted"], row["overage"]) == (20, 7, 3)
    assert row["parts"] == [{"label": "large", "used": 30}]


@pytest.mark.anyio
async def test_async_client(aclient: AsyncClient, name: str) -> None:
    assert await aclient.get(name) is None
    await BackgroundTask(aclient.increment, name)()
    assert (await aclient.delete(name))["changed"]
    for key in "abc":
        assert assert_type(await aclient.increment(name + key, 2), Incremented)["value"] == 2
    assert [
        len(page["counters"]) async for page in aclient.pages(aclient.counters, prefix=name, limit=2)
    ] == [2, 1]


@pytest.mark.parametrize(
    "options",
    [
        {"urls": "localhost:4000"},
        {"urls": []},
        {"urls": "http://a:b@localhost"},
        {"token": "a\nb"},
        {"timeout": 0},
    ],
)
def test_refuses_wrong_settings(options: Any) -> None:
    with pytest.raises(ValueError):
        Client(**options)


def test_trims_a_token_that_was_read_from_a_file(node: Node, name: str) -> None:
    with Client(node.url, token=node.token + "\n", timeout=60) as client:
        assert client.increment(name)["value"] == 1


@pytest.mark.parametrize(
    "call",
    [
        lambda client: client.record([{"policy": "tokens", "subject": "a", "event": "a", "by": None}]),
        lambda client: client.batch(({"key": "a"}, {"key": "a", "by": None})),
        lambda client: client.limit(subject="a", limits=[{"policy": "api", "cost": None}]),
        lambda client: client.limit("api", "a", cost=None),
        lambda client: client.wait_for_limit("api", "a", cost=None),
        lambda client: client.increment("a", None, expires="1h", renew=True),
        lambda client: client.request("POST", "/v1/counters/a/increment", {"by": None}),
    ],
)
def test_an_amount_of_none_is_not_sent(node: Node, call: Any) -> None:
    script = Script(deliver)
    with pytest.raises(Refused, match="INVALID_BODY"):
        call(Client(node.url, transport=script))
    assert not script.requests


def test_none_confirms_a_whole_hold(client: Client, name: str) -> None:
    for event in "ab":
        client.increment(name, 5, event=event, hold="1h")
    client.confirm(name, event="a", by=None)
    client.batch([{"op": "confirm", "key": name, "event": "b", "by": None}])
    assert client.events(name)["recorded"] == 10


def test_a_uuid_is_its_text(client: Client) -> None:
    subject, event = uuid4(), uuid4()
    client.limit("api", subject, idempotency_key=event)
    assert client.limit("api", str(subject), idempotency_key=str(event))["used"] == 1
    with client.reserve(subject, {"tokens": 9}, event=event) as call:
        call.settle(tokens=4)
    assert call.event == str(event)
    client.record([{"policy": "tokens", "subject": subject, "event": event, "by": 4}])
    assert [row["used"] for row in client.iter_usage("tokens", subject=subject)] == [4]
    client.grant("tokens", subject, event, 1)
    assert next(client.iter_grants("tokens", str(subject)))["id"] == str(event)


def test_policies_and_plans(client: Client, name: str) -> None:
    client.put_policy(name, max=10, per="month")
    client.put_plan(name, {name: {"max": 20}})
    client.delete_plan(name, dry_run=True)
    assert client.get_policy(name) in client.policies()
    assert client.get_plan(name) in client.plans()
    assert client.delete_plan(name)["changed"] and client.delete_policy(name)["changed"]
    assert (client.get_policy(name), client.get_plan(name)) == (None, None)


def test_webhooks(node: Node, client: Client, name: str) -> None:
    secret = client.add_webhook(f"{node.url}/old", name=name, from_=node.advance("1s"))["secret"]
    assert client.rotate_webhook(name)["secret"] != secret
    client.update_webhook(name, f"{node.url}/new")
    assert client.retry_webhook(name)["url"] == f"{node.url}/new"
    assert name in [webhook["name"] for webhook in client.webhooks()]
    client.remove_webhook(name)
    assert name not in [webhook["name"] for webhook in client.webhooks()]


@pytest.mark.parametrize("path", ["v1/sum", "/v1/sum?prefix=a", "/v1/counters/..", ""])
def test_a_request_needs_a_plain_path(client: Client, path: str) -> None:
    with pytest.raises(ValueError):
        client.request("GET", path)
