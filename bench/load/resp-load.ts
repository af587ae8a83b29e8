/** Load on a Redis port, from resp-load.c. redis-benchmark cannot follow a pipeline with `WAITAOF`. */

import { output } from "../child.ts";
import { compiledProgram } from "../programs.ts";
import type { Figures, Timing } from "../types.ts";
import type { LoadResult } from "./closed-loop.ts";
import { KEY_MARK } from "./http-work.ts";

/** The connections of the main rows: the default of redis-benchmark. */
export const REDIS_CONNECTIONS = 50;
export const PIPELINE = 16;

export interface RespCommand {
  /** {@link KEY_MARK} stands for a random number. */
  readonly words: readonly string[];
  /** The lines of the reply: one for an integer, and one more for each array. */
  readonly lines: number;
}

export interface RespWork {
  readonly keys: number;
  readonly connections: number;
  /** One operation. */
  readonly command: RespCommand;
  /** The operations that a connection sends before it waits. */
  readonly pipeline: number;
  /** Follows each pipeline, and is not counted. */
  readonly barrier?: RespCommand | undefined;
}

export function incr(prefix: string): RespCommand {
  return { words: ["INCR", `${prefix}:${KEY_MARK}`], lines: 1 };
}

function encode({ words }: RespCommand): string {
  return `*${words.length}\r\n${words.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`).join("")}`;
}

/** @throws {Error} if a connection breaks, or a reply is an error or is missing */
export async function respLoad(
  port: number,
  { keys, connections, command, pipeline, barrier }: RespWork,
  { warmupSeconds, seconds, signal }: Pick<Timing, "warmupSeconds" | "seconds" | "signal">,
): Promise<LoadResult> {
  const commands = [
    ...Array<RespCommand>(pipeline).fill(command),
    ...(barrier === undefined ? [] : [barrier]),
  ];
  const lines = commands.reduce((sum, one) => sum + one.lines, 0);
  const numbers = [port, connections, keys, warmupSeconds, seconds, lines].map(String);
  const args = [...numbers, KEY_MARK, commands.map(encode).join("")];
  const printed = await output(await compiledProgram("load/resp-load"), args, { signal });
  const { answered, measured, ...figures }: Figures & Record<"answered" | "measured", number> =
    JSON.parse(printed);
  return { rate: (measured * pipeline) / seconds, acknowledged: answered * pipeline, underway: 0, figures };
}
