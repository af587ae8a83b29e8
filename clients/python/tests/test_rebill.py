"""Edits of `max`, and the rebill that repairs them."""

import flask
import pytest

import raftally.flask
from raftally import Client, Refused
from raftally.testing import Node


def test_a_rebill_restores_the_overage_that_a_typo_has_written_off(node: Node, name: str) -> None:
    client = node.client
    client.put_policy(name, max=100, per="month")
    client.record([{"policy": name, "subject": one, "event": "a", "by": 160} for one in ("acme", "globex")])
    assert client.write_off(name, max=1000) == {"subjects": 2, "amount": 120}
    client.update_policy(name, max=1000)
    assert [one["code"] for one in client.update_policy(name, max=100)["warnings"]] == ["MAX_RESTORED"]
    assert len(client.rebill_all(name, dry_run=True)["rows"]) == 2
    assert client.rebill(name, "acme", reason="typo")["after"]["overage"] == 60
    assert [row["subject"] for row in client.rebill_all(name)["rows"]] == ["globex"]
    assert client.rebill_all(name) == {"rows": []}
    with pytest.raises(Refused, match="COUNTER_NOT_FOUND"):
        client.rebill(name, "nobody", force=True)


def test_a_subject_that_an_invoiced_policy_refuses_is_not_served(client: Client, name: str) -> None:
    client.put_policy(name, max=100, per="month", late_events="3d")
    app = flask.Flask(__name__)
    limit = raftally.flask.rate_limit(
        client, policy=name, subject=lambda request: request.headers["X-User"], fail="open", timeout=30
    )
    app.get("/")(limit(lambda: "hello"))
    statuses = [app.test_client().get("/", headers={"X-User": one}).status_code for one in ("..", "ada")]
    assert statuses == [500, 200]
