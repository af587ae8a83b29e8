/** The order in which an entry removes expired rows. It depends on the generations of IDs, which the naive model lacks. */

import type { ExpiryRow, WorkingSet } from "../../../src/state-machine/index.ts";
import { expiryRowHash } from "../../../src/state-machine/storage/counter-rows/expiry-rows.ts";
import { idSetName, ownerOf } from "../../../src/state-machine/storage/tables/id-sets.ts";

const ALL = 1_000_000;

export type ExpiryOrder = (due: readonly ExpiryRow[], time: number) => readonly ExpiryRow[];

export function byTimeAndHash(a: ExpiryRow, b: ExpiryRow): number {
  return a.at - b.at || expiryRowHash(a) - expiryRowHash(b);
}

/**
 * An expired counter goes as soon as the entry loads it, so its row may appear several times.
 * @param table - the state before the entry.
 */
export function storedOrder(table: WorkingSet, idsRemoved: number): ExpiryOrder {
  return (due, time) => {
    const leftovers = leftoversThatLoad(table, idsRemoved, time);
    return due
      .flatMap((row) => {
        const triggers =
          row.hold === undefined
            ? [row, ...leftovers.filter(({ key }) => ownerOf(key) === row.key)]
            : [{ ...row, key: currentSet(table, row.key) }];
        return triggers.map((trigger) => ({ row, trigger }));
      })
      .sort((a, b) => byTimeAndHash(a.trigger, b.trigger))
      .map(({ row }) => row);
  };
}

function currentSet(table: WorkingSet, key: string): string {
  return idSetName(key, table.expiryRows.generation(key));
}

/** The due rows from earlier deletions that load their counter: former holds, and cleanups of IDs that finish. */
function leftoversThatLoad(table: WorkingSet, idsRemoved: number, time: number): readonly ExpiryRow[] {
  let workLimit = idsRemoved;
  return table.expiryRows.upTo(time, ALL).filter(({ key, hold, generation }) => {
    if (generation === undefined) return hold !== undefined && key !== currentSet(table, ownerOf(key));
    const sets = [...table.idRows.setsBefore(key, currentSet(table, key))];
    const ids = sets.flatMap((set) => table.idRows.page(set, "", ALL)).length;
    const finishes = ids < Math.max(1, workLimit);
    workLimit -= ids;
    return finishes;
  });
}
