/** Real Redis clients at nodes whose disks hang. */

import { Redis } from "ioredis";
import { createClient } from "redis";
import { expect, it, onTestFinished } from "vitest";
import { Balancer } from "../../chaos/cluster/balancer.ts";
import { Machines } from "../../chaos/cluster/machines.ts";
import { requires } from "../support/capability.ts";
import { until } from "../support/until.ts";
import { findRoles } from "./cluster.ts";

const LONG = { timeout: 180_000 };
const SCRIPT = "return redis.call('INCR', KEYS[1]) + 0";

async function start(flags: readonly string[] = []) {
  // The long election timeout keeps the leader in place on a busy machine.
  const machines = await Machines.start(() => ({ flags: ["--election-timeout", "2s", ...flags] }));
  const { cluster } = machines;
  const hang = (ids: readonly string[], isHung: boolean): void => {
    for (const id of ids) machines.disk(id).control.hang(isHung);
  };
  onTestFinished(async () => {
    hang(machines.ids, false);
    await machines.scenarioCluster.stop();
  });
  const balancer = await Balancer.start(
    {
      file: "haproxy.cfg",
      program: "haproxy",
      redisNodes: cluster.nodes.map(({ redisPort }) => `127.0.0.1:${redisPort}`),
    },
    cluster.urls.map((url) => new URL(url).host),
  );
  onTestFinished(() => balancer.stop());
  // A node is sick only beside peers that have measured their own disks.
  for (let count = 0; count < 30; count++) await cluster.client().increment("warm-up");
  return { cluster, hang, port: balancer.redisPort, ...(await findRoles(cluster)) };
}

function openIoredis(port: number): Redis {
  const client = new Redis({ host: "127.0.0.1", port }).on("error", () => undefined);
  onTestFinished(() => client.disconnect());
  return client;
}

async function openNodeRedis(port: number) {
  const client = createClient({ socket: { host: "127.0.0.1", port } }).on("error", () => undefined);
  onTestFinished(() => client.destroy());
  return await client.connect();
}

it("ioredis and node-redis behind haproxy.cfg leave a follower whose disk hangs", LONG, async (context) => {
  requires(context, "haproxy", "compiler");
  const { cluster, hang, port, follower, leader } = await start();
  const clients: { get: (key: string) => Promise<unknown> }[] = [];
  for (const open of [openIoredis, openNodeRedis])
    for (const _ of cluster.nodes) {
      const client = await open(port);
      await client.get("a");
      clients.push(client);
    }
  hang([follower], true);
  await cluster.clientOf(leader).increment("a");
  const failed = new Set();
  await Promise.all(
    clients.map((client) =>
      until(
        async () => (await client.get("a").catch(() => void failed.add(client))) === "1",
        "a read succeeds",
      ),
    ),
  );
  expect(failed.size).toBeGreaterThan(0);
});

it.for(["one follower", "all nodes"])(
  "shared clients lose only the read that timed out if the disks of %s pause until then",
  LONG,
  async (paused, context) => {
    requires(context, "haproxy", "compiler");
    const { cluster, hang, follower, leader } = await start();
    const { redisPort } = cluster.node(follower);
    const clients = [openIoredis(redisPort), await openNodeRedis(redisPort)];
    for (const client of clients) await client.get("a");
    hang([follower], true);
    await cluster.clientOf(leader).increment("a");
    const ids = paused === "all nodes" ? cluster.nodes.map(({ id }) => id) : [follower];
    hang(ids, true);
    // DBSIZE runs alone, so the increments wait behind it.
    const first = clients.map((client) => (client instanceof Redis ? client.dbsize() : client.dbSize()));
    const queued = Promise.all(
      clients.flatMap((client) => Array.from({ length: 50 }, () => client.incr("b"))),
    );
    expect(await Promise.allSettled(first)).toMatchObject([{ status: "rejected" }, { status: "rejected" }]);
    hang(ids, false);
    expect(new Set(await queued).size).toBe(100);
  },
);

it.for<[string, string[]]>([
  ["no rate limit", []],
  ["a rate limit", ["--rate-limit", "1000000/1s"]],
])(
  "a shared ioredis with over 20,000 queued commands and %s counts nothing twice when it leaves a hung follower",
  LONG,
  async ([, flags], context) => {
    requires(context, "haproxy", "compiler");
    const { cluster, hang, port, follower, leader } = await start(flags);
    const client = await until(async () => {
      const candidate = openIoredis(port);
      await candidate.eval(SCRIPT, 1, "warm-up");
      return (await candidate.info()).includes(`raftally_node:${follower}`) && candidate;
    }, "a client is connected to the follower");
    let reconnections = 0;
    client.on("reconnecting", () => reconnections++);
    hang([follower], true);
    await cluster.clientOf(leader).increment("warm-up");
    const kinds = [
      (key: string) => client.incr(key),
      (key: string) => client.eval(SCRIPT, 1, key),
      (key: string) => client.multi().incr(key).exec(),
    ];
    const calls: Promise<readonly (string | null)[]>[] = [];
    /** Each call has its own key, and resolves with the values that its reply allows. */
    const call = (): void => {
      const sent: Promise<unknown> = (kinds[Math.floor(calls.length / 500) % 3] as (typeof kinds)[0])(
        `k${calls.length}`,
      );
      calls.push(
        sent.then(
          () => ["1"],
          ({ message }) => (message.startsWith("CLUSTERDOWN") ? [null] : [null, "1"]),
        ),
      );
    };
    while (calls.length < 24_000) call();
    await until(() => {
      call();
      return reconnections > 0;
    }, "the client has left the follower");
    const allowed = await Promise.all(calls);
    hang([follower], false);
    await cluster.ready(follower);
    const reader = openIoredis(cluster.node(leader).redisPort);
    const values = await Promise.all(allowed.map((_, at) => reader.get(`k${at}`)));
    expect(values.flatMap((value, at) => (allowed[at]?.includes(value) ? [] : [{ at, value }]))).toEqual([]);
    expect(new Set(values)).toEqual(new Set([null, "1"]));
  },
);
