"""Reads the result of a limit check."""

import math
from collections.abc import Sequence

from .types import LimitResult, LimitVerdict

# A parser discards a structured field (RFC 9651) that has a larger integer.
FIELD_INTEGER_MAX = 999_999_999_999_999
# The pause while holds are in the way, which can end at any time. A concurrency limit advises the same.
POLL_SECONDS = 1


def list_verdicts(result: LimitResult) -> Sequence[LimitVerdict]:
    return result.get("limits") or [result]


def is_concurrent(verdict: LimitVerdict) -> bool:
    """Every other policy has a window or a period."""
    return verdict["windowMs"] is None


def is_rate_limit(verdict: LimitVerdict) -> bool:
    """Whether the policy is a fixed window, a sliding window or a bucket."""
    return not is_concurrent(verdict) and ("key" not in verdict or verdict["key"].endswith(":window"))


def is_budget_refusal(verdict: LimitVerdict) -> bool:
    return "budget" in verdict and not verdict["budget"]["allowed"]


def find_room(verdict: LimitVerdict) -> float:
    """Returns the highest cost that the limit and its budgets would allow, or -1 for a blocked subject."""
    if verdict.get("enforce") is False:
        return verdict["budget"]["remaining"] if "budget" in verdict else math.inf
    return -1 if "blockedUntil" in verdict else verdict["remaining"]


def find_pause(verdict: LimitVerdict) -> float:
    """Returns the seconds until another check can pass."""
    if (retry := verdict["retryAfterMs"]) is None:
        return math.inf
    return min(retry / 1000, POLL_SECONDS) if verdict.get("held") else retry / 1000


def format_headers(policies: Sequence[str], result: LimitResult) -> dict[str, str]:
    """Returns the headers of draft-ietf-httpapi-ratelimit-headers-11, and `Retry-After`."""
    limits, states = [], []
    for policy, verdict in zip(policies, list_verdicts(result), strict=True):
        window, reset = verdict["windowMs"], verdict["resetAfterMs"]
        if window is not None and reset is not None:
            reset = min(reset, window)
        wait = reset if verdict["allowed"] else verdict["retryAfterMs"]
        unit = 'qu="concurrent-requests"' if window is None else f"w={max(1, math.ceil(window / 1000))}"
        limits.append(f'"{policy}";q={min(verdict["limit"], FIELD_INTEGER_MAX)};{unit}')
        state = f'"{policy}";r={min(verdict["remaining"], FIELD_INTEGER_MAX)}'
        states.append(state if wait is None else f"{state};t={math.ceil(wait / 1000)}")
    headers = {"RateLimit-Policy": ", ".join(limits), "RateLimit": ", ".join(states)}
    if not result["allowed"] and result["retryAfterMs"] is not None:
        headers["Retry-After"] = str(math.ceil(result["retryAfterMs"] / 1000))
    return headers
