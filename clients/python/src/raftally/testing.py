"""The pytest plugin. Its fixture `raftally_node` is an empty node whose clock a test can move."""

import json
import os
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from datetime import datetime, timedelta

import httpx
import pytest

from ._client import Client
from ._encoding import format_body

# A reset restarts the node, which can take long on a busy machine.
CONTROL_TIMEOUT_SECONDS = 120


class Node:
    """A running `raftally dev`. `client` has the operator's token."""

    def __init__(self, url: str, token: str, control_url: str) -> None:
        self.url, self.token, self._control_url = url, token, control_url
        self.client = Client(url, token=token)

    def advance(self, by: str | timedelta | None = None, *, to: str | datetime | None = None) -> datetime:
        """Moves the clock forward, applies all expiries, and returns the node's time."""
        return self._control("/advance", {"by": by, "to": to})

    def reset(self, now: str | datetime | None = None) -> datetime:
        """Deletes all data, and sets the clock. The default is the real time."""
        return self._control("/reset", {"now": now})

    def _control(self, path: str, fields: dict[str, object]) -> datetime:
        body = format_body({name: value for name, value in fields.items() if value is not None})
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        response = httpx.post(
            self._control_url + path,
            content=body,
            headers=headers,
            timeout=CONTROL_TIMEOUT_SECONDS,
            trust_env=False,
        )
        if not response.is_success:
            raise ValueError(response.text)
        return datetime.fromisoformat(response.json()["now"].replace("Z", "+00:00"))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("raftally_command", "the command that runs raftally", default="raftally")


@pytest.fixture(scope="session")
def raftally_session_node(pytestconfig: pytest.Config) -> Iterator[Node]:
    """One node for all tests, which keeps its data between them."""
    program, *arguments = shlex.split(pytestconfig.getini("raftally_command"))
    if (path := shutil.which(program)) is None:
        pytest.fail(f"{program} is not on the PATH; install it, or set raftally_command", pytrace=False)
    command = [path, *arguments, "dev", "--port", "0", "--control-port", "0", "--json"]
    # The settings of a real cluster must not reach the test node.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("RAFTALLY_")}
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=environment) as process:
        try:
            if not (line := process.stdout and process.stdout.readline()):
                pytest.fail(f"raftally dev exited with {process.wait()}", pytrace=False)
            ready = json.loads(line)
            node = Node(ready["url"], ready["token"], ready["controlUrl"])
            with node.client:
                yield node
        finally:
            process.terminate()


@pytest.fixture
def raftally_node(raftally_session_node: Node, monkeypatch: pytest.MonkeyPatch) -> Node:
    """The node without data, at the real time. RAFTALLY_URL and RAFTALLY_TOKEN point to it."""
    node = raftally_session_node
    node.reset()
    monkeypatch.setenv("RAFTALLY_URL", node.url)
    monkeypatch.setenv("RAFTALLY_TOKEN", node.token)
    return node
