/** Real Redis clients behind the Redis listeners of examples/load-balancer, while their node is cut off. */

import { expect, it, onTestFinished } from "vitest";
import { Balancer } from "../../../chaos/cluster/balancer.ts";
import { ProcessCluster, RedisConnection } from "../../../chaos/index.ts";
import { ProxiedNetwork } from "../../../chaos/network/proxied.ts";
import { Running } from "../../redis/running-client.ts";
import { requires } from "../../support/capability.ts";
import { until } from "../../support/until.ts";

/** By the counter that each program increments. */
const CLIENTS = {
  io: [process.execPath, "ioredis.mjs"],
  node: [process.execPath, "node-redis.mjs"],
  py: ["/usr/bin/python3", "redis-py.py"],
} as const;

async function answersPing(port: number): Promise<boolean> {
  const connection = new RedisConnection(port);
  return (await connection.ask("PING").finally(() => connection.socket.destroy())) === "+PONG\r\n";
}

it.for([
  { file: "haproxy.cfg", program: "haproxy", needs: "haproxy" },
  { file: "nginx-redis.conf", program: "nginx", needs: "nginx-stream" },
] as const)(
  "the load balancer of $file moves Redis clients from a partitioned node to the other nodes",
  { timeout: 300_000 },
  async (example, context) => {
    requires(context, example.needs, "redis-py");
    const network = new ProxiedNetwork(1);
    // The long election timeout keeps the leader in place on a busy machine.
    const cluster = await ProcessCluster.start({ network, flags: ["--election-timeout", "1s"] });
    onTestFinished(() => cluster.stop());
    const balancer = await Balancer.start(
      { ...example, redisNodes: cluster.nodes.map(({ redisPort }) => `127.0.0.1:${redisPort}`) },
      cluster.urls.map((url) => new URL(url).host),
    );
    onTestFinished(() => balancer.stop());
    const clients = Object.entries(CLIENTS).map(([key, command]) => {
      const running = new Running(command, balancer.redisPort);
      onTestFinished(() => running.end());
      return { key, running };
    });
    const advance = async (): Promise<void> => {
      for (const { key, running } of clients) {
        const goal = running.count("counted") + 50;
        await until(() => running.hasEnded || running.count("counted") >= goal, `${key} counts`);
        expect(running.hasEnded, running.lines.slice(-10).join("\n")).toBe(false);
      }
    };
    const setCut = async (id: string, cut: boolean): Promise<void> => {
      for (const other of cluster.nodes.filter((node) => node.id !== id)) {
        await network.links.setFault(id, other.id, { cut });
        await network.links.setFault(other.id, id, { cut });
      }
    };

    await advance();
    // Each client is connected to one of the nodes, so it loses its node at least once.
    for (const { id, redisPort } of cluster.nodes) {
      await setCut(id, true);
      await until(async () => !(await answersPing(redisPort)), `${id} closes its Redis port`);
      await advance();
      await setCut(id, false);
      await cluster.ready(id);
      await until(() => answersPing(redisPort), `${id} reopens its Redis port`);
    }

    for (const { key, running } of clients) {
      await running.end();
      const counted = running.count("counted");
      const value = Number((await cluster.client().get(key))?.value);
      expect(running.count("failed"), key).toBeGreaterThan(0);
      expect(value, key).toBeGreaterThanOrEqual(counted);
      // CLUSTERDOWN never counts. Other failures may, and so may the last command, whose reply nobody read.
      const unknown = running.count("failed") - running.count("failed CLUSTERDOWN");
      expect(value, key).toBeLessThanOrEqual(counted + unknown + 1);
    }
    expect(cluster.crashes).toEqual([]);
  },
);
