/**
 * Adds one error to a correct history. The histories contain only counters that count up, with known outcomes and a
 * read at the end, so each of these changes makes them wrong. The comments say why.
 */

import { type Answered, isAnswered } from "../../../chaos/checkers/calls.ts";
import type { Call } from "../../../chaos/history/reader.ts";
import type { Prng } from "../../../src/base/index.ts";

export interface Anomaly {
  /** Changes one counter. Returns undefined if there is no suitable place. */
  readonly inject: (prng: Prng, calls: readonly Call[]) => readonly Call[] | undefined;
  /** The names of the checkers that must detect it. */
  readonly claimedBy: readonly string[];
}

const EXACT = ["counting", "linearizable"];

export const ANOMALIES: Readonly<Record<string, Anomaly>> = {
  // The last read began after all adds had ended, but does not return their sum.
  "a lost add": {
    inject: (prng, calls) => shiftAfter(prng, calls, -1n),
    claimedBy: ["arithmetic", "witness", ...EXACT],
  },
  "a doubled add": {
    inject: (prng, calls) => shiftAfter(prng, calls, 1n),
    claimedBy: ["arithmetic", "witness", ...EXACT],
  },
  // The counter never decreases, and a higher value had been returned before the read began.
  "a stale read": { inject: stale, claimedBy: ["witness", ...EXACT] },
  // The counter never exceeds the sum of all adds.
  "a read of more than the sum of all adds": { inject: phantom, claimedBy: ["witness", ...EXACT] },
  // The add that ended before the other began now has the higher value.
  "two sequential adds with swapped results": { inject: swap, claimedBy: ["witness", ...EXACT] },
  // Two positive adds cannot lead to the same value.
  "two adds that return the same value": { inject: copy, claimedBy: ["witness", ...EXACT] },
  // The final read includes an add that is reported as failed.
  "an add that is reported as failed but is counted": {
    inject: (prng, calls) => deny(prng, calls),
    claimedBy: ["arithmetic", "witness", ...EXACT],
  },
};

function adds(calls: readonly Call[]): readonly Answered[] {
  return calls.filter(isAnswered).filter(({ op }) => op.f === "add" && op.by !== "0");
}

function withValue(call: Answered, value: bigint): Call {
  return { ...call, outcome: { ...call.outcome, value: String(value) } };
}

/**
 * Changes all answers after one add as if it had counted `times` more often. If it counted twice, its own answer may
 * change too, as when its first answer was lost.
 */
function shiftAfter(prng: Prng, calls: readonly Call[], times: bigint): readonly Call[] | undefined {
  const made = adds(calls);
  if (made.length === 0) return undefined;
  const chosen = prng.pick(made);
  const by = chosen.op.f === "add" ? BigInt(chosen.op.by) : 0n;
  const isToldLast = times > 0n && prng.chance(0.5);
  return calls.map((call) => {
    if (!isAnswered(call)) return call;
    if (call === chosen) return isToldLast ? withValue(call, BigInt(call.outcome.value) + by) : call;
    const value = BigInt(call.outcome.value);
    const { revision, index } = chosen.outcome;
    const isBehind =
      call.outcome.revision > revision || (call.op.f === "read" && call.outcome.index >= index);
    return isBehind ? withValue(call, value + times * by) : call;
  });
}

function stale(prng: Prng, calls: readonly Call[]): readonly Call[] | undefined {
  const answered = calls.filter(isAnswered);
  const places = answered.flatMap((read) => {
    if (read.op.f !== "read" || read.op.stale === true) return [];
    const known = answered.filter(({ ended }) => ended < read.invoked);
    const highest = Math.max(0, ...known.map(({ outcome }) => outcome.revision));
    const older = answered.filter(({ op, outcome }) => op.f === "read" && outcome.revision < highest);
    return older.map((other) => ({ read, other }));
  });
  if (places.length === 0) return undefined;
  const { read, other } = prng.pick(places);
  return calls.map((call) => (call === read ? { ...read, outcome: other.outcome } : call));
}

function phantom(prng: Prng, calls: readonly Call[]): readonly Call[] | undefined {
  const reads = calls.filter(isAnswered).filter(({ op }) => op.f === "read");
  const sum = adds(calls).reduce((total, { op }) => total + (op.f === "add" ? BigInt(op.by) : 0n), 0n);
  if (reads.length === 0) return undefined;
  const read = prng.pick(reads);
  return calls.map((call) => (call === read ? withValue(read, sum + BigInt(prng.between(1, 9))) : call));
}

/** Pairs of adds of the same amount where the first ended before the second began. */
function pairs(calls: readonly Call[]): readonly (readonly [Answered, Answered])[] {
  const made = adds(calls);
  return made.flatMap((one) =>
    made
      .filter((other) => one.ended < other.invoked && JSON.stringify(one.op) === JSON.stringify(other.op))
      .map((other) => [one, other] as const),
  );
}

function swap(prng: Prng, calls: readonly Call[]): readonly Call[] | undefined {
  const all = pairs(calls);
  if (all.length === 0) return undefined;
  const [one, other] = prng.pick(all);
  const answers = new Map([
    [one as Call, other.outcome],
    [other as Call, one.outcome],
  ]);
  return calls.map((call) => ({ ...call, outcome: answers.get(call) ?? call.outcome }));
}

function copy(prng: Prng, calls: readonly Call[]): readonly Call[] | undefined {
  const all = pairs(calls);
  if (all.length === 0) return undefined;
  const [one, other] = prng.pick(all);
  return calls.map((call) => (call === other ? { ...call, outcome: one.outcome } : call));
}

function deny(prng: Prng, calls: readonly Call[]): readonly Call[] | undefined {
  const made = adds(calls);
  if (made.length === 0) return undefined;
  const chosen = prng.pick(made);
  return calls.map((call) =>
    call === chosen ? { ...chosen, outcome: { type: "fail", error: "NO_LEADER" } } : call,
  );
}
