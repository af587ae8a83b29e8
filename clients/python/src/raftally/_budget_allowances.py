"""Estimates from recent results how much is left of each budget.

A budget is remembered by its name, and not by the labels of a request, so it binds every request that it
covers and no other, and values without a budget take no memory.
"""

from collections import OrderedDict
from collections.abc import Sequence
from typing import cast

from ._allowance import Allowance
from ._labels import LabelPairs
from .types import CallBudget, LimitResult, LimitVerdict

REMEMBERED_BUDGETS_MAX = 20_000


class BudgetAllowance:
    def __init__(self, verdicts: Sequence[LimitVerdict], position: int, budget: CallBudget) -> None:
        # The option `refuse` gets a refusal, and may change it.
        self._verdicts, self._position = [verdict.copy() for verdict in verdicts], position
        for copy in self._verdicts:
            copy.pop("totalBudget", None)
        verdict = verdicts[position]
        self.budget = budget.copy()
        amounts = {"allowed": True, "limit": budget["max"], "remaining": budget["remaining"]}
        times = {name: verdict.get(name) for name in ("windowMs", "resetAfterMs", "retryAfterMs")}
        # This treats the budget as a quota with the same period.
        self._allowance = Allowance(cast(LimitResult, {**amounts, **times}))

    def find_refusal(self, cost: int) -> LimitResult | None:
        """Like the cluster's refusal, the result describes the quota, apart from `remaining` and `budget`."""
        if (estimate := self._allowance.find_refusal(cost)) is None:
            return None
        remaining, limits = estimate["remaining"], [verdict.copy() for verdict in self._verdicts]
        used = self.budget["used"] + self.budget["remaining"] - remaining
        refusal = limits[self._position]
        refusal["allowed"], refusal["remaining"] = False, remaining
        refusal["resetAfterMs"], refusal["retryAfterMs"] = estimate["resetAfterMs"], estimate["retryAfterMs"]
        refusal["budget"] = {**self.budget, "allowed": False, "used": used, "remaining": remaining}
        return cast(LimitResult, {**refusal, "position": self._position, "limits": limits})

    def spend(self, cost: int) -> None:
        """Deducts a cost that has no refusal."""
        self._allowance.spend(cost)


def find_budget_refusal(budgets: Sequence[BudgetAllowance], cost: int) -> LimitResult | None:
    refusals = filter(None, (budget.find_refusal(cost) for budget in budgets))
    return min(refusals, key=lambda refusal: refusal["remaining"], default=None)


def list_names(labels: LabelPairs) -> list[str]:
    """Returns the names of the budgets that could cover a request."""
    return ["total", *(f"{name}={value}" for name, value in labels if value is not None)]


class BudgetAllowances:
    """Has no lock, which a fork could leave held. The requests' threads note results, and may race safely."""

    def __init__(self) -> None:
        # By the key of the subject, the position of the policy and the name of the budget.
        self._budgets: OrderedDict[tuple[int, int, str], BudgetAllowance] = OrderedDict()
        # Before cluster version 14, a result without `totalBudget` does not show that the subject has none.
        self._has_seen_total = False

    def note(self, subject_key: int, labels: LabelPairs, verdicts: Sequence[LimitVerdict]) -> None:
        for position, verdict in enumerate(verdicts):
            least, total = verdict.get("budget"), verdict.get("totalBudget")
            # A result has the budget with the least left, so one that had less was raised, deleted or reset.
            for name in list_names(labels) if self._budgets else ():
                known = self._budgets.get(key := (subject_key, position, name))
                if known and (
                    not least or name == least["name"] or known.budget["remaining"] < least["remaining"]
                ):
                    self._budgets.pop(key, None)
            if total:
                self._has_seen_total = True
            if self._has_seen_total:
                self._budgets.pop((subject_key, position, "total"), None)
            for budget in filter(None, (least, total)):
                allowance = BudgetAllowance(verdicts, position, budget)
                self._budgets[subject_key, position, budget["name"]] = allowance
                if len(self._budgets) > REMEMBERED_BUDGETS_MAX:
                    self._budgets.popitem(last=False)

    def find(self, subject_key: int, labels: LabelPairs, policy_count: int) -> list[BudgetAllowance]:
        keys = [
            (subject_key, position, name) for position in range(policy_count) for name in list_names(labels)
        ]
        return [budget for key in keys if (budget := self._budgets.get(key))]
