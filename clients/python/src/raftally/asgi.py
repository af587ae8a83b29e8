"""Rate limit middleware for any ASGI framework."""

from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any

from typing_extensions import Unpack

from ._client import AsyncClient
from ._limiter import REFUSAL_TYPE, FromRequest, Limiter, Options, Policies, Subject, format_refusal

__all__ = ["RateLimitMiddleware"]

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]

BODY_TYPES = ("http.response.body", "http.response.pathsend", "http.response.zerocopysend")


class RateLimitMiddleware:
    """Checks each HTTP request, and sets the `RateLimit` headers. The callbacks get the ASGI scope."""

    def __init__(
        self,
        app: Callable[[Scope, Receive, Send], Awaitable[None]],
        client: AsyncClient,
        *,
        policy: Policies | FromRequest[Scope, Policies],
        subject: FromRequest[Scope, Subject],
        **options: Unpack[Options[Scope]],
    ) -> None:
        if not callable(subject):
            raise TypeError("subject must be a function of the scope")
        self._app, self._subject, self._limiter = app, subject, Limiter(client, policy, **options)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            return await self._app(scope, receive, send)
        async with self._limiter.admit(scope, self._subject) as decision:
            headers = [(name.lower().encode(), value.encode()) for name, value in decision.headers.items()]

            async def send_with_headers(message: Message) -> None:
                if message["type"] == "http.response.start":
                    message = {**message, "headers": [*message.get("headers", ()), *headers]}
                await send(message)
                # The application may continue with background tasks.
                if message["type"] in BODY_TYPES and not message.get("more_body"):
                    decision.end()

            if decision.status is None:
                return await self._app(scope, receive, send_with_headers)
            plain = [(b"content-type", REFUSAL_TYPE.encode())]
            await send_with_headers(
                {"type": "http.response.start", "status": decision.status, "headers": plain}
            )
            await send({"type": "http.response.body", "body": format_refusal(decision.status)})
