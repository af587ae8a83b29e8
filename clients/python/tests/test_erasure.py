"""The methods that send requests until they are done."""

from datetime import datetime, timezone
from typing import Any

import httpx
import pytest
from faults import Script, deliver, lose_response, refuse_connection, respond

from raftally import AsyncClient, Client, OutcomeUnknown, Refused, Unavailable
from raftally.testing import Node

FOUND = {"changed": True, "policies": [], "plans": True, "notices": 7, "discarded": [], "missing": []}
# A real node pauses only after 2 s of work.
pause = respond(200, **FOUND, done=False)


def connect(node: Node, script: Script) -> Client:
    return Client(node.url, token=node.token, transport=script, timeout=60, attempt_timeout=30)


def test_erases_an_open_period_only_with_force(node: Node, name: str) -> None:
    subject, script = f"{name}/a:b", Script(deliver)
    node.client.limit("tokens", subject)
    client = connect(node, script)
    with pytest.raises(Refused) as refused:
        client.erase_subject(subject, invoiced_to=datetime(2100, 1, 5, tzinfo=timezone.utc))
    assert (refused.value.code, len(script.requests)) == ("SUBJECT_ACTIVE", 1)
    found = client.erase_subject(subject, force=True, dry_run=True)
    assert [loss["reason"] for loss in found["discarded"]] == ["open"]
    assert client.erase_subject(subject, force=True) == found
    assert not client.erase_subject(subject)["changed"]
    with pytest.raises(Refused, match="cannot be"):
        client.erase_subject("..")


@pytest.mark.anyio
async def test_erases_with_asyncio(aclient: AsyncClient, name: str) -> None:
    await aclient.limit("api", name)
    assert [(await aclient.erase_subject(name))["changed"] for _ in range(2)] == [True, False]


def test_repeats_until_done_and_returns_the_first_findings(node: Node, name: str) -> None:
    node.client.limit("api", name)
    script = Script(pause, refuse_connection, pause, lose_response, deliver)
    assert dict(connect(node, script).erase_subject(name)) == {**FOUND, "done": True}
    assert ["Idempotency-Key" in request.headers for request in script.requests] == [False] * 5
    assert node.client.limit("api", name)["used"] == 1


def test_an_outage_after_the_first_request_is_an_unknown_outcome(node: Node, name: str) -> None:
    outage = respond(503, code="NO_LEADER", outcome="not-applied", retryAfterMs=3_600_000)
    with pytest.raises(Unavailable):
        connect(node, Script(outage)).erase_subject(name)
    with pytest.raises(OutcomeUnknown):
        connect(node, Script(pause, outage)).erase_subject(name)


ACTIVE = respond(409, code="SUBJECT_ACTIVE", outcome="not-applied")


@pytest.mark.parametrize(
    "replies",
    [
        [pause, ACTIVE],
        [pause, respond(403, code="NOT_ALLOWED", outcome="not-applied")],
        [lose_response, ACTIVE],
        [respond(409, code="SUBJECT_ACTIVE", outcome="unknown")],
    ],
)
def test_a_refusal_after_a_possible_removal_is_an_unknown_outcome(
    node: Node, name: str, replies: Any
) -> None:
    with pytest.raises(OutcomeUnknown):
        connect(node, Script(*replies)).erase_subject(name)


def test_a_short_timeout_leaves_the_node_time_to_work(node: Node, name: str) -> None:
    script = Script(respond(200, **FOUND, done=True))
    Client(node.url, transport=script, timeout=0.1).erase_subject(name)
    assert script.requests[0].extensions["timeout"]["read"] > 2


def test_applies_an_expiry(client: Client, name: str) -> None:
    client.put_policy(f"p{name}", max=1, per="month")
    client.limit(f"p{name}", "acme")
    client.update_policy(f"p{name}", expires="400d")
    counts = [client.apply_expiry(f"p{name}", dry_run=is_dry)["updated"] for is_dry in (True, False, False)]
    assert counts == [1, 1, 0]


def test_adds_up_the_periods_that_drop_their_events(node: Node) -> None:
    script = Script(
        respond(200, updated=0, removed=0, dropped=2, next="more"),
        respond(200, updated=0, removed=0, dropped=3),
    )
    assert connect(node, script).apply_expiry("tokens") == {"updated": 0, "removed": 0, "dropped": 5}


def test_adds_up_the_pages_of_an_expiry(node: Node) -> None:
    script = Script(respond(200, updated=1, removed=2, next="more"), respond(200, updated=3, removed=4))
    assert connect(node, script).apply_expiry("tokens") == {"updated": 4, "removed": 6}
    assert [request.url.params for request in script.requests] == [
        httpx.QueryParams(),
        httpx.QueryParams(cursor="more"),
    ]
