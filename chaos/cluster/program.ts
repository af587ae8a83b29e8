/** Runs the program from its command line, and reads its output. */

import { type ChildProcessByStdio, spawn } from "node:child_process";
import type { Readable } from "node:stream";
import { fileURLToPath } from "node:url";

/** Runs the unbundled sources. Tests that replace a module need this. */
export const SOURCE_EXECUTABLE: string = fileURLToPath(new URL("../../bin/raftally.js", import.meta.url));

/** The program under test. Vitest and `.ci/run` set the variable to a bundle of the sources. */
export const EXECUTABLE: string = process.env["TEST_PROGRAM"] ?? SOURCE_EXECUTABLE;

/** The exit code and the output of a command. */
export interface Ended {
  /** Undefined if a signal ended it. */
  readonly exitCode: number | undefined;
  readonly signal: string | undefined;
  readonly out: string;
  readonly error: string;
}

export interface Running {
  readonly child: ChildProcessByStdio<null, Readable, Readable>;
  readonly ended: Promise<Ended>;
  /** The output so far, of both streams. */
  text(): string;
  /** Resolves once the output matches. Rejects if the process ends first. */
  until(pattern: RegExp): Promise<RegExpExecArray>;
  /** Waits for something that the process must cause. Rejects if the process ends first. */
  whileRunning<T>(event: Promise<T>): Promise<T>;
}

export interface StartOptions {
  /** The environment besides PATH. Settings of the user who runs this are not passed on. */
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  /** The path of `bin/raftally.js`, to run another checkout. */
  readonly executable?: string;
  /** Flags of Node.js itself. */
  readonly node?: readonly string[];
  /** A command that runs the program, whose command line it gets as its last arguments. */
  readonly under?: readonly string[];
}

export function startProgram(argv: readonly string[], options: StartOptions = {}): Running {
  const { env = {}, cwd, node = [], under = [], executable = EXECUTABLE } = options;
  const [command = "", ...rest] = [...under, process.execPath, ...node, executable, ...argv];
  const child = spawn(command, rest, {
    cwd,
    stdio: ["ignore", "pipe", "pipe"],
    // A new cluster has no older one to look for.
    env: { PATH: process.env["PATH"], RAFTALLY_FOUNDING_WAIT: "0s", ...env },
  });
  const texts = { out: "", error: "" };
  const listeners = new Set<() => void>();
  const onData = (stream: "out" | "error") => (chunk: Buffer) => {
    texts[stream] += chunk.toString("utf8");
    for (const listener of listeners) listener();
  };
  child.stdout.on("data", onData("out"));
  child.stderr.on("data", onData("error"));
  const ended = new Promise<Ended>((resolve, reject) => {
    child.once("error", reject);
    child.once("close", (exitCode, signal) => {
      resolve({ exitCode: exitCode ?? undefined, signal: signal ?? undefined, ...texts });
    });
  });
  const text = (): string => texts.out + texts.error;
  const until = (pattern: RegExp): Promise<RegExpExecArray> =>
    new Promise((resolve, reject) => {
      const check = (): void => {
        const match = pattern.exec(text());
        if (match === null) return;
        listeners.delete(check);
        resolve(match);
      };
      listeners.add(check);
      check();
      void ended.then(() => reject(new Error(`it ended before it said ${pattern}:\n${text()}`)));
    });
  const whileRunning = <T>(event: Promise<T>): Promise<T> =>
    Promise.race([event, ended.then(() => Promise.reject(new Error(`it ended too early:\n${text()}`)))]);
  return { child, ended, text, until, whileRunning };
}

/**
 * Runs a command to its end and returns its output, parsed as JSON.
 * @throws {Error} if the exit code is not 0.
 */
export async function runProgram(args: readonly string[]): Promise<unknown> {
  const { exitCode, out, error } = await startProgram([...args, "--json"]).ended;
  if (exitCode !== 0) throw new Error(`raftally ${args[0]} ended with exit code ${exitCode}: ${error}`);
  return JSON.parse(out);
}

/** Returns true if a process with this id exists, even if it is a zombie. */
export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}
