"""A rate limit as a decorator for Flask views."""

import functools
from collections.abc import Callable
from typing import Any

from flask import Request, Response, abort, after_this_request, current_app, make_response, request
from typing_extensions import Unpack

from ._blocking_limiter import BlockingLimiter, Body
from ._client import AsyncClient, Client
from ._limiter import FromRequest, Options, Policies, Subject

__all__ = ["rate_limit"]


def rate_limit(
    client: Client | AsyncClient,
    *,
    policy: Policies | FromRequest[Request, Policies],
    subject: FromRequest[Request, Subject],
    **options: Unpack[Options[Request]],
) -> Callable[[Callable[..., Any]], Callable[..., Response]]:
    """Returns a decorator, which belongs below `@app.route`. A refusal goes to the app's error handlers."""
    limiter = BlockingLimiter(client, policy, subject, **options)

    def decorate(view: Callable[..., Any]) -> Callable[..., Response]:
        @functools.wraps(view)
        def limited(*args: Any, **kwargs: Any) -> Response:
            admission = limiter.admit(request)
            after_this_request(functools.partial(add_headers, admission.headers))
            if admission.status is not None:
                abort(admission.status)
            try:
                response = make_response(current_app.ensure_sync(view)(*args, **kwargs))
            except BaseException:
                admission.end()
                raise
            if admission.has_slot and response.is_streamed:
                # Werkzeug ignores `call_on_close` for the response of `send_file`.
                response.response = Body[Any](response.response, admission)
            else:
                admission.end()
            return response

        return limited

    return decorate


def add_headers(headers: dict[str, str], response: Response) -> Response:
    response.headers.extend(headers)
    return response
