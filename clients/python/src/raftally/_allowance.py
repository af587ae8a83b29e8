"""Estimates from a subject's last result how much the subject may still use."""

import math
from typing import Any, cast

from ._clock import monotonic
from ._results import find_room, is_concurrent, list_verdicts
from .types import LimitResult

# The wait that the cluster gives for a concurrency limit.
SLOT_RETRY_MS = 1000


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
