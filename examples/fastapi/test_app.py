import queue
import socket
import subprocess
import threading
from collections.abc import Iterator
from typing import Any
from unittest.mock import patch

import pytest
import uvicorn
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
    client.put_plan("pro", {"words": {"max": 100, "maxOverage": 20}})
    with patch("app.raftally", client):
        yield


@pytest.fixture
def webhook(january: None, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Serves the API on a port, and registers it with the node."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"http://127.0.0.1:{listener.getsockname()[1]}/raftally"
        options = ["--concurrency", "8", "--from", "2100-01-01T00:00:00Z"]
        secret = subprocess.check_output(["raftally", "webhook", "add", url, *options], text=True)
        monkeypatch.setenv("WEBHOOK_SECRET", secret.strip())
        server = uvicorn.Server(uvicorn.Config(app, log_level="critical"))
        thread = threading.Thread(target=server.run, args=([listener],))
        thread.start()
        yield
        server.should_exit = True
        thread.join()


def order(max_words: int) -> Any:
    return api.post(
        "/summaries", json={"text": "This costs four words. These are free.", "max_words": max_words}
    )


def pay(order_id: str, **goods: object) -> None:
    payment = {"id": order_id, "customer": "acme", "at": "2100-01-31T12:00:00Z", **goods}
    api.post("/payments", json=payment).raise_for_status()


def test_tiers_and_credits() -> None:
    with patch("services.summarize", side_effect=RuntimeError):
        assert order(10).status_code == 500
    assert order(10).json()["summary"] == "This costs four words"
    refused = order(7)
    assert refused.status_code == 429
    assert 0 < int(refused.headers["Retry-After"]) <= 12 * 3600

    for _ in range(2):
        pay("order-1", words=5)
    assert [order(12).status_code, order(11).status_code] == [429, 200]
    pay("order-2", plan="pro")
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


def test_late_payment(raftally_node: Node) -> None:
    client = raftally_node.client
    client.record([{"policy": "words", "subject": "acme", "event": "call-1", "by": 14}])
    raftally_node.advance("1d")
    pay("order-1", words=5)
    raftally_node.advance("3d")
    rows = client.usage("words", closed_from="2100-01-01T00:00:00Z")["usage"]
    assert [(row["granted"], row["overage"]) for row in rows] == [(4, 0)]


def test_email_and_invoice(raftally_node: Node, webhook: None) -> None:
    sent: queue.Queue[tuple[object, ...]] = queue.Queue()
    pay("order-1", plan="pro", words=5)
    with patch("services.send_email", side_effect=lambda *email: sent.put(email)):
        with patch("services.summarize", return_value=["word"] * 112):
            assert order(120).status_code == 200
        assert sent.get(timeout=60)[1:] == ("acme", "Your credit is low.")

    def fail_once(*invoice: object) -> None:
        sent.put(invoice)
        if send_invoice.call_count == 1:
            raise ConnectionError

    with patch("services.send_invoice", side_effect=fail_once) as send_invoice:
        raftally_node.advance("4d")
        failed, repeated = sent.get(timeout=60), sent.get(timeout=60)
    assert failed == repeated
    assert repeated[1:] == ("acme", 7)
    assert api.post("/raftally", json={"type": "period.closed"}).status_code == 400
