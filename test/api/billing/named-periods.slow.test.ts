/** Writes to keys that name a policy's period, before any check has stored it. The policy allows 100 a month. */

import { describe, expect, it } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

const KEY = "tokens:acme:2030-01";
const PATH = `/v1/counters/${KEY}`;

type Request = readonly [method: string, path: string, body?: object];

const OVERWRITES: Record<string, readonly [Request, remedy: string]> = {
  "a set": [["PUT", PATH, { value: -50 }], "--adopt"],
  "a set of a missing counter": [
    ["PUT", "/v1/counters/tokens:globex", { value: -50, per: "month" }],
    "--adopt",
  ],
  "a set in a batch": [["POST", "/v1/batch", { operations: [{ op: "set", key: KEY, value: 1 }] }], "--adopt"],
  "an expiry": [["PUT", `${PATH}/expiry`, { expires: "1s" }], "apply-expiry"],
  "a delete": [["DELETE", PATH], "erase"],
};

describe.for(Object.entries(OVERWRITES))("%s", ([, [request, remedy]]) => {
  it("is refused with its remedy", async () => {
    const api = await CreditBench.start();
    await api.increment(KEY, { by: 5 });
    const response = await api.send(...request);
    expect(await response.json()).toMatchObject({
      code: "POLICY_CONFLICT",
      detail: expect.stringContaining(remedy),
    });
    expect(await api.counters()).toEqual({ [KEY]: 5 });
  });

  it.for(["in cluster version 12", "once the policy is deleted"])("succeeds %s", async (situation) => {
    const api = await CreditBench.start();
    await api.increment(KEY, { by: 5 });
    if (situation === "in cluster version 12") api.service.logVersion = 12;
    else await api.ok("DELETE", "/v1/policies/tokens");
    expect(await api.ok(...request)).not.toMatchObject({ changed: false });
  });
});

const increment = (body: object): Request => [
  "POST",
  "/v1/counters/tokens:acme/increment",
  { per: "month", ...body },
];

const WITH_TTL: Record<string, Request> = {
  "an increment": ["POST", `${PATH}/increment`, { by: 30, expires: "1h" }],
  "an increment with per": increment({ by: 30, expires: "1h" }),
  "an event": increment({ by: 30, event: "e", expires: "1h" }),
  "a hold": increment({ by: 30, event: "e", hold: "40d", expires: "1h" }),
  "a check with its own period": [
    "POST",
    "/v1/limit",
    { key: "tokens:acme", max: 900, per: "month", cost: 30, expires: "1h" },
  ],
  "a check with its own window": [
    "POST",
    "/v1/limit",
    { key: KEY, max: 900, window: "1h", algorithm: "fixed", cost: 30 },
  ],
};

describe.for(Object.entries(WITH_TTL))("%s with a TTL", ([, request]) => {
  it("counts, and leaves the month for its invoice", async () => {
    const api = await CreditBench.start();
    await api.ok(...request);
    await api.passTo("2030-02-02T00:00:00Z");
    expect(await api.counters()).toEqual({ [KEY]: 30 });
  });

  it("gives a new counter the policy's expiry, which a raise of expires extends", async () => {
    const api = await CreditBench.start({ expires: "10d" });
    await api.ok(...request);
    expect(await api.get(PATH)).toMatchObject({ expiresAt: "2030-02-11T00:00:00.000Z" });
    await api.patch("tokens", { expires: "20d" });
    expect(await api.get(PATH)).toMatchObject({ expiresAt: "2030-02-21T00:00:00.000Z" });
  });

  it("deletes the month in cluster version 12", async () => {
    const api = await CreditBench.start();
    api.service.logVersion = 12;
    await api.ok(...request);
    await api.passTo("2030-02-02T00:00:00Z");
    expect(await api.counters()).toEqual({});
  });
});

it("a plain increment reports the policy's expiry, and the period is billed once a check has stored it", async () => {
  const api = await CreditBench.start({ expires: "10d" });
  expect(await api.increment(KEY, { by: 90 })).toMatchObject({ expiresAt: "2030-02-11T00:00:00.000Z" });
  expect(await api.usage()).toMatchObject([{ included: 90, overage: 0 }]);
  await api.record("first", 30);
  expect(await api.usage()).toMatchObject([{ included: 100, overage: 20 }]);
});

it("an adopted counter keeps its TTL until the policy's expiry is applied", async () => {
  const api = new CreditBench();
  await api.ok("PUT", PATH, { value: 40, expires: "2030-02-01T00:00:00Z" });
  await api.put("tokens", { max: 100, per: "month", adopt: true });
  expect(await api.increment(KEY, { by: 1 })).toMatchObject({
    value: 41,
    expiresAt: "2030-02-01T00:00:00.000Z",
  });
  await api.ok("POST", "/v1/policies/tokens/apply-expiry");
  expect(await api.get(PATH)).not.toHaveProperty("expiresAt");
});

it.for([0, 5])("an increment of a closed period with a usage of %i is refused", async (used) => {
  const api = await CreditBench.start({ lateEvents: "3d" });
  await api.increment(KEY, { by: used });
  await api.passTo("2030-02-04T00:00:00Z");
  for (const body of [{}, { event: "late" }])
    expect(await api.refusal("POST", `${PATH}/increment`, body)).toBe("POLICY_CONFLICT");
});

describe("a customer with a billing day", () => {
  const NOW = "2030-01-20T00:00:00Z";

  async function subscribe(policy: object = {}, calendar: object = {}): Promise<CreditBench> {
    const api = await CreditBench.start({ lateEvents: "3d", ...policy });
    await api.passTo(NOW);
    await api.ok("PUT", ACME, { anchor: "2030-01-15", ...calendar });
    return api;
  }

  async function listPeriods(api: CreditBench): Promise<object> {
    const { usage, leftOut } = await api.get("/v1/usage?policy=tokens&since=2030-01-01T00:00:00Z");
    const rows = usage as { key: string; used: number; overage: number }[];
    return { rows: rows.map(({ key, used, overage }) => [key.split(":")[2], used, overage]), leftOut };
  }

  it.for(Object.entries(WITH_TTL))(
    "keeps its own month after %s on the calendar month",
    async ([, request]) => {
      const api = await subscribe();
      await api.ok(...request);
      await api.record("january", 180);
      await api.passTo("2030-02-05T00:00:00Z");
      await api.ok(...increment({ by: 1 }));
      await api.record("february", 120);
      expect(await listPeriods(api)).toEqual({ rows: [["2030-01@15T000000", 300, 200]], leftOut: 2 });
    },
  );

  it("gets overlapping periods in cluster version 12", async () => {
    const api = await subscribe();
    api.service.logVersion = 12;
    await api.ok(...increment({ by: 1 }));
    await api.record("january", 180);
    expect(await listPeriods(api)).toEqual({ rows: [["2030-01", 181, 81]], leftOut: 0 });
  });

  it.for([{}, { anchor: "2030-01-05" }, { anchor: "2030-01-15T09:00:00Z" }])(
    "spends no grant on an increment with the calendar %j, which still counts after its end",
    async (calendar) => {
      const api = await subscribe();
      await api.grant("pack", 50);
      const { key } = await api.ok(...increment({ by: 130, at: NOW, ...calendar }));
      await api.passTo("2030-02-25T00:00:00Z");
      expect(await api.increment(`${key}`, { by: 1 })).toMatchObject({ value: 131 });
      expect(await api.grants()).toMatchObject([{ remaining: 50 }]);
      expect(await listPeriods(api)).toEqual({ rows: [], leftOut: 1 });
    },
  );

  it.for([
    { anchor: "2030-01-15" },
    { anchor: "2029-03-15", zone: "Asia/Tokyo" },
    { anchor: "2030-01-15T23:30:00.250Z", zone: "Asia/Tokyo" },
    { anchor: "2030-01-01T03:00:00Z", zone: "America/Los_Angeles" },
  ])("is billed for an increment on its own calendar %j", async (calendar) => {
    const api = await subscribe({}, calendar);
    await api.grant("pack", 20);
    await api.ok(...increment({ by: 130, at: NOW, ...calendar }));
    expect(await api.usage()).toMatchObject([{ included: 100, granted: 20, overage: 10 }]);
  });

  it("is billed for a late increment of a calendar month that ended before the billing day", async () => {
    const api = await subscribe({ lateEvents: "30d" });
    await api.ok(...increment({ by: 130, at: "2029-12-20T00:00:00Z" }));
    expect(await api.usage("&at=2029-12-20T00:00:00Z")).toMatchObject([{ overage: 30 }]);
  });

  it("continues a calendar month that increments had begun before the billing day", async () => {
    const api = await CreditBench.start({ expires: "400d" });
    await api.increment(KEY, { by: 60 });
    await api.passTo(NOW);
    await api.ok("PUT", ACME, { anchor: "2030-01-15" });
    await api.increment(KEY, { by: 30 });
    await api.record("first", 30);
    expect(await listPeriods(api)).toEqual({ rows: [["2030-01", 120, 20]], leftOut: 0 });
  });

  it("continues a counter that old code has created between the adoption and the override", async () => {
    const api = await CreditBench.start();
    await api.passTo(NOW);
    await api.ok(...increment({ by: 60, at: NOW, anchor: "2030-01-15" }));
    await api.ok("PUT", ACME, { anchor: "2030-01-15" });
    await api.record("first", 30);
    expect(await listPeriods(api)).toEqual({ rows: [["2030-01@15T000000", 90, 0]], leftOut: 0 });
  });

  /** Leaves a stray of 1 in January, and returns to calendar months. */
  async function returnAfterStray(at = "2030-01-23T00:00:00Z"): Promise<CreditBench> {
    const api = await subscribe();
    await api.ok(...increment({ by: 1 }));
    await api.passTo(at);
    await api.ok("DELETE", ACME);
    return api;
  }

  it.for(["increment", "event", "increment, event", "event, increment"])(
    "is billed for the whole month after a return to its calendar, with the writes: %s",
    async (order) => {
      const writes = order.split(", ");
      const api = await returnAfterStray();
      await api.grant("pack", 20);
      for (const write of writes)
        await (write === "event" ? api.record("first", 500) : api.ok(...increment({ by: 500 })));
      const used = 1 + 500 * writes.length;
      expect(await listPeriods(api)).toEqual({ rows: [["2030-01", used, used - 120]], leftOut: 0 });
      await api.passTo("2030-02-04T00:00:00Z");
      expect(await api.refusal("POST", `${PATH}/increment`, {})).toBe("POLICY_CONFLICT");
    },
  );

  it("stays billed for an increment after a return, even if it leaves that calendar again", async () => {
    const api = await returnAfterStray();
    expect(await api.refusal("DELETE", PATH)).toBe("POLICY_CONFLICT");
    await api.ok(...increment({ by: 500 }));
    await api.passTo("2030-01-26T00:00:00Z");
    await api.ok("PUT", ACME, { anchor: "2030-01-25" });
    expect(await listPeriods(api)).toEqual({ rows: [["2030-01", 501, 401]], leftOut: 0 });
  });

  it("is not billed for a stray that ended before the return to its calendar", async () => {
    const api = await returnAfterStray("2030-02-01T00:00:00Z");
    await api.increment(KEY, { by: 1 });
    expect(await listPeriods(api)).toEqual({ rows: [], leftOut: 1 });
  });

  it.for([{}, { anchor: "2030-01-05" }])(
    "can delete the counter of the calendar %j, but not its own",
    async (calendar) => {
      const api = await subscribe();
      const own = await api.ok(...increment({ by: 30, at: NOW, anchor: "2030-01-15" }));
      const other = await api.ok(...increment({ by: 7, at: NOW, ...calendar }));
      const path = ({ key }: typeof own): string => `/v1/counters/${encodeURIComponent(`${key}`)}`;
      expect(await api.refusal("DELETE", path(own))).toBe("POLICY_CONFLICT");
      await api.ok("DELETE", path(other));
      expect(await listPeriods(api)).toEqual({ rows: [["2030-01@15T000000", 30, 0]], leftOut: 0 });
    },
  );

  it("gets one allowance in the month of a deleted stray", async () => {
    const api = await subscribe({ expires: "40d" });
    await api.ok(...increment({ by: 1 }));
    await api.ok("DELETE", PATH);
    await api.ok("DELETE", ACME);
    await api.passTo("2030-01-23T00:00:00Z");
    await api.record("first", 80);
    await api.ok(...increment({ by: 80 }));
    expect(await listPeriods(api)).toEqual({ rows: [["2030-01", 160, 60]], leftOut: 0 });
  });

  it("loses the counter of another calendar by the policy's expiry, or by an erasure", async () => {
    const api = await subscribe({ expires: "40d" });
    await api.ok(...increment({ by: 1 }));
    await api.passTo("2030-03-13T00:00:00Z");
    await api.ok(...increment({ by: 2 }));
    expect(await api.counters()).toEqual({ "tokens:acme:2030-03": 2 });
    await api.ok("DELETE", "/v1/subjects/acme?force=true");
    expect(await api.counters()).toEqual({});
    await api.ok(...increment({ by: 3 }));
    expect(await api.usage()).toMatchObject([{ used: 3 }]);
  });
});
