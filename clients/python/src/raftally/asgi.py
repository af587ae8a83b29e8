"""Rate limit middleware for any ASGI framework."""

import functools
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any

from typing_extensions import Unpack

from ._client import AsyncClient
from ._limiter import (
    REFUSAL_TYPE,
    FromRequest,
    Limiter,
    Options,
    Policies,
    Refuse,
    Subject,
    check_refuse,
    evaluate,
    format_refusal,
)

__all__ = ["RateLimitMiddleware"]

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
App = Callable[[Scope, Receive, Send], Awaitable[None]]

BODY_TYPES = ("http.response.body", "http.response.pathsend", "http.response.zerocopysend")


class RateLimitMiddleware:
    """Checks each HTTP request, and sets the `RateLimit` headers. The callbacks get the ASGI scope.

    `refuse(result, scope)` replaces the plain 429 with an ASGI application, such as a Starlette response.
    """

    def __init__(
        self,
        app: App,
        client: AsyncClient,
        *,
        policy: Policies | FromRequest[Scope, Policies],
        subject: FromRequest[Scope, Subject],
        refuse: Refuse[Scope, App] | None = None,
        **options: Unpack[Options[Scope]],
    ) -> None:
        if not callable(subject):
            raise TypeError("subject must be a function of the scope")
        self._app, self._subject, self._limiter = app, subject, Limiter(client, policy, **options)
        self._refuse = check_refuse(refuse)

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
            if decision.refusal and self._refuse:
                respond = await evaluate(functools.partial(self._refuse, decision.refusal), scope)
                if not callable(respond):
                    raise TypeError("refuse must return an ASGI application, such as a Starlette response")
                await respond(scope, receive, send_with_headers)
                return
            plain = [(b"content-type", REFUSAL_TYPE.encode())]
            await send_with_headers(
                {"type": "http.response.start", "status": decision.status, "headers": plain}
            )
            await send({"type": "http.response.body", "body": format_refusal(decision.status)})
