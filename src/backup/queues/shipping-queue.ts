/** Passes files to `--then` or `--then-log`, one at a time, and retries until the command has accepted each. */

import { CommandFailure, systemReason } from "../../base/index.ts";
import type { CommandOutput } from "../output.ts";
import { pause } from "../pause.ts";
import { type PostCommand, runPostCommand } from "./post-command.ts";

const RETRY_MS = { min: 1_000, max: 60_000 } as const;
const FILES_AT_STOP_MAX = 2;

/** The files that a command has yet to accept. A backlog is stored in the schedule's directory, so it outlasts a restart. */
export interface Backlog<File> {
  /** In the order in which they are sent. */
  listUnsent(): readonly File[] | Promise<readonly File[]>;
  /** Runs `command`, and records its success. The command may move the file away. */
  send(file: File, command: () => Promise<void>): Promise<void>;
}

interface QueueOptions extends PostCommand {
  readonly output: CommandOutput;
  readonly stop: AbortSignal;
}

export class ShippingQueue<File extends { readonly path: string }> {
  readonly #backlog: Backlog<File>;
  readonly #options: QueueOptions;
  #hasWork = false;
  #running: Promise<void> | undefined;

  constructor(backlog: Backlog<File>, options: QueueOptions) {
    this.#backlog = backlog;
    this.#options = options;
  }

  /** Call this at the start, and after each new file. */
  wake(): void {
    this.#hasWork = true;
    this.#running ??= this.#sendWithRetries();
  }

  /** Resolves when all files are sent, or at the first failure after the stop signal. */
  async drain(): Promise<void> {
    await this.#running;
  }

  async #sendWithRetries(): Promise<void> {
    const { option, output, stop } = this.#options;
    let retryMs: number = RETRY_MS.min;
    while (this.#hasWork) {
      this.#hasWork = false;
      try {
        await this.#sendAll();
        retryMs = RETRY_MS.min;
      } catch (error) {
        const isCommand = error instanceof CommandFailure;
        const what = isCommand ? error.message : `The files cannot be passed to ${option}.`;
        const why = isCommand ? error.explanation.why : systemReason(error);
        output.warn(`${what} It will be retried (${why}).`);
        if (stop.aborted) break;
        this.#hasWork = true;
        await pause(retryMs, stop);
        retryMs = Math.min(2 * retryMs, RETRY_MS.max);
      }
    }
    this.#running = undefined;
  }

  async #sendAll(): Promise<void> {
    const { output, stop } = this.#options;
    const unsent = await this.#backlog.listUnsent();
    for (const [at, file] of unsent.entries()) {
      // A long backlog waits for the next start.
      if (stop.aborted && unsent.length - at > FILES_AT_STOP_MAX) return;
      await this.#backlog.send(file, () => runPostCommand(file.path, this.#options, output, stop));
      // A new backup goes before the rest of this list.
      if (this.#hasWork) return;
    }
  }
}
