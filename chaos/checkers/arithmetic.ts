/**
 * Checks sums. The final value of a counter must be the sum of all acknowledged adds and some of the adds with an
 * unknown outcome. This check ignores order, indexes and revisions, so it is easy to understand.
 */

import type { Call } from "../history/reader.ts";
import { type Answered, byKey, isAnswered, isUnknown, mergeRepeats } from "./calls.ts";
import { type Anomaly, type Finding, mostSevere, runChecker, type Verdict } from "./verdict.ts";

/**
 * Maximum number of different sums of unknown adds to enumerate. Beyond it, only the range and the common divisor are
 * checked.
 */
const SUMS_MAX = 100_000;

/** Checks every counter that was never set, by the reads that began after all of its writes had ended. */
export function checkArithmetic(calls: readonly Call[]): Verdict {
  return runChecker("arithmetic", () => check(mergeRepeats(calls)));
}

function check(operations: readonly Call[]): Finding {
  const anomalies: Anomaly[] = [];
  let checked = 0;
  let keys = 0;
  for (const [key, calls] of byKey(operations)) {
    const writes = calls.filter(({ op, outcome }) => op.f !== "read" && outcome.type !== "fail");
    const finals = finalReads(calls);
    // Skip counters that were neither written nor read.
    if (writes.length === 0 && finals.length === 0) continue;
    if (writes.some(({ op }) => op.f === "set")) continue;
    keys++;
    checked += writes.length;
    const anomaly = checkSum(key, writes, finals);
    if (anomaly !== undefined) anomalies.push(anomaly);
  }
  const shown = `${keys} counters are the sum of what was acknowledged and some of what is unknown`;
  return { operations: checked, anomaly: mostSevere(anomalies), shown };
}

/** Reads that began after all writes had ended, except writes with an unknown outcome. */
function finalReads(calls: readonly Call[]): readonly Answered[] {
  let last = -1;
  for (const { op, ended } of calls)
    if (op.f !== "read" && Number.isFinite(ended)) last = Math.max(last, ended);
  return calls.filter(isAnswered).filter(({ op, invoked }) => isCurrentRead(op) && invoked > last);
}

function isCurrentRead(op: Call["op"]): boolean {
  return op.f === "read" && op.stale !== true;
}

function checkSum(key: string, writes: readonly Call[], finals: readonly Answered[]): Anomaly | undefined {
  if (finals.length === 0) {
    return { detail: `${key} was not read when all its writes were over`, offenders: [], gaveUp: true };
  }
  const acknowledged = sum(writes.filter(isAnswered));
  const unknown = writes.filter(isUnknown);
  for (const final of finals) {
    const over = BigInt(final.outcome.value) - acknowledged;
    // An unknown write that began after the read ended cannot be included in it.
    const begun = unknown.filter(({ invoked }) => invoked < final.ended).map(amountOf);
    if (isSumOfSome(over, begun)) continue;
    const what = `${key} was ${final.outcome.value} in the end, and ${acknowledged} were acknowledged`;
    const detail = `${what}; some of ${begun.length} unknown adds, ${begun.reduce((a, b) => a + b, 0n)} in all, do not make up for it`;
    return { detail, offenders: [final] };
  }
  return undefined;
}

/** Lower limits, because a lost write and a duplicate cancel out in a sum. */
export interface Miscounts {
  /** Acknowledged adds that every final read lacks. */
  readonly lost: number;
  /** Adds that counted more than once. */
  readonly doubled: number;
}

/**
 * Counts the writes that the sums prove to be lost or doubled. Only counters that never decrease can prove either:
 * on other counters, a lost increment has the same result as a doubled decrement.
 */
export function countMiscounts(calls: readonly Call[]): Miscounts {
  let lost = 0;
  let doubled = 0;
  for (const counter of byKey(mergeRepeats(calls)).values()) {
    const writes = counter.filter(({ op }) => op.f !== "read");
    if (writes.some((call) => call.op.f === "set" || amountOf(call) < 0n)) continue;
    const finals = finalReads(counter).map(({ outcome }) => BigInt(outcome.value));
    const largestAdd = largest(writes.map(amountOf));
    if (finals.length === 0 || largestAdd === 0n) continue;
    // A lower final read may be stale, which does not prove a loss.
    const final = largest(finals);
    const fewestAdds = (amount: bigint): number =>
      amount > 0n ? Number((amount + largestAdd - 1n) / largestAdd) : 0;
    lost += fewestAdds(sum(writes.filter(isAnswered)) - final);
    doubled += fewestAdds(final - sum(writes));
  }
  return { lost, doubled };
}

function largest(values: readonly bigint[]): bigint {
  return values.reduce((a, b) => (a > b ? a : b), 0n);
}

function amountOf({ op }: Call): bigint {
  return op.f === "add" ? BigInt(op.by) : 0n;
}

function sum(calls: readonly Call[]): bigint {
  return calls.reduce((total, call) => total + amountOf(call), 0n);
}

/**
 * Whether some of `parts`, each used at most once, add up to `total`. It may wrongly return true, but never wrongly
 * false.
 */
export function isSumOfSome(total: bigint, parts: readonly bigint[]): boolean {
  const times = new Map<bigint, number>();
  for (const part of parts) if (part !== 0n) times.set(part, (times.get(part) ?? 0) + 1);
  const kinds = [...times].sort(([a], [b]) => (a < b ? 1 : -1));
  // The amounts that remain to be explained. `up` and `down` are the range that the remaining kinds can cover.
  let lefts = new Set([total]);
  for (const [at, [part, count]] of kinds.entries()) {
    const rest = kinds.slice(at + 1);
    const up = rest.reduce((most, [by, n]) => (by > 0n ? most + by * BigInt(n) : most), 0n);
    const down = rest.reduce((most, [by, n]) => (by < 0n ? most + by * BigInt(n) : most), 0n);
    const next = new Set<bigint>();
    for (const left of lefts) {
      const [low, high] = timesWithin({ left, part, count, up, down });
      for (let n = low; n <= high; n++) next.add(left - part * BigInt(n));
      if (next.size > SUMS_MAX) return isWithinReach(total, kinds);
    }
    lefts = next;
  }
  return lefts.has(0n);
}

interface Choice {
  readonly left: bigint;
  readonly part: bigint;
  readonly count: number;
  readonly up: bigint;
  readonly down: bigint;
}

/** The minimum and maximum number of times to use a part, so that the other parts can still cover the rest. */
function timesWithin({ left, part, count, up, down }: Choice): readonly [number, number] {
  // left - part * n must lie between down and up.
  const [from, to] = part > 0n ? [left - up, left - down] : [down - left, up - left];
  const size = part > 0n ? part : -part;
  const low = from <= 0n ? 0n : (from + size - 1n) / size;
  const high = to < 0n ? -1n : to / size;
  return [Number(low), high < BigInt(count) ? Number(high) : count];
}

/** The fallback for too many sums: the total must lie in their range and be a multiple of their common divisor. */
function isWithinReach(total: bigint, kinds: readonly (readonly [bigint, number])[]): boolean {
  const up = kinds.reduce((most, [by, n]) => (by > 0n ? most + by * BigInt(n) : most), 0n);
  const down = kinds.reduce((most, [by, n]) => (by < 0n ? most + by * BigInt(n) : most), 0n);
  const divisor = kinds.reduce((a, [b]) => greatestDivisor(a, b), 0n);
  return total >= down && total <= up && total % divisor === 0n;
}

function greatestDivisor(a: bigint, b: bigint): bigint {
  return b === 0n ? (a < 0n ? -a : a) : greatestDivisor(b, a % b);
}
