/**
 * Standard output and standard error of commands that run until they are told to stop. A stalled reader never blocks
 * the process: up to 256 KiB wait in memory, then the oldest lines are dropped.
 *
 * `process.stdout.write` would buffer without bound when a pipe is full, and lose the buffer in `process.exit`. SonicBoom,
 * pino's own destination, sleeps on the event loop until there is room.
 */

import { constants, openSync, writeSync } from "node:fs";
import { isatty } from "node:tty";

/** Limit of the buffer, bytes. */
const BUFFER_BYTES_MAX = 262_144;
/** Pause before the next attempt to write, ms. It doubles with each failure. */
const RETRY_MS = { min: 5, max: 250 };
/** Maximum wait for the reader when the process exits, ms. */
const EXIT_FLUSH_MS = 500;

export class LogWriter {
  readonly #fd: number;
  readonly #gap: (lines: number) => string;
  /** Older lines first. */
  #buffer: string[] = [];
  #bufferBytes = 0;
  /** The rest of a line that is partly written, or a line that found no room. */
  #partial: Buffer | undefined;
  #timer: NodeJS.Timeout | undefined;
  #retryMs = RETRY_MS.min;
  #dropped = 0;
  /** Dropped lines that no gap has reported yet. */
  #unreported = 0;

  /**
   * @param fd 1 or 2.
   * @param gap makes the text that replaces this many dropped lines.
   */
  constructor(fd: 1 | 2, gap: (lines: number) => string) {
    this.#fd = openNonBlocking(fd);
    this.#gap = gap;
    process.on("exit", () => this.#flushAtExit());
  }

  /** Lines that were dropped since the process started. */
  get dropped(): number {
    return this.#dropped;
  }

  /** @param text one or more whole lines. */
  write(text: string): void {
    this.#buffer.push(text);
    this.#bufferBytes += Buffer.byteLength(text);
    if (this.#timer === undefined) this.#flush();
    if (this.#bufferBytes > BUFFER_BYTES_MAX) this.#drop();
  }

  /** Drops the older half at once, so that the cost for each line stays small. */
  #drop(): void {
    const dropped = this.#buffer.splice(0, Math.ceil(this.#buffer.length / 2));
    for (const text of dropped) this.#bufferBytes -= Buffer.byteLength(text);
    this.#dropped += dropped.length;
    this.#unreported += dropped.length;
  }

  #flush(): void {
    this.#timer = undefined;
    if (this.#writeAll()) return;
    this.#timer = setTimeout(() => this.#flush(), this.#retryMs).unref();
    this.#retryMs = Math.min(this.#retryMs * 2, RETRY_MS.max);
  }

  /** Writes as much as there is room for. @returns true if nothing is left. */
  #writeAll(): boolean {
    for (;;) {
      const bytes = this.#partial ?? this.#next();
      if (bytes === undefined) return true;
      this.#partial = bytes;
      let written: number;
      try {
        written = writeSync(this.#fd, bytes);
      } catch {
        // A full pipe (EAGAIN) or disk (ENOSPC) may have room later. A closed pipe (EPIPE) is retried too: it costs little.
        return false;
      }
      this.#partial = written < bytes.length ? bytes.subarray(written) : undefined;
      this.#retryMs = RETRY_MS.min;
    }
  }

  #next(): Buffer | undefined {
    if (this.#unreported > 0) {
      const text = this.#gap(this.#unreported);
      this.#unreported = 0;
      return Buffer.from(text);
    }
    const text = this.#buffer.shift();
    if (text === undefined) return undefined;
    const bytes = Buffer.from(text);
    this.#bufferBytes -= bytes.length;
    return bytes;
  }

  /** The last lines say why the process ended. */
  #flushAtExit(): void {
    const sleeper = new Int32Array(new SharedArrayBuffer(4));
    const until = performance.now() + EXIT_FLUSH_MS;
    while (!this.#writeAll() && performance.now() < until) Atomics.wait(sleeper, 0, 0, RETRY_MS.min);
  }
}

/**
 * A descriptor whose writes never block. Node.js makes pipes and sockets non-blocking when it opens its stream for them
 * (uv_pipe_open). It leaves terminals blocking, and Ctrl-S stops those, so they are opened again. Files have no
 * non-blocking mode; a full disk refuses a write immediately.
 */
function openNonBlocking(fd: 1 | 2): number {
  void (fd === 1 ? process.stdout : process.stderr);
  if (!isatty(fd)) return fd;
  try {
    return openSync(`/proc/self/fd/${fd}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch {
    // No /proc, as on macOS, or a terminal of another user.
    return fd;
  }
}
