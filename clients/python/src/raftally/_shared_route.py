"""Finds out which calls may use `POST /v1/calls` at one URL.

Until calls overlap and a probe has found the route, each is sent on its usual route, as a mock expects.
"""

import math
import re
from collections.abc import Callable
from contextlib import suppress

from ._clock import monotonic
from ._pool import Pool
from ._retries import Call, Reply, Response, Send
from ._shared_request import CALLS_PATH, FIXED_PATHS, Outcome, is_rejection

# The time until the next probe, after a failure and after a rejection of the route.
FAILED_SECONDS = 1
REJECTED_SECONDS = 60
# A request ID that a node has generated. Its first part is random, and the same in all IDs of one thread.
GENERATED_ID = re.compile(r"([0-9a-f]{8})-[0-9a-z]{1,11}")


def find_thread(response: Response) -> str | None:
    return match[1] if (match := GENERATED_ID.fullmatch(response.headers.get("X-Request-Id", ""))) else None


def find_address(url: str) -> str:
    address = url.lower().rstrip("/").partition("://")[2]
    return re.sub(r"^(?:localhost|\[::1\])(?=[:/]|$)", "127.0.0.1", address)


class SharedRoute:
    def __init__(self, pool: Pool, node_url: str, timeout: float, on_allowed: Callable[[], None]) -> None:
        """`on_allowed` is called when further paths may be shared."""
        self._pool, self._node_url, self._timeout, self._on_allowed = pool, node_url, timeout, on_allowed
        self._has_route = False
        self._probe_at = 0.0
        # Whether the URL leads straight to a member. A proxy may choose the cluster by the path.
        self._is_member = False
        self._probed_thread: str | None = None
        # The paths without a key that have reached the thread that responded to the probe.
        self._confirmed_paths: set[str] = set()
        # The shared requests that have lost their connection since the last one that worked.
        self._breaks = 0

    def allows(self, path: str) -> bool:
        return self._has_route and (self._is_member or path in self._confirmed_paths)

    def learn(self, path: str, reply: Reply, *, has_overlapped: bool) -> None:
        """Takes the reply to a call that was sent alone."""
        if self.allows(path) or not isinstance(reply, Response):
            return
        if not self._has_route:
            # The response of a mock has no request ID.
            if has_overlapped and monotonic() >= self._probe_at and "X-Request-Id" in reply.headers:
                self._probe_at = math.inf
                self._pool.spawn(self._probe())
        elif path in FIXED_PATHS and self._probed_thread and find_thread(reply) == self._probed_thread:
            self._confirmed_paths.add(path)
            self._on_allowed()

    def note(self, outcome: Outcome) -> None:
        """Takes the outcome of a shared request. Silence changes nothing, because it may be an overload."""
        if outcome == "works":
            self._breaks = 0
        elif outcome == "broken" and self._has_route:
            self._breaks += 1
            # A firewall may pass the empty probe, and cut off every request that has calls.
            if self._breaks > 1:
                self._stop(min(FAILED_SECONDS * 2 ** (self._breaks - 2), REJECTED_SECONDS))
        elif outcome in ("failed", "rejected") and self._has_route:
            self._stop(FAILED_SECONDS if outcome == "failed" else REJECTED_SECONDS)

    def _stop(self, seconds: float) -> None:
        self._has_route, self._probe_at = False, monotonic() + seconds

    async def _probe(self) -> None:
        pause = FAILED_SECONDS
        try:
            # A mock may raise an error for a request that it does not expect.
            with suppress(Exception):
                probed = await self._request("POST", CALLS_PATH, '{"calls":[]}')
                if not isinstance(probed, Response):
                    return
                if probed.status != 200 or probed.body != {"results": []}:
                    is_rejected = probed.status < 300 or is_rejection(probed.status)
                    pause = REJECTED_SECONDS if is_rejected else FAILED_SECONDS
                    return
                status = await self._request("GET", "/v1/cluster", None)
                if not isinstance(status, Response) or status.status in (429, 503):
                    return
                self._is_member = find_address(self._node_url) in list_member_addresses(status)
                self._has_route, self._probed_thread = True, find_thread(probed)
                self._confirmed_paths.clear()
                self._on_allowed()
        finally:
            self._probe_at = monotonic() + pause

    async def _request(self, method: str, path: str, body: str | None) -> Reply:
        headers, timeout = {} if body is None else {"Content-Type": "application/json"}, self._timeout
        call = Call(method, path, body, headers, frozenset(), False, None, timeout, timeout, True)
        return await self._pool.send(Send(call, self._node_url, timeout, timeout))


def list_member_addresses(status: Response) -> list[str]:
    """A proxy may refuse the route of the status."""
    try:
        return [find_address(member["api"]) for member in status.body["configuration"]["members"]]
    except (AttributeError, KeyError, TypeError):
        return []
