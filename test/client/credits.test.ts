import { expect, it, vi } from "vitest";
import { Unavailable } from "../../src/client/index.ts";
import { failure } from "./kit.ts";
import { memoryCluster } from "./memory-cluster.ts";

async function start() {
  const cluster = memoryCluster();
  const { client } = cluster;
  await client.policies.put("tokens", { max: 10, per: "month", notifyAt: [100] });
  const exceed = (subject: string) => client.usage.record({ policy: "tokens", subject, event: "e", by: 13 });
  return { cluster, client, exceed };
}

it("grants a customer prepaid credit with an exact 64-bit amount, lists what remains after usage over the quota, and voids the credit", async () => {
  const { client, exceed } = await start();
  const [amount, expires] = [2n ** 60n + 1n, new Date("2031-01-01")];
  await client.grants.put("tokens", "a/b", "order/7", { amount, expires });
  await exceed("a/b");
  expect(await client.grants.list("tokens", "a/b")).toMatchObject([
    { id: "order/7", remaining: amount - 3n, expiresAt: expires.toISOString() },
  ]);
  expect(await client.grants.void("tokens", "a/b", "order/7")).toMatchObject({
    state: "voided",
    changed: true,
  });
  expect(await failure(client.grants.void("tokens", "a/b", ".."))).toMatchObject({ code: "INVALID_KEY" });
  const { usage } = await client.usage.page({ policy: "tokens", subject: "a/b", groupBy: "day" });
  expect(usage).toMatchObject([{ granted: 3n, overage: 0n, parts: [{ day: "2030-03-10", used: 13n }] }]);
});

it("notices.follow(), which polls for quota threshold alerts, continues in order after an outage, and ends when its signal aborts", async () => {
  const { cluster, client, exceed } = await start();
  for (const subject of "ab") await exceed(subject);
  const [stop, seen] = [new AbortController(), [] as string[]];
  const onUnavailable = vi.fn(async () => {
    cluster.intercept = undefined;
    for (const subject of "cd") await exceed(subject);
  });
  for await (const { subject } of client.notices.follow({
    signal: stop.signal,
    pollMs: 1,
    timeoutMs: 300,
    onUnavailable,
  })) {
    seen.push(subject);
    if (subject === "b") cluster.intercept = () => Promise.reject(new TypeError("fetch failed"));
    if (subject === "c") stop.abort();
  }
  expect(seen).toEqual(["a", "b", "c"]);
  expect(onUnavailable).toHaveBeenCalledWith(expect.any(Unavailable));
});

it("the feed of quota alerts lists low-balance alerts, with or without include", async () => {
  const { client, exceed } = await start();
  await client.policies.update("tokens", { notifyAt: null, notifyBelow: 5n, maxOverage: 3 });
  await exceed("a");
  expect((await client.notices.page()).notices).toMatchObject([{ kind: "low" }]);
  expect((await client.notices.follow().next()).value).toMatchObject({
    kind: "low",
    remaining: 0n,
  });
});

it("notices.follow(), which polls for quota alerts, calls onGap if alerts after its cursor have expired, and throws for an invalid cursor", async () => {
  const { cluster, client, exceed } = await start();
  const { cursor } = await client.notices.page();
  await exceed("a");
  cluster.service.time += 31 * 86_400_000;
  await exceed("b");
  const onGap = vi.fn();
  expect((await client.notices.follow({ cursor, onGap }).next()).value).toMatchObject({ subject: "b" });
  expect(onGap).toHaveBeenCalledOnce();
  expect(await failure(client.notices.follow({ cursor: "x" }).next())).toMatchObject({
    code: "INVALID_QUERY",
  });
});
