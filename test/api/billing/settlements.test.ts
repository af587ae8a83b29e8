/** A policy's holds, settled through the routes of counters. */

import { describe, expect, it } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

const BASE = "/v1/counters/tokens:acme";
const KEY = "tokens:acme:2030-01";
const COUNTER = `/v1/counters/${KEY}`;

type Route = (api: CreditBench, id: string) => Promise<unknown>;

const batch = (api: CreditBench, ...operations: object[]) => api.send("POST", "/v1/batch", { operations });

/** Each settles a reservation of 50. */
const ROUTES: [string, Route, used: number][] = [
  ["a confirm", (api, once) => api.ok("POST", `${COUNTER}/confirm`, { once }), 50],
  [
    "a confirm that names the period unit (per)",
    (api, once) => api.ok("POST", `${BASE}/confirm`, { once, per: "month" }),
    50,
  ],
  ["a partial confirm", (api, once) => api.ok("POST", `${COUNTER}/confirm`, { once, by: 30 }), 30],
  ["a batch", (api, once) => batch(api, { key: "other" }, { op: "confirm", key: KEY, once }), 50],
  ["an increment with its deduplication ID", (api, once) => api.increment(KEY, { once, by: 1 }), 50],
  ["an increment with its event ID", (api, event) => api.increment(KEY, { event, by: 40 }), 40],
  [
    "a resize and a confirm",
    (api, once) => batch(api, { op: "resize", key: KEY, once, by: 45 }, { op: "confirm", key: KEY, once }),
    45,
  ],
];

async function prepaid(amount: number, policy: object = {}): Promise<CreditBench> {
  const api = await CreditBench.start({ max: 0, ...policy });
  await api.grant("g", amount);
  return api;
}

describe.each(ROUTES)("a quota reservation that is turned into usage through %s", (_, settle, used) => {
  it("spends the prepaid credit, so that only 1 of 20 successive reservations of 50 fits into a credit of 50", async () => {
    const api = await prepaid(50);
    let allowed = 0;
    for (let call = 0; call < 20; call++) {
      if (!(await api.reserve(`e${call}`, 50))["allowed"]) continue;
      allowed++;
      await settle(api, `e${call}`);
    }
    expect(allowed).toBe(1);
    expect(await api.usage()).toMatchObject([{ used, included: 0, granted: used, overage: 0 }]);
    expect(await api.get(ACME)).toMatchObject({ remaining: 50 - used });
  });

  it("stores a usage-threshold alert and a low-credit alert when that usage passes both thresholds", async () => {
    const api = await CreditBench.start({ max: 50, notifyAt: [60], notifyBelow: 25 });
    await api.reserve("e", 50);
    await settle(api, "e");
    expect((await api.get("/v1/notices"))["notices"]).toMatchObject([
      { kind: "threshold", used },
      { kind: "low", remaining: 50 - used },
    ]);
  });
});

it("a batch of confirms spends no credit if it is refused, and no further credit if it is repeated", async () => {
  const api = await prepaid(100);
  for (const id of "ab") await api.reserve(id, 50);
  const confirms = [..."ab"].map((once) => ({ op: "confirm", key: KEY, once }));
  expect((await batch(api, ...confirms, { key: "other", by: 2, max: 1 })).ok).toBe(false);
  await api.increment("other", { once: "next command" });
  expect(await api.grants()).toMatchObject([{ used: 0 }]);
  for (let round = 0; round < 2; round++) expect((await batch(api, ...confirms)).ok).toBe(true);
  expect(await api.usage()).toMatchObject([{ used: 100, granted: 100, overage: 0 }]);
  expect((await api.get("/v1/notices"))["notices"]).toMatchObject([{ kind: "exhausted", used: 100 }]);
});

it("a reservation of 50 that ends with a usage of 70 spends the 50 prepaid credits, and 20 are billed as overage", async () => {
  const api = await prepaid(50);
  await api.reserve("e", 50);
  await api.increment(KEY, { event: "e", by: 70 });
  expect(await api.usage()).toMatchObject([{ included: 0, granted: 50, overage: 20 }]);
});

it("a reservation that is confirmed after its credit grant expired and the quota fell to 0 is still paid by both, without overage", async () => {
  const api = await CreditBench.start();
  await api.grant("g", 50, "1m");
  await api.reserve("e", 150);
  await api.passTo("2030-01-10T12:02:00Z");
  await api.patch("tokens", { max: 0 });
  await api.passTo("2030-01-10T12:03:00Z");
  await api.ok("POST", `${COUNTER}/confirm`, { once: "e" });
  expect(await api.usage()).toMatchObject([{ included: 100, granted: 50, overage: 0 }]);
});

it("confirming a reservation spends no credit grant under the rules of cluster version 6", async () => {
  const api = await prepaid(50);
  api.service.logVersion = 6;
  await api.reserve("e", 50);
  await api.ok("POST", `${COUNTER}/confirm`, { once: "e" });
  api.service.logVersion = 7;
  await api.increment("other", {});
  expect(await api.grants()).toMatchObject([{ used: 0 }]);
});
