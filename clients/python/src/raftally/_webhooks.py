"""Verifies the signature of Standard Webhooks (https://www.standardwebhooks.com)."""

import base64
import hmac
import json
import re
import time
from collections.abc import Mapping, Sequence
from typing import cast

from .types import GapMessage, NoticeMessage, PeriodMessage

TOLERANCE_SECONDS = 300


class InvalidWebhook(Exception):
    """The request does not come from the cluster, or is a replay. Respond with 400."""


class NoticeWebhook(NoticeMessage):
    id: str


class PeriodWebhook(PeriodMessage):
    id: str


class GapWebhook(GapMessage):
    id: str


WebhookMessage = NoticeWebhook | PeriodWebhook | GapWebhook


def verify_webhook(
    secret: str | Sequence[str], body: bytes | str, headers: Mapping[str, str]
) -> WebhookMessage:
    """Returns the message, whose `id` stays the same across retries. A newer server may add a `type`.

    `body` must be exactly as it has arrived. Raises `InvalidWebhook` if no signature matches a secret, or if
    the timestamp is more than five minutes off.
    """
    secrets = [one.strip() for one in ([secret] if isinstance(secret, str) else secret)]
    if not secrets or not all(re.fullmatch("whsec_[A-Za-z0-9+/]{32,}={0,2}", one) for one in secrets):
        raise ValueError("a webhook's secret is whsec_ followed by base64")
    keys = [base64.b64decode(one.removeprefix("whsec_")) for one in secrets]
    if not isinstance(body, bytes | str):
        raise TypeError("the body of a webhook must be the bytes of the request, and not parsed JSON")
    given = {name.lower(): value for name, value in headers.items()}
    id, timestamp, signatures = (
        given.get(f"webhook-{name}", "") for name in ("id", "timestamp", "signature")
    )
    if not (id and signatures and re.fullmatch("[0-9]{1,12}", timestamp) and (id + signatures).isascii()):
        raise InvalidWebhook(
            "the header webhook-id, webhook-timestamp or webhook-signature is missing or malformed"
        )
    if abs(time.time() - int(timestamp)) > TOLERANCE_SECONDS:
        raise InvalidWebhook("the webhook's timestamp is more than five minutes from this machine's clock")
    signed = f"{id}.{timestamp}.".encode() + (body.encode() if isinstance(body, str) else body)
    expected = [f"v1,{base64.b64encode(hmac.digest(key, signed, 'sha256')).decode()}" for key in keys]
    if not any(hmac.compare_digest(one, other) for one in signatures.split() for other in expected):
        raise InvalidWebhook("the webhook's signature does not match the secret")
    return cast(WebhookMessage, {**json.loads(body), "id": id})
