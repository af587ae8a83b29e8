import { expect, it } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

it("limit checks are allowed until usage plus holds exceed the quota and the credit grants by maxOverage", async () => {
  const api = await CreditBench.start({ maxOverage: 30 });
  await api.grant("g", 50);
  expect(await api.check(160)).toMatchObject({ allowed: true, limit: 100, remaining: 20 });
  expect(await api.reserve("e", 15)).toMatchObject({ allowed: true, remaining: 5 });
  expect(await api.check(6)).toMatchObject({ allowed: false });
  await api.record("e", 15);
  expect(await api.check(5)).toMatchObject({ allowed: true, remaining: 0 });
  expect(await api.usage()).toMatchObject([{ included: 100, granted: 50, overage: 30 }]);
  await api.grant("h", 10);
  expect(await api.get(ACME)).toMatchObject({ remaining: 10 });
});

it("a refused check gets a retry time if its cost fits the next period's limit plus maxOverage, and otherwise none", async () => {
  const api = await CreditBench.start({ maxOverage: 30 });
  await api.check(1);
  expect(await api.check(130)).toMatchObject({ allowed: false, retryAfterMs: expect.any(Number) });
  expect(await api.check(131)).toMatchObject({ allowed: false, retryAfterMs: null });
});

it("a subject's own maxOverage takes precedence over its plan's, and the plan's stops applying when the subject leaves the plan", async () => {
  const api = await CreditBench.start({ max: 0 });
  const remaining = async () => (await api.get(ACME))["remaining"];
  await api.ok("PUT", "/v1/plans/pro", { limits: { tokens: { max: 100, maxOverage: 30 } } });
  await api.ok("PATCH", "/v1/subjects/acme", { plan: "pro" });
  expect(await api.get(ACME)).toMatchObject({ remaining: 130, fromPlan: { maxOverage: 30 } });
  for (const [override, expected] of [
    [{ maxOverage: 0 }, 100],
    [{ max: 10 }, 40],
    [{ max: 0, maxOverage: 5 }, 0],
  ] as const) {
    await api.put("tokens/subjects/acme", override);
    expect(await remaining()).toBe(expected);
  }
  await api.ok("DELETE", ACME);
  await api.ok("PATCH", "/v1/subjects/acme", { plan: null });
  expect(await remaining()).toBe(0);
});

it("leaves the full maxOverage available after the limit is lowered below the usage", async () => {
  const api = await CreditBench.start({ maxOverage: 20 });
  await api.check(80);
  await api.patch("tokens", { max: 50 });
  expect(await api.get(ACME)).toMatchObject({ remaining: 20 });
});

it("if a January hold has reserved the credit, February's checks are admitted only while January's overage stays within maxOverage", async () => {
  const api = await CreditBench.start({ max: 0, maxOverage: 40 });
  await api.grant("g", 25);
  const { at } = await api.reserve("e", 45, { hold: "30d" });
  await api.passTo("2030-02-01T00:00:00Z");
  expect(await api.admitted({ policy: "tokens", subject: "acme", cost: 5 }, 10)).toBe(4);
  await api.record("e", 45, { at });
  expect(await api.usage("&period=previous")).toMatchObject([{ granted: 5, overage: 40 }]);
});

it("refuses maxOverage and a low-credit threshold (notifyBelow) on a rate limit with a window instead of a calendar period", async () => {
  const api = await CreditBench.start();
  const rate = { max: 1, window: "1m" };
  await api.put("api", rate);
  for (const field of [{ maxOverage: 1 }, { notifyBelow: 1 }])
    expect(await api.refusal("PUT", "/v1/policies/api", { ...rate, ...field })).toBe("INVALID_BODY");
  expect(await api.refusal("PUT", "/v1/policies/api/subjects/a", { maxOverage: 1 })).toBe("POLICY_CONFLICT");
  expect(await api.refusal("PUT", "/v1/plans/a", { limits: { api: { maxOverage: 1 } } })).toBe(
    "PLAN_CONFLICT",
  );
});
