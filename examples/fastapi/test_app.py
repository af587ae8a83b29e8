from collections.abc import Iterator
from typing import Any
from unittest.mock import patch

import pytest
from fastapi.testclient import TestClient
from raftally.testing import Node

from app import app

api = TestClient(app, raise_server_exceptions=False, headers={"customer": "acme"})


@pytest.fixture(autouse=True)
def january(raftally_node: Node) -> Iterator[None]:
    raftally_node.advance(to="2100-01-31T12:00:00Z")
    client = raftally_node.client
    client.put_policy("api", max=60, window="1m", algorithm="sliding")
    client.put_policy("jobs", max=1, algorithm="concurrent")
    client.put_policy("words", max=10, per="month", late_events="3d", notify_below=3)
    client.put_plan("pro", {"words": {"max": 100}})
    with patch("app.raftally", client):
        yield


def order(max_words: int) -> Any:
    return api.post(
        "/summaries", json={"text": "This costs four words. These are free.", "max_words": max_words}
    )


def test_tiers_and_credits() -> None:
    with patch("services.summarize", side_effect=RuntimeError):
        assert order(10).status_code == 500
    assert order(10).json()["summary"] == "This costs four words"
    refused = order(7)
    assert refused.status_code == 429
    assert 0 < int(refused.headers["Retry-After"]) <= 12 * 3600

    for _ in range(2):
        api.post("/payments", json={"id": "order-1", "customer": "acme", "words": 5}).raise_for_status()
    assert [order(12).status_code, order(11).status_code] == [429, 200]
    api.post("/payments", json={"id": "order-2", "customer": "acme", "plan": "pro"}).raise_for_status()
    assert order(90).status_code == 200


def test_month_end(raftally_node: Node) -> None:
    def work_past_midnight(text: str, max_words: int) -> list[str]:
        raftally_node.advance(to="2100-02-01T00:00:01Z")
        return ["still", "January"]

    with patch("services.summarize", work_past_midnight):
        assert order(6).status_code == 200
    assert order(10).status_code == 200

    raftally_node.advance("3d")
    rows = raftally_node.client.usage("words", closed_from="2100-01-01T00:00:00Z")["usage"]
    assert [(row["key"], row["used"]) for row in rows] == [("words:acme:2100-01", 2)]
