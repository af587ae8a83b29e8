import { describe, expect, it } from "vitest";
import type { CombiningFailure } from "../../src/client/index.ts";
import { patientClient } from "./batch-node.ts";
import { fakeNode, json, problem } from "./fake-node.ts";
import { failure } from "./kit.ts";

function results(...keys: string[]): string {
  const rows = keys.map((key) => ({ key, value: 1, revision: 1, changed: true }));
  return JSON.stringify({ results: rows, index: 1, term: 1 });
}

describe("increments of per-period counters that the client sums locally before sending", () => {
  it("are added up only if they certainly fall into the same period, and each result has the key of that period's counter", async () => {
    const node = await fakeNode(json(200, results("k", "k:1", "k:2", "k:3", "k:4", "k:5")));
    const counting = patientClient(node).combining();
    const billed = { per: "month", anchor: "2026-01-31T09:30:15Z" } as const;
    const done = await Promise.all([
      counting.increment("k"),
      counting.increment("k", 1, {}),
      counting.increment("k", 1, { per: "day" }),
      counting.increment("k", 2n, { per: "day" }),
      counting.increment("k", 1, { per: "day", at: new Date("2026-03-01T23:59:59.999Z") }),
      counting.increment("k", 1, { per: "day", at: "2026-03-01T23:59:07Z" }),
      counting.increment("k", 1, { per: "day", at: "2026-03-02T00:00:00+05:45" }),
      counting.increment("k", 1, { ...billed, at: "2026-03-31T09:30:14.9Z" }),
      counting.increment("k", 1, { ...billed, at: "2026-03-31T09:30:15Z" }),
    ]);
    expect(JSON.parse(node.asked[0]?.body ?? "").operations).toEqual([
      { key: "k", by: 2 },
      { key: "k", by: 3, per: "day" },
      { key: "k", by: 2, per: "day", at: "2026-03-01T23:59:00Z" },
      { key: "k", by: 1, per: "day", at: "2026-03-02T00:00:00+05:45" },
      { key: "k", by: 1, ...billed, at: "2026-03-31T09:30:14Z" },
      { key: "k", by: 1, ...billed, at: "2026-03-31T09:30:15Z" },
    ]);
    expect(done.map(({ key }) => key)).toEqual(["k", "k", "k:1", "k:1", "k:2", "k:2", "k:3", "k:4", "k:5"]);
  });

  it("that fail are passed to onFailure with their period options, so that the program can send them again", async () => {
    const node = await fakeNode(problem("INVALID_BODY"));
    const failures: CombiningFailure[] = [];
    const counting = patientClient(node).combining({ onFailure: (failed) => failures.push(failed) });
    await failure(counting.increment("k", 4, { per: "week", zone: "BST" }));
    expect(failures[0]?.sums).toEqual([{ key: "k", by: 4n, calls: 1, period: { per: "week", zone: "BST" } }]);
  });

  it.each([
    ["the timestamp `at` is a number", { per: "day", at: 5 }],
    ["the timestamp `at` is an invalid Date", { per: "day", at: new Date(Number.NaN) }],
    ["the options are null", null],
    ["the options are a string", "day"],
  ])("are refused with INVALID_BODY if %s", async (_, options) => {
    const counting = patientClient(await fakeNode(json(200, results("k")))).combining();
    expect(await failure(counting.increment("k", 1, options as never))).toMatchObject({
      code: "INVALID_BODY",
    });
  });
});
