/** One node of a local cluster: a `serve` process, its log, and what to do when it dies. */

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync, renameSync, statSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { NODE_FLAGS } from "../../base/index.ts";
import { EXIT } from "../command.ts";
import { StartRefusal, systemReason } from "../output.ts";
import { readReport } from "../report.ts";

interface ChildOptions {
  readonly id: string;
  /** Arguments of `raftally serve`. */
  readonly args: readonly string[];
  /** More of them, as long as it has never answered. */
  readonly firstArgs?: readonly string[];
  /** What must not be visible in the list of processes. */
  readonly secret: string;
  /** More of that kind: variables of its environment. */
  readonly env?: Readonly<Record<string, string>>;
  readonly logPath: string;
  /** A line for the terminal. */
  readonly print: (line: string) => void;
  /** Its state or its process has changed. */
  readonly onChange?: () => void;
}

/** `gone`: refuses to start, or was put out of service, and does not come back. */
export type ChildState = "starting" | "running" | "paused" | "stopped" | "gone";

/** How the first start of a node ended. */
type Started =
  | { readonly kind: "listening" }
  | { readonly kind: "failed"; readonly id: string; readonly why: string; readonly exitCode: number };

export type Failed = Extract<Started, { kind: "failed" }>;

/** How an asked restart ended. */
export type Restarted =
  /** It answers again. `stopMs`: until its process was gone; `startMs`: from then until it answered. */
  | { readonly kind: "listening"; readonly stopMs: number; readonly startMs: number; readonly stop: Death }
  | { readonly kind: "failed"; readonly sentence: string };

const PROGRAM: string = fileURLToPath(new URL("../../../bin/raftally.js", import.meta.url));
/** A log beyond this is put aside when its node starts. */
const LOG_BYTES_MAX = 16_777_216;
/** For a node that does not even end after its own stop timeout. */
const RESTART_KILL_AFTER_MS = 10_000;
const RESTART_MS_MIN = 250;
const RESTART_MS_MAX = 1_000;
/** Signals for errors of the process itself. Any other signal comes from outside. */
const CRASHES: ReadonlySet<string> = new Set(["SIGABRT", "SIGBUS", "SIGFPE", "SIGILL", "SIGSEGV", "SIGTRAP"]);
/** After this uptime, the next death counts as the first. */
const HEALTHY_MS = 10_000;
/** A node that dies so often before it ever answers is given up. */
const FIRST_DEATHS_MAX = 4;

/** How a process ended. Neither code nor signal: it could not be started at all. */
interface Death {
  readonly code?: number | undefined;
  readonly signal?: string | undefined;
}

/** Returns true if the node failed by itself, and was not killed or stopped from outside. */
export function failedByItself({ code, signal }: Death): boolean {
  return signal === undefined ? code !== 0 : CRASHES.has(signal);
}

/**
 * How long to wait before a node is started again, ms. Only a node that fails by itself is likely to fail again;
 * one that was killed from outside is well, and its cluster wants it back.
 * @param failures how often it failed by itself in a row, this time included.
 */
export function restartPause(death: Death, failures: number): number {
  if (!failedByItself(death)) return RESTART_MS_MIN;
  return Math.min(RESTART_MS_MIN * 2 ** Math.max(0, failures - 1), RESTART_MS_MAX);
}

/** A restart that was asked for and is under way. */
interface PendingRestart {
  readonly requestedAt: number;
  /** How the old process ended, and when; undefined while it lives. */
  stop: { readonly at: number; readonly death: Death } | undefined;
  readonly settle: (restarted: Restarted) => void;
}

export class ChildNode {
  readonly id: string;
  /** Settles when the node answers for the first time, or never will. */
  readonly started: Promise<Started>;
  /** Settles when it cannot start, or refuses to start again: it will not come back by itself. */
  readonly givenUp: Promise<void>;
  readonly #options: ChildOptions;
  #settle: (started: Started) => void = () => {};
  #giveUp: () => void = () => {};
  #process: ChildProcess | undefined;
  #restart: NodeJS.Timeout | undefined;
  #stopping = false;
  #listened = false;
  #gaveUp = false;
  /** Deaths in a row without a good life in between. */
  #deaths = 0;
  /** Those that were the node's own failures. */
  #failures = 0;
  #bornAt = 0;
  #startMs: number | undefined;
  #lastSentence: string | undefined;
  #pendingRestart: PendingRestart | undefined;
  /** True if the present process has answered. */
  #hasResponded = false;
  /** Wakes it if this process dies, while it is paused. */
  #paused: PauseGuard | undefined;
  /** How long it is to stay down once it is dead, ms, if it was killed here. */
  #holdMs: number | undefined;
  /** When it is started again, by `performance.now()`; undefined unless it waits for that. */
  #backAt: number | undefined;

  constructor(options: ChildOptions) {
    this.#options = options;
    this.id = options.id;
    this.started = new Promise((resolve) => {
      this.#settle = resolve;
    });
    this.givenUp = new Promise((resolve) => {
      this.#giveUp = () => {
        this.#gaveUp = true;
        resolve();
        this.#changed();
      };
    });
  }

  /** True if it refuses to start: because it was removed from its cluster, for example. */
  get hasGivenUp(): boolean {
    return this.#gaveUp;
  }

  get state(): ChildState {
    if (this.#gaveUp) return "gone";
    if (this.#process === undefined) return "stopped";
    if (this.#paused !== undefined) return "paused";
    return this.#hasResponded ? "running" : "starting";
  }

  /** How long its latest start took until it answered, ms; undefined if it never has. */
  get startMs(): number | undefined {
    return this.#startMs;
  }

  /** In how many ms it is started again; undefined unless it waits for that. */
  get backInMs(): number | undefined {
    return this.#backAt === undefined ? undefined : Math.max(0, Math.round(this.#backAt - performance.now()));
  }

  /** Why it ended last, as it said itself. */
  get lastSentence(): string | undefined {
    return this.#lastSentence;
  }

  /** Its process id; undefined while it is down. */
  get pid(): number | undefined {
    return this.#process?.pid;
  }

  /** @throws {StartRefusal} if its log cannot be written. */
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
    // Without this listener a failed spawn would be thrown; "exit" does not come then.
    child.on("error", (error) => {
      if (child.pid === undefined) this.#died({}, systemReason(error));
    });
    child.once("exit", (code, signal) => {
      this.#died({ code: code ?? undefined, signal: signal ?? undefined }, signal ?? `exit code ${code}`);
    });
    this.#changed();
  }

  /** Starts it now if it waits to be started again. Returns true if it was down. */
  startNow(): boolean {
    if (this.#process !== undefined || this.#stopping || this.#gaveUp) return false;
    clearTimeout(this.#restart);
    this.#startAgain();
    return true;
  }

  /** Pauses it with SIGSTOP. Returns true if it ran. */
  pause(): boolean {
    const pid = this.#process?.pid;
    if (pid === undefined || this.#paused !== undefined || this.#stopping) return false;
    this.#paused = guardPaused(pid);
    this.#process?.kill("SIGSTOP");
    this.#changed();
    return true;
  }

  /** Resumes it. Returns true if it was paused here. */
  resume(): boolean {
    if (this.#paused === undefined) return false;
    this.#process?.kill("SIGCONT");
    this.#unguard();
    this.#changed();
    return true;
  }

  /**
   * Kills it, as a power failure would, and keeps it down for `holdMs`, ms. Resolves when it is gone, with true if it
   * ran.
   */
  async killFor(holdMs: number): Promise<boolean> {
    const child = this.#process;
    if (child === undefined || this.#stopping) return false;
    this.#holdMs = holdMs;
    const gone = new Promise<void>((resolve) => child.once("exit", () => resolve()));
    child.kill("SIGKILL");
    await gone;
    return true;
  }

  /** Kills it for good. Resolves when it is gone. */
  async retire(): Promise<void> {
    const ended = this.stop(0);
    this.kill();
    await ended;
    this.#giveUp();
  }

  /** Asks it to stop, and kills it if it has not after `killAfterMs`. Resolves when it is gone. */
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

  /** Stops it gracefully, and starts it again at once. Resolves when it answers again, or will not. */
  async restart(): Promise<Restarted> {
    const child = this.#process;
    if (child === undefined || this.#stopping) return { kind: "failed", sentence: "it does not run." };
    if (this.#pendingRestart !== undefined)
      return { kind: "failed", sentence: "it is being restarted already." };
    const late = setTimeout(() => child.kill("SIGKILL"), RESTART_KILL_AFTER_MS);
    const restarted = new Promise<Restarted>((settle) => {
      this.#pendingRestart = { requestedAt: performance.now(), stop: undefined, settle };
    });
    child.once("exit", () => clearTimeout(late));
    child.kill("SIGTERM");
    this.#wake(child);
    return await restarted;
  }

  /** A signal waits for as long as a process is paused. */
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
    this.#settle({ kind: "listening" });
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
      this.#settle({ kind: "failed", id: this.id, why, exitCode });
      return this.#giveUp();
    }
    if (code === EXIT.refused) {
      print(`${this.id} refuses to start again, and the others go on without it: ${why}`);
      this.#finishRestart({ kind: "failed", sentence: `it refuses to start again: ${why}` });
      this.#giveUp();
      return;
    }
    if (this.#deaths >= FIRST_DEATHS_MAX) this.#finishRestart({ kind: "failed", sentence: why });
    const told = this.#lastSentence === undefined ? "" : ` ${this.#lastSentence}`;
    print(`${this.id} died (${how}); starting it again.${told}`);
    this.#startAfter(restartPause(death, this.#failures));
  }

  /** The launcher killed it, so this does not count as a failure. */
  #stayDown(ms: number): void {
    this.#finishRestart({ kind: "failed", sentence: "it was killed meanwhile." });
    this.#options.print(`${this.id} was killed as asked, and is started again in ${ms / 1_000} s.`);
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

/** The launcher's own settings are not meant for its nodes: they get theirs as flags. */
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
 * Wakes a paused node when its launcher dies: a stopped process would notice nothing, and lie there with its port and
 * its lock for ever. The guard is a shell that waits for the end of a pipe whose other end the launcher holds.
 */

interface PauseGuard {
  /** Ends the guard: the node was resumed, or is gone. */
  dismiss(): void;
}

/** @param pid of a process that is paused. Without a shell on this machine the guard does nothing. */
function guardPaused(pid: number): PauseGuard {
  // Of a session of its own, so that a Ctrl-C in the terminal does not end it before the launcher.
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
