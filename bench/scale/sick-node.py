"""A caller of sick-node.ts. Starts a check for each line of its input, and prints the line and whether the check succeeded."""

import asyncio
import logging
import sys
from concurrent.futures import ThreadPoolExecutor

kind, *nodes = sys.argv[1:]


def open_middleware():
    from raftally import AsyncClient
    from raftally.asgi import RateLimitMiddleware

    async def app(scope, receive, send):
        await send({"type": "http.response.start", "status": 200})

    logging.disable()
    middleware = RateLimitMiddleware(app, AsyncClient(nodes), policy="api", subject=lambda scope: "python")

    async def check():
        headers = {}

        async def send(message):
            headers.update(message.get("headers", ()))

        await middleware({"type": "http"}, None, send)
        # The middleware fails open, and then sets no header.
        return b"ratelimit" in headers

    return check


def open_sentinel():
    from redis.sentinel import Sentinel

    sentinel = Sentinel([("127.0.0.1", int(port)) for port in nodes], socket_timeout=4)
    client, threads = sentinel.master_for("raftally", socket_timeout=4), ThreadPoolExecutor(256)
    return lambda: asyncio.wrap_future(threads.submit(client.incr, "redis-py"))


async def main():
    check = open_middleware() if kind == "middleware" else open_sentinel()
    tasks = set()

    async def run(number):
        [result] = await asyncio.gather(check(), return_exceptions=True)
        print(number, "failed" if not result or isinstance(result, Exception) else "ok", flush=True)

    while line := await asyncio.to_thread(sys.stdin.readline):
        task = asyncio.create_task(run(line.strip()))
        tasks.add(task)
        task.add_done_callback(tasks.discard)


asyncio.run(main())
