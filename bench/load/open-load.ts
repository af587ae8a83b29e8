/** Callers that arrive on a schedule, from open-load.c. A generator in Node.js cannot outrun a server that has a whole core. */

import { output } from "../child.ts";
import { compiledProgram } from "../programs.ts";

/** Stands for three random digits, so the calls choose among 1,000 keys. */
export const DIGITS_MARK = "###";
const UNLIMITED: number = 2 ** 30;

export interface Target {
  readonly port: number;
  readonly request: string;
  /** The lines of a Redis reply; undefined for HTTP. */
  readonly replyLines?: number;
}

export interface Schedule {
  /** Each load follows the previous one without a pause. Its rate is in calls a second. */
  readonly loads: readonly { readonly rate: number; readonly seconds: number }[];
  readonly timeoutSeconds: number;
  readonly connectionsMax?: number;
}

/** The calls that one load has scheduled. A call that has timed out or failed may have been applied. */
export interface Step {
  readonly served: number;
  /** The server declined these calls because of its load, and changed nothing. */
  readonly refused: number;
  readonly timedOut: number;
  /** The connection broke, or the server reported another error. */
  readonly failed: number;
  /** The generator had no connection for these calls, so they must not count against the server. */
  readonly unsent: number;
  /** The generator's longest delay in starting a call. */
  readonly lagMs: number;
  /** The latencies of the served calls, in ms from their scheduled time. */
  readonly p50?: number;
  readonly p99?: number;
}

/** Returns a step for each load. */
export async function openLoad(
  { port, request, replyLines = 0 }: Target,
  { loads, timeoutSeconds, connectionsMax = UNLIMITED }: Schedule,
): Promise<readonly Step[]> {
  const rates = loads.map(({ rate, seconds }) => `${rate}:${seconds}`);
  const args = [port, connectionsMax, timeoutSeconds, replyLines, DIGITS_MARK, request, ...rates];
  const printed = await output(await compiledProgram("load/open-load"), args.map(String));
  return printed
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
}
