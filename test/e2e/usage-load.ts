/** Callers that keep checking limits and recording usage while a cluster's nodes are upgraded. */

import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import type { ProcessCluster } from "../../chaos/index.ts";
import type { RaftallyClient } from "../../src/client/index.ts";
import { until } from "../support/until.ts";
import { send, succeed } from "./every-feature.ts";
import { operator } from "./mixed-cluster.ts";

const MAX = 1_000_000_000;
const CALLERS = 4;
const LIST_EVENTS = 50;
const HEALTH_CHECK_MS = 100;

const subject = () => String(Math.floor(Math.random() * 200));
const event = (policy: string) => ({ policy, subject: subject(), event: crypto.randomUUID() });

/** Each load's name is the prefix of its counters. A call returns the amount that it has counted. */
const LOADS: Readonly<Record<string, (client: RaftallyClient) => Promise<number>>> = {
  limit: async (client) => Number((await client.limit({ policy: "limit", subject: subject() })).allowed),
  usage: (client) => client.usage.record(event("usage")).then(() => 1),
  lists: async (client) =>
    (await client.usage.record(Array.from({ length: LIST_EVENTS }, () => event("lists")))).length,
  reserve: async (client) => {
    const [key, id] = [`reserve:${subject()}`, crypto.randomUUID()];
    await client.increment(key, { max: MAX, event: id, hold: "15m" });
    await client.confirm(key, { event: id });
    return 1;
  },
};

export interface Load<Result> {
  /** Waits until each kind of call has succeeded again. */
  advance(): Promise<void>;
  /** Stops the callers, and compares the stored totals with their responses. */
  stop(): Promise<Result>;
}

/** Repeats each call until `stop`, or until a call throws. */
function repeat(calls: readonly (() => Promise<void>)[]) {
  let isStopped = false;
  const halt = (): void => {
    isStopped = true;
  };
  onTestFinished(halt);
  const finished = Promise.all(
    calls.map(async (call) => {
      while (!isStopped) await call();
    }),
  );
  finished.catch(halt);
  return {
    async advance(counted: ReadonlyMap<string, number>, amount: number): Promise<void> {
      const before = new Map(counted);
      await until(
        () => isStopped || [...counted].every(([name, now]) => now > (before.get(name) ?? 0) + amount),
        "each load is served",
      );
      if (isStopped) await finished;
    },
    async stop(): Promise<void> {
      halt();
      await finished;
    },
  };
}

function addTo(counts: Map<string, number>, name: string, amount: number): void {
  counts.set(name, (counts.get(name) ?? 0) + amount);
}

/** Sends checks, events and holds through the TypeScript client, which retries. The result has the amount of each load. */
export async function startUsageLoad(cluster: ProcessCluster): Promise<Load<Record<string, number>>> {
  const client = operator(cluster);
  await client.policies.put("limit", { max: MAX, window: "1d" });
  for (const name of ["usage", "lists"]) await client.policies.put(name, { max: MAX, per: "month" });
  const counted = new Map(Object.keys(LOADS).map((name) => [name, 0]));
  const callers = repeat(
    Object.entries(LOADS).flatMap(([name, call]) =>
      Array.from({ length: CALLERS }, () => async () => addTo(counted, name, await call(client))),
    ),
  );
  return {
    advance: () => callers.advance(counted, 100),
    async stop() {
      await callers.stop();
      for (const [name, amount] of counted)
        expect([name, (await client.sum({ prefix: `${name}:` })).sum]).toEqual([name, BigInt(amount)]);
      return Object.fromEntries(counted);
    },
  };
}

export interface UnretriedCalls {
  readonly succeeded: number;
  /** The prefix of the counter and the error of each failed call. */
  readonly failures: readonly string[];
}

/**
 * Sends increments, checks and events once each, to the nodes that pass a health check, as a load balancer does.
 * @param policy - an existing policy with periods
 */
export async function startUnretriedLoad(
  cluster: ProcessCluster,
  policy: string,
): Promise<Load<UnretriedCalls>> {
  const client = operator(cluster);
  await succeed(cluster.node("n1").url, `PUT /v1/policies/${policy}/subjects/checker`, { max: MAX });
  const requests: Readonly<Record<string, () => readonly [route: string, body: object]>> = {
    "unretried:": () => ["POST /v1/counters/unretried:hits/increment", {}],
    [`${policy}:checker:`]: () => ["POST /v1/limit", { policy, subject: "checker" }],
    [`${policy}:recorder:`]: () => ["POST /v1/usage", { ...event(policy), subject: "recorder" }],
  };
  const counted = new Map(Object.keys(requests).map((prefix) => [prefix, 0]));
  const failures: string[] = [];
  const ready = new Set(cluster.urls);
  const healthChecks = cluster.urls.map((url) => async () => {
    const response = await send(url, "GET /readyz").catch(() => undefined);
    if (response?.status === 200) ready.add(url);
    else ready.delete(url);
    await sleep(HEALTH_CHECK_MS);
  });
  const calls = Object.entries(requests).flatMap(([prefix, request]) =>
    cluster.urls.map((url) => async () => {
      if (!ready.has(url)) return await sleep(HEALTH_CHECK_MS);
      const { status, text } = await send(url, ...request()).catch((error: Error) => ({
        status: 0,
        text: String(error.cause),
      }));
      if (status === 200) return addTo(counted, prefix, 1);
      expect([0, 408, 503, 504], `${prefix} ${text}`).toContain(status);
      failures.push(`${prefix} ${status} ${text}`);
      if (status === 0) ready.delete(url);
    }),
  );
  const callers = repeat([...healthChecks, ...calls]);
  return {
    advance: () => callers.advance(counted, 10),
    async stop() {
      await callers.stop();
      for (const [prefix, amount] of counted) {
        // A failed call may have counted.
        const surplus = Number((await client.sum({ prefix })).sum) - amount;
        const failed = failures.filter((failure) => failure.startsWith(prefix)).length;
        expect(surplus, prefix).toBeGreaterThanOrEqual(0);
        expect(surplus, prefix).toBeLessThanOrEqual(failed);
      }
      return { succeeded: [...counted.values()].reduce((sum, amount) => sum + amount), failures };
    },
  };
}
