/** The product's script engine without its Lua interpreter: the real `Attempt` runs the functions of script-programs.ts. */

import type { GroupResult, ScriptJob, ScriptRound } from "../../../src/node/service/index.ts";
import { Attempt, type Cutoff } from "../../../src/redis/scripting/attempt.ts";
import type { LuaTask } from "../../../src/redis/scripting/interpreter.ts";
import { decodeJob, encodeJob, type ScriptResponse } from "../../../src/redis/scripting/job.ts";
import { Denied, PROGRAMS, type ProgramName, type RedisCall } from "../workloads/script-programs.ts";

export interface ProgramCall {
  /** Identifies the call in its reply. */
  readonly id: number;
  readonly program: ProgramName;
}

export function encodeCalls(
  calls: readonly ProgramCall[],
  isReadOnly: boolean,
): Pick<ScriptJob, "keys" | "request" | "isReadOnly"> {
  const request = encodeJob({
    sources: Object.fromEntries(calls.map(({ program }) => [program, program])),
    calls: calls.map(({ id, program }) => ({ sha: program, keys: [], args: [`${id}`] })),
    protocol: 2,
    database: 0,
    caller: isReadOnly ? { token: "reader", permissions: { read: [""] } } : undefined,
  });
  return {
    keys: [...new Set(calls.flatMap(({ program }) => PROGRAMS[program].declared))],
    request,
    isReadOnly,
  };
}

/** Returns the result of each call that has run, by its ID. */
export function decodeResults(response: string): ReadonlyMap<number, string> {
  const replies = decodeJob<ScriptResponse>(response).replies.map((reply) => reply.split("="));
  return new Map(replies.map(([id, result = ""]) => [Number(id), result]));
}

interface RunningCall extends ProgramCall {
  readonly seed: number;
  readonly call: RedisCall;
}

/** @param execute - runs one script, and returns its result. */
export function runRound(
  round: ScriptRound,
  cutoff: Cutoff | undefined,
  execute: (script: RunningCall) => string,
): readonly GroupResult[] {
  const attempt = new Attempt(round, cutoff);
  const tasks = attempt.tasks();
  for (let step = tasks.next(); step.done !== true;) {
    const { source, input, seed } = step.value;
    const id = Number(input?.args[0]);
    const result = execute({ id, program: source as ProgramName, seed, call: toRedisCall(step.value) });
    step = tasks.next({ kind: "reply", reply: `${id}=${result}` });
  }
  return attempt.results;
}

function toRedisCall(task: LuaTask): RedisCall {
  return (name, key, amount) => {
    const reply = task.command(amount === undefined ? [name, key] : [name, key, `${amount}`]);
    if (reply.startsWith("-NOPERM")) throw new Denied();
    const digits = /^(?::|\$\d+\r\n)(-?\d+)\r\n$/.exec(reply)?.[1];
    return digits === undefined ? undefined : BigInt(digits);
  };
}
