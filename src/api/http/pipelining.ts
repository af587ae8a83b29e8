/**
 * Runs the pipelined requests of a connection one at a time (RFC 9112, section 9.3.2).
 *
 * Node's server emits every request as soon as it is parsed, and orders only the responses: a response gets its
 * `socket` event when the previous response has been flushed. This module delays each request until that event. As a
 * result, a client that does not read has only one response in memory, and no request runs after a response that closes
 * the connection.
 */

import type { ServerResponse } from "node:http";
import type { Duplex } from "node:stream";

/**
 * The socket is paused while this many requests are queued, although Node still parses the rest of the chunk that it
 * has read (64 KiB). Below this limit the socket is still read, so that the server notices a disconnect.
 */
const WAITING_REQUESTS_MAX = 16;

const pipelines: WeakMap<Duplex, Pipeline> = new WeakMap();

/** Whether an earlier response on the same connection is unfinished. `outgoing` must be unfinished itself. */
export function isQueued(outgoing: ServerResponse): boolean {
  return outgoing.socket === null;
}

/** Calls `run` when all responses before the queued `outgoing` are flushed, or never if the connection closes first. */
export function runInTurn(outgoing: ServerResponse, run: () => void): void {
  const { socket } = outgoing.req;
  const pipeline = pipelines.get(socket) ?? new Pipeline(socket);
  pipelines.set(socket, pipeline);
  pipeline.add(outgoing, run);
}

/**
 * Undoes the pause that Node applies to a socket when a request arrives while output is backed up. Call this function
 * for each request. During that pause a TLS socket would still deliver data that it has already read, and Node's HTTP
 * parser would drop the data (HPE_PAUSED). `WAITING_REQUESTS_MAX` provides the backpressure instead.
 */
export function keepParsing(socket: Duplex & { _paused?: boolean }): void {
  if (socket._paused !== true) return;
  socket._paused = false;
  socket.resume();
}

export function hasQueuedRequests(socket: Duplex): boolean {
  return (pipelines.get(socket)?.waiting ?? 0) > 0;
}

class Pipeline {
  readonly #socket: Duplex;
  waiting: number = 0;

  constructor(socket: Duplex) {
    this.#socket = socket;
    // Node resumes the socket after each request that it parses, and whenever a handler reads a body. Pause the socket
    // again if the queue is still full.
    socket.on("resume", () => this.#pauseIfFull());
  }

  add(outgoing: ServerResponse, run: () => void): void {
    this.waiting += 1;
    this.#pauseIfFull();
    outgoing.once("socket", () => {
      this.waiting -= 1;
      if (this.waiting === WAITING_REQUESTS_MAX - 1) this.#socket.resume();
      // Defer `run`, because Node is still assigning the socket to this response. A response that ended synchronously
      // would be finished twice.
      process.nextTick(run);
    });
  }

  #pauseIfFull(): void {
    if (this.waiting < WAITING_REQUESTS_MAX) return;
    // Node's server starts reading on the socket's "resume" event and stops on "pause". A late "resume" event can
    // restart reading although the socket counts as paused. `pause()` would then emit nothing, so "pause" is emitted by
    // hand.
    if (this.#socket.isPaused()) this.#socket.emit("pause");
    else this.#socket.pause();
  }
}
