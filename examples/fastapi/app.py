"""A paid API: reserves the most that a summary can cost, and then bills the words that it has."""

import json
import logging
import math
import os
import uuid

from fastapi import FastAPI, HTTPException
from pydantic import BaseModel, Field

from raftally import Raftally, Rejected, Unavailable

log = logging.getLogger(__name__)


class Order(BaseModel):
    # A real API takes the customer from an API key instead.
    customer: str = Field(min_length=1, max_length=64)
    text: str
    max_words: int = Field(ge=1, le=10_000)


def summarize(text: str, max_words: int) -> list[str]:
    """Stands for work whose cost is known only afterwards."""
    return text.split(".")[0].split()[:max_words]


def reserve(raftally: Raftally, customer: str, cost: int) -> dict[str, str]:
    """Returns the event to record. Its `at` bills the month in which the call began."""
    # A caller that could choose the ID would get its second summary for free.
    event = {"policy": "words", "subject": customer, "event": str(uuid.uuid4())}
    try:
        result = raftally.call("POST", "/v1/limit", **event, cost=cost, hold="5m")
    except (Rejected, Unavailable) as error:
        log.error("cannot reserve: %s", error)
        raise HTTPException(503, "the quota cannot be checked") from error
    if not result["allowed"]:
        wait_ms = result.get("retryAfterMs")
        headers = {} if wait_ms is None else {"Retry-After": str(math.ceil(wait_ms / 1000))}
        raise HTTPException(429, f"only {result['remaining']} words are left this month", headers)
    return {**event, "at": result["at"]}


def record(raftally: Raftally, event: dict[str, str], amount: int) -> None:
    """Replaces the hold with the real amount, or logs the event so that it can be sent again."""
    usage = {**event, "by": amount, "ifClosed": "current"}
    try:
        status = raftally.call("POST", "/v1/usage", **usage)["status"]
    except (Rejected, Unavailable) as error:
        status = str(error)
    if status not in ("counted", "duplicate"):
        log.error("perhaps not billed (%s): %s", status, json.dumps(usage))


def create_app(raftally: Raftally) -> FastAPI:
    app = FastAPI()

    # FastAPI runs a plain `def` in a thread, so retries do not block the event loop.
    @app.post("/summaries")
    def create_summary(order: Order) -> dict[str, str]:
        event = reserve(raftally, order.customer, order.max_words)
        words: list[str] = []
        try:
            words = summarize(order.text, order.max_words)
        finally:
            record(raftally, event, len(words))
        return {"id": event["event"], "summary": " ".join(words)}

    return app


def from_environment() -> FastAPI:
    urls = os.environ.get("RAFTALLY_URL", "http://127.0.0.1:4000").split(",")
    return create_app(Raftally(urls, os.environ.get("RAFTALLY_TOKEN")))
