"""Rate limit middleware for any WSGI framework, such as Django or Flask."""

import inspect
from collections.abc import Callable, Iterable
from http import HTTPStatus
from typing import Any

from typing_extensions import Unpack

from ._blocking_limiter import BlockingLimiter, Body, run_async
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

__all__ = ["RateLimitMiddleware"]

Environ = dict[str, Any]
StartResponse = Callable[..., Any]
App = Callable[[Environ, StartResponse], Iterable[bytes]]


class RateLimitMiddleware:
    """Checks each request, and sets the `RateLimit` headers. The callbacks get the WSGI environ.

    `refuse(result, environ)` replaces the plain 429 with a WSGI application, such as a Werkzeug response.
    """

    def __init__(
        self,
        app: App,
        client: Client | AsyncClient,
        *,
        policy: Policies | FromRequest[Environ, Policies],
        subject: FromRequest[Environ, Subject],
        refuse: Refuse[Environ, App] | None = None,
        **options: Unpack[Options[Environ]],
    ) -> None:
        self._app, self._limiter = app, BlockingLimiter(client, policy, subject, **options)
        self._refuse = check_refuse(refuse)

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        admission = self._limiter.admit(environ)

        def start_with_headers(status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Any:
            return start_response(status, [*headers, *admission.headers.items()], exc_info)

        if (result := admission.decision.refusal) and self._refuse:
            returned = self._refuse(result, environ)
            respond: App = run_async(returned) if inspect.isawaitable(returned) else returned
            if not callable(respond):
                raise TypeError("refuse must return a WSGI application, such as a Werkzeug response")
            return respond(environ, start_with_headers)
        if (status := admission.status) is not None:
            text = format_refusal(status)
            headers = [("Content-Type", REFUSAL_TYPE), ("Content-Length", str(len(text)))]
            start_with_headers(f"{status} {HTTPStatus(status).phrase}", headers)
            return [] if environ["REQUEST_METHOD"] == "HEAD" else [text]
        try:
            chunks = self._app(environ, start_with_headers)
            # A server uses sendfile only for a body that is not wrapped.
            return Body(chunks, admission) if admission.has_slot else chunks
        except BaseException:
            admission.end()
            raise
