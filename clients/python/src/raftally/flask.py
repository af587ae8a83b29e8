"""A rate limit as a decorator for Flask views."""

import copy
import functools
import inspect
import itertools
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from flask import Request, Response, abort, after_this_request, current_app, make_response, request
from typing_extensions import Unpack

from ._blocking_limiter import Admission, BlockingLimiter, Body
from ._client import AsyncClient, Client
from ._limiter import FromRequest, Options, Policies, Subject

__all__ = ["rate_limit"]


def rate_limit(
    client: Client | AsyncClient,
    *,
    policy: Policies | FromRequest[Request, Policies],
    subject: FromRequest[Request, Subject],
    **options: Unpack[Options[Request]],
) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    """Returns a decorator, which belongs below `@app.route` or `@app.before_request`.

    A refusal goes to the app's error handlers.
    """
    limiter = BlockingLimiter(client, policy, subject, **options)

    def decorate(view: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(view)
        def limited(*args: Any, **kwargs: Any) -> Any:
            # The hooks and the request's view share one check. Other functions count at every call.
            checked: list[object] = vars(request).setdefault("_raftally_checked", [])
            hooks = itertools.chain(*current_app.before_request_funcs.values())
            is_covered = unwrap(view) in map(unwrap, [*hooks, *find_views()])
            admission = limiter.admit(request, checked=checked if is_covered else [])
            after_this_request(functools.partial(add_headers, admission.headers))
            if admission.status is not None:
                abort(admission.status)
            if is_covered:
                checked.append(admission.key)
            try:
                result = current_app.ensure_sync(view)(*args, **kwargs)
                # A hook returns None, and an outer decorator may serialize an object.
                with suppress(TypeError):
                    return end_with(admission, make_response(result))
            except BaseException:
                admission.end()
                raise
            if admission.has_slot:
                end_with_request(admission)
            return result

        return limited

    return decorate


def find_views() -> list[Any]:
    """Returns the request's view, and its methods if the view is a class."""
    view = current_app.view_functions.get(request.endpoint or "")
    # Flask serves HEAD with `get`.
    names = ["dispatch_request", request.method.lower(), *(["get"] if request.method == "HEAD" else [])]
    return [view, *(getattr(getattr(view, "view_class", None), name, None) for name in names)]


def unwrap(handler: Any) -> object:
    """Returns the function below all decorators. Flask-RESTful decorates a bound method for each request."""
    function = inspect.unwrap(handler)
    return getattr(function, "__func__", function)


def copy_response(original: Response) -> Response:
    """A view or an error handler may return one object to every visitor, which must not collect sessions."""
    response = copy.copy(original)
    response.headers, response._on_close = original.headers.copy(), list(original._on_close)
    if isinstance(original.response, list):
        response.response = original.response.copy()
    # This cached property writes to the original.
    vars(response).pop("stream", None)
    return response


def add_headers(headers: dict[str, str], response: Response) -> Response:
    response = copy_response(response)
    for name, value in headers.items():
        response.headers.add(name, value)
    return response


def end_with(admission: Admission, response: Response) -> Response:
    if admission.has_slot and response.is_streamed:
        response = copy_response(response)
        # Werkzeug ignores `call_on_close` for the response of `send_file`.
        response.response = Body[Any](response.response, admission)
    else:
        admission.end()
    return response


def end_with_request(admission: Admission) -> None:
    """Flask closes the request before it sends a stream, and even if an exception prevents a response."""
    close_request, has_response = request.close, False

    @after_this_request
    def watch(response: Response) -> Response:
        nonlocal has_response
        has_response = True
        return end_with(admission, response)

    def close() -> None:
        if not has_response:
            admission.end()
        close_request()

    request.close = close  # type: ignore[method-assign]
