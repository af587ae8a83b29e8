/**
 * Feeds inputs to a target and checks the rules that apply to all targets. Only expected errors are thrown, no input
 * takes too much time or memory, no resources are leaked, and no prototype is changed.
 */

import { Prng } from "../../src/base/index.ts";
import { liveBytes, peakBytes } from "./memory.ts";
import { Fault, type Subject, seedOf, type Target, type Verdict } from "./target.ts";

/** Maximum growth of the memory, after all inputs of a target and after any single one, in bytes. */
export const GROWTH_BYTES_MAX: number = 64 * 1_048_576;
/** The number of inputs before the first memory measurement. By then the code is compiled and caches are full. */
const WARM_UP_MAX = 2_000;
/** Maximum number of different reasons to keep. */
const REASONS_MAX = 2_000;
/** How often to repeat a slow input, because the process may have waited for the CPU. */
const TRIES = 4;

/** The results of a target's inputs. */
export interface Tally {
  inputs: number;
  accepted: number;
  /** Each kind of refusal and acceptance, with its count. */
  readonly reasons: Map<string, number>;
  /** The total time, ms. */
  elapsed: number;
  slowest: number;
  /** Growth of the live memory after the warm-up, in bytes. */
  grown: number;
}

/** An input that breaks a rule. */
interface Failure {
  /** The number of the input, from 0. Undefined if no single input is responsible. */
  readonly ordinal: number | undefined;
  readonly input: Buffer | undefined;
  readonly what: string;
}

export type Outcome =
  | { readonly kind: "passed"; readonly tally: Tally }
  | { readonly kind: "failed"; readonly tally: Tally; readonly failure: Failure };

export interface Job {
  readonly seed: number;
  /** The number of the first input. */
  readonly from: number;
  readonly inputs: number;
  /** Called with the number of each input before it is fed. */
  readonly onInput?: (ordinal: number) => void;
}

/** Feeds the inputs of a job until one breaks a rule. */
export async function fuzz(target: Target, job: Job): Promise<Outcome> {
  const tally = newTally();
  const subject = await target.open(job.seed);
  const began = performance.now();
  const end = (failure: Failure): Outcome => {
    tally.elapsed = performance.now() - began;
    return { kind: "failed", tally, failure };
  };
  let closed = false;
  try {
    const warmUp = Math.min(WARM_UP_MAX, Math.ceil(job.inputs / 4));
    let before = 0;
    for (let count = 0; count < job.inputs; count++) {
      if (count === warmUp) before = liveBytes();
      // Give messages, timers and sockets of this process a chance to run.
      if (count % 512 === 511) await new Promise((resolve) => setImmediate(resolve));
      const ordinal = job.from + count;
      job.onInput?.(ordinal);
      const input = subject.draw(new Prng(seedOf(job.seed, target.name, ordinal)));
      const what = await feedOne(target, subject, input, tally);
      if (what !== undefined) return end({ ordinal, input, what });
    }
    if (job.inputs > warmUp) tally.grown = liveBytes() - before;
    closed = true;
    await subject.close();
  } catch (error) {
    return end({ ordinal: undefined, input: undefined, what: describe(error) });
  } finally {
    if (!closed) await subject.close().catch(() => undefined);
  }
  if (tally.grown > GROWTH_BYTES_MAX) {
    return end({
      ordinal: undefined,
      input: undefined,
      what: `memory: it grew by ${mebibytes(tally.grown)} MiB`,
    });
  }
  tally.elapsed = performance.now() - began;
  return { kind: "passed", tally };
}

/** Feeds a single input. @returns the rule that it breaks, as a sentence; undefined if there is none. */
export async function feedAlone(target: Target, input: Buffer, seed = 1): Promise<string | undefined> {
  const subject = await target.open(seed);
  try {
    return await feedOne(target, subject, input, newTally());
  } finally {
    await subject.close().catch(() => undefined);
  }
}

/** Like {@link feedAlone}, for a subject that is open already. */
export async function feedOne(
  target: Pick<Target, "msMax">,
  subject: Pick<Subject, "feed">,
  input: Buffer,
  tally: Tally,
): Promise<string | undefined> {
  const peak = peakBytes();
  // The subject may change its input, but the report needs the original.
  const own = Buffer.from(input);
  const began = performance.now();
  const cpu = process.cpuUsage();
  let verdict: Verdict;
  let isWaiting = false;
  try {
    const given = subject.feed(own);
    isWaiting = given instanceof Promise;
    verdict = given instanceof Promise ? await inTime(given, target.msMax) : given;
  } catch (error) {
    return describe(error);
  }
  // For pure computations, measure the CPU time, because the process may have to wait on a busy machine.
  const { user, system } = process.cpuUsage(cpu);
  const took = isWaiting ? performance.now() - began : (user + system) / 1_000;
  const jumped = peakBytes() - peak;
  if (took > target.msMax && (await isAlwaysSlow(target, subject, input))) {
    return `hang: an input took ${Math.round(took)} ms, where ${target.msMax} are allowed`;
  }
  if (jumped > GROWTH_BYTES_MAX) return `memory: one input took ${mebibytes(jumped)} MiB`;
  const polluted = pollution();
  if (polluted !== undefined) return `pollution: ${polluted}`;
  note(tally, verdict, took);
  return undefined;
}

export function newTally(): Tally {
  return { inputs: 0, accepted: 0, reasons: new Map(), elapsed: 0, slowest: 0, grown: 0 };
}

async function isAlwaysSlow(
  { msMax }: Pick<Target, "msMax">,
  subject: Pick<Subject, "feed">,
  input: Buffer,
): Promise<boolean> {
  for (let tries = 1; tries < TRIES; tries++) {
    const began = performance.now();
    await subject.feed(Buffer.from(input));
    if (performance.now() - began <= msMax) return false;
  }
  return true;
}

/** Waits for an answer, at most ten times as long as allowed. */
async function inTime(given: Promise<Verdict>, msMax: number): Promise<Verdict> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    const sentence = `hang: there was no answer after ${10 * msMax} ms`;
    timer = setTimeout(() => reject(new Fault(sentence)), 10 * msMax);
  });
  try {
    return await Promise.race([given, late]);
  } finally {
    clearTimeout(timer);
  }
}

function pollution(): string | undefined {
  const plain: Record<string, unknown> = {};
  // This can only list properties that were added to Object.prototype.
  for (const name in plain) return `every object now has the field ${name}`;
  if (plain["polluted"] !== undefined) return "every object now has the field polluted";
  return undefined;
}

function note(tally: Tally, { accepted, why }: Verdict, took: number): void {
  tally.inputs += 1;
  tally.slowest = Math.max(tally.slowest, took);
  if (accepted) tally.accepted += 1;
  // Ignore details such as quoted text and numbers.
  const form = why
    .slice(0, 200)
    .replace(/"[^"]*"?|\(.*\)?|[0-9]+/g, "*")
    .slice(0, 100);
  const reason = `${accepted ? "+" : "-"} ${form}`;
  if (tally.reasons.size < REASONS_MAX || tally.reasons.has(reason)) {
    tally.reasons.set(reason, (tally.reasons.get(reason) ?? 0) + 1);
  }
}

/** The message of a broken rule, or any other error with the place where it was thrown. */
function describe(error: unknown): string {
  if (error instanceof Fault) return error.message;
  if (!(error instanceof Error)) return `crash: ${String(error)} was thrown`;
  const place =
    error.stack
      ?.split("\n")
      .find((line) => line.includes("/src/"))
      ?.trim() ?? "";
  return `crash: ${error.name}: ${error.message} ${place.replace(/\(?file:.*\/src\//, "(src/")}`;
}

function mebibytes(bytes: number): number {
  return Math.round(bytes / 1_048_576);
}
