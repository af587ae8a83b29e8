/** One process of the program, with its log and exit status. */

import { type ChildProcess, spawn } from "node:child_process";
import { createWriteStream } from "node:fs";
import { EXECUTABLE } from "./program.ts";

/** A copy of src/base/node-flags.ts. Without these flags, the program would restart Node.js to set them. */
const NODE_FLAGS: readonly string[] = ["--max-semi-space-size=8"];

/** Options for one start of a node's process. */
export interface Launch {
  /** Runs instead of `bin/raftally.js`, with the same arguments. */
  readonly program?: string;
  /** The executable of Node.js; by default that of this process. */
  readonly runtime?: string;
  /** Additional flags of Node.js. */
  readonly node?: readonly string[];
  /**
   * A command that gets the complete command line as its last arguments. It must replace itself with that process, as
   * `env` and `ip netns exec` do. Otherwise signals would not reach the node.
   */
  readonly under?: readonly string[];
  /** Added to the environment of this process. */
  readonly env?: Readonly<Record<string, string>>;
  /** The data directory; by default one in the cluster's directory. */
  readonly data?: string;
  /** Additional flags of `raftally serve`. */
  readonly flags?: readonly string[];
}

/** How a process ended. Exactly one of the two is set. */
export interface Exit {
  readonly exitCode: number | undefined;
  readonly signal: NodeJS.Signals | undefined;
}

/** Merges two sets of options. `over` wins, and lists are concatenated. */
export function mergedLaunch(base: Launch, over: Launch): Launch {
  return {
    ...base,
    ...over,
    node: [...(base.node ?? []), ...(over.node ?? [])],
    under: [...(base.under ?? []), ...(over.under ?? [])],
    env: { ...base.env, ...over.env },
    flags: [...(base.flags ?? []), ...(over.flags ?? [])],
  };
}

export class NodeProcess {
  /** Resolves when the process has exited. */
  readonly ended: Promise<Exit>;
  readonly #child: ChildProcess;
  #exit: Exit | undefined;

  /**
   * Starts the program.
   * @param log the file to which its output is appended.
   */
  constructor(args: readonly string[], launch: Launch, log: string) {
    const { runtime = process.execPath, program = EXECUTABLE, node = [], under = [], env = {} } = launch;
    const [command = "", ...rest] = [...under, runtime, ...NODE_FLAGS, ...node, program, ...args];
    const child = spawn(command, rest, {
      stdio: ["ignore", "pipe", "pipe"],
      env: { ...process.env, ...env },
    });
    const lines = createWriteStream(log, { flags: "a" });
    child.stdout.pipe(lines, { end: false });
    child.stderr.pipe(lines, { end: false });
    // Wait for "close" rather than "exit", because output may still arrive after the exit.
    child.once("close", () => lines.end());
    lines.on("error", (error) => process.emitWarning(`${log} cannot be written: ${error.message}`));
    this.#child = child;
    this.ended = new Promise((resolve, reject) => {
      child.once("error", reject);
      child.once("exit", (exitCode, signal) => {
        this.#exit = { exitCode: exitCode ?? undefined, signal: signal ?? undefined };
        resolve(this.#exit);
      });
    });
    // Callers that await `ended` get the error too. This warning is for when none does.
    this.ended.catch((error: unknown) => process.emitWarning(String(error)));
  }

  /** Undefined while it runs. */
  get exit(): Exit | undefined {
    return this.#exit;
  }

  get isRunning(): boolean {
    return this.#exit === undefined && this.#child.pid !== undefined;
  }

  /** Undefined if it could not be started. */
  get pid(): number | undefined {
    return this.#child.pid;
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Stops the process with SIGTERM, even if it is paused, and kills it after `timeoutMs`. */
  async stop(timeoutMs: number): Promise<Exit> {
    this.signal("SIGCONT");
    this.signal("SIGTERM");
    const late = setTimeout(() => this.signal("SIGKILL"), timeoutMs);
    try {
      return await this.ended;
    } finally {
      clearTimeout(late);
    }
  }
}
