import { expect, it } from "vitest";
import { failure } from "./kit.ts";
import { type MemoryCluster, memoryCluster } from "./memory-cluster.ts";

const POLICIES = {
  tokens: { max: 100, per: "minute" },
  calls: { max: 100, per: "month" },
  window: { max: 100, window: "1h" },
  sliding: { max: 100, window: "1h", algorithm: "sliding" },
  jobs: { max: 10, algorithm: "concurrent" },
} as const;

const limits = (...names: string[]) => names.map((policy) => ({ policy, subject: "acme", cost: 10 }));

async function start(): Promise<MemoryCluster> {
  const cluster = memoryCluster();
  for (const [name, settings] of Object.entries(POLICIES)) await cluster.client.policies.put(name, settings);
  return cluster;
}

async function pass({ service, client }: MemoryCluster, ms: number): Promise<void> {
  service.time += ms;
  await client.increment("tick");
}

async function remaining({ client }: MemoryCluster, ...names: string[]): Promise<bigint[]> {
  return Promise.all(names.map(async (name) => (await client.policies.subject(name, "acme")).remaining));
}

it("settle() records the final usage of a reservation across five policies in one request, and a second settle() changes nothing", async () => {
  const cluster = await start();
  const names = Object.keys(POLICIES);
  const call = await cluster.client.reserve(limits(...names), { hold: "5s" });
  const before = cluster.sent.length;
  expect(await call.settle({ tokens: 3, sliding: 10 })).toMatchObject([
    { policy: "tokens", status: "counted" },
    { policy: "calls", status: "counted" },
    { policy: "jobs", status: "released" },
  ]);
  expect(cluster.sent.length).toBe(before + 1);
  expect((await call.settle({ tokens: 3 })).map(({ status }) => status)).toEqual([
    "duplicate",
    "duplicate",
    "released",
  ]);
  await pass(cluster, 10_000);
  expect(await remaining(cluster, ...names)).toEqual([97n, 90n, 90n, 90n, 10n]);
});

it("a reservation can be renewed until it expires, and final usage recorded after that still counts in the original period and label", async () => {
  const cluster = await start();
  const call = await cluster.client.reserve(limits("tokens"), { hold: "3m", label: "large" });
  for (let round = 0; round < 2; round++) {
    await pass(cluster, 150_000);
    expect(await call.renew()).toMatchObject({ held: 10n });
  }
  await pass(cluster, 180_000);
  expect(await failure(call.renew())).toMatchObject({ code: "HOLD_NOT_FOUND" });
  await call.settle({ tokens: 7 });
  const { usage } = await cluster.client.usage.page({ policy: "tokens", at: call.at, groupBy: "label" });
  expect(usage).toMatchObject([{ key: call.key, parts: [{ label: "large", used: 7n }] }]);
});

it("a token with only the limit permission can renew and free a concurrency slot, and the policy's statistics count only the first check", async () => {
  const cluster = await start();
  const { token } = await cluster.client.createToken("web", { limit: [""] });
  await cluster.client.setAccess({});
  const call = await cluster.connect({ token }).reserve(limits("window", "jobs"), { hold: "1m" });
  expect((await call.renew("5m")).slot).toEqual({ id: call.event, expiresAt: "2030-03-10T12:20:00.000Z" });
  await call.settle();
  expect(await remaining(cluster, "window", "jobs")).toEqual([90n, 10n]);
  expect((await cluster.client.policies.activity()).policies).toMatchObject([
    { policy: "jobs", allowed: 1 },
    { policy: "window", allowed: 1 },
  ]);
});

it.for(Object.keys(POLICIES))(
  "finalizing a reservation across five policies fails with INVALID_BODY, and leaves it open, if the amount for the policy '%s' is negative",
  async (policy) => {
    const cluster = await start();
    const call = await cluster.client.reserve(limits(...Object.keys(POLICIES)), { hold: "1m" });
    for (const amount of [-500, -1n])
      expect(await failure(call.settle({ calls: 1, [policy]: amount }))).toMatchObject({
        code: "INVALID_BODY",
      });
    expect(await remaining(cluster, "tokens", "calls", "window", "jobs")).toEqual([90n, 90n, 90n, 0n]);
    await call.settle({ tokens: 0, calls: 3 });
    expect(await remaining(cluster, "tokens", "calls", "window", "jobs")).toEqual([100n, 97n, 90n, 10n]);
  },
);

it("settle(), which records a reservation's final usage, records nothing if the reservation was denied or a policy name is misspelled", async () => {
  const cluster = await start();
  const first = await cluster.client.reserve(limits("tokens", "jobs"), { hold: "1m" });
  const second = await cluster.client.reserve(limits("tokens", "jobs"), { hold: "1m" });
  expect([second.allowed, await second.settle({ tokens: 5 })]).toEqual([false, []]);
  expect(await failure(first.settle({ token: 5 }))).toMatchObject({ code: "INVALID_BODY" });
  expect(await remaining(cluster, "tokens", "jobs")).toEqual([90n, 0n]);
});
