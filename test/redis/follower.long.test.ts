/** Redis writes at a follower that cannot reach the leader's API URL, while nodes fail, stop and restart. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { type Launch, type ProcessCluster, RedisConnection } from "../../chaos/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { findRoles, makeLeader, startWithDeadUrls, watchLostConnections } from "./cluster.ts";
import { type Load, startLoad } from "./load.ts";

const LONG = { timeout: 300_000 };

async function start(launch?: (id: string) => Launch): Promise<ProcessCluster> {
  const cluster = await startWithDeadUrls(launch);
  onTestFinished(() => cluster.stop());
  return cluster;
}

/** Stops the load, and checks that each counter holds exactly the acknowledged increments. */
async function expectCountedOnce(load: Load, port: number): Promise<void> {
  const reader = new RedisConnection(port);
  for (const [key, value] of await load.stop())
    expect(await reader.ask("INCRBY", key, "0"), key).toBe(`:${value}\r\n`);
  reader.socket.destroy();
}

it.for([
  ["is killed", (cluster: ProcessCluster, id: string) => cluster.kill(id)],
  ["is paused", (cluster: ProcessCluster, id: string) => cluster.pause(id)],
  ["stops gracefully", (cluster: ProcessCluster, id: string) => cluster.terminate(id)],
] as const)(
  "each Redis write sent to the followers counts once and in order when the leader %s",
  LONG,
  async ([, fault]) => {
    const cluster = await start();
    const { leader, follower } = await findRoles(cluster);
    // Either follower may become the next leader, so both get load.
    const ports = cluster.nodes.filter(({ id }) => id !== leader).map(({ redisPort }) => redisPort);
    const load = startLoad(ports);
    await load.advance();
    await fault(cluster, leader);
    await load.advance();
    if (cluster.isRunning(leader)) cluster.resume(leader);
    else await cluster.startNode(leader);
    await load.advance();
    await expectCountedOnce(load, cluster.node(follower).redisPort);
    expect(cluster.crashes).toEqual([]);
  },
);

it.for(["follower", "leader"] as const)(
  "during a graceful stop under load, a %s replies to every write that it has applied, so counters equal the acknowledged increments",
  LONG,
  async (role) => {
    const cluster = await start();
    const stopping = (await findRoles(cluster))[role];
    const load = startLoad([cluster.node(stopping).redisPort], { mayDisconnect: true });
    await load.advance();
    expect(await cluster.terminate(stopping)).toBe(0);
    await expectCountedOnce(load, cluster.nodes.find(({ id }) => id !== stopping)?.redisPort ?? 0);
  },
);

it(
  "an API token keeps working at every node during a rolling restart that rotates the cluster secret",
  LONG,
  async () => {
    const [oldSecret, newSecret] = ["the old secret of the cluster", "the new secret of the cluster"];
    const folder = mkdtempSync(join(tmpdir(), "raftally-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    writeFileSync(join(folder, "next"), newSecret);
    const rotated = new Set<string>();
    const secret = (id: string): string => (rotated.has(id) ? newSecret : oldSecret);
    const cluster = await start((id) => ({
      env: { RAFTALLY_SECRET: secret(id), RAFTALLY_NEXT_SECRET_FILE: join(folder, "next") },
    }));
    const operator = cluster.clientOf(await cluster.leader(), { token: operatorToken(oldSecret) });
    const { token } = await operator.createToken("shop", { count: [""] });
    await operator.setAccess({});
    const lost = watchLostConnections(cluster);
    let value = 0;
    for (const { id } of cluster.nodes) {
      await cluster.terminate(id);
      rotated.add(id);
      await cluster.startNode(id);
      // The restarted node accepts only the new secret, while the nodes after it still use the old one.
      await makeLeader(cluster, id, operatorToken(newSecret));
      for (const { redisPort } of cluster.nodes) {
        const client = new RedisConnection(redisPort);
        expect(await client.ask("AUTH", token)).toBe("+OK\r\n");
        expect(await client.ask("INCR", "sold")).toBe(`:${++value}\r\n`);
        client.socket.destroy();
      }
    }
    expect([...lost]).toEqual([]);
  },
);
