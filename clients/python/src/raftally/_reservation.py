"""`reserve()`: one limit check with a hold, and the requests that renew, settle and free it."""

from __future__ import annotations

import asyncio
import logging
import math
import threading
import uuid
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from datetime import timedelta
from typing import Any, Literal

from ._clock import sleep
from ._encoding import format_body, format_path, parse_seconds
from ._errors import LimitExceeded, NotBilled, OutcomeUnknown, RaftallyError, Unavailable
from ._operations import AsyncOperations, BlockingOperations, Operations
from ._results import format_headers, list_verdicts
from ._retries import Steps
from .types import Changed, LimitResult, LimitVerdict, UsageResult

log = logging.getLogger("raftally")

# A hold survives one failed renewal.
RENEWALS_PER_HOLD = 3


def is_window(verdict: LimitVerdict) -> bool:
    return verdict.get("key", "").endswith(":window")


def is_missing(amount: object) -> bool:
    return amount is None or (isinstance(amount, float) and math.isnan(amount))


def check_amounts(amounts: Mapping[str, int]) -> None:
    for policy, amount in amounts.items():
        if not isinstance(amount, int):
            raise TypeError(f"the amount of {policy} must be an integer, not {amount!r}")


class BaseReservation:
    result: LimitResult

    def __init__(
        self,
        client: Operations,
        subject: str | int | uuid.UUID,
        costs: Mapping[str, int],
        hold: str | timedelta,
        event: str | uuid.UUID | None,
        label: str | None,
    ) -> None:
        check_amounts(costs)
        event = str(event) if isinstance(event, uuid.UUID) else event
        self.event = uuid.uuid4().hex if event is None else event
        self._client, self._subject, self._costs = client, subject, dict(costs)
        self._hold, self._label = hold, label
        self._renew_seconds = parse_seconds(hold) / RENEWALS_PER_HOLD
        self._held: dict[str, LimitVerdict] = {}
        # The holds and slots that have to be renewed, and then settled or freed.
        self._open: dict[str, LimitVerdict] = {}
        self._is_ending = False

    @property
    def headers(self) -> dict[str, str]:
        """`RateLimit` and `RateLimit-Policy`, as they were when the costs were reserved."""
        return format_headers(list(self._costs), self.result)

    def _limit(self, limits: list[dict[str, Any]], **fields: object) -> Steps[LimitResult]:
        return self._client._limit(
            {"subject": self._subject, "event": self.event, "limits": limits, **fields}
        )

    def _reserve(self) -> Steps[None]:
        limits = [{"policy": policy, "cost": cost} for policy, cost in self._costs.items()]
        self.result = yield from self._limit(limits, hold=self._hold, label=self._label)
        if not self.result["allowed"]:
            raise LimitExceeded(list(self._costs), self.result)
        verdicts = zip(self._costs, list_verdicts(self.result), strict=True)
        self._held = {policy: verdict for policy, verdict in verdicts if "slot" in verdict or "by" in verdict}
        # Beside a period or a slot, a fixed window holds the cost until the window ends.
        self._open = {
            policy: held for policy, held in self._held.items() if not is_window(held)
        } or self._held

    def _renew(self) -> Steps[bool]:
        """Returns whether another renewal is useful."""
        limits = [{"policy": policy, "at": find_period(held)} for policy, held in self._open.items()]
        if not limits:
            return False
        try:
            yield from self._limit(limits, hold=self._hold, renew=True)
        except RaftallyError as error:
            # The settlement may have overtaken this renewal.
            if not self._is_ending:
                log.warning("cannot renew the reservation %s: %s", self.event, error)
            return error.code != "HOLD_NOT_FOUND"
        return True

    def _settle(
        self, amounts: Mapping[str, int], label: str | None, if_closed: str | None
    ) -> Steps[dict[str, UsageResult]]:
        for policy in amounts:
            if policy not in self._costs:
                raise ValueError(f"the reservation has no policy {policy!r}")
        known = {policy: amount for policy, amount in amounts.items() if not is_missing(amount)}
        check_amounts(known)
        for policy, amount in known.items():
            if amount < 0:
                raise ValueError(
                    f"the amount of {policy} must not be negative; record a refund as its own event"
                )
        has_only_windows = all(is_window(held) for held in self._held.values())
        changed = {
            p: held
            for p, held in self._held.items()
            if has_only_windows or p in amounts or not is_window(held)
        }
        self._is_ending = True
        if all("slot" in held for held in changed.values()):
            # Unlike usage, a release needs only the `limit` permission.
            yield from self._release_slots(list(changed))
            self._open = {}
            return {policy: {"status": "released"} for policy in changed}
        events: list[dict[str, object]] = []
        for policy, held in changed.items():
            by = known.get(policy, 0 if "slot" in held else held["by"])
            event: dict[str, object] = {
                "policy": policy,
                "subject": self._subject,
                "event": self.event,
                "by": by,
            }
            if at := find_period(held):
                # An expired hold has lost its label.
                event.update(at=at, label=self._label if label is None else label, ifClosed=if_closed)
            events.append(event)
        try:
            results = yield from self._client._record({"events": events})
        except (Unavailable, OutcomeUnknown) as error:
            log.error("perhaps not billed (%s): %s", error.code, format_body({"events": events}))
            raise
        except NotBilled as error:
            self._open = {}
            # A caller that was cancelled does not get the error.
            for event, result in zip(events, error.results, strict=True):
                if "code" in result:
                    log.error("not billed (%s): %s", result["status"], format_body(event))
            raise
        self._open = {}
        # Raising any earlier would let the block free the holds unbilled.
        if missing := [
            p for p, held in changed.items() if "slot" not in held and is_missing(amounts.get(p, 0))
        ]:
            raise TypeError(
                f"settle() got no amount for {', '.join(missing)}, and recorded the reserved cost"
            )
        return dict(zip(changed, results, strict=True))

    def _release_slots(self, policies: list[str]) -> Steps[None]:
        if policies:
            yield from self._limit([{"policy": policy} for policy in policies], release=True)

    def _free(self) -> Steps[None]:
        """Recording 0 instead would use up the ID, so that no retry or late settlement could bill."""
        self._is_ending = True
        unsettled, self._open = self._open, {}
        paths = [
            format_path("/v1/counters/{}/release", h["key"]) for h in unsettled.values() if "slot" not in h
        ]
        releases = [self._client._call(Changed, "POST", path, {"event": self.event}) for path in paths]
        for steps in [self._release_slots([p for p, held in unsettled.items() if "slot" in held]), *releases]:
            try:
                yield from steps
            except RaftallyError as error:
                if error.code not in ("HOLD_NOT_FOUND", "COUNTER_NOT_FOUND"):
                    log.warning("cannot free the reservation %s, which will expire: %s", self.event, error)
                if isinstance(error, Unavailable | OutcomeUnknown):
                    return


def find_period(held: LimitVerdict) -> str | None:
    return None if "slot" in held or is_window(held) else held["at"]


class Reservation(BaseReservation):
    _client: BlockingOperations

    def settle(
        self,
        amounts: Mapping[str, int] | None = None,
        /,
        *,
        label: str | None = None,
        if_closed: Literal["current"] | None = None,
        **named: int,
    ) -> dict[str, UsageResult]:
        """Records the amounts, and frees the slots. Other policies keep their cost. Safe to repeat.

        Raises `NotBilled`, or `TypeError` after recording the reserved cost in place of None.
        """
        return self._client._run(self._settle({**(amounts or {}), **named}, label, if_closed))

    @contextmanager
    def _keep(self) -> Iterator[Reservation]:
        ended = threading.Event()

        def renew() -> None:
            while not ended.wait(self._renew_seconds) and self._client._run(self._renew()):
                pass

        try:
            self._client._run(self._reserve())
            threading.Thread(target=renew, name="raftally-renewal", daemon=True).start()
            yield self
        finally:
            ended.set()
            self._client._run(self._free())


class AsyncReservation(BaseReservation):
    _client: AsyncOperations
    # The request that reserves or settles. It continues if its caller is cancelled.
    _pending: asyncio.Task[Any]

    async def settle(
        self,
        amounts: Mapping[str, int] | None = None,
        /,
        *,
        label: str | None = None,
        if_closed: Literal["current"] | None = None,
        **named: int,
    ) -> dict[str, UsageResult]:
        """Records the amounts, and frees the slots. Other policies keep their cost. Safe to repeat.

        Raises `NotBilled`, or `TypeError` after recording the reserved cost in place of None.
        """
        steps = self._settle({**(amounts or {}), **named}, label, if_closed)
        self._pending = settling = self._client._spawn(self._client._run(steps))
        return await asyncio.shield(settling)

    @asynccontextmanager
    async def _keep(self) -> AsyncIterator[AsyncReservation]:
        async def renew() -> None:
            is_useful = True
            while is_useful:
                await sleep(self._renew_seconds)
                is_useful = await self._client._run(self._renew())

        async def free() -> None:
            await asyncio.wait([self._pending])
            await self._client._run(self._free())

        self._pending = self._client._spawn(self._client._run(self._reserve()))
        try:
            await asyncio.shield(self._pending)
        except asyncio.CancelledError:
            self._client._spawn(free())
            raise
        renewing = asyncio.create_task(renew())
        try:
            yield self
        finally:
            renewing.cancel()
            await asyncio.shield(self._client._spawn(free()))
