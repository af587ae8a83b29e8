/** The stored encodings are written by hand, so the compiler cannot tell whether they have every field of the table. */

import { expect, it } from "vitest";
import { fieldNames, mapFields } from "../../src/base/index.ts";
import { type Fields, LimitBench } from "./limit-kit.ts";

const POLICIES: readonly Fields[] = [
  { max: 5, window: "1m", algorithm: "bucket", burst: 9, enforce: false, subjects: "ip" },
  { max: 5, per: "month", zone: "Europe/Berlin", anchor: "2026-01-31", expires: "30d", lateEvents: "3d" },
];

it("has a sample of every policy field", () => {
  expect(new Set(POLICIES.flatMap(Object.keys))).toEqual(new Set(fieldNames("policy")));
});

it.each(POLICIES)("stores each field of %j in a policy and in an override", async (policy) => {
  const api = new LimitBench();
  const override = mapFields("override", (name) => policy[name]);
  await api.put("p", policy);
  await api.put("p/subjects/acme", override);
  expect(await api.ok("GET", "/v1/policies/p")).toMatchObject(policy);
  expect((await api.ok("GET", "/v1/policies/p/subjects/acme"))["override"]).toEqual(override);
});
