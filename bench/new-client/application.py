"""The Python counterpart of application.ts. A load whose name starts with "warm" is measured in its second run."""

import asyncio
import json
import logging
import sys
import time

from raftally import AsyncClient
from raftally.asgi import RateLimitMiddleware

SUBJECTS = 1_000

settings = json.loads(sys.argv[1])
result = {"connections": 0, "calls": 0, "slow": 0, "slowestMs": 0}


def count_connection(event, _):
    if event == "socket.connect":
        result["connections"] += 1


async def app(scope, receive, send):
    await send({"type": "http.response.start", "status": 200})


async def main():
    client = AsyncClient(settings["urls"])
    middleware = RateLimitMiddleware(app, client, policy="api", subject=lambda scope: scope["subject"])

    async def request(subject):
        headers = {}

        async def send(message):
            headers.update(message.get("headers", ()))

        await middleware({"type": "http", "subject": subject}, None, send)
        # The middleware fails open, and then sets no header.
        return b"ratelimit" in headers

    async def call(subject, due):
        sent = request(subject) if "middleware" in settings["load"] else client.limit("api", subject)
        [outcome] = await asyncio.gather(sent, return_exceptions=True)
        took_ms = (time.monotonic() - due) * 1_000
        result["calls"] += 1
        result["slow"] += outcome is False or isinstance(outcome, Exception) or took_ms > settings["slowMs"]
        result["slowestMs"] = max(result["slowestMs"], took_ms)

    for _ in range(2 if settings["load"].startswith("warm") else 1):
        result.update(dict.fromkeys(result, 0))
        began, calls = time.monotonic(), []
        for number in range(settings["rate"] * settings["durationMs"] // 1_000):
            due = began + number / settings["rate"]
            if due > time.monotonic():
                await asyncio.sleep(due - time.monotonic())
            calls.append(asyncio.create_task(call(f"customer-{number % SUBJECTS}", due)))
        await asyncio.gather(*calls)
    print(json.dumps(result))


logging.disable()
sys.addaudithook(count_connection)
asyncio.run(main())
