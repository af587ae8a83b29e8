"""Frees slots before the task of a `Response(background=…)` that a FastAPI route returns.

FastAPI drops the tasks of dependencies for such a response, and does not pass it to them. So the route's
function is wrapped when it first holds a slot. Without the wrapper, the slot is freed when the task ends.
"""

import copy
import functools
import inspect
from collections.abc import Awaitable, Iterator, MutableMapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from starlette.background import BackgroundTask, BackgroundTasks
from starlette.responses import Response

# The tasks that free the slots of the current request.
releases: ContextVar[list[BackgroundTask] | None] = ContextVar("releases", default=None)


def prepend_releases(result: Any) -> Any:
    if not ((tasks := releases.get()) and isinstance(result, Response)):
        return result
    if result.background:
        result = copy_response(result)
        result.background = BackgroundTasks([*tasks, result.background])
    # FastAPI stores the request's tasks in a response that has none. A stream serves only one request.
    elif not hasattr(result, "body_iterator"):
        result = copy_response(result)
    return result


def copy_response(original: Response) -> Any:
    """A route may return the same response to every request."""
    response = copy.copy(original)
    if hasattr(original, "raw_headers"):
        response.raw_headers = list(original.raw_headers)
    # This cached view writes to the original.
    vars(response).pop("_headers", None)
    return response


async def prepend_releases_later(result: Awaitable[Any]) -> Any:
    return prepend_releases(await result)


class Endpoint(functools.partial[Any]):
    """FastAPI looks through a partial to see whether a route is async or a generator."""

    def __call__(self, /, *args: Any, **values: Any) -> Any:
        result = super().__call__(*args, **values)
        return prepend_releases_later(result) if inspect.iscoroutine(result) else prepend_releases(result)


def wrap_route(route: Any) -> None:
    call = getattr(getattr(route, "dependant", None), "call", None)
    if call is not None and not hasattr(call, "_raftally_wrapped"):
        route.dependant.call = functools.wraps(call)(Endpoint(call))
        route.dependant.call._raftally_wrapped = True


@contextmanager
def release_first(scope: MutableMapping[str, Any], release: BackgroundTask | None) -> Iterator[None]:
    """Runs `release` before the background task of the route's response. None means that no slot is held."""
    outer, tasks = releases.get(), scope.setdefault("raftally.releases", [])
    if release is not None:
        tasks.append(release)
        wrap_route(scope.get("route"))
        # Since 0.137, FastAPI runs a copy of each route of an included router.
        wrap_route(scope.get("fastapi", {}).get("effective_route_context"))
    releases.set(tasks)
    try:
        yield
    finally:
        # `reset` would fail if a custom route class has run the dependencies in another task.
        releases.set(outer)
