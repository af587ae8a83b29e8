/** Idempotency keys in random histories. */

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { effectiveWindow } from "../../../../src/state-machine/entries/retries/idempotency.ts";
import { applyPayload } from "../../../../src/state-machine/index.ts";
import { cases } from "../../../support/cases.ts";
import {
  add,
  anyHistory,
  anyOperation,
  apply,
  keyed,
  pass,
  SMALL,
  seen,
  WIDE,
} from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

describe("an idempotency key", () => {
  it("makes the retry of any operation get the first outcome and change nothing, even after later writes or on a snapshot of the state", async () => {
    await fc.assert(
      fc.property(anyHistory, anyOperation, anyHistory, (before, operation, after) => {
        const table = new MemoryTable();
        for (const payload of before) applyPayload(table, payload, WIDE);
        const once = keyed("mine");
        const first = apply(table, operation, { once, limits: WIDE });
        const snapshot = table.clone();
        for (const payload of after) applyPayload(table, payload, WIDE);
        for (const place of [table, snapshot]) {
          // Expired rows go with the next entry, whatever is in it.
          pass(place, 0, WIDE);
          const state = seen(place);
          expect(apply(place, operation, { once, limits: WIDE })).toEqual({ ...first, replayed: true });
          expect(seen(place)).toEqual(state);
        }
      }),
      { numRuns: cases(200) },
    );
  });
});

describe("a full table of idempotency keys", () => {
  it("never evicts a key that is younger than the reported retention window", async () => {
    const steps = fc.array(fc.tuple(fc.nat(30), fc.nat(8)), { minLength: 5, maxLength: 40, size: "max" });
    await fc.assert(
      fc.property(steps, (writes) => {
        const table = new MemoryTable();
        const madeAt = new Map<string, number>();
        let shrunk = false;
        for (const [elapsed, n] of writes) {
          const name = `k${n}`;
          const outcome = apply(table, add("a"), { once: keyed(name), elapsed });
          const { logTime, idempotencyWindowMs } = table.totals();
          if (outcome.kind === "done" && !outcome.replayed) madeAt.set(name, logTime);
          const inForce = effectiveWindow(table, table.totals(), SMALL);
          expect(inForce).toBe(idempotencyWindowMs);
          expect(inForce).toBeGreaterThanOrEqual(SMALL.floorMs);
          expect(inForce).toBeLessThanOrEqual(SMALL.windowMs);
          shrunk ||= inForce < SMALL.windowMs;
          for (const [key, at] of madeAt) {
            if (logTime - at < inForce) expect(table.outcome(key)?.at).toBe(at);
          }
        }
        fc.pre(shrunk);
      }),
      { numRuns: cases(200) },
    );
  });
});
