"""A rate limit as a decorator for Django views."""

import functools
import inspect
import re
import sys
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from copy import deepcopy
from typing import Any, TypeVar, cast

from asgiref.sync import async_to_sync, iscoroutinefunction, sync_to_async
from django.http import HttpRequest, HttpResponse
from django.http.response import HttpResponseBase, ResponseHeaders
from typing_extensions import Unpack

from ._blocking_limiter import Admission, BlockingLimiter, Body, resolve
from ._client import AsyncClient, Client
from ._limiter import (
    REFUSAL_TYPE,
    FromRequest,
    Options,
    Policies,
    Refuse,
    Subject,
    check_refuse,
    format_refusal,
)

__all__ = ["rate_limit"]

View = TypeVar("View", bound=Callable[..., Any])

# The request and the admission's key of each limit around the running view. A mark on the request would
# outlast the view, and tests often pass one request object to a view in a loop.
_enclosing: ContextVar[tuple[tuple[object, object], ...]] = ContextVar("raftally_limits", default=())


def rate_limit(
    client: Client | AsyncClient,
    *,
    policy: Policies | FromRequest[HttpRequest, Policies],
    subject: FromRequest[HttpRequest, Subject],
    refuse: Refuse[HttpRequest, HttpResponseBase] | None = None,
    **options: Unpack[Options[HttpRequest]],
) -> Callable[[View], View]:
    """Returns a decorator for sync and async views. For a class, pass it to `method_decorator`.

    The decorator also works as an entry of `MIDDLEWARE`. `refuse(result, request)` returns the response that
    replaces the plain 429.
    """
    limiter = BlockingLimiter(client, policy, subject, **options)
    check_refuse(refuse)

    def admit(request: HttpRequest) -> Admission:
        checked = [key for admitted, key in _enclosing.get() if admitted is unwrap(request)]
        return limiter.admit(request, wait, checked)

    def create_refusal(request: HttpRequest, status: int, admission: Admission) -> Any:
        if (result := admission.decision.refusal) and refuse:
            returned = refuse(result, request)
            return copy_as_refusal(wait(returned) if inspect.isawaitable(returned) else returned)
        return PlainRefusal(format_refusal(status), status=status, content_type=REFUSAL_TYPE)

    def decorate(view: View) -> View:
        def limited(request: HttpRequest, /, *args: Any, **kwargs: Any) -> Any:
            admission = admit(request)
            try:
                if admission.status:
                    response = create_refusal(request, admission.status, admission)
                else:
                    with enclose(request, admission):
                        response = view(request, *args, **kwargs)
                return finish(view, request, response, admission)
            except BaseException:
                admission.end()
                raise

        async def limited_async(request: HttpRequest, /, *args: Any, **kwargs: Any) -> Any:
            # The callbacks may use the ORM, as `request.user` does.
            admission = await sync_to_async(admit)(request)
            try:
                if admission.status:
                    response = await sync_to_async(create_refusal)(request, admission.status, admission)
                else:
                    with enclose(request, admission):
                        response = await view(request, *args, **kwargs)
                return await sync_to_async(finish)(view, request, response, admission)
            except BaseException:
                await sync_to_async(admission.end)()
                raise

        wrapper: Any = functools.wraps(view)(limited_async if is_async(view) else limited)
        # Django Ninja would look for the names in string annotations in this module.
        with suppress(Exception):
            wrapper.__signature__ = inspect.signature(view, eval_str=True)
        return cast(View, wrapper)

    return decorate


def unwrap(request: HttpRequest) -> Any:
    """Django REST framework wraps the request."""
    return getattr(request, "_request", request)


@contextmanager
def enclose(request: HttpRequest, admission: Admission) -> Iterator[None]:
    token = _enclosing.set((*_enclosing.get(), (unwrap(request), admission.key)))
    try:
        yield
    finally:
        _enclosing.reset(token)


def wait(value: Any) -> Any:
    return async_to_sync(resolve)(value)


def is_async(view: Callable[..., Any]) -> bool:
    """`method_decorator` passes a partial, and the `dispatch` of an async class is a plain function."""
    inner = inspect.unwrap(view, stop=lambda wrapper: isinstance(wrapper, functools.partial))
    instance = getattr(getattr(inner, "func", None), "__self__", None)
    return iscoroutinefunction(view) or getattr(instance, "view_is_async", False)


class Refusal:
    def __bool__(self) -> bool:
        """Ninja takes any true result of an `auth` function for a user. Django needs a true response."""
        return not sys._getframe(1).f_globals.get("__name__", "").startswith(("ninja.", "ninja_extra."))


class PlainRefusal(Refusal, HttpResponse):  # type: ignore[misc]
    pass


@functools.cache
def derive_refusal(base: type) -> type:
    return type(base.__name__, (Refusal, base), {})


def copy_as_refusal(response: object) -> Any:
    if not isinstance(response, HttpResponseBase):
        raise TypeError(f"refuse must return a response, not {type(response).__name__}")
    return copy_response(response, derive_refusal(response.__class__))


def copy_response(response: HttpResponseBase, response_class: type) -> Any:
    """A view or `refuse` may return one object to every visitor, which must not collect their sessions."""
    # `copy.copy` refuses a template response that is not rendered yet.
    copy: Any = object.__new__(response_class)
    # The containers hold the content, the closers, the post-render callbacks and the template's context.
    for name, value in vars(response).items():
        vars(copy)[name] = value.copy() if type(value) in (list, dict, set) else value
    # `set_cookie` changes an existing cookie in place.
    copy.cookies = deepcopy(response.cookies) if response.cookies else type(response.cookies)()
    copy.headers = ResponseHeaders(response.headers)
    return copy


def is_reusable(response: HttpResponseBase) -> bool:
    """A stream and a post-render callback run once, and may refer to the original response."""
    has_callbacks = getattr(response, "_post_render_callbacks", None) and not response.is_rendered
    return issubclass(type(response), HttpResponse) and not has_callbacks


class UncachedHeaders(ResponseHeaders):  # type: ignore[misc]
    """A cache pickles the response, and must not show one visitor's limits to the next."""

    def __reduce__(self) -> tuple[Any, ...]:
        private = ("ratelimit", "ratelimit-policy")
        return ResponseHeaders, ({name: self[name] for name in self if name.lower() not in private},)


def finish(view: object, request: HttpRequest, response: Any, admission: Admission) -> Any:
    """Sets the headers, and frees the slot once the response needs no more work."""
    if not isinstance(response, HttpResponseBase):
        # Django ignores the result of `setup`, and Django Ninja could take a refusal for a user.
        if re.search(r"(?<!>)\.(setup|authenticate)$", name := getattr(view, "__qualname__", "")):
            raise TypeError(f"rate_limit must decorate a view, not {name}")
        # Django REST framework ignores the result of a hook such as `initial`, and so would ignore a refusal.
        if hasattr(request, "_request"):
            raise TypeError("rate_limit must decorate a method that returns a response, such as get")
        # Django Ninja builds the response later.
        admission.end()
        return response
    if is_reusable(response):
        response = copy_response(response, type(response))
    response.headers = UncachedHeaders(response.headers)
    for name, value in admission.headers.items():
        response[name] = f"{response[name]}, {value}" if response.has_header(name) else value
    if not admission.has_slot or (not response.streaming and getattr(response, "is_rendered", True)):
        admission.end()
        return response
    end_on_close(unwrap(request), admission)
    if not response.streaming:
        response.add_post_render_callback(lambda _: admission.end())
    elif response.is_async:
        response.streaming_content = stream(response.streaming_content, admission)
    else:
        response.streaming_content = Body(response.streaming_content, admission)
    return response


def end_on_close(request: Any, admission: Admission) -> None:
    """Django closes the request even if a template fails, or if a middleware replaces the response."""
    close_request = request.close

    def close() -> None:
        admission.end()
        close_request()

    request.close = close


async def stream(chunks: AsyncIterator[bytes], admission: Admission) -> AsyncIterator[bytes]:
    """Under ASGI, Django closes nothing after a stream has failed."""
    try:
        async for chunk in chunks:
            yield chunk
    finally:
        await sync_to_async(admission.end, thread_sensitive=False)()
