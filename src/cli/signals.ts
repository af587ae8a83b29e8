/** Being asked to stop. */

import { readFileSync } from "node:fs";
import { constants } from "node:os";
import type { Parsed } from "./command.ts";

/** The same signal again within this time is the same wish: npm passes on a Ctrl-C that the terminal sent already. */
const DUPLICATE_SIGNAL_MS = 400;

/** Tells the processes that this one starts that they ignore SIGHUP too. */
const HANGUP_VARIABLE = "RAFTALLY_HUP";

/**
 * Whether this process was started with SIGHUP ignored, as by nohup(1). Node.js gives every signal its default action as
 * it starts (ResetSignalHandlers in its src/node.cc), so this looks for who had it ignored: the shell names the command
 * that it runs in `_` (bash, "Special Parameters"), and a parent that ignores a signal hands that down (signal(7)).
 */
function ignoresHangup(): boolean {
  if (process.env[HANGUP_VARIABLE] === "ignored" || /(?:^|\/)nohup$/.test(process.env["_"] ?? ""))
    return true;
  try {
    const status = readFileSync(`/proc/${process.ppid}/status`, "latin1");
    const ignored = BigInt(`0x${/^SigIgn:\s*([0-9a-f]+)$/m.exec(status)?.[1] ?? "0"}`);
    return (ignored & (1n << BigInt(constants.signals.SIGHUP - 1))) !== 0n;
  } catch {
    return false; // No /proc.
  }
}

/** Goes on ignoring SIGHUP if this process was started so. */
export function keepHangupIgnored(): void {
  if (!ignoresHangup()) return;
  process.env[HANGUP_VARIABLE] = "ignored";
  process.on("SIGHUP", () => undefined);
}

/**
 * Calls `stop` for every SIGINT, SIGTERM and SIGHUP, with its name; not for a SIGHUP that is ignored. Returns a function
 * that undoes it.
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

/**
 * Does `work`. What ends the process meanwhile, a signal or a reader that has seen enough, first has `clean` called, which removes
 * what would be left behind.
 */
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

/* When a command ends that would go on for ever: with Ctrl-C, or when its --timeout is over. */

export class StopCondition {
  readonly #controller = new AbortController();
  readonly #removeListeners: () => void;
  #timer: NodeJS.Timeout | undefined;
  #isConnected = false;
  #isTimedOut = false;

  /** Only a --timeout on the command line is meant for this very call; RAFTALLY_TIMEOUT is for each question in it. */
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

  /** True after the timeout. */
  get isTimedOut(): boolean {
    return this.#isTimedOut;
  }

  /** Call this with the first answer. Without one the client gives up by itself, and says why. */
  markConnected(): void {
    this.#isConnected = true;
    if (this.#isTimedOut) this.#controller.abort();
  }

  /** Call this at the end. */
  release(): void {
    this.#removeListeners();
    clearTimeout(this.#timer);
  }
}
