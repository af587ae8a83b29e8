"""What a program sees of a real node that keeps it out, as a stranger or because the cluster is paused."""

import asyncio
import subprocess
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest
from faults import Network, until
from test_failover import ENVIRONMENT, find_leader, reserve_port
from test_wsgi import get, limit

from raftally import AsyncClient, Client, Refused, Unavailable
from raftally.testing import Node
from raftally.types import Problem

FORWARDED = {"X-Forwarded-For": "192.0.2.1"}


class Proxy(httpx.AsyncHTTPTransport):
    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        request.headers.update(FORWARDED)
        return await super().handle_async_request(request)


def read_problem(url: str) -> Problem:
    problem: Problem = httpx.get(f"{url}/v1/counters", headers=FORWARDED, trust_env=False).json()
    return problem


def run(*arguments: str | Path) -> None:
    subprocess.run(["raftally", *arguments], env=ENVIRONMENT, check=True)


@pytest.fixture
def paused_url(node: Node, tmp_path: Path) -> Iterator[str]:
    backup, address = tmp_path / "counts.backup", f"127.0.0.1:{reserve_port()}"
    command = ["raftally", "backup", str(backup), "--url", node.url]
    subprocess.run(command, env={"PATH": ENVIRONMENT["PATH"], "RAFTALLY_TOKEN": node.token}, check=True)
    flags = ["--data", str(tmp_path / "data"), "--id", "r1", "--cluster-id", "restored"]
    flags += ["--listen", address, "--listen-peer", f"127.0.0.1:{reserve_port()}"]
    # The shared node's clock is in the year 2100.
    run("restore", backup, "--reset-clock", *flags)
    with subprocess.Popen(["raftally", "serve", *flags], env=ENVIRONMENT) as process:
        try:
            yield f"http://{address}"
        finally:
            process.kill()


@pytest.mark.anyio
async def test_a_stranger_gets_the_remedies_of_the_node(node: Node, name: str) -> None:
    detail = read_problem(node.url)["detail"]
    assert "RAFTALLY_ANONYMOUS_FROM" in detail
    async with AsyncClient(node.url, transport=Proxy(), timeout=60) as stranger:
        with pytest.raises(Refused) as call:
            await stranger.increment(name)
    with pytest.raises(Refused) as check:
        await asyncio.to_thread(get, limit(AsyncClient(node.url, transport=Proxy()), name))
    assert str(call.value) == str(check.value) == f"TOKEN_REQUIRED: {detail}"


@pytest.mark.anyio
async def test_waits_for_a_paused_cluster(
    paused_url: str, network: Network, name: str, caplog: pytest.LogCaptureFixture
) -> None:
    await until(lambda: find_leader([paused_url]))
    problem = read_problem(paused_url)
    assert problem["paused"]
    # The other nodes of the old cluster are gone.
    client = Client([paused_url, f"http://127.0.0.1:{reserve_port()}"], timeout=3)
    with pytest.raises(Unavailable) as failure:
        client.increment(name)
    assert failure.value.code == "NO_LEADER" and problem["detail"] in str(failure.value)
    assert await asyncio.to_thread(get, limit(client, name, fail="closed", timeout=3)) == 503
    assert problem["detail"] in caplog.text
    async with AsyncClient(paused_url, transport=network, timeout=120) as patient:
        waiting = asyncio.ensure_future(patient.increment(name))
        await until(lambda: network.requests > 1)
        await asyncio.to_thread(run, "resume", "--yes", "--url", paused_url)
        assert (await waiting)["value"] == 1
