"""Calls a Raftally cluster over HTTP, with failover and retries that count once."""

import random
import time
import uuid
from collections.abc import Sequence
from typing import Any

import httpx

# A follower waits up to 6 s for the leader's response.
ATTEMPT_SECONDS = 7


class Rejected(Exception):
    """A node has rejected the request. The argument is the response's body."""


class Unavailable(Exception):
    """No attempt succeeded in time. A write may have been applied nevertheless."""


class Raftally:
    """Threads can share one instance. Keep `retry_seconds` below the minute for which keys are remembered."""

    def __init__(self, urls: Sequence[str], token: str | None = None, retry_seconds: float = 20) -> None:
        self.urls = urls
        self.retry_seconds = retry_seconds
        # httpx drops Authorization on a redirect to another host or port, so followers forward instead.
        self.http = httpx.Client(headers={"Prefer": "forward"}, timeout=ATTEMPT_SECONDS)
        if token:
            self.http.headers["Authorization"] = f"Bearer {token}"
        self._node = 0

    def call(self, method: str, path: str, **body: object) -> Any:
        headers = {"Idempotency-Key": str(uuid.uuid4())}
        deadline = time.monotonic() + self.retry_seconds
        pause = 0.05
        while True:
            node = self._node
            try:
                url = self.urls[node].rstrip("/") + path
                response = self.http.request(method, url, json=body or None, headers=headers)
                if response.is_success:
                    return response.json()
                if response.status_code < 500:
                    raise Rejected(response.text)
                failure = response.text
            except httpx.TransportError as error:
                failure = repr(error)
            if time.monotonic() >= deadline:
                raise Unavailable(failure)
            # This makes a refusal of the retry final, so that a delayed attempt cannot count after it.
            headers["Raftally-Retry"] = "true"
            self._node = (node + 1) % len(self.urls)
            time.sleep(random.uniform(pause / 2, pause))
            pause = min(2 * pause, 1)
