import json
from typing import Any
from unittest.mock import patch

import httpx
import pytest
from fastapi.testclient import TestClient

from app import create_app
from conftest import Node
from raftally import Raftally


def order(raftally: Raftally, max_words: int) -> Any:
    api = TestClient(create_app(raftally), raise_server_exceptions=False)
    body = {"customer": "acme", "text": "This costs four words. These are free.", "max_words": max_words}
    return api.post("/summaries", json=body)


def usage(raftally: Raftally, query: str) -> list[tuple[str, int]]:
    rows = raftally.call("GET", f"/v1/usage?policy=words&{query}")["usage"]
    return [(row["start"][:7], row["used"]) for row in rows]


def test_month_end(node: Node, raftally: Raftally) -> None:
    assert order(raftally, 10).json()["summary"] == "This costs four words"
    refused = order(raftally, 7)
    assert refused.status_code == 429
    assert 0 < int(refused.headers["Retry-After"]) <= 12 * 3600
    assert "Retry-After" not in order(raftally, 11).headers

    def work_past_midnight(text: str, max_words: int) -> list[str]:
        node.control("/advance", to="2030-02-01T00:00:01Z")
        return ["still", "January"]

    with patch("app.summarize", work_past_midnight):
        assert order(raftally, 6).status_code == 200
    assert order(raftally, 10).status_code == 200

    invoices = "closedFrom=2030-01-01T00:00:00Z"
    assert usage(raftally, invoices) == []
    node.control("/advance", by="3d")
    assert usage(raftally, invoices) == [("2030-01", 6)]
    assert usage(raftally, "period=current") == [("2030-02", 4)]


def test_lost_responses_count_once(raftally: Raftally) -> None:
    def lose_first_attempt(response: httpx.Response) -> None:
        if "Raftally-Retry" not in response.request.headers:
            raise httpx.ReadTimeout("lost")

    raftally.http.event_hooks["response"] = [lose_first_attempt]
    assert order(raftally, 10).status_code == 200
    assert raftally.call("POST", "/v1/limit", policy="words", subject="acme")["used"] == 5


def test_failures_lose_no_quota_or_usage(raftally: Raftally, caplog: pytest.LogCaptureFixture) -> None:
    with patch("app.summarize", side_effect=RuntimeError):
        assert order(raftally, 10).status_code == 500

    def fail_to_connect(request: httpx.Request) -> None:
        raise httpx.ConnectError("down")

    def work_into_outage(text: str, max_words: int) -> list[str]:
        raftally.retry_seconds = 0
        raftally.http.event_hooks["request"] = [fail_to_connect]
        return ["unbilled"]

    with patch("app.summarize", work_into_outage):
        assert order(raftally, 10).status_code == 200
    logged = json.loads(caplog.messages[0].split("): ")[-1])
    assert order(raftally, 1).status_code == 503

    raftally.http.event_hooks["request"] = []
    assert raftally.call("POST", "/v1/usage", **logged)["remaining"] == 9
