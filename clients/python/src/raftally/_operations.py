"""The methods that both clients have, one for each route of the HTTP API."""

from __future__ import annotations

import functools
import uuid
from collections.abc import Callable, Coroutine, Mapping, Sequence
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Concatenate, Generic, Literal, ParamSpec, TypeVar, cast, overload

from typing_extensions import TypedDict, Unpack

from . import types as t
from ._encoding import format_body, format_path, format_query, quote_idempotency_key
from ._errors import Refused
from ._retries import Call, Caller, Steps

if TYPE_CHECKING:
    from ._client import AsyncClient, Client

P = ParamSpec("P")
T = TypeVar("T")

COUNTER = "/v1/counters/{}"
OVERRIDE = "/v1/policies/{}/subjects/{}"


class operation(Generic[P, T]):
    """A method that blocks in `Client`, and is a coroutine function in `AsyncClient`."""

    def __init__(self, plan: Callable[Concatenate[Any, P], Steps[T]]) -> None:
        @functools.wraps(plan)
        def blocking(client: Client, /, *args: P.args, **kwargs: P.kwargs) -> T:
            return client._run(plan(client, *args, **kwargs))

        # Frameworks await the result only if the function is declared with `async`.
        @functools.wraps(plan)
        async def awaitable(client: AsyncClient, /, *args: P.args, **kwargs: P.kwargs) -> T:
            return await client._run(plan(client, *args, **kwargs))

        self._blocking, self._awaitable = blocking, awaitable

    @overload
    def __get__(self, client: Client, owner: Any) -> Callable[P, T]: ...
    @overload
    def __get__(self, client: AsyncClient, owner: Any) -> Callable[P, Coroutine[Any, Any, T]]: ...
    def __get__(self, client: Any, owner: Any) -> Any:
        function: Any = self._awaitable if owner._is_async else self._blocking
        return function.__get__(client, owner)


class Operations:
    """Each method can raise `Refused` or `Unavailable`, and a write can raise `OutcomeUnknown`."""

    _is_async = False
    _caller: Caller
    _timeout: float
    _attempt_timeout: float

    def _call(
        self,
        result: type[T],
        method: str,
        path: str,
        arguments: Mapping[str, Any],
        kind: Literal["usual", "scan", "unkeyed"] = "usual",
    ) -> Steps[T]:
        fields = dict(arguments)
        timeout = fields.pop("timeout", self._timeout * (1.6 if kind == "scan" else 1))
        # An abandoned scan keeps its node busy, so scans move on late.
        attempt_timeout = timeout / 2 if kind == "scan" else self._attempt_timeout
        is_write = method != "GET" and not fields.get("dry_run")
        headers, key, body = {}, fields.pop("idempotency_key", None), None
        if is_write and kind != "unkeyed":
            key = uuid.uuid4().hex if key is None else key
            headers["Idempotency-Key"] = quote_idempotency_key(key)
        if "if_revision" in fields:
            # None may be meant as "must not exist". Ignoring it would overwrite the counter.
            if not isinstance(revision := fields.pop("if_revision"), int):
                raise Refused("INVALID_HEADER", f"if_revision must be a revision or 0, not {revision!r}")
            headers.update({"If-None-Match": "*"} if revision == 0 else {"If-Match": f'"{revision:d}"'})
        if method in ("GET", "DELETE"):
            path += format_query(fields)
        elif fields:
            body, headers["Content-Type"] = format_body(fields), "application/json"
        required = cast(Any, result).__required_keys__
        call = Call(method, path, body, headers, required, is_write, key, timeout, attempt_timeout)
        return self._caller.run(call)

    def _limit(self, fields: Mapping[str, Any]) -> Steps[t.LimitResult]:
        return self._call(t.LimitResult, "POST", "/v1/limit", fields)

    def _record(self, fields: Mapping[str, Any]) -> Steps[list[t.UsageResult]]:
        return (yield from self._call(Recorded, "POST", "/v1/usage", fields, "unkeyed"))["results"]

    @operation
    def increment(
        self, key: str, by: int = 1, **options: Unpack[t.IncrementCounterOptions]
    ) -> Steps[t.Incremented]:
        """Adds to a counter. With `hold`, the amount returns unless it is confirmed."""
        # The cluster would read None as 1.
        if by is None:
            raise Refused("INVALID_BODY", "by must be an integer, not None")
        return self._call(
            t.Incremented, "POST", format_path(f"{COUNTER}/increment", key), {"by": by, **options}
        )

    @operation
    def get(self, key: str, **options: Unpack[t.ReadCounterOptions]) -> Steps[t.Counter | None]:
        """Returns None if the counter does not exist."""
        try:
            return (yield from self._call(t.Counter, "GET", format_path(COUNTER, key), options))
        except Refused as error:
            if error.code != "COUNTER_NOT_FOUND":
                raise
            return None

    @operation
    def set(self, key: str, value: int, **options: Unpack[t.SetCounterOptions]) -> Steps[t.Changed]:
        """With `if_revision=0`, the counter must not exist."""
        return self._call(t.Changed, "PUT", format_path(COUNTER, key), {"value": value, **options})

    @operation
    def delete(self, key: str, **options: Unpack[t.DeleteCounterOptions]) -> Steps[t.Changed]:
        return self._call(t.Changed, "DELETE", format_path(COUNTER, key), options)

    @operation
    def expire(
        self, key: str, expires: t.Time, **options: Unpack[t.ExpireCounterOptions]
    ) -> Steps[t.Changed]:
        """Sets a counter's TTL. "never" removes it."""
        return self._call(
            t.Changed, "PUT", format_path(f"{COUNTER}/expiry", key), {"expires": expires, **options}
        )

    @operation
    def allocate(
        self, key: str, count: int = 1, **options: Unpack[t.AllocateNumbersOptions]
    ) -> Steps[t.Allocated]:
        """Allocates a range of unique numbers."""
        return self._call(
            t.Allocated, "POST", format_path(f"{COUNTER}/allocate", key), {"count": count, **options}
        )

    @operation
    def confirm(self, key: str, **options: Unpack[t.ConfirmHoldOptions]) -> Steps[t.Changed]:
        """Makes the hold of `event` or `once` permanent."""
        return self._call(t.Changed, "POST", format_path(f"{COUNTER}/confirm", key), options)

    @operation
    def release(self, key: str, **options: Unpack[t.ReleaseHoldOptions]) -> Steps[t.Changed]:
        """Undoes the hold of `event` or `once`."""
        return self._call(t.Changed, "POST", format_path(f"{COUNTER}/release", key), options)

    @operation
    def resize(self, key: str, by: int, **options: Unpack[t.ResizeHoldOptions]) -> Steps[t.Incremented]:
        """Changes the amount of the hold of `event` or `once` to `by`."""
        return self._call(t.Incremented, "POST", format_path(f"{COUNTER}/resize", key), {"by": by, **options})

    @operation
    def batch(
        self, operations: Sequence[t.BatchOperation], **options: Unpack[t.WriteOptions]
    ) -> Steps[t.BatchDone]:
        """Applies up to 1,000 operations atomically."""
        return self._call(t.BatchDone, "POST", "/v1/batch", {"operations": operations, **options})

    @operation
    def hold_cart(
        self,
        event: str,
        items: Mapping[str, int],
        hold: str | timedelta | datetime,
        **options: Unpack[t.WriteOptions],
    ) -> Steps[t.BatchDone]:
        """Holds a new or edited cart in one batch. A removed product needs the quantity 0."""
        if not hold or not all(isinstance(quantity, int) and quantity >= 0 for quantity in items.values()):
            raise ValueError("a cart needs a hold, and quantities that are integers, 0 or more")
        releases = [{"op": "release", "key": key, "event": event} for key in items]
        holds = [
            {"key": key, "by": -quantity, "min": 0, "event": event, "hold": hold}
            for key, quantity in items.items()
            if quantity > 0
        ]
        operations: list[Mapping[str, Any]] = [*releases, *holds]
        body = {"operations": operations, **options}
        try:
            return (yield from self._call(t.BatchDone, "POST", "/v1/batch", body))
        except Refused as error:
            if not (problem := error.problem) or "position" not in problem:
                raise
            # The caller does not see the batch, so the error names the product.
            key = operations[problem["position"]]["key"]
            problem["position"] = list(items).index(key)
            raise Refused(error.code, f"{key}: {problem['detail']}", problem) from None

    @operation
    def counters(self, **options: Unpack[t.ListCountersOptions]) -> Steps[t.Page]:
        return self._call(t.Page, "GET", "/v1/counters", options, "scan")

    @operation
    def sum(self, **options: Unpack[t.SumCountersOptions]) -> Steps[t.Sum]:
        return self._call(t.Sum, "GET", "/v1/sum", options, "scan")

    @operation
    def holds(self, key: str, **options: Unpack[t.ListHoldsOptions]) -> Steps[t.Holds]:
        return self._call(t.Holds, "GET", format_path(f"{COUNTER}/holds", key), options, "scan")

    @operation
    def events(self, key: str, **options: Unpack[t.ListEventsOptions]) -> Steps[t.Statement]:
        return self._call(t.Statement, "GET", format_path(f"{COUNTER}/events", key), options)

    @operation
    def history(self, key: str, **options: Unpack[t.ReadHistoryOptions]) -> Steps[t.History]:
        return self._call(t.History, "GET", format_path(f"{COUNTER}/history", key), options)

    @operation
    def limit(
        self,
        policy: str | None = None,
        subject: str | int | None = None,
        **options: Unpack[t.CheckLimitOptions],
    ) -> Steps[t.LimitResult]:
        """Counts a call if it fits a policy, all `limits`, or the rule of a `key`. Check `allowed`."""
        return self._limit({"policy": policy, "subject": subject, **options})

    @operation
    def record(
        self, events: Sequence[t.UsageEvent], **options: Unpack[t.CallOptions]
    ) -> Steps[list[t.UsageResult]]:
        """Records up to 1,000 events. Check each `status`. A repeat with the same `at` counts once."""
        return self._record({"events": events, **options})

    @operation
    def usage(self, policy: str, **options: Unpack[t.ListUsageOptions]) -> Steps[t.UsagePage]:
        """Returns a page of usage rows. For invoices, pass `closed_from`, and check the `warnings`."""
        return self._call(t.UsagePage, "GET", "/v1/usage", {"policy": policy, **options}, "scan")

    @operation
    def notices(self, **options: Unpack[t.ListNoticesOptions]) -> Steps[t.Notices]:
        return self._call(t.Notices, "GET", "/v1/notices", options)

    @operation
    def subject(self, subject: str | int, **options: Unpack[t.CallOptions]) -> Steps[t.Subject]:
        """Returns a subject's plan, and its usage of each policy."""
        return self._call(t.Subject, "GET", format_path("/v1/subjects/{}", subject), options)

    @operation
    def update_subject(
        self, subject: str | int, **options: Unpack[t.AssignPlanOptions]
    ) -> Steps[t.Assignment]:
        """Changes a subject's plan or billing anchor. None removes a setting."""
        return self._call(t.Assignment, "PATCH", format_path("/v1/subjects/{}", subject), options)

    @operation
    def update_override(
        self, policy: str, subject: str | int, **options: Unpack[t.PatchOverrideOptions]
    ) -> Steps[t.Override]:
        """Changes one subject's limit. None removes a setting."""
        return self._call(t.Override, "PATCH", format_path(OVERRIDE, policy, subject), options)

    @operation
    def reset(
        self, policy: str, subject: str | int, **options: Unpack[t.WriteOptions]
    ) -> Steps[t.SubjectUsage]:
        """Gives a subject its whole limit again."""
        return self._call(t.SubjectUsage, "POST", format_path(f"{OVERRIDE}/reset", policy, subject), options)

    @operation
    def grant(
        self, policy: str, subject: str | int, id: str, amount: int, **options: Unpack[t.PutGrantOptions]
    ) -> Steps[t.GrantChange]:
        """Grants prepaid credit, once for each ID."""
        path = format_path(OVERRIDE + "/grants/{}", policy, subject, id)
        return self._call(t.GrantChange, "PUT", path, {"amount": amount, **options})

    @operation
    def void_grant(
        self, policy: str, subject: str | int, id: str, **options: Unpack[t.VoidGrantOptions]
    ) -> Steps[t.GrantChange]:
        """Forfeits the unspent part of a grant. `rebill` also takes back what it has paid in this period."""
        return self._call(
            t.GrantChange, "DELETE", format_path(OVERRIDE + "/grants/{}", policy, subject, id), options
        )

    @operation
    def grants(
        self, policy: str, subject: str | int, **options: Unpack[t.ListGrantsOptions]
    ) -> Steps[t.Grants]:
        return self._call(t.Grants, "GET", format_path(f"{OVERRIDE}/grants", policy, subject), options)

    @operation
    def put_policy(self, name: str, **options: Unpack[t.PutPolicyOptions]) -> Steps[t.Policy]:
        """Creates a policy, or replaces all its settings."""
        return self._call(t.Policy, "PUT", format_path("/v1/policies/{}", name), options)

    @operation
    def update_policy(self, name: str, **options: Unpack[t.PatchPolicyOptions]) -> Steps[t.Policy]:
        """Changes some settings of a policy. None removes a setting."""
        return self._call(t.Policy, "PATCH", format_path("/v1/policies/{}", name), options)

    @operation
    def put_plan(
        self, name: str, limits: Mapping[str, t.PlanLimit], **options: Unpack[t.WriteOptions]
    ) -> Steps[t.Plan]:
        """Creates or replaces a plan, which has a limit for each policy that it names."""
        return self._call(t.Plan, "PUT", format_path("/v1/plans/{}", name), {"limits": limits, **options})


class Recorded(TypedDict):
    """The form of `UsageRecorded` that answers a list."""

    results: list[t.UsageResult]
