/** One attempt at a round: turns its jobs into tasks for the interpreter, and collects their results. */

import { ScratchView } from "../../counter/index.ts";
import { type GroupResult, type JobResult, type ScriptRound, threadCpuUsage } from "../../service/index.ts";
import { error } from "../replies.ts";
import { callCommand, FAILURES_MAX, type JobContext } from "./calls.ts";
import type { LuaResult, LuaTask } from "./interpreter.ts";
import { decodeJob, encodeJob, type ScriptCall, type ScriptRequest } from "./job.ts";

/** No further script begins once an attempt has taken this many ms. */
const ROUND_MS = 50;
/** A job ends once its replies have this many bytes. With one more reply, its response then still fits into 4 MB of JSON. */
const JOB_REPLY_BYTES = 100_000;
/** The first line of a script may declare flags, as in `#!lua flags=no-writes`. */
const SHEBANG = /^#!lua(?: [^\n]*)?(?=\n)/;

/** Where an attempt stops, because an earlier attempt was interrupted there. */
export interface Cutoff {
  /** The number of scripts that may run. */
  readonly scripts: number;
  /** If set, the next script fails with this error, without running. */
  readonly error?: string;
  /** The keys outside the view that the failed script's job has used. */
  readonly missing?: readonly string[];
}

type Steps<Result> = Generator<LuaTask, Result, LuaResult>;

export class Attempt {
  /** Complete once {@link tasks} has finished. */
  readonly results: GroupResult[] = [];
  /** The position in the round of the latest script that has begun. */
  position = -1;
  /** The thread's CPU time when that script began. */
  cpuAtStart: NodeJS.CpuUsage = threadCpuUsage();
  readonly #round: ScriptRound;
  readonly #cutoff: Cutoff | undefined;
  #view: ScratchView | undefined;
  #deadlineMs = 0;

  constructor(round: ScriptRound, cutoff: Cutoff | undefined) {
    this.#round = round;
    this.#cutoff = cutoff;
  }

  /** The keys outside the view that the current job has used. */
  get missing(): string[] {
    return [...(this.#view?.missing ?? [])];
  }

  *tasks(): Steps<void> {
    const { groups, time } = this.#round;
    this.#deadlineMs = performance.now() + ROUND_MS;
    for (const { counters, requests } of groups) {
      const view = new ScratchView(counters, time);
      this.#view = view;
      const jobs: JobResult[] = [];
      for (const text of requests) {
        if (this.#isOver()) jobs.push({ kind: "deferred" });
        else
          jobs.push(
            yield* this.#runJob({ view, time, request: decodeJob<ScriptRequest>(text), failures: [] }),
          );
      }
      this.results.push({ changes: view.changes(), jobs });
    }
  }

  #isOver(): boolean {
    const [next, cutoff] = [this.position + 1, this.#cutoff];
    if (cutoff !== undefined && next >= cutoff.scripts)
      return next > cutoff.scripts || cutoff.error === undefined;
    return next > 0 && performance.now() > this.#deadlineMs;
  }

  *#runJob(job: JobContext): Steps<JobResult> {
    const { view, request, failures } = job;
    const replies: string[] = [];
    let bytes = 0;
    view.begin();
    for (const call of request.calls) {
      this.cpuAtStart = threadCpuUsage();
      this.position++;
      const cutoff = this.position === this.#cutoff?.scripts ? this.#cutoff : undefined;
      const reply =
        cutoff === undefined ? formatResult(job, call, yield toTask(job, call)) : fail(job, cutoff);
      replies.push(reply);
      bytes += reply.length;
      if (bytes > JOB_REPLY_BYTES || failures.length >= FAILURES_MAX || this.#isOver()) break;
    }
    if (view.missing.size === 0)
      return {
        kind: "ran",
        response: encodeJob(failures.length === 0 ? { replies } : { replies, failures }),
      };
    const keys = this.missing;
    view.undo();
    return { kind: "needsKeys", keys };
  }
}

/** A script that exceeded its budget on guessed values gets another chance with the real ones. */
function fail({ view, failures }: JobContext, cutoff: Cutoff): string {
  for (const key of cutoff.missing ?? []) view.perform({ kind: "read", key });
  failures.push({ kind: "budget" });
  return error(cutoff.error ?? "");
}

function toTask(job: JobContext, call: ScriptCall): LuaTask {
  const text = job.request.sources[call.sha] ?? "";
  const shebang = SHEBANG.exec(text)?.[0] ?? "";
  const isReadOnly = call.isReadOnly === true || shebang.includes("no-writes");
  return {
    source: text.slice(shebang.length),
    protocol: job.request.protocol,
    input: call.isCompileOnly === true ? undefined : call,
    command: (request) => callCommand(job, request, isReadOnly),
  };
}

function formatResult({ request, failures }: JobContext, { sha }: ScriptCall, result: LuaResult): string {
  if (result.kind === "reply") return result.reply;
  failures.push({ kind: result.kind });
  if (result.kind === "compile") return error(`ERR Error compiling script (new function): ${result.message}`);
  const line = result.line || tailCallLine(request.sources[sha] ?? "");
  return error(`${result.message} script: ${sha}, on @user_script:${line}.`);
}

/** Guesses the line of an error in `return redis.call(...)`. Lua keeps no stack frame for such a tail call. */
function tailCallLine(source: string): number {
  const at = Math.max(0, source.search(/return\s+redis\.call/));
  return source.slice(0, at).split("\n").length;
}
