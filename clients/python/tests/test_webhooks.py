"""The tests of examples/fastapi verify the messages of a real node."""

import time
from typing import Any

import pytest

from raftally import InvalidWebhook, verify_webhook

SECRET, OTHER_SECRET = "whsec_" + "AQID" * 8, "whsec_" + "BAUG" * 8
NOW = 1_800_000_000
# The npm package standardwebhooks has made this signature.
BODY = '{"type":"future","data":{"subject":"é","used":9007199254740993}}'
SIGNATURE = "v1,Lxmci9y0uszTZzfOkBbH4TZnz/ZyLsVLoRCYIhYwzqE="
HEADERS = {"Webhook-Id": "msg_1", "Webhook-Timestamp": str(NOW), "Webhook-Signature": SIGNATURE}


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(time, "time", lambda: NOW)


def test_returns_a_message_of_an_unknown_type() -> None:
    message: object = verify_webhook(SECRET, BODY.encode(), HEADERS)
    assert message == {"id": "msg_1", "type": "future", "data": {"subject": "é", "used": 2**53 + 1}}


def test_accepts_any_signature_with_any_secret() -> None:
    headers = {**HEADERS, "Webhook-Signature": f"v1,AAAA v1a,BBBB {SIGNATURE}"}
    assert verify_webhook([OTHER_SECRET, SECRET], BODY, headers)["id"] == "msg_1"


@pytest.mark.parametrize("sign", [-1, 1])
def test_tolerates_five_minutes(monkeypatch: pytest.MonkeyPatch, sign: int) -> None:
    monkeypatch.setattr(time, "time", lambda: NOW + sign * 300)
    assert verify_webhook(SECRET, BODY, HEADERS)["id"] == "msg_1"
    monkeypatch.setattr(time, "time", lambda: NOW + sign * 301)
    with pytest.raises(InvalidWebhook):
        verify_webhook(SECRET, BODY, HEADERS)


@pytest.mark.parametrize(
    ("secret", "body", "headers", "error"),
    [
        (OTHER_SECRET, BODY, HEADERS, InvalidWebhook),
        (SECRET, BODY + " ", HEADERS, InvalidWebhook),
        (SECRET, BODY, {}, InvalidWebhook),
        (SECRET, BODY, {**HEADERS, "Webhook-Id": "msg_2"}, InvalidWebhook),
        (SECRET, BODY, {**HEADERS, "Webhook-Timestamp": str(NOW + 1)}, InvalidWebhook),
        (SECRET, BODY, {**HEADERS, "Webhook-Timestamp": "nan"}, InvalidWebhook),
        (SECRET, BODY, {**HEADERS, "Webhook-Signature": "v1,é"}, InvalidWebhook),
        ("", BODY, HEADERS, ValueError),
        ([], BODY, HEADERS, ValueError),
        (SECRET, {}, HEADERS, TypeError),
    ],
)
def test_refuses(secret: Any, body: Any, headers: Any, error: Any) -> None:
    with pytest.raises(error):
        verify_webhook(secret, body, headers)
