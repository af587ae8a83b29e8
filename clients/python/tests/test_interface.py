"""What tools see of the package. mypy checks this file too, and reports an unused `type: ignore`."""

import ast
import graphlib
import pydoc
import re
from pathlib import Path
from typing import get_type_hints

import pytest
from typing_extensions import assert_type

import raftally
from raftally import AsyncClient, AsyncItems, Client, Items
from raftally.types import LimitResult, Policy, UsageRow


async def check_types(client: Client, aclient: AsyncClient) -> None:
    assert_type(client.wait_for_limit("api", "acme", wait=1), LimitResult)
    assert_type(await aclient.policies(), list[Policy])
    assert_type(client.iter_usage("tokens", limit=1), Items[UsageRow])
    assert_type(aclient.iter_usage("tokens"), AsyncItems[UsageRow])
    client.limit("api", "acme", cost="1")  # type: ignore[arg-type]
    client.wait_for_limit("api", "acme", idempotency_key="a")  # type: ignore[call-arg]
    client.iter_usage("tokens", limit="1")  # type: ignore[arg-type]


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_help_shows_plain_signatures(kind: type) -> None:
    text = pydoc.plain(pydoc.render_doc(kind))
    assert not re.search("Steps|Generator|Send", text)
    assert ("async limit(" in text) == (kind is AsyncClient)
    assert "-> raftally.types.LimitResult" in text
    assert "Items[raftally.types.UsageRow]" in text
    assert get_type_hints(kind().limit)["return"] is LimitResult


def test_imports_have_no_cycle() -> None:
    imports = {
        path.stem: {
            node.module or alias.name
            for node in ast.walk(ast.parse(path.read_bytes()))
            if isinstance(node, ast.ImportFrom) and node.level
            for alias in node.names
        }
        for path in Path(raftally.__file__).parent.glob("*.py")
    }
    assert "_operations" in imports["_client"]
    graphlib.TopologicalSorter(imports).prepare()
