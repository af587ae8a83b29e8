/**
 * Random histories of one counter, small enough for brute force. Some of the counters work correctly, and some do not.
 */

import type { Operation } from "../../../chaos/history/format.ts";
import { type Call, NEVER, type RecordedOutcome } from "../../../chaos/history/reader.ts";
import type { Prng } from "../../../src/base/index.ts";
import { isBeyond } from "./bounds.ts";

export interface Shape {
  readonly operations: number;
  /** Maximum number of concurrent operations. */
  readonly concurrency: number;
  readonly unknown: number;
  /** The probability of a wrong answer. */
  readonly wrong: number;
  readonly draw: (prng: Prng) => Operation;
}

/** A call in progress. */
interface Running {
  readonly op: Operation;
  readonly process: number;
  readonly invoked: number;
  readonly isLost: boolean;
  outcome: RecordedOutcome | undefined;
}

/**
 * Runs operations on a simulated counter. Each takes effect at some time while it is in progress. If its answer is
 * lost, it may take effect later or never. With probability `wrong`, an answer is changed.
 */
export function generateHistory(prng: Prng, shape: Shape): readonly Call[] {
  const { operations, concurrency, unknown, wrong, draw } = shape;
  const running: Running[] = [];
  const calls: Call[] = [];
  const seen = [0n];
  let value = 0n;
  let line = 0;
  let begun = 0;

  const act = (one: Running): void => {
    const stale = one.op.f === "read" && one.op.stale === true;
    const [found, next] = step(one.op, stale ? prng.pick(seen) : value);
    if (!stale) value = next;
    seen.push(value);
    one.outcome = prng.chance(wrong) ? distort(prng, found) : found;
  };
  const end = (one: Running, at: number): void => {
    running.splice(at, 1);
    const { op, process, invoked, isLost, outcome } = one;
    const known: RecordedOutcome =
      isLost || outcome === undefined ? { type: "info", error: "LOST" } : outcome;
    const ended = known.type === "info" ? NEVER : line++;
    const lost: RecordedOutcome = op.f === "read" && isLost ? { type: "fail", error: "NO_ANSWER" } : known;
    calls.push({
      op,
      process,
      invoked,
      ended,
      invokedAt: invoked,
      endedAt: ended,
      attempts: 1,
      outcome: lost,
    });
  };

  while (begun < operations || running.some(({ isLost }) => !isLost)) {
    const canBegin = begun < operations && running.filter(({ isLost }) => !isLost).length < concurrency;
    if (canBegin && prng.chance(0.5)) {
      running.push({
        op: draw(prng),
        process: begun++,
        invoked: line++,
        isLost: prng.chance(unknown),
        outcome: undefined,
      });
      continue;
    }
    if (running.length === 0) continue;
    const at = prng.between(0, running.length - 1);
    const one = running[at];
    if (one === undefined) continue;
    if (one.outcome === undefined) act(one);
    else if (!one.isLost) end(one, at);
  }
  while (running[0] !== undefined) end(running[0], 0);
  return calls.sort((a, b) => a.invoked - b.invoked);
}

/** The answer to an operation at this value, and the value afterwards. */
function step(op: Operation, value: bigint): [RecordedOutcome, bigint] {
  const ok = (next: bigint): [RecordedOutcome, bigint] => [answer(next), next];
  if (op.f === "read") return ok(value);
  if (op.f === "set") return ok(BigInt(op.value));
  const sum = value + BigInt(op.by);
  if (isBeyond(op, sum)) return [{ type: "fail", error: "LIMIT_REACHED" }, value];
  if (BigInt.asIntN(64, sum) !== sum) return [{ type: "fail", error: "COUNTER_OVERFLOW" }, value];
  return ok(sum);
}

function answer(value: bigint): RecordedOutcome {
  return { type: "ok", value: String(value), revision: 0, index: 0, term: 0 };
}

function distort(prng: Prng, outcome: RecordedOutcome): RecordedOutcome {
  if (outcome.type !== "ok") return answer(BigInt(prng.between(0, 4)));
  const other = BigInt(outcome.value) + BigInt(prng.pick([-2, -1, 1, 2]));
  return BigInt.asIntN(64, other) === other ? answer(other) : outcome;
}

/** Draws a history for the message of a failed test. */
export function draw(calls: readonly Call[]): string {
  return calls.map((call) => JSON.stringify(call)).join("\n");
}
