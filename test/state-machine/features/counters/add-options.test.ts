/** The compiler checks that each option of `Add` has a row in the table. These tests check the row and the codec. */

import { describe, expect, it } from "vitest";
import { isPlain } from "../../../../src/state-machine/features/counters/operations/add-options.ts";
import { type Add, decodePayload, encodePayload } from "../../../../src/state-machine/index.ts";
import { add, apply, item, keyed, periodsAt } from "../../generators/commands.ts";
import { MemoryTable } from "../../kits/memory-table.ts";

/** A new option does not compile until it is here. `event` excludes `strict`, and has its own tests in events.test.ts. */
const EVERY: Required<Omit<Add, "kind" | "key" | "by" | "event">> = {
  min: -9n,
  max: 9n,
  saturate: true,
  once: "member",
  expiry: { afterMs: 5, renews: true, holds: true },
  counterExpiry: { afterMs: 7 },
  per: "day utc",
  strict: true,
  at: 2,
  resolved: [{ name: "1970-01-01", until: 86_400_000 }],
};
const OPTIONS = Object.keys(EVERY) as (keyof typeof EVERY)[];
/** The options that cannot stay when another is left out. */
const DEPENDENT: Record<string, string[]> = {
  per: ["at", "resolved"],
  at: ["resolved"],
  resolved: ["at"],
  once: ["expiry", "counterExpiry"],
  expiry: ["counterExpiry"],
};

describe.each(OPTIONS)("an increment with the option %s", (option) => {
  const omitted = [option, ...(DEPENDENT[option] ?? [])];
  const others = Object.fromEntries(Object.entries(EVERY).filter(([name]) => !omitted.includes(name)));

  it("is not merged with identical increments into one log item, unlike a plain increment", () => {
    expect(isPlain(add("a"))).toBe(true);
    expect(isPlain(add("a", 1n, { [option]: EVERY[option] }))).toBe(false);
  });

  it("is unchanged after its log entry is encoded and decoded", () => {
    const payload = {
      format: 2 as const,
      elapsed: 0,
      time: 3,
      periods: periodsAt(3),
      items: [item(add("a", 1n, EVERY)), item(add("a", 1n, others))],
    };
    expect(decodePayload(encodePayload(payload))).toEqual(payload);
  });

  it("is refused with IDEMPOTENCY_KEY_REUSED if its idempotency key was first used without that option", () => {
    const table = new MemoryTable();
    apply(table, add("a", 1n, others), { once: keyed("k") });
    expect(apply(table, add("a", 1n, EVERY), { once: keyed("k") })).toMatchObject({
      code: "IDEMPOTENCY_KEY_REUSED",
    });
  });
});
