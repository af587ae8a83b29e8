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

describe("settling 0", () => {
  it.for([
    ["tokens calls jobs window sliding", { tokens: 0, calls: 0n }, [1_000, 1_000, 100, 900, 900]],
    ["tokens window", { tokens: 0, window: 100 }, [1_000, 900]],
  ] as const)(
    "in %s frees the ID for a retry, and is safe to repeat (case %$)",
    async ([names, amounts, left]) => {
      const call = await reserve(names);
      for (let round = 0; round < 2; round++) await call.settle(amounts);
      expect(await remaining(names)).toEqual(left);
      expect(await reserve(names)).toMatchObject({ allowed: true, duplicate: false });
    },
  );

  it("records the job with 0 in only a part of its quotas", async () => {
    await (await reserve("tokens calls")).settle({ tokens: 0 });
    expect(await failure(reserve("tokens calls"))).toMatchObject({ state: "recorded" });
  });

  it("leaves an earlier settlement alone, and lets a later one bill", async () => {
    const call = await reserve("tokens");
    for (const tokens of [0, 5, 0]) await call.settle({ tokens });
    expect(await remaining("tokens")).toEqual([995]);
  });

  it("frees nothing if another amount is invalid", async () => {
    const settling = (await reserve("tokens window")).settle({ tokens: 0, window: 0.5 });
    expect(await failure(settling)).toMatchObject({ name: "Refused", code: "INVALID_BODY" });
    expect(await remaining("tokens window")).toEqual([900, 900]);
  });

  it("as a usage event records the ID", async () => {
    await reserve("tokens");
    await client.usage.record({ policy: "tokens", subject: "acme", event: "job", by: 0 });
    expect(await failure(reserve("tokens"))).toMatchObject({ state: "recorded" });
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
    await call.settle({ tokens: 1 });
    expect(await failure(reserve("tokens sliding"))).toMatchObject({
      code: "EVENT_CONFLICT",
      state: "recorded",
    });
    expect(await remaining("tokens sliding")).toEqual([999, 900]);
  });

  it.for(["tokens", "jobs"])(
    "is limited by a fixed window beside %s, as by a sliding window",
    async (other) => {
      const names = `${other} window sliding`;
      await client.policies.update("window", { max: 200 });
      const allowed = [];
      for (let attempt = 0; attempt < 10; attempt++) {
        await reserve(names);
        const repeat = await reserve(names);
        allowed.push(repeat.allowed);
        await repeat.cancel();
      }
      expect(allowed).toEqual([true, true, ...Array(8).fill(false)]);
      expect(await remaining("window sliding")).toEqual([0, 800]);
    },
  );

  it("counts again in a fixed window after its hold has expired", async () => {
    await reserve("tokens window");
    await pass(61 * MINUTE_MS);
    await (await reserve("tokens window")).settle({ tokens: 5 });
    expect(await remaining("tokens window")).toEqual([995, 800]);
  });

  it("is not done if only a fixed window has recorded its ID", async () => {
    const first = await reserve("tokens window");
    await client.usage.record({ policy: "window", subject: "acme", event: "job", by: 7 });
    await first.cancel();
    await reserve("tokens window");
    await (await reserve("tokens window")).settle({ tokens: 5 });
    expect(await remaining("tokens window")).toEqual([995, 893]);
  });

  it("counts once in a fixed window before cluster version 12", async () => {
    cluster = memoryCluster();
    cluster.service.setVersion(11);
    client = cluster.client;
    for (const name of ["tokens", "window"] as const) await client.policies.put(name, POLICIES[name]);
    for (let attempt = 0; attempt < 3; attempt++)
      await client.release((await reserve("tokens window")).limits?.[0]?.key ?? "", { event: "job" });
    expect(await remaining("tokens window")).toEqual([1_000, 900]);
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

it("refuses `reserved` for a quota, where it would lower the bill, and without an earlier event", async () => {
  const event = { subject: "acme", event: "job", by: 900 };
  const [quota, rate] = ["tokens", "sliding"].map((policy) => ({ ...event, policy, reserved: 100 }));
  for (const events of [[quota], [{ ...event, policy: "calls" }, quota], [rate]])
    expect(await failure(client.usage.record(events as never[]))).toMatchObject({ code: "INVALID_BODY" });
  expect(await remaining("tokens calls sliding")).toEqual([1_000, 1_000, 1_000]);
});
