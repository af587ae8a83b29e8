/** Runs the shell command of `--then` or `--then-log` for one file. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { commandFailure, formatExactDuration, systemReason } from "../../base/index.ts";
import type { CommandOutput } from "../output.ts";
import { pause } from "../pause.ts";

/** How long a command may continue after this process has received a stop signal. */
const STOP_GRACE_MS = 8_000;
/** The time between SIGTERM and SIGKILL. With the grace period, it stays below the 10 s that `docker stop` waits. */
const KILL_DELAY_MS = 1_000;

export interface PostCommand {
  readonly option: "--then" | "--then-log";
  readonly command: string;
  readonly timeoutMs: number;
}

/**
 * The file name is passed as an argument, so the shell never interprets it as code.
 * @throws {CommandFailure} (rejects) unless the command exits with 0 in time.
 */
export async function runPostCommand(
  file: string,
  { option, command, timeoutMs }: PostCommand,
  output: CommandOutput,
  stop: AbortSignal,
): Promise<void> {
  // SIGPIPE would kill a command that prints to a pipe without a reader.
  const printsTo = output.isClosed() ? "ignore" : "inherit";
  // A detached shell leads a process group, which includes its children, such as rsync and its ssh.
  const child = spawn("sh", ["-c", command, "sh", file], {
    stdio: ["ignore", printsTo, printsTo],
    detached: true,
  });
  const ended = new AbortController();
  const giveUp = (why: string) => ({ why, isRunning: true });
  const { why, isRunning } = await Promise.race([
    awaitExit(child).then((failure) => ({ why: failure, isRunning: false })),
    pause(timeoutMs, ended.signal).then(() =>
      giveUp(`the command took longer than ${formatExactDuration(timeoutMs)}`),
    ),
    awaitGracePeriod(stop, ended.signal).then(() => giveUp("the schedule was stopped")),
  ]);
  ended.abort();
  if (isRunning) await endGroup(child);
  if (why === undefined) return;
  throw commandFailure(
    `The ${option} command failed for ${file}.`,
    why,
    `run the ${option} command manually`,
  );
}

/** Returns the reason for a failure, or undefined after exit code 0. */
async function awaitExit(child: ChildProcess): Promise<string | undefined> {
  try {
    const [code, signal] = await once(child, "exit");
    return code === 0 ? undefined : `the command ended with ${signal ?? `exit code ${code}`}`;
  } catch (error) {
    return systemReason(error);
  }
}

async function awaitGracePeriod(stop: AbortSignal, ended: AbortSignal): Promise<void> {
  if (!stop.aborted) await once(stop, "abort", { signal: ended }).catch(() => undefined);
  await pause(STOP_GRACE_MS, ended);
}

/** Does not wait for the exit, because a process that hangs on a dead network mount may outlast SIGKILL. */
async function endGroup(child: ChildProcess): Promise<void> {
  signalGroup(child, "SIGTERM");
  await pause(KILL_DELAY_MS);
  signalGroup(child, "SIGKILL");
  child.unref();
}

function signalGroup(child: ChildProcess, signal: NodeJS.Signals): void {
  if (child.pid === undefined) return;
  try {
    process.kill(-child.pid, signal);
  } catch {
    // The group has ended, or the system has no process groups.
    child.kill(signal);
  }
}
