"""Each fault lasts until the call has ended, so no test measures time."""

import asyncio
import socket
import threading
from contextlib import suppress
from typing import Any

import pytest

from raftally import AsyncClient, Client, OutcomeUnknown, Unavailable
from raftally.testing import Node

pytestmark = [pytest.mark.anyio, pytest.mark.parametrize("is_async", [False, True])]


async def increment(is_async: bool, url: str, key: str) -> None:
    if is_async:
        await AsyncClient(url, timeout=1).increment(key)
    else:
        await asyncio.to_thread(Client(url, timeout=1).increment, key)


@pytest.mark.parametrize("start", [b"Padding: ", b"Content-Length: 9999\r\n\r\n"])
async def test_a_dripping_response(is_async: bool, start: bytes) -> None:
    ended, exhausted = threading.Event(), threading.Event()

    def drip() -> None:
        with suppress(OSError), server.accept()[0] as connection:
            connection.sendall(b"HTTP/1.1 200 OK\r\n" + start)
            for _ in range(600):
                if ended.wait(0.05):
                    return
                connection.sendall(b"x")
            exhausted.set()

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=drip, daemon=True).start()
        with pytest.raises(OutcomeUnknown):
            await increment(is_async, f"http://127.0.0.1:{server.getsockname()[1]}", "key")
        ended.set()
    assert not exhausted.is_set()


async def test_a_slow_resolver_sends_nothing_later(
    is_async: bool, node: Node, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    ended, resolve = threading.Event(), socket.getaddrinfo

    def resolve_slowly(_: object, *args: Any, **kwargs: Any) -> Any:
        ended.wait(30)
        return resolve("127.0.0.1", *args, **kwargs)

    monkeypatch.setattr(socket, "getaddrinfo", resolve_slowly)
    with pytest.raises(Unavailable):
        await increment(is_async, node.url.replace("127.0.0.1", "localhost"), name)
    ended.set()
    for thread in threading.enumerate():
        if thread.name == "raftally-dns":
            thread.join(60)
    assert node.client.get(name) is None
