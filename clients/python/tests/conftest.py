"""The tests share one node. Each has its own subject, so the node needs no reset."""

import uuid
from collections.abc import AsyncIterator

import pytest
from faults import Network

from raftally import AsyncClient, Client
from raftally.testing import Node


@pytest.fixture(scope="session")
def node(raftally_session_node: Node) -> Node:
    # No test runs into the end of a month.
    raftally_session_node.advance(to="2100-01-10T00:00:00Z")
    client = raftally_session_node.client
    client.put_policy("api", max=20, window="1h")
    client.put_policy("sliding", max=20, window="1h", algorithm="sliding", subjects="ip")
    client.put_policy("jobs", max=2, algorithm="concurrent")
    client.put_policy("tokens", max=100, per="month", late_events="3d", notify_at=[50])
    return raftally_session_node


@pytest.fixture
def client(node: Node) -> Client:
    return node.client


@pytest.fixture
def name() -> str:
    return uuid.uuid4().hex


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


@pytest.fixture
def network() -> Network:
    return Network()


@pytest.fixture
async def aclient(node: Node, network: Network) -> AsyncIterator[AsyncClient]:
    async with AsyncClient(node.url, transport=network, timeout=60, attempt_timeout=30) as client:
        yield client
