"""Sends the middleware's checks, and tells an outage from an overload or a blocked event loop."""

import asyncio
import logging
import os
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any
from weakref import WeakValueDictionary

from ._allowance import LargestLimits
from ._client import AsyncClient, Client
from ._clock import call_later, monotonic
from ._errors import OutcomeUnknown, RaftallyError, Refused
from ._labels import LabelPairs
from ._results import list_verdicts
from ._retries import OVERLOAD
from .types import LimitResult

log = logging.getLogger("raftally")

# The circuit breaker opens after this many failures in a row. A check is also tried this often at most.
FAILURES_MAX = 3
EXTENDED_TIMEOUT_SECONDS_MAX = 2.5
# An overload is assumed to last for a pause and this many timeouts, in which a probe can show an outage.
OVERLOAD_TIMEOUTS = 8
# This many checks at once can all time out at a healthy cluster.
BURST_CHECKS_MIN = 32
TICK_SECONDS = 0.01
# After this many pauses without a failed probe, the outage may be long over, so a request is checked.
STALE_PAUSES = 5
# A probe that fails later than this, in a stall, proves nothing: the process may be frozen, as on Lambda.
PROBE_TIMEOUTS_MAX = 2
# Requests without any known limit are served until checks have failed this long, which outlasts a failover.
BLIND_SECONDS_MAX = 10


def is_outage(error: RaftallyError) -> bool:
    """Any other error proves that the cluster responds, or that the client is misconfigured."""
    return error.code == "DISK_FULL" if isinstance(error, Refused) else not error.misconfigured


def format_check(policies: tuple[str, ...], subject: str, labels: LabelPairs, cost: int) -> dict[str, Any]:
    """A node reads a shared call faster if its body is flat."""
    fields: dict[str, Any]
    if len(policies) == 1:
        fields = {"policy": policies[0], "subject": subject, "cost": cost}
    else:
        fields = {"subject": subject, "cost": cost, "limits": [{"policy": policy} for policy in policies]}
    if labels:
        fields["labels"] = dict(labels)
    return fields


def format_dry_run(fields: dict[str, Any]) -> dict[str, Any]:
    return {**{name: value for name, value in fields.items() if name != "idempotency_key"}, "dry_run": True}


@dataclass(slots=True)
class BlockingAttempt:
    """The first attempt of a check, which the request's own thread has made."""

    outcome: LimitResult | RaftallyError
    start: float
    # The seconds for which the thread may have been kept from running.
    stalled: float
    results_before: int

    def replay(self) -> LimitResult:
        if isinstance(self.outcome, RaftallyError):
            raise self.outcome
        return self.outcome


class Checker:
    """Has no lock, which a fork could leave held. Other threads only note results, and may race safely."""

    def __init__(self, client: AsyncClient, timeout: float, pause: float) -> None:
        self._client, self._timeout, self._pause = client, timeout, pause
        self._failures = self._in_flight = self._results = 0
        self._failed_at = self._probe_at = self._overloaded_until = 0.0
        self._stale_at = self._requested_at = 0.0
        # The time for which the event loop has been blocked. Timers then fire before responses are read.
        self._stalled = self._ticked_at = 0.0
        self.largest = LargestLimits()
        # How long checks have failed since a request found no limit. Idle or frozen time does not count.
        self._blind: float | None = None
        # True once a long probe has failed in this outage. No further request then waits for one.
        self.has_long_probe_failed = False
        self._long_probe: asyncio.Task[LimitResult | None] | None = None
        self._timer: asyncio.TimerHandle | threading.Timer | None = None

    @property
    def is_open(self) -> bool:
        return self._failures >= FAILURES_MAX

    @property
    def has_failed(self) -> bool:
        return self._failures > 0

    @property
    def is_paused(self) -> bool:
        return self.is_open and monotonic() < self._probe_at

    @property
    def is_overloaded(self) -> bool:
        return monotonic() < self._overloaded_until

    @property
    def _usual_timeout(self) -> float:
        """While requests are refused for lack of a known limit, a slow cluster must be able to respond."""
        lacks_limit = self._blind is not None or self.has_long_probe_failed
        return self._long_timeout if self.is_open and lacks_limit else self._timeout

    @property
    def _long_timeout(self) -> float:
        return max(self._timeout, EXTENDED_TIMEOUT_SECONDS_MAX)

    def admits_blindly(self) -> bool:
        """Notes a request for which no limit is known, and returns whether it may still be served."""
        self._blind = self._blind or 0
        return self._blind < BLIND_SECONDS_MAX or monotonic() > self._stale_at

    def note_request(self) -> None:
        """An outage does not grow stale on a busy route, even if a blocked loop makes every probe late."""
        now = monotonic()
        gap, self._requested_at = now - self._requested_at, now
        if gap < min(self._timeout, self._pause):
            self._stale_at += gap
        if self.has_long_probe_failed and now > max(self._stale_at, self._probe_at):
            self.has_long_probe_failed = False

    async def run_long_probe(self, fields: dict[str, Any]) -> LimitResult | None:
        """Reads a subject's own limit before a guessed limit refuses its requests. Returns None in an outage.

        Other subjects wait for the running probe, and send their own only if the cluster has responded.
        """
        running = self._long_probe
        if running and not running.done() and running.get_loop() is asyncio.get_running_loop():
            await asyncio.wait([running])
        if self.has_long_probe_failed:
            return None
        self._long_probe = self._client._spawn(self._read_limit(fields))
        return await self._long_probe

    async def _read_limit(self, fields: dict[str, Any]) -> LimitResult | None:
        dry_run: dict[str, Any] = {**format_dry_run(fields), "cost": 0}
        try:
            # The result does not raise the guess for other subjects, whose floods would then get this limit.
            return await self._client.limit(**dry_run, timeout=self._long_timeout)
        except RaftallyError as error:
            if not is_outage(error):
                raise
            log.error("a rate limit check failed: %s", error)
            self.has_long_probe_failed, self._stale_at = True, monotonic() + STALE_PAUSES * self._pause
            return None

    def attempt_blocking(self, client: Client, fields: dict[str, Any]) -> BlockingAttempt:
        """The caller must pass the attempt to `check`, or its result to `note_result`."""
        start, cpu_before, results_before = monotonic(), time.process_time(), self._results
        try:
            return BlockingAttempt(client.limit(**fields, timeout=self._timeout), start, 0, results_before)
        except RaftallyError as error:
            # The thread runs late if another one holds the interpreter's lock, or if the process is stopped.
            stalled = max(time.process_time() - cpu_before, monotonic() - start - self._timeout)
            return BlockingAttempt(error, start, stalled, results_before)

    def note_result(self, fields: dict[str, Any], result: LimitResult) -> None:
        # A probe writes nothing, so one failed check after it opens the breaker again.
        self._failures = min(self._failures, FAILURES_MAX - 1) if "dry_run" in fields else 0
        self._results, self._blind = self._results + 1, None
        # In an overload, some checks succeed, and each would let a flood wait for another long probe.
        self.has_long_probe_failed = self.has_long_probe_failed and self.is_overloaded
        for limit, verdict in zip(fields.get("limits") or [fields], list_verdicts(result), strict=True):
            self.largest.note(limit["policy"], verdict)

    async def check(
        self, fields: dict[str, Any], is_flood: Callable[[], bool], first: BlockingAttempt | None = None
    ) -> LimitResult | None:
        """Returns None in an outage. If the check may have counted, `fields` gets its idempotency key."""
        self._in_flight += 1
        if self._in_flight == 1:
            self._ticked_at = monotonic()
            self._tick()
        try:
            return await self._repeat(fields, is_flood, first)
        finally:
            self._in_flight -= 1
            if self._in_flight == 0 and self._timer is not None:
                self._timer.cancel()

    async def _repeat(
        self, fields: dict[str, Any], is_flood: Callable[[], bool], first: BlockingAttempt | None
    ) -> LimitResult | None:
        results_before = first.results_before if first else self._results
        stalled, is_probe = 0.0, "dry_run" in fields
        usual, was_open = self._usual_timeout, self.is_open
        late_at = monotonic() + PROBE_TIMEOUTS_MAX * usual
        for attempt in range(1, FAILURES_MAX + 1):
            made = first if attempt == 1 else None
            if not made and not is_probe and self._skip(fields):
                break
            start = made.start if made else monotonic()
            stalled_before = self._measure_stalls() - (made.stalled if made else 0)
            timeout = max(usual, min(attempt * usual + 4 * stalled, EXTENDED_TIMEOUT_SECONDS_MAX))
            if self.is_open and not is_probe and not made:
                self._probe_at = start + timeout + self._pause
            try:
                result = made.replay() if made else await self._client.limit(**fields, timeout=timeout)
            except RaftallyError as error:
                if not is_outage(error):
                    self._failures, self._blind = 0, None
                    raise
                log.error("a rate limit check failed: %s", error)
                if isinstance(error, OutcomeUnknown):
                    fields["idempotency_key"] = error.idempotency_key
                now, stalled = monotonic(), self._measure_stalls() - stalled_before
                is_busy = self._results > results_before or self._in_flight >= BURST_CHECKS_MIN
                if is_busy or error._is_overload:
                    self._overloaded_until = now + self._pause + OVERLOAD_TIMEOUTS * self._timeout
                if stalled > timeout / 4 and attempt < FAILURES_MAX:
                    continue
                if is_probe and now > late_at and stalled > timeout / 4:
                    break
                if was_open and self._blind is not None and stalled <= timeout / 4:
                    self._blind += min(now - self._failed_at, timeout + self._pause)
                # Checks that overlap a counted failure belong to the same stall of the cluster.
                if start >= self._failed_at:
                    self._failures, self._failed_at = self._failures + 1, now
                self._probe_at, self._stale_at = now + self._pause, now + STALE_PAUSES * self._pause
                # After a refusal, the client has already retried as often as its budget allows.
                if not is_flood() or error.code in OVERLOAD:
                    break
            else:
                self.note_result(fields, result)
                return result
        return None

    def _skip(self, fields: dict[str, Any]) -> bool:
        """Returns whether the open breaker skips this check, and starts a probe if one is due."""
        if not self.is_open or self.is_paused:
            return self.is_open
        if monotonic() > self._stale_at:
            return False
        self._probe_at = monotonic() + self._usual_timeout + self._pause
        self._client._spawn(self._probe(format_dry_run(fields)))
        return True

    async def _probe(self, fields: dict[str, Any]) -> None:
        # An error of configuration closes the breaker, and the next check raises it.
        with suppress(Exception):
            await self.check(fields, lambda: False)

    def _measure_stalls(self) -> float:
        return self._stalled + max(0, monotonic() - self._ticked_at - 2 * TICK_SECONDS)

    def _tick(self) -> None:
        self._stalled, self._ticked_at = self._measure_stalls(), monotonic()
        if self._in_flight:
            self._timer = call_later(TICK_SECONDS, self._tick)


_checkers: WeakValueDictionary[object, Checker] = WeakValueDictionary()


def find_checker(client: AsyncClient, timeout: float, pause: float) -> Checker:
    """Limiters share a breaker, unless one's shorter timeout or longer pause could switch the other off."""
    return _checkers.setdefault((os.getpid(), id(client), timeout, pause), Checker(client, timeout, pause))
