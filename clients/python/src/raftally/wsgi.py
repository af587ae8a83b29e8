"""Rate limit middleware for any WSGI framework, such as Django or Flask."""

from collections.abc import Callable, Iterable
from http import HTTPStatus
from typing import Any

from typing_extensions import Unpack

from ._blocking_limiter import BlockingLimiter, Body
from ._client import AsyncClient, Client
from ._limiter import REFUSAL_TYPE, FromRequest, Options, Policies, Subject, format_refusal

__all__ = ["RateLimitMiddleware"]

Environ = dict[str, Any]
StartResponse = Callable[..., Any]


class RateLimitMiddleware:
    """Checks each request, and sets the `RateLimit` headers. The callbacks get the WSGI environ."""

    def __init__(
        self,
        app: Callable[[Environ, StartResponse], Iterable[bytes]],
        client: Client | AsyncClient,
        *,
        policy: Policies | FromRequest[Environ, Policies],
        subject: FromRequest[Environ, Subject],
        **options: Unpack[Options[Environ]],
    ) -> None:
        self._app, self._limiter = app, BlockingLimiter(client, policy, subject, **options)

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        admission = self._limiter.admit(environ)

        def start_with_headers(status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Any:
            return start_response(status, [*headers, *admission.headers.items()], exc_info)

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
