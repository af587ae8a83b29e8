import { expect, it } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

const POOL = "raftally:refunds";

/** Makes and spends grants of 2. */
async function spend(api: CreditBench, grants: number, prefix = "g"): Promise<void> {
  for (let at = 0; at < grants; at++) {
    await api.grant(`${prefix}${at}`, 2);
    await api.check(2);
  }
}

async function live(api: CreditBench): Promise<Record<string, unknown>> {
  const [limit] = (await api.get("/v1/subjects/acme"))["limits"] as {
    grants: { id: string; remaining: number }[];
  }[];
  return Object.fromEntries(limit?.grants.map(({ id, remaining }) => [id, remaining]) ?? []);
}

it("refunding usage that 115 credit grants paid for restores the latest 50 grants, and returns the rest as one pooled grant", async () => {
  const api = await CreditBench.start({ max: 10 });
  await api.check(10);
  await spend(api, 120);
  expect(await api.record("refund", -230)).toMatchObject({ remaining: 230 });
  const revived = Array.from({ length: 50 }, (_, at) => [`g${70 + at}`, 2]);
  expect(await live(api)).toEqual({ ...Object.fromEntries(revived), [POOL]: 130 });
  expect(await api.usage()).toMatchObject([{ included: 10, granted: 10, overage: 0 }]);
  expect(await api.grant("next", 1)).toMatchObject({ state: "live" });
  expect(await api.record("rest", -15)).toMatchObject({ remaining: 246 });
  expect(await api.usage()).toMatchObject([{ included: 5, granted: 0, overage: 0 }]);
  expect(await api.check(246)).toMatchObject({ allowed: true, remaining: 0 });
});

it("ten refunds that return 400 spent credit grants leave only 301 live grants, with the full amount", async () => {
  const api = await CreditBench.start({ max: 0 });
  await spend(api, 400);
  for (let at = 0; at < 10; at++) await api.record(`refund${at}`, -80);
  expect(Object.keys(await live(api))).toHaveLength(301);
  expect(await api.get(ACME)).toMatchObject({ used: 0, remaining: 800 });
});

it("if the pooled grant that holds an earlier refund's credit was voided, the next large refund returns only its own amount", async () => {
  const api = await CreditBench.start({ max: 0 });
  await spend(api, 60);
  await api.record("first", -120);
  await api.ok("DELETE", `${ACME}/grants/${POOL}`);
  await api.check(100);
  await spend(api, 5, "h");
  expect(await api.record("second", -110)).toMatchObject({ remaining: 110 });
  expect(await live(api)).toMatchObject({ [POOL]: 10 });
});

it("a late usage event can spend the credit that a refund of 60 grants has returned to its period", async () => {
  const api = await CreditBench.start({ max: 0 });
  await spend(api, 60);
  await api.passTo("2030-02-02T00:00:00Z");
  const at = "2030-01-20T00:00:00Z";
  for (const by of [-120, 120]) await api.record(`e${by}`, by, { at });
  expect(await api.usage(`&at=${at}`)).toMatchObject([{ granted: 120, overage: 0 }]);
});

it("under the rules of cluster version 6, a refund restores all 60 spent credit grants separately instead of merging some into one", async () => {
  const api = await CreditBench.start({ max: 0 });
  api.service.logVersion = 6;
  await spend(api, 60);
  await api.record("refund", -120);
  expect(Object.keys(await live(api))).toHaveLength(60);
});
