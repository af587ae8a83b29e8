/** The obvious call gives the right invoice, or throws. */

import { expect, it } from "vitest";
import { NotBilled, Refused } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { type MemoryCluster, memoryCluster, syncClock } from "./memory-cluster.ts";

const DAY_MS = 86_400_000;
const ACME = { policy: "tokens", subject: "acme" };
const EVENT = { ...ACME, event: "a", by: 5, at: "2030-03-10T00:00:00Z" };
const MONTHLY = { max: 100, per: "month" } as const;

async function start(): Promise<MemoryCluster> {
  const cluster = memoryCluster();
  syncClock(cluster);
  await cluster.client.policies.put("tokens", { ...MONTHLY, lateEvents: "3d" });
  for (const plan of ["free", "pro"])
    await cluster.client.plans.put(plan, { limits: { tokens: { max: 100 } } });
  return cluster;
}

async function advance({ client, service }: MemoryCluster, to: string): Promise<void> {
  service.time = Date.parse(to);
  await client.increment("tick");
}

function loseNextResponse(cluster: MemoryCluster): void {
  cluster.intercept = async (_, send) => {
    cluster.intercept = undefined;
    await send();
    throw new TypeError("lost");
  };
}

it.each([
  ["another amount", { by: 6 }, "conflict"],
  ["a closed period", { event: "b", at: "2030-01-10T00:00:00Z" }, "tooLate"],
  ["a refund beyond the usage", { event: "b", by: -6 }, "conflict"],
  ["the far future", { event: "b", at: "2099-01-01T00:00:00Z" }, "conflict"],
  ["a subject that no URL can name", { subject: ".." }, "conflict"],
  ["a counter that would overflow", { event: "b", by: 2n ** 63n - 1n }, "conflict"],
])("record() throws the same NotBilled for %s, alone and in a list", async (_, change, status) => {
  const { client } = await start();
  await client.usage.record(EVENT);
  const event = { ...EVENT, ...change };
  const alone = (await failure(client.usage.record(event))) as NotBilled;
  expect(alone).toBeInstanceOf(NotBilled);
  expect(alone).not.toBeInstanceOf(Refused);
  expect(alone.results).toMatchObject([{ status, code: alone.code }]);
  const listed = (await failure(client.usage.record([{ ...EVENT, subject: "other" }, event]))) as NotBilled;
  expect(listed).toBeInstanceOf(NotBilled);
  expect(listed.code).toBe(alone.code);
  expect(listed.results).toEqual([expect.objectContaining({ status: "counted" }), alone.results[0]]);
});

it("record() throws Refused for a wrong request, and returns ignored, released and refunded events", async () => {
  const { client } = await start();
  await client.policies.put("calls", { max: 5, window: "1h" });
  await client.policies.put("jobs", { max: 5, algorithm: "concurrent" });
  for (const change of [{ policy: "none" }, { by: -1, at: undefined }])
    expect(await failure(client.usage.record({ ...EVENT, ...change }))).toBeInstanceOf(Refused);
  const others = ["calls", "jobs"].map((policy) => ({ ...ACME, policy, event: "a" }));
  const results = await client.usage.record([...others, EVENT, { ...EVENT, event: "b", by: -5 }]);
  expect(results.map(({ status }) => status)).toEqual(["ignored", "released", "counted", "counted"]);
});

it("settle() throws NotBilled with the policy of each result", async () => {
  const { client } = await start();
  const reservation = await client.reserve([{ ...ACME, cost: 9 }], { hold: "1m" });
  await reservation.settle({ tokens: 4 });
  const error = await failure(reservation.settle({ tokens: 5 }));
  expect(error).toMatchObject({ name: "NotBilled", results: [{ ...ACME, status: "conflict" }] });
});

it("record() marks a duplicate as retried only after a lost response", async () => {
  const cluster = await start();
  const { usage } = cluster.client;
  loseNextResponse(cluster);
  expect(await usage.record(EVENT)).toMatchObject({ status: "duplicate", retried: true });
  expect(await usage.record(EVENT)).not.toHaveProperty("retried");
  cluster.intercept = async () => {
    cluster.intercept = undefined;
    throw new TypeError("lost");
  };
  const results = await usage.record([EVENT, { ...EVENT, event: "b" }]);
  expect(results.map(({ retried }) => retried)).toEqual([true, undefined]);
});

it("erase() and applyExpiry() mark their figures as incomplete only after a lost response", async () => {
  const cluster = await start();
  const { policies, subjects, usage } = cluster.client;
  await usage.record(EVENT);
  await policies.update("tokens", { expires: "400d" });
  for (const call of [
    (dryRun: boolean) => policies.applyExpiry("tokens", { dryRun }),
    (dryRun: boolean) => subjects.erase("acme", { force: true, dryRun }),
  ]) {
    loseNextResponse(cluster);
    expect(await call(true)).not.toHaveProperty("incomplete");
    loseNextResponse(cluster);
    expect(await call(false)).toMatchObject({ incomplete: true });
    expect(await call(false)).not.toHaveProperty("incomplete");
  }
});

it("put() and override() keep the calendar, the closing and the notices, unless they are null", async () => {
  const { policies } = (await start()).client;
  const calendar = { zone: "Asia/Tokyo", anchor: "2030-01-15" };
  const kept = { ...calendar, lateEvents: "3d", notifyAt: [80], notifyBelow: 5n };
  await policies.put("p", { ...MONTHLY, ...kept, maxOverage: 5 });
  await policies.override("p", "acme", calendar);
  const policy = await policies.put("p", MONTHLY);
  expect(policy).toMatchObject(kept);
  expect(policy).not.toHaveProperty("maxOverage");
  expect(await policies.override("p", "acme", { max: 5 })).toMatchObject(calendar);
  const nulls = { zone: null, anchor: null };
  const override = await policies.override("p", "acme", { max: 5, ...nulls });
  const bare = await policies.put("p", {
    ...MONTHLY,
    ...nulls,
    lateEvents: null,
    notifyAt: null,
    notifyBelow: null,
  });
  expect(Object.keys({ ...override, ...bare }).filter((name) => name in kept)).toEqual([]);
  expect(await failure(policies.put("p", { ...MONTHLY, max: null as never }))).toBeInstanceOf(Refused);
});

it("a direct write spares a stored period, until its policy is deleted", async () => {
  const { client } = await start();
  const { key = "" } = await client.usage.record(EVENT);
  expect(await failure(client.delete(key))).toMatchObject({ code: "POLICY_CONFLICT" });
  for (const plan of ["free", "pro"]) await client.plans.delete(plan);
  await client.policies.delete("tokens");
  expect(await client.delete(key)).toMatchObject({ changed: true });
});

it.each([
  [{}, 0n],
  [{ newPeriod: false }, 5n],
])("a sign-up with an anchor and %j leaves a usage of %s", async (patch, used) => {
  const cluster = await start();
  const { client } = cluster;
  const anchor = "2030-03-20T00:00:00Z";
  await client.usage.record(EVENT);
  await advance(cluster, anchor);
  await client.subjects.update("acme", { plan: "pro", anchor, ...patch });
  await advance(cluster, "2030-03-20T00:01:00Z");
  expect(await client.policies.subject("tokens", "acme")).toMatchObject({ used });
});

it("repeating a plan cancels a scheduled change only with next: null", async () => {
  const { subjects } = (await start()).client;
  await subjects.update("acme", { plan: "pro", next: { plan: "free", from: "2030-04-01T00:00:00Z" } });
  expect(await failure(subjects.update("acme", { plan: "pro" }))).toMatchObject({ code: "PLAN_CONFLICT" });
  expect((await subjects.update("acme", { plan: "pro", next: null })).next).toBeFalsy();
});

it.each([
  [undefined, 30n],
  [new Date("2030-03-20T00:00:00Z"), 0n],
])("a grant as of %s leaves last month an overage of %s", async (asOf, overage) => {
  const cluster = await start();
  const { grants, usage } = cluster.client;
  await usage.record({ ...EVENT, by: 130 });
  await advance(cluster, "2030-04-02T00:00:00Z");
  await grants.put("tokens", "acme", "pack", { amount: 50, asOf });
  const page = await usage.page({ policy: "tokens", period: "previous" });
  expect(page.usage).toMatchObject([{ id: expect.any(String), overage }]);
});

it("a webhook needs from while an ended period is open, and keeps its concurrency and URL separately", async () => {
  const cluster = await start();
  const { usage, webhooks } = cluster.client;
  const url = "http://127.0.0.1:1/a";
  await usage.record(EVENT);
  await advance(cluster, "2030-04-02T00:00:00Z");
  expect(await failure(webhooks.add(url))).toBeInstanceOf(Refused);
  await webhooks.add(url, { from: EVENT.at, concurrency: 8 });
  expect(await webhooks.update("default", `${url}b`)).toMatchObject({ concurrency: 8 });
  expect(await webhooks.update("default", { concurrency: 2 })).toMatchObject({
    url: `${url}b`,
    concurrency: 2,
  });
});

it("erase() needs invoicedTo for an ended period", async () => {
  const cluster = await start();
  const { subjects, usage } = cluster.client;
  await usage.record(EVENT);
  await advance(cluster, "2030-04-10T00:00:00Z");
  expect(await failure(subjects.erase("acme"))).toMatchObject({ code: "SUBJECT_ACTIVE" });
  const invoicedTo = new Date(cluster.service.time - DAY_MS);
  expect(await subjects.erase("acme", { invoicedTo })).toMatchObject({ changed: true });
});
