import pickle
import time
from collections.abc import Callable
from typing import Any

import httpx
import pytest
from faults import Forward, Script, deliver, lose_request, lose_response, refuse_connection, respond

from raftally import Client, OutcomeUnknown, Refused, Unavailable
from raftally.testing import Node


@pytest.fixture(autouse=True)
def pauses(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Time passes only in the client's pauses."""
    slept: list[float] = []
    monkeypatch.setattr(time, "sleep", slept.append)
    monkeypatch.setattr(time, "monotonic", lambda: sum(slept))
    monkeypatch.setattr("raftally._retries.monotonic", lambda: sum(slept))
    return slept


def connect(node: Node, script: Script) -> Client:
    return Client(node.url, transport=script, timeout=60, attempt_timeout=30)


def test_counts_once_through_lost_responses(node: Node, name: str) -> None:
    script = Script(refuse_connection, lose_response, respond(504), lose_response, deliver)
    assert connect(node, script).increment(name)["value"] == 1
    assert ["Raftally-Retry" in request.headers for request in script.requests] == [False] * 2 + [True] * 3


def test_an_attempt_gets_no_more_time_than_its_call(node: Node, name: str, pauses: list[float]) -> None:
    # 500.2 + 60 - 500.2 is more than 60.
    pauses.append(500.2)
    script = Script(deliver)
    Client(node.url, transport=script, timeout=60, attempt_timeout=99).increment(name)
    assert script.requests[0].extensions["timeout"]["read"] == 60


def test_stays_at_the_node_that_responded(node: Node, name: str) -> None:
    script = Script(refuse_connection, deliver)
    client = Client([node.url + "/down", node.url], transport=script, timeout=60, attempt_timeout=30)
    assert [client.increment(name)["value"] for _ in range(2)] == [1, 2]
    assert len(script.requests) == 3


def test_a_delayed_attempt_cannot_count_after_a_refusal(node: Node, name: str) -> None:
    delayed: list[Forward] = []

    def delay(forward: Forward) -> httpx.Response:
        delayed.append(forward)
        return lose_request(forward)

    node.client.limit("api", name, cost=20)
    assert not connect(node, Script(delay, deliver)).limit("api", name)["allowed"]
    node.client.reset("api", name)
    delayed[0]().read()
    assert node.client.limit("api", name)["used"] == 1


def test_an_unknown_outcome_can_be_repeated(node: Node, name: str) -> None:
    script = Script(lose_response, refuse_connection)
    client = connect(node, script)
    with pytest.raises(OutcomeUnknown) as unknown:
        client.increment(name)
    script.faults = [deliver]
    key = pickle.loads(pickle.dumps(unknown.value)).idempotency_key
    assert client.increment(name, idempotency_key=key)["value"] == 1
    assert "Raftally-Retry" in script.requests[-1].headers


def test_counts_once_after_its_token_is_replaced(node: Node, name: str) -> None:
    headers = {"Authorization": f"Bearer {node.token}"}
    body = {"name": name, "may": {"increment": [name]}}
    token = httpx.post(f"{node.url}/v1/tokens", json=body, headers=headers, timeout=60).json()["token"]
    script = Script(lose_response, respond(401, code="TOKEN_REQUIRED", outcome="not-applied"))
    old = Client(node.url, token=token, transport=script, timeout=60, attempt_timeout=30)
    for _ in range(2):
        with pytest.raises(OutcomeUnknown):
            old.increment(name, idempotency_key=name)
    result = node.client.increment(name, idempotency_key=name)
    assert result["value"] == 1


@pytest.mark.parametrize(
    ("faults", "error", "code"),
    [
        ([refuse_connection], Unavailable, "UNREACHABLE"),
        ([respond(503, code="NO_LEADER", outcome="not-applied")], Unavailable, "NO_LEADER"),
        ([respond(503, code="NEW", outcome="not-applied")], Unavailable, "NEW"),
        ([respond(507, code="DISK_FULL", outcome="not-applied")], Refused, "DISK_FULL"),
        ([respond(409, code="NEW", outcome="new")], OutcomeUnknown, "OUTCOME_UNKNOWN"),
        ([respond(200, hello="world")], OutcomeUnknown, "OUTCOME_UNKNOWN"),
        ([lose_request, deliver], Refused, "LIMIT_REACHED"),
        (
            [lose_request, respond(401, code="TOKEN_REQUIRED", outcome="not-applied")],
            OutcomeUnknown,
            "OUTCOME_UNKNOWN",
        ),
    ],
)
def test_errors_of_a_write(node: Node, name: str, faults: Any, error: Any, code: str) -> None:
    with pytest.raises(error) as raised:
        connect(node, Script(*faults)).increment(name, max=0)
    assert raised.value.code == code


def test_a_read_has_no_unknown_outcome(node: Node, name: str) -> None:
    with pytest.raises(Unavailable):
        connect(node, Script(lose_request)).get(name)


def test_waits_as_long_as_the_node_asks(node: Node, name: str, pauses: list[float]) -> None:
    throttle = respond(429, code="TOO_MANY_REQUESTS", outcome="not-applied", retryAfterMs=7000)
    connect(node, Script(throttle, deliver)).increment(name)
    assert pauses == [7]


def shed(code: str, **headers: str) -> Callable[[Forward], httpx.Response]:
    body = {"code": code, "outcome": "not-applied"}
    status = 503 if code == "OVERLOADED" else 429
    return lambda _: httpx.Response(status, json=body, headers={"Retry-After": "1", **headers})


def test_waits_for_the_retry_after_header(node: Node, name: str, pauses: list[float]) -> None:
    connect(node, Script(shed("OVERLOADED"), deliver)).increment(name)
    assert pauses == [1]


@pytest.mark.parametrize(
    ("fault", "retries"),
    [
        (shed("OVERLOADED"), 100),
        (shed("TOO_MANY_REQUESTS"), 100),
        (shed("TOO_MANY_REQUESTS", RateLimit='"default";r=0;t=1'), 400),
        (respond(503, code="NO_LEADER", outcome="not-applied", retryAfterMs=1000), 400),
    ],
)
def test_only_shed_calls_have_a_retry_budget(node: Node, name: str, fault: Any, retries: int) -> None:
    script = Script(fault)
    client = Client([f"{node.url}/{path}" for path in "abc"], transport=script, timeout=1)
    for _ in range(200):
        with pytest.raises(Unavailable):
            client.increment(name)
    assert len(script.requests) == 200 + retries


def test_a_call_waits_for_the_retry_budget(node: Node, name: str) -> None:
    script = Script(*[shed("OVERLOADED")] * 120, deliver)
    client = Client([node.url] * 200, transport=script, timeout=60, attempt_timeout=30)
    assert client.increment(name)["value"] == 1
    assert time.monotonic() == 2


def test_stops_before_the_cluster_forgets_the_key(node: Node, name: str, pauses: list[float]) -> None:
    with pytest.raises(OutcomeUnknown):
        connect(node, Script(lose_request)).increment(name, timeout=3600)
    assert 500 < sum(pauses) < 600


def test_a_request_is_repeated_where_that_is_safe(node: Node, name: str) -> None:
    client = connect(node, Script(*[lose_response, deliver] * 3))
    client.request("post", f"/v1/counters/{name}/increment", {"by": 2})
    assert client.request("GET", "/v1/sum", query={"prefix": name})["sum"] == 2
    event = {"policy": "tokens", "subject": name, "event": "a"}
    assert client.request("POST", "/v1/usage", event)["status"] == "duplicate"


@pytest.mark.parametrize(
    "call",
    [
        lambda client, name: client.request("POST", "/v1/tokens", {"name": name, "may": {"read": [name]}}),
        lambda client, name: client.request("GET", f"/v1/policies/{name}/gate"),
        lambda client, name: client.remove_webhook(name),
    ],
)
def test_an_unkeyed_write_arrives_once(node: Node, name: str, call: Any) -> None:
    script = Script(refuse_connection, lose_response, deliver)
    with pytest.raises(OutcomeUnknown) as unknown:
        call(Client(node.url, token=node.token, transport=script), name)
    assert (len(script.requests), unknown.value.idempotency_key) == (2, None)
    assert "Idempotency-Key" not in script.requests[-1].headers


def test_a_repeated_rotation_rotates_once(node: Node, name: str) -> None:
    lost: list[bytes] = []

    def note(forward: Forward) -> httpx.Response:
        lost.append(forward().read())
        return lose_request(forward)

    node.client.add_webhook(node.url, name=name, from_=node.advance("1s"))
    rotated = Client(node.url, token=node.token, transport=Script(note, deliver)).rotate_webhook(name)
    node.client.remove_webhook(name)
    assert rotated["secret"].encode() in lost[0]
