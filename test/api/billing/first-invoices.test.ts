/** The time starts on 10 January 2030. */

import { expect, it } from "vitest";
import { CreditBench } from "../kits/credit-kit.ts";

it("periods that were overdue at the first lateEvents are listed at their end plus lateEvents, with the same ID and no warning", async () => {
  const api = await CreditBench.start({ expires: "400d" });
  for (const month of ["10", "11", "12"]) await api.record(month, 5, { at: `2029-${month}-15T00:00:00Z` });
  const [{ id } = {}] = await api.usage("&at=2029-12-15T00:00:00Z");
  await api.ok("PATCH", "/v1/policies/tokens", { lateEvents: "3d" });
  await api.passTo("2030-01-11T00:00:00Z");
  expect(await api.usage("&closedFrom=2029-12-04T00:00:01Z")).toMatchObject([
    { id, key: "tokens:acme:2029-12", closed: true, closesAt: "2030-01-04T00:00:00.000Z" },
  ]);
  const all = await api.get("/v1/usage?policy=tokens&closedFrom=2020-01-01T00:00:00Z");
  expect(all["usage"]).toHaveLength(3);
  expect(all["warnings"]).toBeUndefined();
});

it("a period that a lowered lateEvents closes is listed at the change, which the invoice job has not passed", async () => {
  const api = await CreditBench.start({ lateEvents: "20d" });
  await api.record("e", 5, { at: "2029-12-15T00:00:00Z" });
  await api.ok("PATCH", "/v1/policies/tokens", { lateEvents: "3d" });
  await api.passTo("2030-01-11T00:00:00Z");
  expect(await api.usage("&closedFrom=2030-01-09T00:00:00Z")).toMatchObject([{ key: "tokens:acme:2029-12" }]);
});
