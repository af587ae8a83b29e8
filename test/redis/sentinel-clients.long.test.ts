/** Real clients in Sentinel mode, and a cluster of processes. */

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { expect, it, onTestFinished } from "vitest";
import { DegradableMachines, ProcessCluster, RedisConnection } from "../../chaos/index.ts";
import { ProxiedNetwork } from "../../chaos/network/proxied.ts";
import { requires } from "../support/capability.ts";
import { until } from "../support/until.ts";
import { findRoles, makeLeader } from "./cluster.ts";

const PROGRAMS = {
  ioredis: [process.execPath, "sentinel.mjs"],
  "node-redis": [process.execPath, "sentinel.mjs"],
  "redis-py": ["/usr/bin/python3", "sentinel.py"],
} as const;

/** Each client asks the leader first, which is the worst case. */
async function startClients(cluster: ProcessCluster) {
  const { leader } = await findRoles(cluster);
  const nodes = cluster.nodes.toSorted((a, b) => Number(b.id === leader) - Number(a.id === leader));
  const clients = Object.entries(PROGRAMS).map(([name, [program, file]]) => {
    const child = spawn(program, [file, name, ...nodes.map(({ redisPort }) => `${redisPort}`)], {
      cwd: `${import.meta.dirname}/clients`,
      stdio: ["pipe", "pipe", "inherit"],
    });
    onTestFinished(() => void child.kill());
    const lines: string[] = [];
    createInterface({ input: child.stdout }).on("line", (line) => lines.push(line));
    return { name, lines, values: () => lines.filter((line) => !line.startsWith("failed")).map(Number) };
  });
  const progress = async (): Promise<void> => {
    const targets = clients.map(({ values }) => values().length + 20);
    for (const [at, { name, lines, values }] of clients.entries())
      await until(() => values().length >= (targets[at] ?? 0), `${name} counts`).catch((cause) => {
        throw new Error(`${name} is stuck after ${lines.slice(-3)}`, { cause });
      });
  };
  await progress();
  return { leader, clients, progress };
}

async function startCluster(
  options: Parameters<typeof ProcessCluster.start>[0] = {},
): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start(options);
  onTestFinished(() => cluster.stop());
  return cluster;
}

/** A count may be applied without a reply, but never twice, and no acknowledged count is lost. */
function expectCountedOnce({ clients }: Awaited<ReturnType<typeof startClients>>): void {
  for (const { name, lines, values } of clients) {
    expect(
      lines.filter((line, at) => Number(line) > at + 1),
      name,
    ).toEqual([]);
    expect(
      values().filter((value, at, all) => value <= (all[at - 1] ?? 0)),
      name,
    ).toEqual([]);
  }
}

it.for(["killed", "frozen"])(
  "Sentinel clients fail over and keep counting, with no increment lost or doubled, when the leader is %s",
  async (fault, context) => {
    requires(context, "redis-py");
    const cluster = await startCluster();
    const running = await startClients(cluster);
    if (fault === "killed") await cluster.kill(running.leader);
    else cluster.pause(running.leader);
    try {
      await running.progress();
    } finally {
      if (fault === "frozen") cluster.resume(running.leader);
    }
    expectCountedOnce(running);
  },
);

it("Sentinel clients fail over and keep counting, with no increment lost or doubled, when the leader is cut off from its peers", async (context) => {
  requires(context, "redis-py");
  const network = new ProxiedNetwork(1);
  const cluster = await startCluster({ network });
  const running = await startClients(cluster);
  for (const { id } of cluster.nodes.filter((node) => node.id !== running.leader)) {
    await network.links.setFault(id, running.leader, { cut: true });
    await network.links.setFault(running.leader, id, { cut: true });
  }
  await running.progress();
  expectCountedOnce(running);
});

it("Sentinel clients switch to another node when the leader's disk hangs, and no command counts twice", async (context) => {
  requires(context, "redis-py");
  requires(context, "compiler");
  const machines = await DegradableMachines.start();
  onTestFinished(() => {
    machines.heal();
    return machines.scenarioCluster.stop();
  });
  const running = await startClients(machines.cluster);
  machines.inject("hung-disk", running.leader);
  // The node cannot apply a write while its disk hangs, so only another node can respond.
  await running.progress();
  // The node must not pass on a command that its client has sent again elsewhere.
  machines.heal();
  await machines.cluster.ready(running.leader);
  await running.progress();
  expectCountedOnce(running);
});

it("Sentinel clients see no error and no lost or doubled increment while leadership is transferred to each node in turn", async (context) => {
  requires(context, "redis-py");
  const cluster = await startCluster();
  const { clients, progress } = await startClients(cluster);
  for (const { id } of cluster.nodes) {
    await makeLeader(cluster, id);
    await progress();
  }
  for (const { name, lines } of clients) expect(lines, name).toEqual(lines.map((_, at) => `${at + 1}`));
});

it("concurrent HINCRBY and INCRBYFLOAT commands at all nodes each count once during a leadership transfer", async () => {
  const cluster = await startCluster();
  const connections = cluster.nodes.flatMap(({ redisPort }) =>
    [1, 2, 3, 4].map(() => new RedisConnection(redisPort)),
  );
  onTestFinished(() => void connections.map(({ socket }) => socket.destroy()));
  const count = async (connection: RedisConnection): Promise<void> => {
    for (let call = 0; call < 50; call++) {
      connection.send(["HINCRBY", "h", "f", "1"], ["INCRBYFLOAT", "f", "0.1"]);
      expect([await connection.reply(), await connection.reply()].join("")).toMatch(/^:\d+\r\n\$/);
    }
  };
  const { follower } = await findRoles(cluster);
  await Promise.all([...connections.map(count), makeLeader(cluster, follower)]);
  expect([await connections[0]?.ask("HGET", "h", "f"), await connections[0]?.ask("GET", "f")]).toEqual([
    "$3\r\n600\r\n",
    "$2\r\n60\r\n",
  ]);
});
