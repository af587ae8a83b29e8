/** Increments of a policy's periods, which are billed like usage. The policy allows 100 a month. */

import { describe, expect, it } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

const KEY = "tokens:acme:2030-01";
const PATH = `/v1/counters/${KEY}`;

type Request = readonly [method: string, path: string, body?: object];

const INCREMENTS: Record<string, (by: number) => Request> = {
  "a plain increment": (by) => ["POST", `${PATH}/increment`, { by }],
  "an increment with once": (by) => ["POST", `${PATH}/increment`, { by, once: `${by}` }],
  "an event": (by) => ["POST", `${PATH}/increment`, { by, event: `${by}` }],
  "an increment with per": (by) => ["POST", "/v1/counters/tokens:acme/increment", { by, per: "month" }],
  "a batch": (by) => ["POST", "/v1/batch", { operations: [{ key: "other" }, { key: KEY, by }] }],
  "a check with its own rule": (cost) => [
    "POST",
    "/v1/limit",
    { key: "tokens:acme", max: 900, per: "month", algorithm: "fixed", cost },
  ],
};

async function readNotices(api: CreditBench): Promise<unknown[]> {
  const { notices } = (await api.get("/v1/notices")) as { notices: { kind: string }[] };
  return notices.map(({ kind }) => kind);
}

describe.for(Object.entries(INCREMENTS))("%s", ([, request]) => {
  it.for([true, false])(
    "spends grants, becomes overage and notifies (a check has stored the period: %s)",
    async (isStored) => {
      const api = await CreditBench.start({ notifyAt: [100] });
      await api.grant("pack", 50);
      if (isStored) await api.record("first", 0);
      await api.ok(...request(90));
      await api.ok(...request(40));
      expect(await api.usage()).toMatchObject([{ included: 100, granted: 30, overage: 0 }]);
      await api.ok(...request(45));
      expect(await api.usage()).toMatchObject([{ included: 100, granted: 50, overage: 25 }]);
      expect(await api.grants()).toMatchObject([{ remaining: 0 }]);
      expect(await readNotices(api)).toEqual(["threshold", "exhausted"]);
    },
  );

  it.for([true, false])("cannot decrement (the period has usage: %s)", async (hasUsage) => {
    const api = await CreditBench.start();
    if (hasUsage) await api.record("first", 5);
    const before = await api.counters();
    expect(await api.refusal(...request(-3))).toBe("POLICY_CONFLICT");
    expect(await api.counters()).toEqual(before);
  });

  it("is included, and can decrement, in the previous cluster version", async () => {
    const api = await CreditBench.start();
    api.service.logVersion = 11;
    await api.record("first", 100);
    await api.ok(...request(40));
    await api.ok(...request(-10));
    expect(await api.usage()).toMatchObject([{ included: 130, overage: 0 }]);
  });
});

it("a refused batch and a repeated ID spend no credit", async () => {
  const api = await CreditBench.start();
  await api.grant("pack", 50);
  const operations = [
    { key: KEY, by: 120 },
    { key: "other", by: 2, max: 1 },
  ];
  expect(await api.refusal("POST", "/v1/batch", { operations })).toBe("LIMIT_REACHED");
  for (const _ of [1, 2]) await api.increment(KEY, { by: 110, once: "order" });
  expect(await api.grants()).toMatchObject([{ remaining: 40 }]);
});

it("a hold is paid when it is settled, and cannot be negative", async () => {
  const api = await CreditBench.start();
  await api.grant("pack", 50);
  for (const event of ["a", "b", "c"]) await api.increment(KEY, { by: 120, event, hold: "1m" });
  expect(await api.grants()).toMatchObject([{ remaining: 50 }]);
  expect(await api.refusal("POST", `${PATH}/increment`, { by: -1, event: "d", hold: "1m" })).toBe(
    "POLICY_CONFLICT",
  );
  expect(await api.refusal("POST", `${PATH}/resize`, { by: -1, event: "a" })).toBe("POLICY_CONFLICT");
  await api.increment(KEY, { by: 110, event: "a" });
  await api.ok("POST", `${PATH}/confirm`, { event: "b", by: 5 });
  await api.ok("POST", `${PATH}/release`, { event: "c" });
  expect(await api.usage()).toMatchObject([{ included: 100, granted: 15, held: 0 }]);
});

it("other counters under a policy's prefix, and the counter of a window, can be decremented", async () => {
  const api = await CreditBench.start();
  await api.put("api", { max: 5, window: "1m" });
  for (const key of [
    "tokens:acme",
    "tokens:acme:notes",
    `${KEY}:note`,
    "tokens:acme:2030-01-05",
    "api:acme:window",
    "api:acme:2030-01",
  ])
    expect(await api.increment(key, { by: -2 })).toMatchObject({ value: -2 });
});

it("an event in the key of an ended period becomes that period's overage", async () => {
  const api = await CreditBench.start({ lateEvents: "3d" });
  await api.record("first", 100);
  await api.passTo("2030-02-02T00:00:00Z");
  await api.increment(KEY, { by: 30, event: "late" });
  await api.passTo("2030-02-03T00:00:00Z");
  expect(await api.usage("&period=previous")).toMatchObject([{ included: 100, overage: 30 }]);
});

describe.for([
  ["UTC", "2030-01-01T00:00:00.000Z", "2030-02-01T00:00:00.000Z"],
  ["Asia/Tokyo", "2029-12-31T15:00:00.000Z", "2030-01-31T15:00:00.000Z"],
  ["America/Los_Angeles", "2030-01-01T08:00:00.000Z", "2030-02-01T08:00:00.000Z"],
] as const)("a period in %s that only increments have touched", ([zone, start, end]) => {
  const startOverage = async (): Promise<CreditBench> => {
    const api = await CreditBench.start({ zone, lateEvents: "3d" });
    await api.increment(KEY, { by: 130 });
    return api;
  };
  const afterEnd = (ms: number): string => new Date(Date.parse(end) + ms).toISOString();

  it("has its overage paid by a new grant, and keeps its ledger when a check stores it", async () => {
    const api = await startOverage();
    expect(await api.grant("pack", 50)).toMatchObject({ remaining: 20 });
    expect(await api.usage()).toMatchObject([{ start, end, granted: 30, overage: 0 }]);
    expect(await api.check(15)).toMatchObject({ allowed: true, remaining: 5 });
    await api.record("refund", -45);
    expect(await api.usage()).toMatchObject([{ start, end, used: 100, granted: 0 }]);
    expect(await api.grants()).toMatchObject([{ remaining: 50 }]);
  });

  it("keeps the credit that it has spent when a check stores it", async () => {
    const api = await CreditBench.start({ zone, lateEvents: "3d" });
    await api.grant("pack", 50);
    await api.increment(KEY, { by: 130 });
    expect(await api.check(15)).toMatchObject({ allowed: true, remaining: 5 });
    expect(await api.usage()).toMatchObject([{ start, end, included: 100, granted: 45, overage: 0 }]);
  });

  it("takes no check of the next period, and keeps overage from around its end", async () => {
    const api = await startOverage();
    for (const ms of [-1, 1]) {
      await api.passTo(afterEnd(ms));
      await api.increment(KEY, { by: 10 });
    }
    expect(await api.check(1)).toMatchObject({ remaining: 99 });
    await api.passTo(afterEnd(60_000));
    expect(await api.usage("&period=previous")).toMatchObject([{ start, end, included: 100, overage: 50 }]);
  });

  it("cannot be overwritten once it has overage, but can be erased", async () => {
    const api = await startOverage();
    expect(await api.refusal("PUT", PATH, { value: 1 })).toBe("POLICY_CONFLICT");
    await api.ok("DELETE", "/v1/subjects/acme?force=true");
    expect(await api.usage()).toEqual([]);
  });

  it("is repaired by a rebill", async () => {
    const api = await startOverage();
    for (const [at, max] of [1_000, 100].entries()) {
      await api.passTo(`2030-01-2${at}T00:00:00Z`);
      await api.patch("tokens", { max });
    }
    await api.ok("POST", `${ACME}/rebill?force=true`);
    expect(await api.usage()).toMatchObject([{ start, end, included: 100, overage: 30 }]);
  });
});

it("in cluster version 12, an increment of a closed period without a row, or of a name that no calendar has, spends no credit", async () => {
  const api = await CreditBench.start({ lateEvents: "3d" });
  api.service.logVersion = 12;
  await api.grant("pack", 50);
  await api.passTo("2030-03-01T00:00:00Z");
  for (const key of [KEY, "tokens:acme:2030-03@01T000000"]) await api.increment(key, { by: 130 });
  expect(await api.grants()).toMatchObject([{ remaining: 50 }]);
});

it("an increment of a period that has expired spends no credit", async () => {
  const api = await CreditBench.start({ expires: "1d" });
  await api.grant("pack", 50);
  await api.passTo("2030-02-02T00:00:00Z");
  await api.increment(KEY, { by: 130 });
  expect(await api.grants()).toMatchObject([{ remaining: 50 }]);
});

describe("a check", () => {
  const refund = { policy: "tokens", subject: "acme", cost: -5, event: "refund" };

  it("with an event refuses a refund without usage, and takes it after the usage", async () => {
    const api = await CreditBench.start();
    expect(await api.refusal("POST", "/v1/limit", refund)).toBe("EVENT_CONFLICT");
    await api.record("first", 8);
    await api.limit(refund);
    expect(await api.usage()).toMatchObject([{ used: 3 }]);
  });

  it("stops a refund at 0 without an event, in a window, and in the previous cluster version", async () => {
    const api = await CreditBench.start();
    await api.put("login", { max: 5, window: "1m", algorithm: "fixed" });
    for (const fields of [{ event: undefined }, { policy: "login" }])
      expect(await api.limit({ ...refund, ...fields })).toMatchObject({ allowed: true });
    api.service.logVersion = 11;
    expect(await api.limit(refund)).toMatchObject({ allowed: true, remaining: 100 });
  });

  it.for(["", ".", ".."])(
    "takes no new usage for the subject %j once the policy has lateEvents",
    async (subject) => {
      const api = await CreditBench.start();
      const call = { policy: "tokens", subject };
      await api.limit({ ...call, event: "recorded" });
      await api.limit({ ...call, event: "held", hold: "1m" });
      await api.patch("tokens", { lateEvents: "3d" });
      for (const fields of [{}, { event: "new" }, { event: "new", hold: "1m" }])
        expect(await api.refusal("POST", "/v1/limit", { ...call, ...fields })).toBe("EVENT_CONFLICT");
      for (const fields of [{ event: "recorded" }, { event: "held" }, { cost: 0 }])
        expect(await api.limit({ ...call, ...fields })).toMatchObject({ allowed: true });
      api.service.logVersion = 11;
      expect(await api.limit(call)).toMatchObject({ remaining: 97 });
    },
  );
});

it("a gateway is not told to serve a subject that an invoiced policy refuses", async () => {
  const api = await CreditBench.start({ lateEvents: "3d" });
  const headers = { "Raftally-Token": "none", "X-User": ".." };
  const response = await api.send("GET", "/v1/policies/tokens/gate?header=X-User", undefined, headers);
  expect(await response.json()).toMatchObject({ code: "GATEWAY_MISCONFIGURED" });
});
