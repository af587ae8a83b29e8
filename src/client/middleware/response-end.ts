/** Detects that a response has ended or its visitor has disconnected. `end` may be called more than once. */

import { copyResponse } from "./response-copy.ts";

/** Another middleware may drop a response without canceling its body, which would then never end. */
const UNREAD_MS_MAX = 20_000;
/** The status that nginx logs for a visitor who has disconnected. */
const CLIENT_CLOSED = 499;

interface NodeStream {
  readonly destroyed?: boolean;
  readonly socket?: unknown;
  once(event: "close", listener: () => void): unknown;
  off(event: "close", listener: () => void): unknown;
}

/** Returns false if the visitor has disconnected already. */
export function watchNodeResponse(nodeSocket: object, nodeResponse: object, end: () => void): boolean {
  const socket = nodeSocket as NodeStream;
  const response = nodeResponse as NodeStream;
  if (socket.destroyed || response.destroyed) {
    end();
    return false;
  }
  response.once("close", end);
  // A pipelined response has no socket until its turn, and does not notice a disconnect before then.
  if (response.socket === null) {
    socket.once("close", end);
    response.once("close", () => socket.off("close", end));
  }
  return true;
}

/** Does not call `respond` if the visitor has disconnected already. */
export async function watchFetchResponse(
  { signal, method }: Request,
  respond: () => Response | Promise<Response>,
  end: () => void,
): Promise<Response> {
  let streamed: Response | undefined;
  try {
    if (signal.aborted) return new Response(null, { status: CLIENT_CLOSED });
    signal.addEventListener("abort", end);
    const response = await respond();
    // Bun's handlers return nothing after a WebSocket upgrade.
    if (response?.body && method !== "HEAD") streamed = copyResponse(response, watchBody(response.body, end));
    return streamed ?? response;
  } finally {
    if (streamed === undefined) end();
  }
}

function watchBody(body: ReadableStream<Uint8Array>, end: () => void): ReadableStream<Uint8Array> {
  const reader = body.getReader();
  const unread = setTimeout(end, UNREAD_MS_MAX);
  void reader.closed.then(end, end).then(() => clearTimeout(unread));
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        clearTimeout(unread);
        const chunk = await reader.read();
        if (chunk.done) controller.close();
        else controller.enqueue(chunk.value);
      },
      cancel: (reason) => reader.cancel(reason),
    },
    { highWaterMark: 0 },
  );
}

interface WorkerContext {
  readonly executionCtx?: WorkerContext;
  waitUntil?(work: Promise<unknown>): void;
}

/** Keeps a Cloudflare Worker running for `work`. The last of a handler's arguments is its context, or that of Hono. */
export function outliveRequest(args: readonly unknown[], work: Promise<unknown>): void {
  const context = args.at(-1) as WorkerContext | undefined;
  try {
    (context?.executionCtx ?? context)?.waitUntil?.(work);
  } catch {
    // Hono's getter throws if the application was called without a context.
  }
}
