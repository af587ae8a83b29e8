import { expect, it } from "vitest";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import type { RaftallyClient } from "../../src/client/index.ts";
import { requires } from "../support/capability.ts";
import { LATEST_RELEASE } from "../support/released.ts";
import { until } from "../support/until.ts";
import { expectEqualStates, makeLeader, NODES, operator, programOf, startMixed } from "./mixed-cluster.ts";

const MAX = 1_000_000_000;
const CALLERS = 4;
const LIST_EVENTS = 50;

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

it("checks, events and holds count once while a loaded cluster of the latest release is upgraded node by node, and back", {
  timeout: 600_000,
}, async (context) => {
  requires(context, "history");
  context.skip(LATEST_RELEASE.clusterVersion < NEWEST_VERSION, "a new cluster version has no way back");
  const released = programOf(LATEST_RELEASE);
  const programs = new Map(NODES.map((id) => [id, released]));
  const cluster = await startMixed(programs);
  const client = operator(cluster);
  await client.policies.put("limit", { max: MAX, window: "1d" });
  for (const name of ["usage", "lists"]) await client.policies.put(name, { max: MAX, per: "month" });

  const counted = new Map(Object.keys(LOADS).map((name) => [name, 0]));
  let isEnding = false;
  const callers = Object.entries(LOADS).flatMap(([name, call]) =>
    Array.from({ length: CALLERS }, async () => {
      while (!isEnding) {
        const amount = await call(client);
        counted.set(name, (counted.get(name) ?? 0) + amount);
      }
    }),
  );
  const serveEachLoad = async (): Promise<void> => {
    const before = new Map(counted);
    await until(
      () => [...counted].every(([name, now]) => now > (before.get(name) ?? 0) + 100),
      "each load is served",
    );
  };
  const replaceNodes = async (): Promise<void> => {
    await serveEachLoad();
    for (const id of [...NODES, ...NODES]) {
      expect(await cluster.terminate(id)).toBe(0);
      if (!programs.delete(id)) programs.set(id, released);
      await cluster.startNode(id);
      await serveEachLoad();
      await makeLeader(cluster, id);
      await serveEachLoad();
    }
  };
  await Promise.all([...callers, replaceNodes().finally(() => (isEnding = true))]);

  for (const [name, amount] of counted)
    expect([name, (await client.sum({ prefix: `${name}:` })).sum]).toEqual([name, BigInt(amount)]);
  await expectEqualStates(cluster);
  expect(cluster.crashes).toEqual([]);
});
