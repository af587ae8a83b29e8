/** TypeScript clients that keep writing to a cluster while its nodes are upgraded. */

import { expect, onTestFinished } from "vitest";
import type { ProcessCluster } from "../../chaos/index.ts";
import type { RaftallyClient } from "../../src/client/index.ts";
import { until } from "../support/until.ts";
import { OPERATOR } from "./mixed-cluster.ts";

/** Each step adds 1 to the counters under its prefix. */
const STEPS: Readonly<Record<string, (client: RaftallyClient, key: string, id: string) => Promise<unknown>>> =
  {
    plain: (client, key) => client.increment(key),
    daily: (client, key, once) => client.increment(key, { per: "day", expires: "1d", once }),
    sales: async (client, key, id) => {
      await client.increment(key, { once: `sold-${id}`, hold: "1h" });
      await client.increment(key, { by: 5, once: `cancelled-${id}`, hold: "1h" });
      await client.confirm(key, `sold-${id}`);
      await client.release(key, `cancelled-${id}`);
    },
  };

/** Repeats each step with idempotency keys and in a session, until `stop` checks the counts. */
export function startClientLoad(cluster: ProcessCluster): {
  advance(): Promise<void>;
  stop(): Promise<void>;
} {
  const writers = (["keys", "sessions"] as const).flatMap((exactlyOnce) =>
    Object.entries(STEPS).map(([name, step], at) => {
      const client = cluster.client(at, { token: OPERATOR, timeoutMs: 60_000, exactlyOnce });
      return { client, step, key: `load:${exactlyOnce}:${name}`, steps: 0 };
    }),
  );
  let isStopped = false;
  const halt = (): void => {
    isStopped = true;
  };
  onTestFinished(halt);
  const finished = Promise.all(
    writers.map(async (writer) => {
      for (; !isStopped; writer.steps++) await writer.step(writer.client, writer.key, `${writer.steps}`);
    }),
  );
  finished.catch(halt);
  return {
    async advance() {
      const goals = writers.map((writer) => ({ writer, goal: writer.steps + 5 }));
      await until(
        () => isStopped || goals.every(({ writer, goal }) => writer.steps >= goal),
        "all writers make progress",
      );
      if (isStopped) await finished;
    },
    async stop() {
      halt();
      await finished;
      for (const { key, steps } of writers) expect(await sumOf(cluster, key), key).toBe(steps);
    },
  };
}

/** The sum includes all periods, so the test may run across midnight. */
async function sumOf(cluster: ProcessCluster, prefix: string): Promise<number> {
  const headers = { Authorization: `Bearer ${OPERATOR}` };
  const response = await fetch(`${cluster.node("n1").url}/v1/sum?prefix=${prefix}`, { headers });
  return ((await response.json()) as { sum: number }).sum;
}
