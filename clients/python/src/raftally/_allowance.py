"""Estimates from a subject's last result, or from those of others, how much the subject may still use."""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, cast

from ._clock import monotonic
from ._results import find_room, is_concurrent, list_verdicts
from .types import LimitResult, LimitVerdict

# The wait that the cluster gives for a concurrency limit.
SLOT_RETRY_MS = 1000
# A limit is forgotten after only smaller ones have been seen for this long.
FORGET_SECONDS = 600


class Allowance:
    def __init__(self, result: LimitResult) -> None:
        self._received = monotonic()
        # Their times count from the arrival of the result.
        self._verdicts = [verdict.copy() for verdict in list_verdicts(result)]
        # The calls in progress may have ended since the result.
        for verdict in filter(is_concurrent, self._verdicts):
            verdict["remaining"] = verdict["limit"]

    def spend(self, cost: int) -> LimitResult | None:
        """Deducts a cost that fits. Otherwise returns the refusal."""
        age_ms = int((monotonic() - self._received) * 1000)
        limits: list[dict[str, Any]] = []
        for verdict in self._verdicts:
            window, reset = verdict["windowMs"], verdict["resetAfterMs"]
            if window is not None and reset is not None and age_ms >= reset:
                reset = age_ms + window
                verdict.update({"remaining": verdict["limit"], "resetAfterMs": reset, "retryAfterMs": 0})
                verdict.pop("blockedUntil", None)
            reset_in = None if window is None or reset is None else reset - age_ms
            retry_in = (verdict["retryAfterMs"] or 0) - age_ms
            wait = SLOT_RETRY_MS if window is None else retry_in if retry_in > 0 else reset_in
            allowed = cost <= find_room(verdict)
            wait = 0 if allowed else None if cost > verdict["limit"] else wait
            limits.append({**verdict, "allowed": allowed, "resetAfterMs": reset_in, "retryAfterMs": wait})
        if refusals := [limit for limit in limits if not limit["allowed"]]:
            longest = max(refusals, key=lambda limit: limit["retryAfterMs"] or math.inf)
            return cast(LimitResult, {**longest, "limits": limits})
        for verdict in self._verdicts:
            verdict["remaining"] = max(0, verdict["remaining"] - cost)
        return None

    def finish(self, cost: int) -> None:
        """Returns the cost of a request that has ended to the concurrency limits."""
        for verdict in filter(is_concurrent, self._verdicts):
            verdict["remaining"] += cost


def find_size(verdict: LimitVerdict) -> float:
    """Credit can make `remaining` exceed the limit."""
    return math.inf if verdict.get("enforce") is False else max(verdict["limit"], verdict["remaining"])


@dataclass
class Seen:
    largest: LimitVerdict
    # The largest of the verdicts since the last one of that size, and when the first of them arrived.
    smaller: LimitVerdict | None = None
    since: float = 0


class LargestLimits:
    """Subjects without a result get the largest recent limit in an outage, so no plan gets too little."""

    def __init__(self) -> None:
        self._policies: dict[str, Seen] = {}

    def note(self, policy: str, verdict: LimitVerdict) -> None:
        size, seen = find_size(verdict), self._policies.get(policy)
        # The limit of a blocked subject says nothing about the others.
        if size == 0:
            return
        if seen is None or size >= find_size(seen.largest):
            self._policies[policy] = Seen(verdict)
            return
        if seen.smaller is None:
            seen.smaller, seen.since = verdict, monotonic()
        seen.smaller = max(seen.smaller, verdict, key=find_size)
        if monotonic() - seen.since >= FORGET_SECONDS:
            self._policies[policy] = Seen(seen.smaller)

    def find_allowance(self, policies: Sequence[str]) -> Allowance | None:
        """Returns None unless each policy has a known limit."""
        limits = []
        for policy in policies:
            if (seen := self._policies.get(policy)) is None:
                return None
            limit, window = max(seen.largest["limit"], seen.largest["remaining"]), seen.largest["windowMs"]
            unused = {"allowed": True, "limit": limit, "used": 0, "remaining": limit, "retryAfterMs": 0}
            enforce = {"enforce": False} if seen.largest.get("enforce") is False else {}
            limits.append({**unused, **enforce, "windowMs": window, "resetAfterMs": window, "resetAt": None})
        return Allowance(cast(LimitResult, {"limits": limits}))
