"""A rate limit as a FastAPI dependency, and responses for the errors of the client."""

import logging
from collections.abc import AsyncIterator
from typing import Annotated, Any

from fastapi import (
    BackgroundTasks,
    Depends,
    HTTPException,
    Request,
    Response,
    WebSocketException,
    params,
    status,
)
from fastapi.requests import HTTPConnection
from fastapi.responses import JSONResponse
from starlette.background import BackgroundTask
from typing_extensions import Unpack

from ._client import AsyncClient
from ._errors import LimitExceeded, OutcomeUnknown, Unavailable
from ._limiter import FromRequest, Limiter, Options, Policies, Subject, evaluate
from ._response_background import release_first
from ._webhooks import InvalidWebhook

__all__ = ["EXCEPTION_HANDLERS", "rate_limit"]

log = logging.getLogger("raftally")


def rate_limit(
    client: AsyncClient,
    *,
    policy: Policies | FromRequest[Request, Policies],
    subject: params.Depends | FromRequest[Request, Subject],
    **options: Unpack[Options[Request]],
) -> Any:
    """Returns an item for `dependencies=[…]`.

    `subject` and `labels` are functions of the request, or `Depends(…)`.
    On a WebSocket route, the connection is checked once, and the callbacks get the `WebSocket`.
    """
    if not (isinstance(subject, params.Depends) or callable(subject)):
        raise TypeError("subject must be a function of the request, or Depends(…)")
    labels = options.pop("labels") if isinstance(options.get("labels"), params.Depends) else None
    limiter: Limiter[Any] = Limiter(client, policy, **options)

    async def find_subject(request: HTTPConnection) -> Any:
        return await evaluate(subject, request)

    # Python 3.14 evaluates annotations lazily, so a name in one must not be assigned again.
    subject_source = subject if isinstance(subject, params.Depends) else Depends(find_subject)

    async def add_labels(
        who: Annotated[Any, subject_source], named: Annotated[Any, labels]
    ) -> tuple[Any, Any]:
        return who, named

    # Each further dependency costs CPU time, so a limit without labels gets none.
    source = subject_source if labels is None else Depends(add_labels)

    async def check(
        request: HTTPConnection, response: Response, tasks: BackgroundTasks, found: Annotated[Any, source]
    ) -> AsyncIterator[None]:
        who, named = (found, None) if labels is None else found
        async with limiter.admit(request, lambda _: who, named) as decision:
            if decision.status is not None:
                extensions = request.scope.get("extensions") or {}
                if request.scope["type"] == "websocket" and "websocket.http.response" not in extensions:
                    raise WebSocketException(status.WS_1013_TRY_AGAIN_LATER)
                # Requests can share a decision, and an exception handler may change the headers.
                raise HTTPException(decision.status, headers=dict(decision.headers))
            for name, value in decision.headers.items():
                response.headers.append(name, value)
            release = None if decision.free_slot is None else BackgroundTask(limiter.end, decision)
            if release is not None:
                # FastAPI ends a dependency only after the background tasks.
                tasks.tasks.insert(0, release)
            with release_first(request.scope, release):
                yield

    return Depends(check)


async def refuse(_: Request, error: LimitExceeded) -> Response:
    budget = {} if error.budget is None else {"budget": error.budget}
    return JSONResponse({"detail": "Too Many Requests", "policy": error.policy, **budget}, 429, error.headers)


async def report_outage(_: Request, error: Exception) -> Response:
    log.error("a call failed: %s", error)
    return JSONResponse({"detail": "Service Unavailable"}, 503, {"Retry-After": "1"})


async def reject_webhook(_: Request, error: InvalidWebhook) -> Response:
    return JSONResponse({"detail": str(error)}, 400)


EXCEPTION_HANDLERS: dict[Any, Any] = {
    InvalidWebhook: reject_webhook,
    LimitExceeded: refuse,
    Unavailable: report_outage,
    OutcomeUnknown: report_outage,
}
"""Pass these to `FastAPI(exception_handlers=…)`."""
