/** Reservations that a job queue passes on, retries and cancels. */

import { beforeEach, describe, expect, it } from "vitest";
import type { RaftallyClient, Ticket } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { type MemoryCluster, memoryCluster } from "./memory-cluster.ts";

const POLICIES = {
  tokens: { max: 1_000, per: "month" },
  calls: { max: 1_000, per: "month" },
  window: { max: 1_000, window: "1d" },
  sliding: { max: 1_000, window: "1d", algorithm: "sliding" },
  bucket: { max: 1, burst: 1_000, window: "1d", algorithm: "bucket" },
  jobs: { max: 100, algorithm: "concurrent" },
} as const;
const MINUTE_MS = 60_000;

let cluster: MemoryCluster;
let client: RaftallyClient;
beforeEach(async () => {
  cluster = memoryCluster();
  client = cluster.client;
  for (const [name, settings] of Object.entries(POLICIES)) await client.policies.put(name, settings);
});

const limits = (names: string, cost = 100) =>
  names.split(" ").map((policy) => ({ policy, subject: "acme", cost }));
const reserve = (names: string, cost?: number) =>
  client.reserve(limits(names, cost), { event: "job", hold: "1h" });
const remaining = (names: string): Promise<number[]> =>
  Promise.all(
    names.split(" ").map(async (name) => Number((await client.policies.subject(name, "acme")).remaining)),
  );
const inWorker = (ticket: Ticket) => cluster.connect().reservation(JSON.parse(JSON.stringify(ticket)));

async function pass(ms: number): Promise<void> {
  cluster.service.time += ms;
  await client.increment("tick");
}

it("refuses a reservation without a hold before it sends anything", async () => {
  const before = cluster.sent.length;
  for (const options of [undefined, { event: "job" }])
    expect(await failure(client.reserve(limits("tokens"), options as never))).toMatchObject({
      code: "INVALID_BODY",
    });
  expect(cluster.sent).toHaveLength(before);
});

describe("a ticket", () => {
  it("lets another process renew and settle, with the reservation's label and period", async () => {
    const call = await client.reserve(limits("tokens jobs sliding"), { hold: "1h", label: "large" });
    expect(JSON.stringify(call.ticket).length).toBeLessThan(420);
    await pass(59 * MINUTE_MS);
    await inWorker(call.ticket).renew();
    await pass(59 * MINUTE_MS);
    expect(await remaining("tokens jobs")).toEqual([900, 0]);
    await pass(30 * 1_440 * MINUTE_MS);
    await inWorker(call.ticket).settle({ tokens: 7 });
    const { usage } = await client.usage.page({ policy: "tokens", at: call.at, groupBy: "label" });
    expect(usage).toMatchObject([{ parts: [{ label: "large", used: 7n }] }]);
  });

  it("keeps an amount beyond 2^53 exact", async () => {
    const cost = 2n ** 60n + 1n;
    await client.policies.update("tokens", { max: cost });
    const { ticket } = await client.reserve([{ policy: "tokens", subject: "acme", cost }], { hold: "1m" });
    expect(await inWorker(ticket).settle()).toMatchObject([{ used: cost }]);
  });

  it("is required", () => {
    for (const ticket of [undefined, "job", {}])
      expect(() => client.reservation(ticket as never)).toThrow(/ticket/);
  });
});

describe("cancel()", () => {
  it("frees quotas and slots, leaves the cost of rate limits, and lets the retry bill", async () => {
    const names = "tokens jobs window sliding";
    const { ticket } = await reserve(names);
    for (let round = 0; round < 2; round++) await inWorker(ticket).cancel();
    expect(await remaining(names)).toEqual([1_000, 100, 900, 900]);
    await (await reserve(names)).settle({ tokens: 30 });
    expect(await remaining("tokens jobs")).toEqual([970, 100]);
  });

  it("frees a fixed window that is the only limit", async () => {
    await (await reserve("window")).cancel();
    expect(await remaining("window")).toEqual([1_000]);
  });

  it("changes nothing after a settlement, an expiry, the period's closing or a refusal", async () => {
    await client.policies.update("calls", { lateEvents: "1d" });
    const settled = await reserve("tokens jobs");
    await settled.settle({ tokens: 5 });
    await settled.cancel();
    const expired = await client.reserve(limits("calls jobs"), { hold: "1m" });
    await (await client.reserve(limits("calls jobs"), { hold: "1m" })).cancel();
    expect(await remaining("tokens calls jobs")).toEqual([995, 900, 0]);
    for (const ms of [2 * MINUTE_MS, 40 * 1_440 * MINUTE_MS]) {
      await pass(ms);
      await expired.cancel();
    }
  });
});

describe("a job that is retried under its ID", () => {
  it("gets a whole new hold, and counts once", async () => {
    await reserve("tokens jobs sliding");
    await pass(59 * MINUTE_MS);
    const retry = await reserve("tokens jobs sliding");
    expect(Date.parse(retry.slot?.expiresAt ?? "")).toBe(cluster.service.time + 60 * MINUTE_MS);
    await pass(59 * MINUTE_MS);
    expect(await remaining("tokens jobs sliding")).toEqual([900, 0, 900]);
  });

  it("is refused once it is settled, and with another amount", async () => {
    const call = await reserve("tokens sliding");
    expect(await failure(reserve("tokens sliding", 200))).toMatchObject({ code: "EVENT_CONFLICT" });
    await call.settle({ tokens: 0 });
    expect(await failure(reserve("tokens sliding"))).toMatchObject({ code: "EVENT_CONFLICT" });
    expect(await remaining("tokens sliding")).toEqual([1_000, 900]);
  });

  it("gets its first response under its idempotency key, even after the settlement", async () => {
    const send = () => client.reserve(limits("tokens"), { event: "job", hold: "1m", idempotencyKey: "k" });
    await (await send()).settle();
    expect(await send()).toMatchObject({ allowed: true, state: "held", duplicate: false });
  });

  it("is billed in every quota after a cancellation that was interrupted", async () => {
    const first = await reserve("tokens calls");
    await client.release(first.limits?.[0]?.key ?? "", { event: "job" });
    await (await reserve("tokens calls")).settle();
    expect(await remaining("tokens calls")).toEqual([900, 900]);
  });
});

describe("a seat", () => {
  const seat = { policy: "jobs", subject: "acme", event: "ada" };
  beforeEach(async () => void (await client.limit({ ...seat, hold: "forever" })));

  it("survives a check, a usage event and a reservation with its ID, and ends with a release", async () => {
    for (let round = 0; round < 2; round++) await client.limit(limits("jobs sliding", 1), { event: "ada" });
    expect(await client.usage.record(seat)).toMatchObject({ status: "ignored" });
    await client.reserve(limits("jobs", 1), { event: "ada", hold: "1m" });
    await pass(2 * MINUTE_MS);
    expect(await remaining("jobs sliding")).toEqual([99, 998]);
    await client.limit({ ...seat, release: true });
    expect(await remaining("jobs")).toEqual([100]);
  });
});

describe.for(["sliding", "bucket"])("settling a %s limit", (rate) => {
  it.for(["tokens", "jobs", "window"])("beside %s counts the excess once", async (other) => {
    const call = await reserve(`${rate} ${other}`);
    for (const status of ["counted", "duplicate"])
      expect((await call.settle({ [rate]: 900 })).at(-1)).toMatchObject({ policy: rate, status, used: 900n });
    expect(await remaining(rate)).toEqual([100]);
  });

  it("counts the excess of a call that outlasts its fixed window", async () => {
    await client.policies.put("second", { max: 1_000, window: "1s" });
    const call = await reserve(`second ${rate}`);
    await pass(2_000);
    expect((await call.settle({ [rate]: 900 })).at(-1)).toMatchObject({ status: "counted", used: 900n });
  });

  it("counts no excess again after a fixed window has ended, if a quota knows the ID", async () => {
    await client.policies.put("second", { max: 1_000, window: "1s" });
    const call = await reserve(`second tokens ${rate}`);
    await pass(2_000);
    for (const status of ["counted", "duplicate"])
      expect((await call.settle({ second: 1, [rate]: 900 })).at(-1)).toMatchObject({ status, used: 900n });
  });

  it("refunds nothing", async () => {
    await (await reserve(`tokens ${rate}`)).settle({ tokens: 10, [rate]: 10 });
    expect(await remaining(`tokens ${rate}`)).toEqual([990, 900]);
  });

  it("bills the quota and then throws if the token may not count in the rate limit", async () => {
    const { token } = await client.createToken("web", { limit: [""], count: ["tokens:"] });
    await client.setAccess({});
    const call = await cluster.connect({ token }).reserve(limits(`tokens ${rate}`), { hold: "1m" });
    expect(await failure(call.settle({ tokens: 900, [rate]: 900 }))).toMatchObject({ code: "NOT_ALLOWED" });
    await pass(2 * MINUTE_MS);
    expect(await remaining(`tokens ${rate}`)).toEqual([100, 900]);
  });
});

it("refuses `reserved` for a quota, where it would lower the bill, and without an earlier event", async () => {
  const event = { subject: "acme", event: "job", by: 900 };
  const [quota, rate] = ["tokens", "sliding"].map((policy) => ({ ...event, policy, reserved: 100 }));
  for (const events of [[quota], [{ ...event, policy: "calls" }, quota], [rate]])
    expect(await failure(client.usage.record(events as never[]))).toMatchObject({ code: "INVALID_BODY" });
  expect(await remaining("tokens calls sliding")).toEqual([1_000, 1_000, 1_000]);
});
