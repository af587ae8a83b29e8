"""The client for Raftally, a replicated counter service that limits, meters and reserves."""

from ._client import AsyncClient, Client
from ._errors import (
    LimitExceeded,
    NotBilled,
    OutcomeUnknown,
    PeriodsExpired,
    RaftallyError,
    Refused,
    Unavailable,
)
from ._items import AsyncItems, Items
from ._reservation import AsyncReservation, Reservation
from ._ticket import Ticket
from ._webhooks import InvalidWebhook, WebhookMessage, verify_webhook

__all__ = [
    "AsyncClient",
    "AsyncItems",
    "AsyncReservation",
    "Client",
    "InvalidWebhook",
    "Items",
    "LimitExceeded",
    "NotBilled",
    "OutcomeUnknown",
    "PeriodsExpired",
    "RaftallyError",
    "Refused",
    "Reservation",
    "Ticket",
    "Unavailable",
    "WebhookMessage",
    "verify_webhook",
]
