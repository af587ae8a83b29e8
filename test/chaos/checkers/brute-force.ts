/** The definition of linearizability as a program. It tries every order, so it is only for small histories. */

import type { Call } from "../../../chaos/history/reader.ts";
import { isBeyond } from "./bounds.ts";

/** The value after `call` if the counter was at `value`. Undefined if its answer is impossible there. */
function after({ op, outcome }: Call, value: bigint): bigint | undefined {
  if (op.f === "read") return outcome.type === "ok" && BigInt(outcome.value) === value ? value : undefined;
  const wanted = op.f === "set" ? BigInt(op.value) : value + BigInt(op.by);
  const isRefused = isBeyond(op, wanted);
  const isTooWide = BigInt.asIntN(64, wanted) !== wanted;
  if (outcome.type === "ok") {
    return !isRefused && !isTooWide && BigInt(outcome.value) === wanted ? wanted : undefined;
  }
  if (outcome.type === "info") return isRefused || isTooWide ? value : wanted;
  if (outcome.error === "LIMIT_REACHED") return isRefused ? value : undefined;
  return !isRefused && isTooWide ? value : undefined;
}

/** Whether the call changed the counter or its answer depends on the value. */
function counts({ op, outcome }: Call): boolean {
  if (outcome.type === "ok") return true;
  if (op.f === "read") return false;
  if (outcome.type === "info") return true;
  return outcome.error === "LIMIT_REACHED" || outcome.error === "COUNTER_OVERFLOW";
}

/** Whether there is a valid order of these calls, all on one counter. */
export function isLinearizable(calls: readonly Call[]): boolean {
  const open = new Set(calls.filter(counts));
  const search = (value: bigint): boolean => {
    const must = [...open].filter(({ outcome }) => outcome.type !== "info");
    if (must.length === 0) return true;
    const firstExpiry = Math.min(...must.map(({ ended }) => ended));
    for (const call of [...open]) {
      const isStale = call.op.f === "read" && call.op.stale === true;
      if (!isStale && call.invoked > firstExpiry) continue;
      const next = after(call, value);
      if (next === undefined) continue;
      open.delete(call);
      if (search(next)) return true;
      open.add(call);
    }
    return false;
  };
  return search(0n);
}
