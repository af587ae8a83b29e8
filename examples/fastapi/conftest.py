"""Starts one `raftally dev` for all tests, and resets it before each test."""

import json
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass

import httpx
import pytest

from raftally import Raftally


@dataclass
class Node:
    url: str
    control_url: str
    token: str

    def control(self, path: str, **body: str) -> None:
        headers = {"Authorization": f"Bearer {self.token}"}
        httpx.post(self.control_url + path, json=body, headers=headers, timeout=120).raise_for_status()


@pytest.fixture(scope="session")
def node() -> Iterator[Node]:
    command = ["raftally", "dev", "--port", "0", "--control-port", "0", "--json"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout is not None
            ready = json.loads(process.stdout.readline())
            yield Node(ready["url"], ready["controlUrl"], ready["token"])
        finally:
            process.terminate()


@pytest.fixture
def raftally(node: Node) -> Iterator[Raftally]:
    node.control("/reset", now="2030-01-31T12:00:00Z")
    client = Raftally([node.url], node.token)
    with client.http:
        client.call("PUT", "/v1/policies/words", max=10, per="month", lateEvents="3d")
        yield client
