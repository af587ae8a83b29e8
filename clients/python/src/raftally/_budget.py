"""Limits the retries of calls that a node has shed, with the numbers of the TypeScript client.

Each retry costs one token, and a served retry earns more than that, so only futile retries use up the budget.
"""

import time

TOKENS_MAX = 100
EARNED_PER_SECOND = 10
EARNED_PER_CALL = 0.1
EARNED_PER_RETRY = 1.5


class RetryBudget:
    """Has no lock, which a fork could leave held. A race between threads miscounts only a few tokens."""

    def __init__(self) -> None:
        self._tokens: float = TOKENS_MAX
        self._refilled_at = time.monotonic()

    def take(self) -> bool:
        """Returns false if the retry has to wait."""
        before, self._refilled_at = self._refilled_at, time.monotonic()
        self._add(max(0, self._refilled_at - before) * EARNED_PER_SECOND)
        if self._tokens < 1:
            return False
        self._tokens -= 1
        return True

    def note_served(self, was_shed: bool) -> None:
        self._add(EARNED_PER_RETRY if was_shed else EARNED_PER_CALL)

    def _add(self, tokens: float) -> None:
        self._tokens = min(TOKENS_MAX, self._tokens + tokens)
