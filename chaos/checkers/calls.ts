/** Sorts the calls of a history for the checkers. */

import { type Call, formatOperation, NEVER, type RecordedOutcome } from "../history/reader.ts";

/** Error codes which say that the operation ran and the counter refused it. */
const REFUSALS: ReadonlySet<string> = new Set(["LIMIT_REACHED", "COUNTER_OVERFLOW"]);

type OkOutcome = Extract<RecordedOutcome, { type: "ok" }>;

/** A call that succeeded. */
export type Answered = Call & { readonly outcome: OkOutcome };

export function isAnswered(call: Call): call is Answered {
  return call.outcome.type === "ok";
}

/** Whether the operation may have happened, or may still happen. */
export function isUnknown(call: Call): boolean {
  return call.outcome.type === "info";
}

/** Whether the operation ran and the counter refused it. */
export function isRefused(call: Call): boolean {
  return call.outcome.type === "fail" && REFUSALS.has(call.outcome.error);
}

/** The earliest line at which the operation may have taken effect. A stale read may return any earlier state. */
export function earliest(call: Call): number {
  return call.op.f === "read" && call.op.stale === true ? -1 : call.invoked;
}

/** Groups calls by counter. Each list is in the order of the invocations. */
export function byKey(calls: readonly Call[]): ReadonlyMap<string, readonly Call[]> {
  const keys = new Map<string, Call[]>();
  for (const call of calls) {
    const list = keys.get(call.op.key);
    if (list === undefined) keys.set(call.op.key, [call]);
    else list.push(call);
  }
  return keys;
}

/**
 * Groups of two or more calls that repeat one write under the same idempotency key. A different operation under the
 * same key is not a repeat: the cluster refuses the second of the two.
 */
export function repeats(calls: readonly Call[]): readonly (readonly Call[])[] {
  const groups = new Map<string, Call[]>();
  for (const call of calls) {
    if (call.id === undefined || call.op.f === "read") continue;
    const name = `${call.id} ${formatOperation(call.op)}`;
    const group = groups.get(name);
    if (group === undefined) groups.set(name, [call]);
    else group.push(call);
  }
  return [...groups.values()].filter(({ length }) => length > 1);
}

/**
 * Merges the calls that repeat one write into one operation, which lasts from the first invocation to the first answer.
 */
export function mergeRepeats(calls: readonly Call[]): readonly Call[] {
  const groups = repeats(calls);
  if (groups.length === 0) return calls;
  const instead = new Map<Call, Call | undefined>();
  for (const group of groups) {
    for (const call of group) instead.set(call, undefined);
    const [first] = group;
    if (first !== undefined) instead.set(first, merged(first, group));
  }
  return calls
    .map((call) => (instead.has(call) ? instead.get(call) : call))
    .filter((call) => call !== undefined);
}

/** Merges a group of calls into one operation. `first` was invoked first. */
function merged(first: Call, group: readonly Call[]): Call {
  const attempts = group.reduce((sum, call) => sum + call.attempts, 0);
  const answers = group.filter(isAnswered);
  const known = answers.length > 0 ? answers : group.filter(isRefused);
  const [earliestKnown] = [...known].sort((a, b) => a.ended - b.ended);
  if (earliestKnown !== undefined) {
    // Only the original answer has the index of the entry that made the change. Repeated answers have that of the
    // repeat.
    const original = answers.find(({ outcome }) => outcome.replayed !== true) ?? earliestKnown;
    const { ended, endedAt } = earliestKnown;
    return { ...first, ended, endedAt, attempts, outcome: original.outcome };
  }
  const unknown = group.find(isUnknown);
  const endedAt = Math.max(...group.map((call) => call.endedAt));
  if (unknown !== undefined) return { ...first, ended: NEVER, endedAt, attempts, outcome: unknown.outcome };
  const ended = Math.max(...group.map((call) => call.ended));
  return { ...first, ended, endedAt, attempts };
}
