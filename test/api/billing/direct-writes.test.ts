/** Writes through /v1/counters and /v1/batch to the periods of a policy. */

import { beforeEach, describe, expect, it } from "vitest";
import { UsageBench } from "../kits/usage-kit.ts";

const KEY = "tokens:acme:2030-01";
const PATH = `/v1/counters/${KEY}`;
const CLOSES = "2030-02-04T00:00:00Z";

let api: UsageBench;

beforeEach(async () => {
  api = new UsageBench();
  await api.put("tokens", { max: 1_000, per: "month", lateEvents: "3d", expires: "400d" });
  await api.record("first", 500);
  return () => api.service.telemetry.close();
});

type Request = readonly [method: string, path: string, body?: object];

const batch = (...operations: object[]): Request => ["POST", "/v1/batch", { operations }];
const increment = (body: object): Request => ["POST", `${PATH}/increment`, body];
const holdChange = (action: string, body: object = {}): Request => [
  "POST",
  `${PATH}/${action}`,
  { event: "held", ...body },
];
/** The resize lets the hold outlast the closing of its period. */
async function reserve(): Promise<void> {
  await api.reserve("held", 40);
  await api.ok(...holdChange("resize", { by: 40, hold: "30d" }));
}

async function expectRefused(request: Request, code = "POLICY_CONFLICT"): Promise<void> {
  const before = await api.get("/v1/counters");
  expect(await api.refusal(...request)).toBe(code);
  expect((await api.get("/v1/counters"))["counters"]).toEqual(before["counters"]);
}

const OVERWRITES: Record<string, Request> = {
  "a set": ["PUT", PATH, { value: 1, expires: "keep" }],
  "a set that only removes the expiry": ["PUT", PATH, { value: 540 }],
  "a set with per": ["PUT", "/v1/counters/tokens:acme", { value: 1, per: "month" }],
  "an expiry": ["PUT", `${PATH}/expiry`, { expires: "1s" }],
  "a delete": ["DELETE", PATH],
  "a delete in a batch": batch({ key: "other" }, { op: "delete", key: KEY }),
};

const RENEWALS: Record<string, Request> = {
  "an increment that renews the expiry": increment({ expires: "1s", renew: true }),
  "a hold that renews the expiry": increment({ event: "held", hold: "1h", expires: "1s", renew: true }),
};

const COUNTS: Record<string, Request> = {
  "a plain increment": increment({ by: 5 }),
  "an event": increment({ by: 5, event: "new" }),
  "an increment with per and at": [
    "POST",
    "/v1/counters/tokens:acme/increment",
    { per: "month", at: "2030-01-10T00:00:00Z" },
  ],
  "an increment that keeps the expiry": increment({ expires: "1s" }),
  "a batch": batch({ key: "other" }, { key: KEY }),
  "a settlement": increment({ by: 5, event: "held" }),
  "an increment that keeps a hold": increment({ once: "held" }),
  "a confirmation": holdChange("confirm"),
  "a check with its own rule": [
    "POST",
    "/v1/limit",
    { key: "tokens:acme", max: 900, per: "month", at: "2030-01-10T00:00:00Z" },
  ],
};

describe.for(Object.entries(OVERWRITES))("%s", ([, request]) => {
  beforeEach(reserve);

  it("is refused in an open period", () => expectRefused(request));

  it("succeeds once the policy is deleted", async () => {
    await api.ok("DELETE", "/v1/policies/tokens");
    const [method, path, body] = request;
    const isSet = body !== undefined && "value" in body;
    expect(await api.ok(method, path, isSet ? { withoutHolds: false, ...body } : body)).not.toMatchObject({
      changed: false,
    });
  });

  it("succeeds in the previous cluster version", async () => {
    api.service.logVersion = 10;
    expect(await api.ok(...request)).not.toMatchObject({ changed: false });
  });
});

describe.for(Object.entries(RENEWALS))("%s", ([, request]) => {
  beforeEach(reserve);

  it("keeps the policy's expiry", async () => {
    const { expiresAt } = await api.get(PATH);
    expect(await api.ok(...request)).toMatchObject({ expiresAt });
  });

  it("is refused in cluster version 12", async () => {
    api.service.logVersion = 12;
    await expectRefused(request);
  });
});

describe.for(Object.entries(COUNTS))("%s", ([, request]) => {
  beforeEach(reserve);

  it("counts until the period closes", async () => {
    await api.passTo("2030-02-03T23:59:59.999Z");
    expect(await api.ok(...request)).not.toMatchObject({ changed: false });
  });

  it("is refused in a closed period", async () => {
    await api.passTo(CLOSES);
    await expectRefused(request);
  });

  it("counts in a closed period in the previous cluster version", async () => {
    api.service.logVersion = 10;
    await api.passTo(CLOSES);
    expect(await api.ok(...request)).not.toMatchObject({ changed: false });
  });
});

it("a closed period accepts repeats, and lets holds be resized and released", async () => {
  await reserve();
  await api.reserve("confirmed", 7);
  await api.ok(...holdChange("confirm", { event: "confirmed" }));
  await api.passTo(CLOSES);
  expect(await api.ok(...increment({ by: 500, event: "first" }))).toMatchObject({ duplicate: true });
  expect(await api.ok(...holdChange("confirm", { event: "confirmed" }))).toMatchObject({ changed: false });
  expect(await api.ok(...holdChange("resize", { by: 30 }))).toMatchObject({ value: 537 });
  expect(await api.ok(...holdChange("release"))).toMatchObject({ value: 507 });
});

it("a set that changes nothing can check the revision for an increment, as the dashboard does", async () => {
  const { revision } = await api.get(PATH);
  const set = { op: "set", key: KEY, value: 500, expires: "keep", ifRevision: revision };
  await api.ok(...batch(set, { key: KEY, by: 5 }));
  expect(await api.get(PATH)).toMatchObject({ value: 505 });
  await expectRefused(batch(set, { key: KEY, by: 5 }), "REVISION_MISMATCH");
});

it("other keys under a policy's prefix can be set, expired and deleted", async () => {
  await api.passTo(CLOSES);
  for (const key of ["tokens:acme:2029-11-05", "tokens:globex:2030", "tokens:acme:", `${KEY}:note`]) {
    await api.ok(...batch({ op: "set", key, value: 3 }, { key }, { op: "expire", key, expires: "1h" }));
    expect(await api.ok("DELETE", `/v1/counters/${key}`)).toMatchObject({ changed: true });
  }
  await expectRefused(batch({ op: "set", key: KEY, value: 3, ifRevision: 0 }), "REVISION_MISMATCH");
});

describe("a missing amount", () => {
  it("is refused as null in an increment and in a batch, but not in a confirmation", async () => {
    await reserve();
    await expectRefused(increment({ by: null }), "INVALID_BODY");
    for (const op of [undefined, null, "increment"])
      await expectRefused(batch({ op, key: "other", by: null }), "INVALID_BODY");
    await api.ok(
      ...batch({ op: null, key: "other", max: null }, { op: "confirm", key: KEY, event: "held", by: null }),
    );
    expect(await api.counters()).toEqual({ other: 1, [KEY]: 540 });
  });

  it("settles only a hold of 1", async () => {
    await reserve();
    await expectRefused(increment({ event: "held" }), "EVENT_CONFLICT");
    await expectRefused(batch({ key: KEY, event: "held" }), "EVENT_CONFLICT");
    expect(await api.increment(KEY, { event: "held", by: 1 })).toMatchObject({ value: 501 });
    await api.increment(KEY, { event: "single", hold: "1m" });
    expect(await api.increment(KEY, { event: "single" })).toMatchObject({ value: 502, state: "recorded" });
    expect(await api.increment(KEY, { event: "plain" })).toMatchObject({ value: 503 });
  });

  it("settles any hold with 1 in the previous cluster version", async () => {
    await reserve();
    api.service.logVersion = 10;
    expect(await api.increment(KEY, { event: "held" })).toMatchObject({ value: 501 });
  });

  it("has the fingerprint of an amount of 1", async () => {
    const headers = { "Idempotency-Key": '"retried"' };
    const first = await api.ok("POST", `${PATH}/increment`, { event: "e", by: 1 }, headers);
    const retry = await api.ok("POST", `${PATH}/increment`, { event: "e" }, headers);
    expect(retry).toMatchObject({ value: 501, revision: first["revision"] });
  });
});
