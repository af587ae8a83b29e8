/**
 * A non-blocking writer for the standard output and standard error of long-running commands. If the reader stalls, up
 * to 256 KiB are buffered, and then the oldest lines are dropped.
 *
 * `process.stdout.write` would buffer without limit when a pipe is full, and lose the buffer in `process.exit`.
 * SonicBoom, pino's own destination, blocks the event loop until there is room.
 */

import { constants, openSync, writeSync } from "node:fs";
import { isatty } from "node:tty";

const BUFFER_BYTES_MAX = 262_144;
/** The delay before a failed write is retried. It doubles with each failure. */
const RETRY_MS = { min: 5, max: 250 };
/** How long an exiting process waits for the reader of its output to take the buffered lines. */
const EXIT_FLUSH_MS = 500;

export class LogWriter {
  readonly #fd: number;
  readonly #gap: (lines: number) => string;
  /** The lines that are waiting to be written, oldest first. */
  #buffer: string[] = [];
  #bufferBytes = 0;
  /** The unwritten bytes of the current line. */
  #partial: Buffer | undefined;
  #timer: NodeJS.Timeout | undefined;
  #retryMs = RETRY_MS.min;
  #dropped = 0;
  /** The number of dropped lines that the output has not mentioned yet. */
  #unreported = 0;
  /** Whether the last write failed because the pipe has no reader. */
  isClosed = false;

  /** @param gap - returns the message that is written in place of the given number of dropped lines. */
  constructor(fd: 1 | 2, gap: (lines: number) => string) {
    this.#fd = openNonBlocking(fd);
    this.#gap = gap;
    process.on("exit", () => this.#flushAtExit());
  }

  /** The number of lines that were dropped since the process started. */
  get dropped(): number {
    return this.#dropped;
  }

  /** @param text - one or more whole lines. */
  write(text: string): void {
    this.#buffer.push(text);
    this.#bufferBytes += Buffer.byteLength(text);
    if (this.#timer === undefined) this.#flush();
    if (this.#bufferBytes > BUFFER_BYTES_MAX) this.#drop();
  }

  /** Drops the older half of the buffer at once, so that the amortised cost per line stays small. */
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

  /** Writes as much as possible without blocking. Returns true if the buffer is then empty. */
  #writeAll(): boolean {
    for (;;) {
      const bytes = this.#partial ?? this.#next();
      if (bytes === undefined) return true;
      this.#partial = bytes;
      let written: number;
      try {
        written = writeSync(this.#fd, bytes);
        this.isClosed = false;
      } catch (error) {
        this.isClosed = (error as NodeJS.ErrnoException).code === "EPIPE";
        // Retry later after any error. A full pipe (EAGAIN) or disk (ENOSPC) may have room by then, and retrying a
        // closed pipe (EPIPE) costs little.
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

  /** Flushes the buffer, blocking for up to `EXIT_FLUSH_MS`, because the last lines explain why the process exits. */
  #flushAtExit(): void {
    const sleeper = new Int32Array(new SharedArrayBuffer(4));
    const until = performance.now() + EXIT_FLUSH_MS;
    while (!this.#writeAll() && performance.now() < until) Atomics.wait(sleeper, 0, 0, RETRY_MS.min);
  }
}

/**
 * Returns a descriptor for `fd` whose writes do not block. Node.js makes a pipe or socket non-blocking when
 * `process.stdout` or `process.stderr` is first used (uv_pipe_open). Terminals stay blocking and can be paused with
 * Ctrl-S, so a terminal is reopened with O_NONBLOCK. Regular files have no non-blocking mode, but a write to a full
 * disk fails immediately.
 */
function openNonBlocking(fd: 1 | 2): number {
  void (fd === 1 ? process.stdout : process.stderr);
  if (!isatty(fd)) return fd;
  try {
    return openSync(`/proc/self/fd/${fd}`, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  } catch {
    // Keep the blocking descriptor if there is no /proc (as on macOS), or if the terminal belongs to another user.
    return fd;
  }
}
