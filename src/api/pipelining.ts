/**
 * Runs the pipelined requests of a connection one at a time (RFC 9112, section 9.3.2).
 *
 * Node's server emits every request as soon as it has parsed it, and orders only the responses: a response gets the
 * socket when the previous one has been flushed. A request waits for that event here. So a client that does not read
 * has one response in memory, and no request runs after a response that closes the connection.
 */

import type { ServerResponse } from "node:http";
import type { Duplex } from "node:stream";

/**
 * The socket is not read while this many requests wait, although Node still parses the rest of its last read (64 KiB).
 * Below the limit reading continues, so that the server notices a disconnect.
 */
const WAITING_REQUESTS_MAX = 16;

/** Only connections that have pipelined a request have an entry. */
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
 * To be called for each request. Node pauses its parser if a request arrives while output is backed up, but TLS still
 * delivers the records that it has read, and the parser drops them (HPE_PAUSED). The queue's limit replaces that pause.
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
    // Node resumes the socket after each request that it parses, and whenever a handler reads a body.
    socket.on("resume", () => this.#pauseIfFull());
  }

  add(outgoing: ServerResponse, run: () => void): void {
    this.waiting += 1;
    this.#pauseIfFull();
    outgoing.once("socket", () => {
      this.waiting -= 1;
      if (this.waiting === WAITING_REQUESTS_MAX - 1) this.#socket.resume();
      // Node is still handing the socket over, and would finish a synchronous response twice.
      process.nextTick(run);
    });
  }

  #pauseIfFull(): void {
    if (this.waiting < WAITING_REQUESTS_MAX) return;
    // Node's server starts and stops reading on these events. A late "resume" can reach a stream that is paused
    // already, and `pause()` would then emit nothing.
    if (this.#socket.isPaused()) this.#socket.emit("pause");
    else this.#socket.pause();
  }
}
