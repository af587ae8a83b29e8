"""The client for Raftally, a replicated counter service that limits, meters and reserves."""

from ._client import AsyncClient, Client
from ._errors import LimitExceeded, OutcomeUnknown, RaftallyError, Refused, Unavailable
from ._reservation import AsyncReservation, Reservation

__all__ = [
    "AsyncClient",
    "AsyncReservation",
    "Client",
    "LimitExceeded",
    "OutcomeUnknown",
    "RaftallyError",
    "Refused",
    "Reservation",
    "Unavailable",
]
