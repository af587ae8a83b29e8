/** `--then-log`: passes the finished log files to a command, in order and never past a failure, so that the copy has no hole. */

import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { listLogNames, parseLogName } from "../../node/index.ts";
import { CommandFailure, systemReason, type Terminal } from "../shared/index.ts";
import { pause } from "./pause.ts";
import { runPostCommand } from "./post-command.ts";

/** This file has the name of the last log file that the command has accepted. */
const SHIPPED_FILE = "shipped";
const RETRY_MS = { min: 1_000, max: 60_000 } as const;
const FILES_AT_STOP_MAX = 2;

interface ShipperOptions {
  readonly folder: string;
  readonly command: string;
  readonly terminal: Terminal;
  readonly stop: AbortSignal;
}

export class LogShipper {
  readonly #options: ShipperOptions;
  #lastCreatedAt: number;
  #shippedUntil: number;
  #hasWork = true;
  #running: Promise<void> | undefined;

  constructor(options: ShipperOptions) {
    this.#options = options;
    const marker = join(options.folder, SHIPPED_FILE);
    const last = existsSync(marker) ? parseLogName(readFileSync(marker, "utf8").trim()) : undefined;
    const names = listLogNames(options.folder);
    // If the log files were removed, a new one may get an earlier name than the marker.
    this.#lastCreatedAt = Math.min(last?.createdAt ?? 0, names.at(-1)?.createdAt ?? 0);
    this.#shippedUntil = last?.end?.time || (names[0]?.createdAt ?? Date.now());
  }

  /** The cluster time up to which the command has accepted the log. Before the first file, this is when the log begins. */
  get shippedUntil(): number {
    return this.#shippedUntil;
  }

  /** Resolves when all finished files are shipped, or at the first failure after the stop signal. */
  ship(): Promise<void> {
    this.#hasWork = true;
    this.#running ??= this.#shipWithRetries().finally(() => {
      this.#running = undefined;
    });
    return this.#running;
  }

  async #shipWithRetries(): Promise<void> {
    const { terminal, stop } = this.#options;
    let retryMs: number = RETRY_MS.min;
    while (this.#hasWork) {
      this.#hasWork = false;
      try {
        await this.#shipAll();
      } catch (error) {
        const isCommand = error instanceof CommandFailure;
        const why = isCommand ? error.explanation.why : systemReason(error);
        terminal.error(
          `${isCommand ? error.message : "The log cannot be shipped."} It will be retried (${why}).`,
        );
        if (stop.aborted) return;
        this.#hasWork = true;
        await pause(retryMs, stop);
        retryMs = Math.min(2 * retryMs, RETRY_MS.max);
      }
    }
  }

  async #shipAll(): Promise<void> {
    const { folder, command, terminal, stop } = this.#options;
    const waiting = listLogNames(folder).filter(({ createdAt }) => createdAt > this.#lastCreatedAt);
    for (const [at, { path, createdAt, end }] of waiting.entries()) {
      // A long backlog waits for the next start.
      if (end === undefined || (stop.aborted && waiting.length - at > FILES_AT_STOP_MAX)) return;
      await runPostCommand(path, { option: "--then-log", command }, terminal, stop);
      this.#lastCreatedAt = createdAt;
      this.#shippedUntil = end.time || this.#shippedUntil;
      const marker = join(folder, SHIPPED_FILE);
      writeFileSync(`${marker}.tmp`, `${basename(path)}\n`);
      renameSync(`${marker}.tmp`, marker);
    }
  }
}
