/** The stored encodings are written by hand, so the compiler cannot tell whether they have every field of the table. */

import { expect, it } from "vitest";
import { fieldNames, mapFields } from "../../../src/base/index.ts";
import { type Fields, LimitBench } from "../kits/limit-kit.ts";

const POLICIES: readonly Fields[] = [
  { max: 5, window: "1m", algorithm: "bucket", burst: 9, enforce: false, subjects: "ip", blockFor: "15m" },
  { max: 5, per: "month", zone: "Europe/Berlin", anchor: "2026-01-31", expires: "34d", lateEvents: "3d" },
  { max: 5, per: "day", notifyAt: [80, 100], notifyBelow: 2, maxOverage: 0, labels: ["project", "key"] },
  { max: 5, per: "month", measure: "peak", lateEvents: "3d", keepEvents: "60d" },
  { max: 5, algorithm: "concurrent" },
];

it("the sample policies of this test cover every policy field", () => {
  expect(new Set(POLICIES.flatMap(Object.keys))).toEqual(new Set(fieldNames("policy")));
});

it.each(POLICIES)(
  "reads back the fields %j unchanged from a policy, and those that an override supports from a per-subject override",
  async (policy) => {
    const api = new LimitBench();
    const override = mapFields("override", (name) => policy[name]);
    await api.put("p", policy);
    await api.put("p/subjects/acme", override);
    expect(await api.ok("GET", "/v1/policies/p")).toMatchObject(policy);
    expect((await api.ok("GET", "/v1/policies/p/subjects/acme"))["override"]).toEqual(override);
  },
);

it("sorts and deduplicates a policy's alert percentages (notifyAt), and refuses an invalid list with 400", async () => {
  const api = new LimitBench();
  await api.put("p", { max: 5, per: "day", notifyAt: [100, 9, 80, 9] });
  expect(await api.patch("p", { notifyAt: [80, 100, 9] })).toMatchObject({
    notifyAt: [9, 80, 100],
    changed: false,
  });
  for (const notifyAt of [[], [0], [1_001], [0.5], ["80"], 80, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]])
    expect((await api.send("PATCH", "/v1/policies/p", { notifyAt })).status).toBe(400);
  expect(await api.patch("p", { notifyAt: null })).not.toHaveProperty("notifyAt");
});
