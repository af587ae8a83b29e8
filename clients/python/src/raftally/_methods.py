"""Turns one definition into a method of each client."""

import functools
import inspect
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar, get_args, overload

from ._items import AsyncItems, Items
from ._retries import Steps

P = ParamSpec("P")
T = TypeVar("T")


class Blocking:
    def _run(self, steps: Steps[T]) -> T:
        raise NotImplementedError


class Awaiting:
    async def _run(self, steps: Steps[T]) -> T:
        raise NotImplementedError


def describe(method: Any, model: Callable[..., Any], result: object) -> Any:
    """Shows `help()` and `inspect` the parameters of `model`, with another result."""
    functools.update_wrapper(method, model)
    method.__signature__ = inspect.signature(model).replace(return_annotation=result)
    method.__annotations__ = {**model.__annotations__, "return": result}
    return method


class operation(Generic[P, T]):
    """A method that blocks in `Client`, and is a coroutine function in `AsyncClient`."""

    def __init__(self, plan: Callable[Concatenate[Any, P], Steps[T]]) -> None:
        def blocking(client: Blocking, /, *args: P.args, **kwargs: P.kwargs) -> T:
            return client._run(plan(client, *args, **kwargs))

        # Frameworks await the result only if the function is declared with `async`.
        async def awaitable(client: Awaiting, /, *args: P.args, **kwargs: P.kwargs) -> T:
            return await client._run(plan(client, *args, **kwargs))

        self.plan, result = plan, get_args(plan.__annotations__["return"])[-1]
        self._blocking, self._awaitable = describe(blocking, plan, result), describe(awaitable, plan, result)

    @overload
    def __get__(self, client: Blocking, owner: Any) -> Callable[P, T]: ...
    @overload
    def __get__(self, client: Awaiting, owner: Any) -> Callable[P, Coroutine[Any, Any, T]]: ...
    def __get__(self, client: Any, owner: Any) -> Any:
        return (self._awaitable if issubclass(owner, Awaiting) else self._blocking).__get__(client, owner)


class listing(Generic[P, T]):
    """A method that iterates over the items of an operation, whose pages have a field of the same name."""

    def __init__(
        self, read: operation[P, Any], item: type[T], substitute: operation[P, Any] | None = None
    ) -> None:
        """`substitute` reads the pages in place of `read`."""
        name, method = read.plan.__name__, (substitute or read).plan.__name__

        def create(items: Any) -> Any:
            def iterate(client: object, /, *args: P.args, **kwargs: P.kwargs) -> Any:
                return items(functools.partial(getattr(client, method), *args, **kwargs), name)

            describe(iterate, read.plan, items[item])
            iterate.__name__ = iterate.__qualname__ = f"iter_{name}"
            iterate.__doc__ = f"Iterates over the items on all pages of `{name}`. `limit` is a page's size."
            return iterate

        self._blocking, self._awaitable = create(Items), create(AsyncItems)

    @overload
    def __get__(self, client: Blocking, owner: Any) -> Callable[P, Items[T]]: ...
    @overload
    def __get__(self, client: Awaiting, owner: Any) -> Callable[P, AsyncItems[T]]: ...
    def __get__(self, client: Any, owner: Any) -> Any:
        return (self._awaitable if issubclass(owner, Awaiting) else self._blocking).__get__(client, owner)
