"""Iterates over the items of a list, and keeps what its pages say beside them."""

import logging
from collections import deque
from collections.abc import Callable, Mapping
from typing import Any, Generic, TypeVar

from typing_extensions import Self

from . import types as t
from ._errors import PeriodsExpired

T = TypeVar("T")

log = logging.getLogger("raftally")


def find_cursor(page: Mapping[str, Any]) -> Any:
    return page.get("cursor") if page.get("more") else page.get("next")


class BaseItems(Generic[T]):
    def __init__(self, read: Callable[..., Any], field: str) -> None:
        self.warnings: list[t.Warning] = []
        """The distinct warnings of the pages so far."""
        self.left_out = 0
        """The counters that the pages of usage so far have skipped."""
        self.left_out_counters: list[t.LeftOutCounter] = []
        """The counters so far whose usage is on no invoice. Store the checkpoint, and then fail the run."""
        self.gap = False
        """True if notices may have been lost."""
        self._read, self._field = read, field
        self._items: deque[T] = deque()
        # The arguments that select the next page, or None after the last page.
        self._next: dict[str, str] | None = {}
        self._checkpoint: str | None = None

    @property
    def checkpoint(self) -> str:
        """The next run's `closed_from` for usage, or its `cursor` for notices."""
        if self._items or self._next is not None:
            raise RuntimeError("read all items first, or the next run would skip the rest")
        if self._checkpoint is None:
            raise RuntimeError("only notices, and usage with closed_from or closed_to, have a checkpoint")
        return self._checkpoint

    def _check_complete(self) -> None:
        for warning in self.warnings:
            if warning["code"] == "PERIODS_EXPIRED" and self._checkpoint is not None:
                raise PeriodsExpired(warning["detail"], self._checkpoint)

    def _add(self, page: Mapping[str, Any]) -> None:
        self._items.extend(page[self._field])
        self.warnings += [warning for warning in page.get("warnings", []) if warning not in self.warnings]
        self.left_out += page.get("leftOut", 0)
        for counter in page.get("leftOutCounters", []):
            log.warning(
                "the counter %s has the value %d, and is on no invoice", counter["key"], counter["value"]
            )
            self.left_out_counters.append(counter)
        self.gap |= page.get("gap", False)
        self._checkpoint = page.get("closedTo", page.get("cursor"))
        self._next = None if (cursor := find_cursor(page)) is None else {"cursor": cursor}


class Items(BaseItems[T]):
    """Reads pages as they are needed. After an error, the iteration can continue."""

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        while not self._items:
            if self._next is None:
                self._check_complete()
                raise StopIteration
            self._add(self._read(**self._next))
        return self._items.popleft()


class AsyncItems(BaseItems[T]):
    """Like `Items`, for `async for`."""

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        while not self._items:
            if self._next is None:
                self._check_complete()
                raise StopAsyncIteration
            self._add(await self._read(**self._next))
        return self._items.popleft()
