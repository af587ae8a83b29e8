"""The ticket of a reservation, which lists what each limit holds."""

import json
import uuid
from collections.abc import Mapping
from datetime import timedelta
from typing import Literal, cast

from typing_extensions import NotRequired, TypedDict

from ._encoding import format_json
from ._labels import Labels, format_labels
from ._results import is_concurrent, is_rate_limit
from .types import LimitVerdict


class TicketLimit(TypedDict):
    policy: str
    subject: str
    # `period` is a quota. Absent if the limit holds no slot, or is not reserved yet.
    kind: NotRequired[Literal["period", "slot", "rate"]]
    # Only a rate limit keeps it. A ticket of release 4.0.0 lacks it, and its rate limits are left alone.
    reservedAs: NotRequired[Literal["cost", "estimate"]]
    # The reserved cost or estimate.
    by: str
    # The counter of a period.
    key: NotRequired[str]
    # Only a period has `at`.
    at: NotRequired[str]


class Ticket(TypedDict):
    """Plain JSON for `reservation()`. The TypeScript client has the same format."""

    event: str
    hold: str
    label: NotRequired[str]
    # Absent if the reservation has none. Pass them to a refund, so that it lowers their budgets.
    labels: NotRequired[dict[str, str | None]]
    limits: list[TicketLimit]


def check_amounts(amounts: Mapping[str, int]) -> None:
    for policy, amount in amounts.items():
        if not isinstance(amount, int):
            raise TypeError(f"the amount of {policy} must be an integer, not {amount!r}")


def to_text(value: object) -> str:
    """Returns the text that a request would have. The nodes refuse a value that has none."""
    plain = json.loads(format_json(value))
    return cast(str, str(plain) if type(plain) is int else plain)


def make_limits(
    subject: str, amounts: Mapping[str, int], reserved_as: Literal["cost", "estimate"]
) -> list[TicketLimit]:
    check_amounts(amounts)
    return [
        {"policy": to_text(policy), "subject": subject, "reservedAs": reserved_as, "by": f"{amount:d}"}
        for policy, amount in amounts.items()
    ]


def make_ticket(
    subject: str | int | uuid.UUID,
    costs: Mapping[str, int] | None,
    estimates: Mapping[str, int] | None,
    hold: str | timedelta,
    event: str | uuid.UUID | None,
    label: str | None,
    labels: Labels | None,
) -> Ticket:
    """The ticket holds nothing until its limits are reserved."""
    name, costs, estimates = to_text(subject), costs or {}, estimates or {}
    for policy in costs.keys() & estimates.keys():
        raise ValueError(f"the policy {policy!r} has both a cost and an estimate")
    limits = make_limits(name, costs, "cost") + make_limits(name, estimates, "estimate")
    event = uuid.uuid4().hex if event is None else event
    ticket: Ticket = {"event": to_text(event), "hold": to_text(hold), "limits": limits}
    if named := format_labels(labels):
        ticket["labels"] = named
    return ticket if label is None else {**ticket, "label": label}


def add_hold(wanted: TicketLimit, verdict: LimitVerdict) -> TicketLimit:
    by = str(verdict.get("by", wanted["by"]))
    limit: TicketLimit = {"policy": wanted["policy"], "subject": wanted["subject"], "by": by}
    if is_rate_limit(verdict):
        return {**limit, "kind": "rate", "reservedAs": wanted["reservedAs"]}
    if is_concurrent(verdict):
        return {**limit, "kind": "slot"} if "slot" in verdict else limit
    if "at" not in verdict:
        return limit
    return {**limit, "kind": "period", "key": verdict["key"], "at": verdict["at"]}


def is_held(limit: TicketLimit) -> bool:
    """The cost of a rate limit stays counted, so nothing is left to end."""
    kind = limit.get("kind")
    return kind in ("period", "slot") or (kind == "rate" and limit.get("reservedAs") == "estimate")
