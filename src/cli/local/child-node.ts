/** One node of a local cluster: a `serve` process, its log, and what to do when it dies. */

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync, renameSync, statSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { NODE_FLAGS } from "../../base/index.ts";
import { readReport } from "../serve/index.ts";
import { EXIT, StartRefusal, systemReason } from "../shared/index.ts";

interface ChildOptions {
  readonly id: string;
  readonly args: readonly string[];
  /** Extra arguments, passed only until the node has responded for the first time. */
  readonly firstArgs?: readonly string[];
  /** The cluster's secret. It is passed in the environment, so that it does not show in the process list. */
  readonly secret: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly logPath: string;
  readonly print: (line: string) => void;
  readonly onChange?: () => void;
}

/** `gone` means that the node refuses to start or was retired, and will not be restarted. */
export type ChildState = "starting" | "running" | "paused" | "stopped" | "gone";

type Started =
  | { readonly kind: "listening" }
  | { readonly kind: "failed"; readonly id: string; readonly why: string; readonly exitCode: number };

export type Failed = Extract<Started, { kind: "failed" }>;

export type Restarted =
  /**
   * The node responds again. `stopMs` is the time from the restart request until the old process exited. `startMs` is
   * the time from that exit until the new process responded.
   */
  | { readonly kind: "listening"; readonly stopMs: number; readonly startMs: number; readonly stop: Death }
  | { readonly kind: "failed"; readonly sentence: string };

const PROGRAM: string = fileURLToPath(new URL("../../../bin/raftally.js", import.meta.url));
/** A log file larger than this is rotated when its node starts. */
const LOG_BYTES_MAX = 16_777_216;
/** During a restart, the time from SIGTERM to SIGKILL. It is longer than the node's own --stop-timeout. */
const RESTART_KILL_AFTER_MS = 10_000;
const RESTART_MS_MIN = 250;
const RESTART_MS_MAX = 1_000;
/** Any other signal is assumed to come from another process. */
const CRASHES: ReadonlySet<string> = new Set(["SIGABRT", "SIGBUS", "SIGFPE", "SIGILL", "SIGSEGV", "SIGTRAP"]);
/** If a node's process has run for this long before it exits, the count of consecutive exits starts over. */
const HEALTHY_MS = 10_000;
/** `raftally cluster` stops restarting a node that exits this many times without ever having responded. */
const FIRST_DEATHS_MAX = 4;

/** How a process exited. With neither a code nor a signal, it could not be spawned at all. */
interface Death {
  readonly code?: number | undefined;
  readonly signal?: string | undefined;
}

/** Returns true if the node failed by itself, and was not killed or stopped from outside. */
export function failedByItself({ code, signal }: Death): boolean {
  return signal === undefined ? code !== 0 : CRASHES.has(signal);
}

/**
 * How long to wait before restarting a node, ms. Only a node that failed by itself is likely to fail again. A node that
 * was killed from outside is healthy, and its cluster needs it back soon.
 * @param failures - the number of consecutive failures, including this one.
 */
export function restartPause(death: Death, failures: number): number {
  if (!failedByItself(death)) return RESTART_MS_MIN;
  return Math.min(RESTART_MS_MIN * 2 ** Math.max(0, failures - 1), RESTART_MS_MAX);
}

interface PendingRestart {
  readonly requestedAt: number;
  /** How and when the old process exited; undefined while it is still running. */
  stop: { readonly at: number; readonly death: Death } | undefined;
  readonly settle: (restarted: Restarted) => void;
}

export class ChildNode {
  readonly id: string;
  /** Resolves when the node responds for the first time, or when it is clear that it never will. */
  readonly started: Promise<Started>;
  /** Resolves when the node cannot start or refuses to restart, so that it will not come back by itself. */
  readonly givenUp: Promise<void>;
  readonly #options: ChildOptions;
  readonly #started: PromiseWithResolvers<Started> = Promise.withResolvers();
  readonly #givenUp: PromiseWithResolvers<void> = Promise.withResolvers();
  #process: ChildProcess | undefined;
  #restart: NodeJS.Timeout | undefined;
  #stopping = false;
  #listened = false;
  #gaveUp = false;
  /** The number of consecutive exits. It starts over after a process has run for `HEALTHY_MS`. */
  #deaths = 0;
  /** How many of the exits in `#deaths` were crashes or errors of the node itself, rather than kills from outside. */
  #failures = 0;
  #bornAt = 0;
  #startMs: number | undefined;
  #lastSentence: string | undefined;
  #pendingRestart: PendingRestart | undefined;
  #hasResponded = false;
  /** Set while the node is paused: a helper process that resumes the node if `raftally cluster` dies. */
  #paused: PauseGuard | undefined;
  /** Set by `killFor`: how long the node stays down after its process exits, in ms. */
  #holdMs: number | undefined;
  /** While the node waits for a restart, the `performance.now()` timestamp at which the restart is due. */
  #backAt: number | undefined;

  constructor(options: ChildOptions) {
    this.#options = options;
    this.id = options.id;
    this.started = this.#started.promise;
    this.givenUp = this.#givenUp.promise;
  }

  #giveUp(): void {
    this.#gaveUp = true;
    this.#givenUp.resolve();
    this.#changed();
  }

  /** Whether the node refuses to start, for example because it was removed from its cluster. */
  get hasGivenUp(): boolean {
    return this.#gaveUp;
  }

  get state(): ChildState {
    if (this.#gaveUp) return "gone";
    if (this.#process === undefined) return "stopped";
    if (this.#paused !== undefined) return "paused";
    return this.#hasResponded ? "running" : "starting";
  }

  /** The time from the node's latest start until it responded, ms; undefined if it has never responded. */
  get startMs(): number | undefined {
    return this.#startMs;
  }

  /** The time until the node is restarted, ms; undefined unless it is waiting for a restart. */
  get backInMs(): number | undefined {
    return this.#backAt === undefined ? undefined : Math.max(0, Math.round(this.#backAt - performance.now()));
  }

  /** The reason that the node printed when it last exited. */
  get lastSentence(): string | undefined {
    return this.#lastSentence;
  }

  /** The process id; undefined while the node is down. */
  get pid(): number | undefined {
    return this.#process?.pid;
  }

  /** @throws {StartRefusal} if the node's log file cannot be written. */
  start(): void {
    const { args, firstArgs = [], secret, env, logPath } = this.#options;
    const log = openLog(logPath);
    this.#bornAt = performance.now();
    this.#backAt = undefined;
    this.#hasResponded = false;
    this.#lastSentence = undefined;
    const child = spawn(
      process.execPath,
      [...NODE_FLAGS, PROGRAM, "serve", ...args, ...(this.#listened ? [] : firstArgs)],
      {
        stdio: ["ignore", log, log, "ipc"],
        env: { ...withoutOurs(process.env), ...env, RAFTALLY_SECRET: secret },
      },
    );
    closeSync(log);
    this.#process = child;
    child.on("message", (message) => this.#readOutput(message));
    // A failed spawn emits "error" instead of "exit", and would throw without this listener.
    child.on("error", (error) => {
      if (child.pid === undefined) this.#died({}, systemReason(error));
    });
    child.once("exit", (code, signal) => {
      this.#died({ code: code ?? undefined, signal: signal ?? undefined }, signal ?? `exit code ${code}`);
    });
    this.#changed();
  }

  /** Starts the node now if it is waiting for a restart. Returns whether it was down. */
  startNow(): boolean {
    if (this.#process !== undefined || this.#stopping || this.#gaveUp) return false;
    clearTimeout(this.#restart);
    this.#startAgain();
    return true;
  }

  /** Pauses the node with SIGSTOP. Returns whether it was running. */
  pause(): boolean {
    const pid = this.#process?.pid;
    if (pid === undefined || this.#paused !== undefined || this.#stopping) return false;
    this.#paused = guardPaused(pid);
    this.#process?.kill("SIGSTOP");
    this.#changed();
    return true;
  }

  /** Resumes the node. Returns whether the launcher had paused it. */
  resume(): boolean {
    if (this.#paused === undefined) return false;
    this.#process?.kill("SIGCONT");
    this.#unguard();
    this.#changed();
    return true;
  }

  /** Resolves with true once the process has exited, or with false if the node was not running. */
  async killFor(holdMs: number): Promise<boolean> {
    const child = this.#process;
    if (child === undefined || this.#stopping) return false;
    this.#holdMs = holdMs;
    const gone = new Promise<void>((resolve) => child.once("exit", () => resolve()));
    child.kill("SIGKILL");
    await gone;
    return true;
  }

  /** Kills the node permanently. Resolves when the process has exited. */
  async retire(): Promise<void> {
    const ended = this.stop(0);
    this.kill();
    await ended;
    this.#giveUp();
  }

  /** Resolves when the process has exited. */
  async stop(killAfterMs: number): Promise<void> {
    this.#stopping = true;
    clearTimeout(this.#restart);
    this.#finishRestart({ kind: "failed", sentence: "the cluster is being stopped." });
    const child = this.#process;
    if (child === undefined) return;
    const gone = new Promise<void>((resolve) => child.once("exit", () => resolve()));
    child.kill("SIGTERM");
    this.#wake(child);
    const timer = setTimeout(() => this.kill(), killAfterMs);
    await gone;
    clearTimeout(timer);
  }

  /** Returns true if there was a process to kill. */
  kill(): boolean {
    return this.#process?.kill("SIGKILL") === true;
  }

  /** Stops the node gracefully. Resolves when the node responds again, or when the restart has failed. */
  async restart(): Promise<Restarted> {
    const child = this.#process;
    if (child === undefined || this.#stopping) return { kind: "failed", sentence: "it is not running." };
    if (this.#pendingRestart !== undefined)
      return { kind: "failed", sentence: "it is already being restarted." };
    const late = setTimeout(() => child.kill("SIGKILL"), RESTART_KILL_AFTER_MS);
    const restarted = new Promise<Restarted>((settle) => {
      this.#pendingRestart = { requestedAt: performance.now(), stop: undefined, settle };
    });
    child.once("exit", () => clearTimeout(late));
    child.kill("SIGTERM");
    this.#wake(child);
    return await restarted;
  }

  /** Resumes the process if it is paused, because a paused process cannot handle SIGTERM. */
  #wake(child: ChildProcess): void {
    if (this.#paused === undefined) return;
    child.kill("SIGCONT");
    this.#unguard();
    this.#changed();
  }

  #unguard(): void {
    this.#paused?.dismiss();
    this.#paused = undefined;
  }

  #changed(): void {
    this.#options.onChange?.();
  }

  #finishRestart(restarted: Restarted): void {
    this.#pendingRestart?.settle(restarted);
    this.#pendingRestart = undefined;
  }

  #readOutput(message: unknown): void {
    const report = readReport(message);
    if (report?.kind === "stopping") this.#lastSentence = report.sentence;
    if (report?.kind !== "listening") return;
    const pending = this.#pendingRestart;
    if (pending?.stop !== undefined) {
      const { at, death } = pending.stop;
      const startMs = performance.now() - at;
      this.#finishRestart({ kind: "listening", stopMs: at - pending.requestedAt, startMs, stop: death });
    } else if (this.#listened) {
      this.#options.print(`${this.id} is back.`);
    }
    this.#listened = true;
    this.#hasResponded = true;
    this.#startMs = performance.now() - this.#bornAt;
    this.#started.resolve({ kind: "listening" });
    this.#changed();
  }

  #died(death: Death, how: string): void {
    this.#process = undefined;
    this.#unguard();
    this.#afterDeath(death, how);
    this.#changed();
  }

  #afterDeath(death: Death, how: string): void {
    const holdMs = this.#holdMs;
    this.#holdMs = undefined;
    if (this.#stopping) return;
    if (holdMs !== undefined) return this.#stayDown(holdMs);
    if (this.#pendingRestart !== undefined && this.#pendingRestart.stop === undefined) {
      this.#pendingRestart.stop = { at: performance.now(), death };
      return this.#startAgain();
    }
    const { print, logPath } = this.#options;
    const { code } = death;
    const well = performance.now() - this.#bornAt > HEALTHY_MS;
    this.#deaths = well ? 1 : this.#deaths + 1;
    this.#failures = (well ? 0 : this.#failures) + (failedByItself(death) ? 1 : 0);
    const why = this.#lastSentence ?? `it died (${how}); its log is ${logPath}.`;
    if (!this.#listened && (code === EXIT.refused || this.#deaths >= FIRST_DEATHS_MAX)) {
      const exitCode = code === EXIT.refused ? EXIT.refused : EXIT.failed;
      this.#started.resolve({ kind: "failed", id: this.id, why, exitCode });
      return this.#giveUp();
    }
    if (code === EXIT.refused) {
      print(`${this.id} refuses to start again, and the other nodes continue without it: ${why}`);
      this.#finishRestart({ kind: "failed", sentence: `it refuses to start again: ${why}` });
      this.#giveUp();
      return;
    }
    if (this.#deaths >= FIRST_DEATHS_MAX) this.#finishRestart({ kind: "failed", sentence: why });
    const told = this.#lastSentence === undefined ? "" : ` ${this.#lastSentence}`;
    print(`${this.id} died (${how}); starting it again.${told}`);
    this.#startAfter(restartPause(death, this.#failures));
  }

  /** The user asked for the node to be killed, so the exit does not count as a failure. */
  #stayDown(ms: number): void {
    this.#finishRestart({ kind: "failed", sentence: "it was killed meanwhile." });
    this.#options.print(`${this.id} was killed on request, and restarts in ${ms / 1_000} s.`);
    this.#startAfter(ms);
  }

  #startAfter(ms: number): void {
    this.#backAt = performance.now() + ms;
    this.#restart = setTimeout(() => this.#startAgain(), ms);
  }

  #startAgain(): void {
    try {
      this.start();
    } catch (error) {
      if (!(error instanceof StartRefusal)) throw error;
      this.#options.print(`${this.id} cannot be started again: ${error.message}`);
      this.#finishRestart({ kind: "failed", sentence: error.message });
      this.#giveUp();
    }
  }
}

/** A node gets only the settings that `raftally cluster` passes to it. */
function withoutOurs(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !name.startsWith("RAFTALLY_")));
}

function openLog(path: string): number {
  try {
    const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
    if (size > LOG_BYTES_MAX) renameSync(path, `${path}.1`);
    return openSync(path, "a");
  } catch (error) {
    throw new StartRefusal(`the log ${path} cannot be written: ${systemReason(error)}.`);
  }
}

/*
 * A helper process that resumes a paused node if `raftally cluster` dies. Otherwise the node would keep its port and
 * its directory lock forever. The helper is a shell that waits on a pipe, and the pipe closes when `raftally cluster`
 * exits.
 */

interface PauseGuard {
  /** Ends the helper process. Call this once the node has been resumed or has exited. */
  dismiss(): void;
}

/** On a machine without /bin/sh, the guard does nothing. */
function guardPaused(pid: number): PauseGuard {
  // `detached` gives the helper shell its own session, so that Ctrl-C in the terminal does not kill the shell before
  // `raftally cluster` has exited.
  const guard = spawn("/bin/sh", ["-c", `read -r line || kill -CONT ${pid}`], {
    stdio: ["pipe", "ignore", "ignore"],
    detached: true,
  });
  guard.on("error", () => undefined);
  guard.stdin.on("error", () => undefined);
  guard.unref();
  return {
    dismiss: () => {
      guard.stdin.end("\n");
      guard.kill("SIGKILL");
    },
  };
}
