"""The errors of a call. Each says whether anything may have changed."""

from collections.abc import Sequence
from typing import Any

from ._results import format_headers
from .types import LimitResult, Problem


class RaftallyError(Exception):
    """`code` is an error code of the HTTP API, UNREACHABLE, or UNEXPECTED_ANSWER for another server."""

    # True if the URL leads to another server, or to an untrusted certificate.
    misconfigured = False
    # True if an attempt was shed or throttled, or the client's queue was full.
    _is_overload = False

    def __init__(self, code: str, detail: str) -> None:
        super().__init__(f"{code}: {detail}")
        self.code = code

    def __reduce__(self) -> tuple[Any, ...]:
        # Task queues pickle errors, and the default would call `__init__` with `args`.
        return type(self).__new__, (type(self), *self.args), self.__dict__


class Refused(RaftallyError):
    """Nothing has changed, and the same request would be refused again."""

    def __init__(self, code: str, detail: str, problem: Problem | None = None) -> None:
        super().__init__(code, detail)
        self.problem = problem


class LimitExceeded(Refused):
    """A reservation does not fit the limit of `policy`. `headers` are those of a response with status 429."""

    def __init__(self, policies: Sequence[str], result: LimitResult) -> None:
        self.result = result
        self.policy = policies[result.get("position", 0)]
        self.headers = format_headers(policies, result)
        super().__init__("LIMIT_REACHED", f"the policy {self.policy} has {result['remaining']} left")


class Unavailable(RaftallyError):
    """No node served the call in time. Nothing has changed, so trying later is safe."""


class OutcomeUnknown(RaftallyError):
    """The write may have been applied. A repeat is safe with `idempotency_key`, or if it records usage."""

    def __init__(self, detail: str, idempotency_key: str | None) -> None:
        super().__init__("OUTCOME_UNKNOWN", detail)
        self.idempotency_key = idempotency_key
