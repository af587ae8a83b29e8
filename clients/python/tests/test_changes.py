"""The history of changes, and the option `reason`."""

import pytest

from raftally import AsyncClient, Client, Refused
from raftally.testing import Node


def test_stores_the_reason_of_each_change(node: Node, name: str) -> None:
    with Client(node.url, token=node.token, timeout=60, attempt_timeout=30) as client:
        client.put_policy(name, max=5, per="month", reason="launch")
        client.put_plan(name, {name: {"max": 50}}, reason="100% größer")
        client.update_subject(name, plan=name, reason="sign-up")
        client.grant(name, name, "g", 7, reason="ticket 7")
        client.void_grant(name, name, "g", reason=None)
        changes = list(client.iter_changes(policy=name, limit=2))
        assert [(change["kind"], change.get("reason")) for change in changes] == [
            ("void", None),
            ("grant", "ticket 7"),
            ("assignment", "sign-up"),
            ("plan", "100% größer"),
            ("policy", "launch"),
        ]
        assert (changes[2]["before"], changes[2]["after"]) == ({}, {"plan": name})
        assert client.changes(subject=name, kind=["grant", "void"])["changes"] == changes[:2]
        client.erase_subject(name, force=True, reason="request 12")
        assert client.changes(kind=["erasure"], limit=1)["changes"][0]["reason"] == "request 12"
        client.delete_plan(name)
        client.delete_policy(name)


@pytest.mark.anyio
@pytest.mark.parametrize("reason", ["a\nb", "\ud800", "x" * 201])
async def test_refuses_an_invalid_reason(aclient: AsyncClient, name: str, reason: str) -> None:
    with pytest.raises(Refused) as refused:
        await aclient.put_policy(name, max=5, window="1m", reason=reason)
    assert refused.value.code == "INVALID_HEADER"
    assert [change async for change in aclient.iter_changes(policy=name)] == []
