import pytest
from faults import Script, respond

from raftally import AsyncClient, Client, Unavailable
from raftally.testing import Node


def test_the_invoice_job(node: Node, client: Client, name: str) -> None:
    client.put_policy(name, max=10, per="hour", late_events="1m", notify_at=[50])
    client.record([{"policy": name, "subject": subject, "event": "a", "by": 6} for subject in "abc"])
    notices = client.iter_notices(limit=2)
    assert [notice["subject"] for notice in notices if notice["policy"] == name] == ["a", "b", "c"]
    assert not list(client.iter_notices(cursor=notices.checkpoint))

    node.advance("62m")
    rows = client.iter_usage(name, closed_from="2100-01-01T00:00:00Z", limit=2)
    for subject in "abc":
        with pytest.raises(RuntimeError):
            _ = rows.checkpoint
        assert next(rows)["subject"] == subject
    assert not list(rows)
    assert not list(client.iter_usage(name, closed_from=rows.checkpoint))


def test_keeps_the_warnings_of_empty_pages_through_an_error(node: Node) -> None:
    one, other = ({"code": "PERIODS_NEVER_CLOSE", "detail": detail} for detail in "ab")
    script = Script(
        respond(200, policy="p", usage=[], leftOut=1, warnings=[one, other], next="2"),
        respond(404),
        respond(200, policy="p", usage=[{"used": 5}], leftOut=2, warnings=[one], closedTo="end"),
    )
    rows = Client(node.url, transport=script).iter_usage("p", cursor="1")
    with pytest.raises(Unavailable):
        next(rows)
    assert ([row["used"] for row in rows], rows.left_out, rows.checkpoint) == ([5], 3, "end")
    assert [warning["detail"] for warning in rows.warnings] == ["a", "b"]
    assert [request.url.params["cursor"] for request in script.requests] == ["1", "2", "2"]


def test_collects_and_logs_the_counters_on_no_invoice(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    one, other = ({"subject": name, "key": f"p:{name}:2030-01", "value": 7} for name in "ab")
    script = Script(
        respond(200, policy="p", usage=[], leftOut=1, leftOutCounters=[one], next="2"),
        respond(200, policy="p", usage=[{"used": 5}], leftOut=0, next="3"),
        respond(200, policy="p", usage=[], leftOut=1, leftOutCounters=[other], closedTo="end"),
    )
    rows = Client(node.url, transport=script).iter_usage("p", closed_from="2030-01-01T00:00:00Z")
    assert ([row["used"] for row in rows], rows.checkpoint) == ([5], "end")
    assert [counter["key"] for counter in rows.left_out_counters] == ["p:a:2030-01", "p:b:2030-01"]
    assert "p:a:2030-01" in caplog.text


def test_remembers_a_gap(node: Node) -> None:
    pages = (respond(200, notices=[], cursor="c", more=is_first, gap=is_first) for is_first in (True, False))
    notices = Client(node.url, transport=Script(*pages)).iter_notices()
    assert (list(notices), notices.gap) == ([], True)


@pytest.mark.anyio
async def test_async_items(client: Client, aclient: AsyncClient, name: str) -> None:
    keys = [name + end for end in "abc"]
    for key in keys:
        client.increment(key)
        client.grant("tokens", name, key, 1)
    assert [row["key"] async for row in aclient.iter_counters(prefix=name, limit=2)] == keys
    assert [grant["id"] async for grant in aclient.iter_grants("tokens", name, limit=2)] == keys
