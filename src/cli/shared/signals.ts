/** Handles the signals that stop a command: SIGINT, SIGTERM and SIGHUP. */

import { readFileSync } from "node:fs";
import { constants } from "node:os";
import type { Parsed } from "./command.ts";

/**
 * A signal that repeats within this time counts only once. Under npm, a single Ctrl-C arrives twice: once from the
 * terminal, and once forwarded by npm.
 */
const DUPLICATE_SIGNAL_MS = 400;

/** The environment variable that tells child processes to ignore SIGHUP, as their parent does. */
const HANGUP_VARIABLE = "RAFTALLY_HUP";

/**
 * Returns true if this process was started with SIGHUP ignored, as by nohup(1). Node.js resets all signal handlers at
 * startup (ResetSignalHandlers in its src/node.cc), so the answer is inferred from two clues. The shell stores the
 * command that it runs, such as nohup, in the variable `_` (bash, "Special Parameters"). And a process inherits ignored
 * signals from its parent (signal(7)), whose ignored signals are listed in /proc.
 */
function ignoresHangup(): boolean {
  if (process.env[HANGUP_VARIABLE] === "ignored" || /(?:^|\/)nohup$/.test(process.env["_"] ?? ""))
    return true;
  try {
    const status = readFileSync(`/proc/${process.ppid}/status`, "latin1");
    const ignored = BigInt(`0x${/^SigIgn:\s*([0-9a-f]+)$/m.exec(status)?.[1] ?? "0"}`);
    return (ignored & (1n << BigInt(constants.signals.SIGHUP - 1))) !== 0n;
  } catch {
    return false; // There is no /proc on this system.
  }
}

/** Node.js restores the default handling of SIGHUP at startup, even under nohup. */
export function keepHangupIgnored(): void {
  if (!ignoresHangup()) return;
  process.env[HANGUP_VARIABLE] = "ignored";
  process.on("SIGHUP", () => undefined);
}

/**
 * Calls `stop` with the signal's name on every SIGINT, SIGTERM and SIGHUP. SIGHUP is left out if the process ignores
 * it.
 * @returns a function that removes the listeners.
 */
export function onStopSignal(stop: (signal: string) => void): () => void {
  const isIgnored = process.env[HANGUP_VARIABLE] === "ignored";
  const names = ["SIGINT", "SIGTERM", ...(isIgnored ? [] : (["SIGHUP"] as const))] as const;
  const lastSeenMs = new Map<string, number>();
  const listener = (signal: string): void => {
    const now = performance.now();
    const since = now - (lastSeenMs.get(signal) ?? Number.NEGATIVE_INFINITY);
    if (since < DUPLICATE_SIGNAL_MS) return;
    lastSeenMs.set(signal, now);
    stop(signal);
  };
  for (const name of names) process.on(name, listener);
  return () => {
    for (const name of names) process.off(name, listener);
  };
}

/** `clean` runs after `work`, even if a signal or a closed output pipe ends the process early. */
export async function withCleanup<T>(clean: () => void, work: () => Promise<T>): Promise<T> {
  const removeListeners = onStopSignal((signal) => {
    removeListeners();
    clean();
    process.kill(process.pid, signal);
  });
  process.once("exit", clean);
  try {
    return await work();
  } finally {
    process.off("exit", clean);
    removeListeners();
    clean();
  }
}

/** Stops a command that would otherwise run forever, such as `watch`, on Ctrl-C or when its --timeout expires. */
export class StopCondition {
  readonly #controller = new AbortController();
  readonly #removeListeners: () => void;
  #timer: NodeJS.Timeout | undefined;
  #isConnected = false;
  #isTimedOut = false;

  /** Only the --timeout flag stops the command. RAFTALLY_TIMEOUT limits single requests. */
  constructor({ values, source }: Parsed<{ readonly timeout: number }>) {
    this.#removeListeners = onStopSignal(() => this.#controller.abort());
    if (source("timeout") !== "flag") return;
    this.#timer = setTimeout(() => {
      this.#isTimedOut = true;
      if (this.#isConnected) this.#controller.abort();
    }, values.timeout);
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  get isTimedOut(): boolean {
    return this.#isTimedOut;
  }

  /**
   * Call this on the first response from a node. Until then, --timeout does not abort `signal`, so that the client can
   * fail with its own, more specific error.
   */
  markConnected(): void {
    this.#isConnected = true;
    if (this.#isTimedOut) this.#controller.abort();
  }

  [Symbol.dispose](): void {
    this.#removeListeners();
    clearTimeout(this.#timer);
  }
}
