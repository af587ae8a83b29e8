/** The pages of a usage report have each counter once, whichever of them are flushed. */

import { expect, it } from "vitest";
import { Prng } from "../../../../src/base/index.ts";
import { listPeriodCounters } from "../../../../src/state-machine/features/billing/period-counters.ts";
import { EMPTY_TOTALS, WorkingSet } from "../../../../src/state-machine/index.ts";
import { add, apply, remove } from "../../generators/commands.ts";
import { MemoryDisk } from "../../kits/memory-disk.ts";

const NAMES = [":1", ":2", ":3a", ":3b", ":4", ":5", ""];
const KEYS = ["o", "p", "q"].flatMap((policy) =>
  ["a", "a-b", "b", "c", "d", "e"].flatMap((subject) => NAMES.map((name) => `${policy}:${subject}${name}`)),
);

it("a paged listing of billing-period counters has each match once, with its latest value, whether or not it is written to disk yet", () => {
  for (let seed = 1; seed <= 300; seed++) {
    const [prng, disk] = [new Prng(seed), new MemoryDisk()];
    const state = new WorkingSet(disk, EMPTY_TOTALS, { bytesMax: prng.pick([100, 1e6]), seed });
    const values = new Map<string, bigint>();
    const change = (): void => {
      for (let left = prng.pick([0, 10, 100]); left > 0; left--) {
        const [key, isRemoved] = [prng.pick(KEYS), prng.chance(0.3)];
        apply(state, isRemoved ? remove(key) : add(key));
        if (isRemoved) values.delete(key);
        else values.set(key, (values.get(key) ?? 0n) + 1n);
      }
    };
    change();
    disk.write(state.beginFlush());
    state.endFlush();
    change();
    const running = state.beginFlush();
    if (prng.chance(0.5)) disk.write(running);
    change();
    const query = {
      kind: "periodCounters",
      prefix: "p:",
      low: "3",
      high: "4\u007f",
      limit: prng.pick([1, 2, 5, 100]),
    } as const;
    const listed: unknown[] = [];
    let after: string | undefined;
    do {
      const { rows, next } = listPeriodCounters(state, { ...query, after });
      expect(rows.length).toBeLessThanOrEqual(query.limit);
      listed.push(...rows.map(({ key, value }) => [key, value]));
      after = next;
    } while (after !== undefined);
    const selected = [...values].filter(([key]) => /^p:.*:[34]/.test(key));
    expect(listed, `seed ${seed}`).toEqual(selected.sort(([a], [b]) => (a < b ? -1 : 1)));
  }
});
