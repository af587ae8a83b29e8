"""A clock and timers that keep running while a test freezes time, as freezegun does."""

import asyncio
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from types import BuiltinFunctionType

# freezegun replaces `time.monotonic`, even in the globals of other modules, but not inside a partial.
monotonic: Callable[[], float] = (
    partial(time.clock_gettime, time.CLOCK_MONOTONIC)
    if hasattr(time, "clock_gettime")
    else partial(time.monotonic)
)


def call_later(seconds: float, callback: Callable[[], object]) -> asyncio.TimerHandle | threading.Timer:
    """Runs the callback on the running loop, whose own timers stop with `time.monotonic`."""
    loop = asyncio.get_running_loop()
    if isinstance(time.monotonic, BuiltinFunctionType):
        return loop.call_later(seconds, callback)

    def wake() -> None:
        # The loop may have been closed.
        with suppress(RuntimeError):
            loop.call_soon_threadsafe(callback)

    timer = threading.Timer(min(seconds, threading.TIMEOUT_MAX), wake)
    timer.daemon = True
    timer.start()
    return timer


async def sleep(seconds: float) -> None:
    ended = asyncio.Event()
    timer = call_later(seconds, ended.set)
    try:
        await ended.wait()
    finally:
        timer.cancel()
