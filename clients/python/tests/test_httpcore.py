"""Undocumented behavior of httpcore that the clients rely on, and that no other test would miss."""

from typing import Any

import httpcore
import pytest

from raftally._attempt import CONNECTED, CONNECTING


@pytest.mark.parametrize("uds", [None, "node.sock"])
def test_httpcore_traces_each_stream_and_passes_on_a_changed_tls_timeout(uds: str | None) -> None:
    timeouts, events = list[float | None](), list[tuple[str, Any]]()

    class Stream(httpcore.MockStream):
        def start_tls(self, *args: Any, **kwargs: Any) -> Any:
            timeouts.append(kwargs["timeout"])
            return secure

    class Backend(httpcore.NetworkBackend):
        def connect_tcp(self, *args: Any, **kwargs: Any) -> Any:
            return plain

        connect_unix_socket = connect_tcp

    def trace(event: str, info: dict[str, Any]) -> None:
        events.append((event, info.get("return_value")))
        if event.endswith("start_tls.started") and "timeout" in info:
            info["timeout"] = 7

    plain, secure = Stream([]), httpcore.MockStream([b"HTTP/1.1 204 No Content\r\n\r\n"])
    with httpcore.ConnectionPool(uds=uds, network_backend=Backend()) as pool:
        pool.request("GET", "https://localhost/", extensions={"trace": trace})
    assert events[0][0].endswith(CONNECTING)
    assert [stream for event, stream in events if event.endswith(CONNECTED)] == [plain, secure]
    assert timeouts == [7]


@pytest.mark.parametrize("http2", [False, True])
def test_the_pool_discards_a_connection_that_is_readable_or_fails_to_write(http2: bool) -> None:
    # In HTTP/2, empty settings and the status 204.
    frames = bytes.fromhex("000000040000000000 00000101050000000189")
    response = frames if http2 else b"HTTP/1.1 204 No Content\r\n\r\n"
    streams, inherited = list[Any](), list[Any]()

    class Stream(httpcore.MockStream):
        def get_extra_info(self, info: str) -> Any:
            return self in inherited if info == "is_readable" else None

        def write(self, buffer: bytes, timeout: float | None = None) -> None:
            if self in inherited:
                raise httpcore.ConnectError("inherited")

    class Backend(httpcore.NetworkBackend):
        def connect_tcp(self, *args: Any, **kwargs: Any) -> Any:
            streams.append(Stream([response]))
            return streams[-1]

    with httpcore.ConnectionPool(http1=not http2, http2=http2, network_backend=Backend()) as pool:
        pool.request("GET", "http://localhost/")
        inherited.extend(streams)
        if http2:
            with pytest.raises(httpcore.ConnectError):
                pool.request("GET", "http://localhost/")
        assert pool.request("GET", "http://localhost/").status == 204
    assert len(streams) == 2
