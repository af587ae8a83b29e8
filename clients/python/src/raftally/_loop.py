"""An event loop in a thread of the operating system, even if gevent has turned threads into greenlets.

In a greenlet, the loop would count as running in every request, and Django's ORM would refuse to work.
"""

import _queue
import _socket
import asyncio
import functools
import sys
import threading
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

from ._clock import monotonic

T = TypeVar("T")


def find_gevent(patched: str) -> Any:
    """Returns gevent if it has patched the given module."""
    # An import would take a lock of gevent, which does not reliably wake another thread.
    monkey = sys.modules.get("gevent.monkey")
    return sys.modules["gevent"] if monkey and monkey.is_module_patched(patched) else None


def start_thread(run: Callable[[], object]) -> None:
    if gevent := find_gevent("threading"):
        gevent.monkey.get_original("_thread", "start_new_thread")(run, ())
    else:
        threading.Thread(target=run, name="raftally", daemon=True).start()


class Loop(asyncio.SelectorEventLoop):
    def __init__(self) -> None:
        super().__init__()
        self._stopped: _queue.SimpleQueue[None] = _queue.SimpleQueue()

    def serve(self) -> None:
        self.run_forever()
        if gevent := find_gevent("socket"):
            gevent.get_hub().destroy()
        self._stopped.put(None)

    def shut_down(self, timeout: float) -> None:
        """A thread that still waits in gevent can crash the interpreter at its exit."""
        self.call_soon_threadsafe(self.stop)
        self._stopped.get(timeout=timeout)

    def time(self) -> float:
        return monotonic()

    def run(self, work: Coroutine[Any, Any, T], timeout: float = float("inf")) -> T:
        """Waits in another thread for the result. Under gevent, the other greenlets continue."""
        wake: Callable[[], object]
        if gevent := find_gevent("socket"):
            done = gevent.event.Event()
            wake = functools.partial(gevent.get_hub().loop.run_callback_threadsafe, done.set)
        else:
            done = threading.Event()
            wake = done.set
        tasks: list[asyncio.Task[T]] = []

        def start() -> None:
            tasks.append(self.create_task(work))
            tasks[0].add_done_callback(lambda _: wake())

        self.call_soon_threadsafe(start)
        # gevent takes a wait without a timeout for a deadlock.
        deadline = monotonic() + timeout
        while not done.wait(min(timeout, 60)):
            if monotonic() >= deadline:
                raise TimeoutError
        return tasks.pop().result()

    async def getaddrinfo(self, host: Any, port: Any, **options: int) -> Any:
        if not find_gevent("threading"):
            return await super().getaddrinfo(host, port, **options)
        # The executor's threads would be greenlets of this thread, which the process cannot join at its exit.
        outcome: asyncio.Queue[Any] = asyncio.Queue()

        def resolve() -> None:
            try:
                self.call_soon_threadsafe(outcome.put_nowait, _socket.getaddrinfo(host, port, **options))
            except Exception as error:
                self.call_soon_threadsafe(outcome.put_nowait, error)

        start_thread(resolve)
        if isinstance(addresses := await outcome.get(), Exception):
            raise addresses
        return addresses


def start_loop() -> Loop:
    # gevent ties a selector to the thread that creates it, and leaves this queue unpatched.
    created: _queue.SimpleQueue[Loop | Exception] = _queue.SimpleQueue()

    def run() -> None:
        try:
            created.put(loop := Loop())
        except Exception as error:
            created.put(error)
        else:
            loop.serve()

    start_thread(run)
    if isinstance(result := created.get(), Exception):
        raise result
    return result
