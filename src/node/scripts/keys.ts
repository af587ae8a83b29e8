import { assert } from "../../base/index.ts";
import type { CounterRow } from "../../state-machine/index.ts";
import type { QueryAnswer } from "../../store/index.ts";
import { type NodeRefusal, SCRIPT_KEY_BYTES_MAX, SCRIPT_KEYS_MAX } from "../service/index.ts";

export const RESTARTS_MAX = 100;

export const TOO_MANY_KEYS: NodeRefusal = {
  kind: "failed",
  code: "INVALID_BODY",
  detail:
    `A script may use at most ${SCRIPT_KEYS_MAX} keys with ${SCRIPT_KEY_BYTES_MAX / 1_000} KB in total, and may discover ` +
    `keys that are not in KEYS in at most ${RESTARTS_MAX} steps. Nothing was changed.`,
  retryAfterMs: 0,
};

export function keyBytes(keys: Iterable<string>): number {
  let bytes = 0;
  for (const key of keys) bytes += Buffer.byteLength(key);
  return bytes;
}

/** Returns the union of the keys, or undefined if it exceeds the limits of a job. */
export function uniteKeys(keys: Iterable<string>, more: Iterable<string> = []): Set<string> | undefined {
  const all = new Set([...keys, ...more]);
  return all.size > SCRIPT_KEYS_MAX || keyBytes(all) > SCRIPT_KEY_BYTES_MAX ? undefined : all;
}

export type CountersAnswer = Extract<QueryAnswer, { readonly kind: "getMany" }>;

export function assertCounters(answer: QueryAnswer): asserts answer is CountersAnswer {
  assert(answer.kind === "getMany", "scripts: a query of counters returns counters");
}

export function absentRow(key: string): CounterRow {
  return { key, value: 0n, revision: 0 };
}

/** Returns one row for each of the keys that the query named. */
export function toRows(keys: readonly string[], answer: CountersAnswer): CounterRow[] {
  const { values, revisions, ends } = answer;
  return keys.map((key, at): CounterRow => {
    const value = values[at] ?? 0n;
    const revision = revisions[at] ?? 0;
    const expiresAt = ends?.[at];
    const row = expiresAt === undefined ? { key, value, revision } : { key, value, revision, expiresAt };
    const small = answer.small?.[at];
    if (answer.isPeriod?.[at] === true)
      return { ...row, ...(small !== undefined && { small }), isPeriod: true };
    if (small !== undefined) return { ...row, small };
    return answer.hasIds?.[at] === true ? { ...row, hasIds: true } : row;
  });
}
