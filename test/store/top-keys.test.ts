import { expect, it } from "vitest";
import { INT64_MAX, INT64_MIN, Prng } from "../../src/base/index.ts";
import { runScan } from "../../src/store/state/scan.ts";
import { answerMany } from "../api/kits/memory-queries.ts";
import { cases } from "../support/cases.ts";
import { memorySource } from "./memory-source.ts";

const DAYS = ["2026-12-01", "2026-12-02", "2026-12-03"];
const HOURS = ["2026-12-01T02", "2026-12-01T02b"];
const KEYS = ["", "a", "a!", "a:", "a:b", "a:2026-12-01", "a:2026-12-02:b", "ab", "\uffff", "\u{1f600}"];

it("a top-keys query ranks keys by their period counters like a naive implementation, even if the keys' rows interleave", () => {
  for (let seed = 1; seed <= cases(300); seed++) {
    const random = new Prng(seed);
    const keys = KEYS.flatMap((key) => [...DAYS, ...HOURS, "2026-12"].map((name) => `${key}:${name}`));
    const rows = keys
      .filter(() => random.chance(0.6))
      .map((key) => ({ key, value: random.pick([0n, 1n, 1n, 2n, INT64_MAX, INT64_MIN]), revision: 1 }));
    const periods = random.pick([DAYS, DAYS.slice(1), HOURS]);
    const query = {
      kind: "top",
      prefix: random.pick(["", "a", "a:"]),
      periods,
      limit: random.between(1, 9),
    } as const;
    expect(runScan(query, memorySource(rows)), `seed ${seed}`).toEqual(answerMany(rows, query));
  }
});
