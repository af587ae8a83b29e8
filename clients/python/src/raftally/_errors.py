"""The errors of a call. Each says whether anything may have changed."""

from collections.abc import Sequence
from typing import Any, Literal

from ._results import format_headers, is_budget_refusal, list_verdicts
from .types import LimitResult, Problem, UsageResult


class RaftallyError(Exception):
    """`code` is an error code of the HTTP API, UNREACHABLE, or UNEXPECTED_ANSWER for another server."""

    # True if the URL leads to another server, or to an untrusted certificate.
    misconfigured = False
    # True if an attempt was shed or throttled, or the client's queue was full.
    _is_overload = False

    def __init__(self, code: str, detail: str) -> None:
        if not self._restore(code, detail):
            self.code = code
            # Celery stores only `args` as JSON, and then calls `cls(*args)`.
            super().__init__(f"{code}: {detail}", self.__dict__)

    def _restore(self, message: object, attributes: object) -> bool:
        """Returns whether the arguments of the constructor are the `args` of another error."""
        if not (isinstance(message, str) and isinstance(attributes, dict) and "code" in attributes):
            return False
        self.__dict__.update(attributes)
        self.args = message, self.__dict__
        return True

    def __str__(self) -> str:
        return str(self.args[0]) if self.args else ""

    def __repr__(self) -> str:
        return f"{type(self).__name__}({str(self)!r})"

    def __reduce__(self) -> tuple[Any, ...]:
        # The default would call `__init__` with `args`, which a subclass may not accept.
        return type(self).__new__, (type(self), *self.args), self.__dict__


class Refused(RaftallyError):
    """Nothing has changed, and the same request would be refused again."""

    def __init__(self, code: str, detail: str, problem: Problem | None = None) -> None:
        self.problem = problem
        super().__init__(code, detail)

    @property
    def state(self) -> Literal["recorded"] | None:
        """Is "recorded" if the ID of a refused hold, reservation or release is recorded: its work is done."""
        return self.problem.get("state") if self.problem else None


class LimitExceeded(Refused):
    """A reservation does not fit the limit of `policy`. `headers` are those of a response with status 429."""

    # The name of the budget that has refused the reservation, such as "project=web".
    budget: str | None = None

    def __init__(self, policies: Sequence[str], result: LimitResult) -> None:
        if self._restore(policies, result):
            return
        self.result = result
        self.policy = policies[result.get("position", 0)]
        self.headers = format_headers(policies, result)
        refuser = f"the policy {self.policy}"
        if is_budget_refusal(verdict := list_verdicts(result)[result.get("position", 0)]):
            self.budget = verdict["budget"]["name"]
            refuser = f"the budget {self.budget} of {refuser}"
        super().__init__("LIMIT_REACHED", f"{refuser} has {result['remaining']} left")


class NotBilled(RaftallyError):
    """The events whose `results` have a `code` were refused, and would be again. The others are recorded."""

    def __init__(self, results: list[UsageResult], _attributes: object = None) -> None:
        if self._restore(results, _attributes):
            return
        self.results = results
        refused = [result for result in results if "code" in result]
        detail = f"{len(refused)} of {len(results)} events not billed: {refused[0].get('detail')}"
        super().__init__(refused[0]["code"], detail)


class PeriodsExpired(RaftallyError):
    """`iter_usage` has yielded every stored row, but other periods in its range may have expired."""

    def __init__(self, detail: str, checkpoint: str) -> None:
        if not self._restore(detail, checkpoint):
            self.checkpoint = checkpoint
            advice = f"The remaining rows were listed. Continue with closed_from {checkpoint}."
            super().__init__("PERIODS_EXPIRED", f"{detail} {advice}")


class Unavailable(RaftallyError):
    """No node served the call in time. Nothing has changed, so trying later is safe."""


class OutcomeUnknown(RaftallyError):
    """The write may have been applied. A repeat is safe with `idempotency_key`, or if it records usage."""

    def __init__(self, detail: str, idempotency_key: str | None) -> None:
        if not self._restore(detail, idempotency_key):
            super().__init__("OUTCOME_UNKNOWN", detail)
            self.idempotency_key = idempotency_key
