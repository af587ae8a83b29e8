"""Stand-ins for the parts of a paid API that are not Raftally's."""

from datetime import datetime
from typing import Annotated

from fastapi import Header
from pydantic import BaseModel


class Payment(BaseModel):
    id: str
    customer: str
    at: datetime
    plan: str | None = None
    words: int = 0


def authenticate(customer: Annotated[str, Header(min_length=1, max_length=64)]) -> str:
    """A real API takes the customer from an API key."""
    return customer


def verify_payment(payment: Payment) -> Payment:
    """A real API checks the signature of its payment provider."""
    return payment


def summarize(text: str, max_words: int) -> list[str]:
    """Stands for work whose cost is known only afterwards."""
    return text.split(".")[0].split()[:max_words]


async def send_email(idempotency_key: str, customer: str, text: str) -> None:
    print(f"email {idempotency_key} to {customer}: {text}")


async def send_invoice(idempotency_key: str, customer: str, words: int) -> None:
    print(f"invoice {idempotency_key} to {customer}: {words} words beyond the plan")
