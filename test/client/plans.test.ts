import { expect, it } from "vitest";
import { failure } from "./kit.ts";
import { memoryCluster } from "./memory-cluster.ts";

it("a subject that is assigned to a pricing plan gets the plan's limit, and the plan can be deleted only once no subject uses it", async () => {
  const { policies, plans, subjects } = memoryCluster().client;
  const [subject, from, max] = ["a/b?c %2F:ü", "2040-01-01T00:00:00.000Z", 2n ** 60n + 1n];
  const plan = { name: "pro", limits: { api: { max } }, subjects: 0 };
  await policies.put("api", { max: 1, per: "month" });
  expect(await plans.put("pro", plan, { dryRun: true })).toEqual({ ...plan, changed: true });
  expect(await plans.get("pro")).toBeUndefined();
  await plans.put("pro", plan);
  expect([await plans.get("pro"), await plans.list()]).toEqual([plan, [plan]]);
  const trial = { plan: "pro", next: { plan: null, from: new Date(from) }, anchor: new Date(from) };
  expect(await subjects.update(subject, trial)).toEqual({
    subject,
    plan: "pro",
    next: { from },
    anchor: from,
    changed: true,
  });
  expect(await subjects.get(subject)).toMatchObject({
    plan: "pro",
    limits: [{ limit: max, source: "plan" }],
  });
  expect(await failure(plans.delete("pro"))).toMatchObject({ code: "PLAN_CONFLICT" });
  await subjects.update(subject, { plan: null });
  expect(await plans.delete("pro")).toEqual({ changed: true });
});

it("refuses a plan or a subject update with a misspelt or malformed field before anything is sent", async () => {
  const { client, sent } = memoryCluster();
  for (const call of [
    () => client.plans.put("pro", { limits: { api: { limit: 5 } } } as never),
    () => client.plans.put("pro", { limits: [] } as never),
    () => client.subjects.update("acme", { tier: "pro" } as never),
    () => client.subjects.update("acme", { next: { plan: "pro", at: new Date() } } as never),
  ])
    expect(await failure(call())).toMatchObject({ code: "INVALID_BODY" });
  expect(sent).toEqual([]);
});

it("returns the warning about a plan's entry that sets nothing, and accepts that result as a plan", async () => {
  const { policies, plans } = memoryCluster().client;
  await policies.put("api", { max: 1, per: "month" });
  const stored = await plans.put("pro", { limits: { api: {} } });
  expect(stored.warnings).toMatchObject([{ code: "EMPTY_PLAN_LIMIT" }]);
  expect(await plans.put("pro", stored)).toEqual({ ...stored, changed: false });
  expect(await plans.put("pro", { ...stored, limits: { api: { max: 5 } } })).not.toHaveProperty("warnings");
});
