/** Notices that a client has given up a request that waits or runs for long. */

import type { Query } from "../../store/index.ts";

export interface ClientSocket {
  readonly destroyed: boolean;
  readonly readableEnded: boolean;
}

const POLL_MS = 100;
/**
 * TCP does not tell a close from a half-close. A client that still reads, such as `nc -N`, half-closes right after its
 * request, so only a close after this many polls counts as giving up.
 */
const HALF_CLOSE_POLLS = 3;

/** Calls `onGone` at most once, and never synchronously. Returns a function that stops watching. */
export function watchDisconnect(socket: ClientSocket, onGone: () => void): () => void {
  let polls = 0;
  let isHalfClosed = false;
  const timer = setInterval(() => {
    if (++polls <= HALF_CLOSE_POLLS) isHalfClosed = socket.readableEnded;
    if (!socket.destroyed && (isHalfClosed || !socket.readableEnded)) return;
    clearInterval(timer);
    onGone();
  }, POLL_MS);
  return () => clearInterval(timer);
}

const LONG_SCANS: ReadonlySet<Query["kind"]> = new Set(["scan", "sum", "top", "scanHolds"]);

/** Calls `read` with the query. A scan is cancelled if the client disconnects. */
export function readWhileConnected<T>(
  socket: ClientSocket | undefined,
  query: Query,
  read: (query: Query) => Promise<T>,
): Promise<T> {
  const mayBeLong = query.kind === "select" ? query.globs.length > 0 : LONG_SCANS.has(query.kind);
  if (socket === undefined || !mayBeLong) return read(query);
  const cancellable = { ...query, cancelled: new Int32Array(new SharedArrayBuffer(4)) };
  return read(cancellable).finally(watchDisconnect(socket, () => Atomics.store(cancellable.cancelled, 0, 1)));
}
