"""Counts on real nodes while one fails."""

import asyncio
import itertools
import os
import socket
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import httpx
import pytest
from faults import Forward, Network, Script, until

from raftally import AsyncClient, Client
from raftally._pool import IN_FLIGHT_MAX
from raftally.testing import Node

Cluster = dict[str, "subprocess.Popen[bytes]"]
ENVIRONMENT = {
    **os.environ,
    "RAFTALLY_SECRET": "the secret of this test",
    "RAFTALLY_ANONYMOUS_FROM": "loopback",
    "RAFTALLY_LISTEN_REDIS": "off",
}
CALLERS, CALLS = 3, 10


def reserve_port() -> int:
    """The system gives a port in TIME_WAIT to no other test, but a node can listen on it."""
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()):
        server.accept()[0].close()
        return int(server.getsockname()[1])


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    addresses = [f"127.0.0.1:{reserve_port()}" for _ in range(6)]
    members = ",".join(f"n{n}={addresses[n + 3]}@http://{addresses[n]}" for n in range(3))
    with ExitStack() as stack:
        nodes = {}
        for n in range(3):
            command = f"raftally serve --id n{n} --cluster-id test --members {members} --founding-wait 0s"
            command += f" --listen {addresses[n]} --listen-peer {addresses[n + 3]} --log-level error"
            process = subprocess.Popen([*command.split(), "--data", tmp_path / f"n{n}"], env=ENVIRONMENT)
            nodes[f"http://{addresses[n]}"] = stack.enter_context(process)
            stack.callback(process.kill)
        yield nodes


def find_leader(cluster: Iterable[str]) -> str | None:
    for url in cluster:
        with suppress(httpx.TransportError):
            if httpx.get(f"{url}/readyz?leader", verify=False).is_success:
                return url
    return None


@pytest.mark.anyio
async def test_counts_exactly_through_a_leader_kill(cluster: Cluster) -> None:
    await until(lambda: find_leader(cluster))
    operator = Client(list(cluster), timeout=120)
    operator.put_policy("jobs", max=2 * CALLERS, algorithm="concurrent")
    operator.put_policy("tokens", max=10_000, per="year")
    killed: list[str] = []
    responses = itertools.count(1)

    def kill_once(forward: Forward) -> httpx.Response:
        """The leader has applied this write, and dies before its response arrives."""
        response = forward()
        response.read()
        if next(responses) == CALLS:
            while (leader := find_leader(cluster)) is None:
                pass
            killed.append(leader)
            cluster[leader].kill()
            raise httpx.ReadError("the leader has died")
        return response

    def call_from_thread() -> None:
        for amount in range(CALLS):
            client.increment("calls")
            with client.reserve("acme", {"jobs": 1, "tokens": 50}, hold="10m") as call:
                call.settle(tokens=amount)

    async def call_from_task() -> None:
        for amount in range(CALLS):
            await aclient.increment("calls")
            async with aclient.reserve("acme", {"jobs": 1, "tokens": 50}, hold="10m") as call:
                await call.settle(tokens=amount)

    # One client starts at the leader, and the other at a follower.
    leader = find_leader(cluster)
    urls = sorted(cluster, key=lambda url: url != leader)
    with operator, Client(urls, timeout=120, transport=Script(kill_once)) as client:
        async with AsyncClient(urls[::-1], timeout=120) as aclient:
            threads = [asyncio.to_thread(call_from_thread) for _ in range(CALLERS)]
            await asyncio.gather(*threads, *(call_from_task() for _ in range(CALLERS)))
        assert cluster[killed[0]].wait() == -9
        assert operator.sum(prefix="calls")["sum"] == 2 * CALLERS * CALLS
        tokens = operator.sum(prefix="tokens:")
        assert (tokens["sum"], tokens.get("held")) == (2 * CALLERS * sum(range(CALLS)), None)
        assert operator.limit("jobs", "acme")["used"] == 1


@pytest.mark.anyio
async def test_erases_through_a_leader_kill(cluster: Cluster, network: Network) -> None:
    await until(lambda: find_leader(cluster))
    killed: list[str] = []

    async def kill_once(request: httpx.Request) -> None:
        if request.method == "DELETE" and not killed:
            await until(lambda: find_leader(cluster))
            killed.append(find_leader(cluster) or "")
            cluster[killed[0]].kill()
            raise httpx.ReadError("the leader has died")

    network.before = kill_once
    async with AsyncClient(list(cluster), timeout=120, transport=network) as client:
        await client.put_policy("tokens", max=10, per="year")
        for subject in ("acme", "acme2"):
            await client.limit("tokens", subject)
        erasure = await client.erase_subject("acme", force=True)
        assert (erasure["changed"], erasure["missing"]) == (True, [f"n{list(cluster).index(killed[0])}"])
        assert [row["subject"] for row in (await client.usage("tokens"))["usage"]] == ["acme2"]


@pytest.mark.anyio
async def test_a_frozen_node_does_not_block_the_others(node: Node, network: Network, name: str) -> None:
    thawed = asyncio.Event()
    frozen: list[httpx.Request] = []

    async def freeze(request: httpx.Request) -> None:
        if request.url.path.startswith("/frozen"):
            frozen.append(request)
            await (thawed.wait() if len(frozen) > 1 else asyncio.sleep(0))
            raise httpx.ReadTimeout("frozen")

    network.before = freeze
    urls = [f"{node.url}/frozen", node.url]
    async with AsyncClient(urls, transport=network, timeout=400, attempt_timeout=200) as client:
        # The first call times out at once, and the others fill the frozen node's connections.
        first, *others = [asyncio.create_task(client.increment(name)) for _ in range(IN_FLIGHT_MAX + 1)]
        await first
        thawed.set()
        await asyncio.gather(*others)
    assert node.client.sum(prefix=name)["sum"] == IN_FLIGHT_MAX + 1
