/** Real nodes get more Lua scripts than their engine can run. */

import { readFileSync } from "node:fs";
import { expect, it, onTestFinished } from "vitest";
import { ProcessCluster, RedisConnection } from "../../chaos/index.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";
import { until } from "../support/until.ts";
import { findRoles } from "./cluster.ts";

const SLOW = "for i = 1, 2e6 do end return redis.call('INCR', KEYS[1])";

it.for(["leader", "follower"] as const)(
  "a %s sheds scripts whose callers give up, reports the refusals, and stops once the flood ends",
  { timeout: 180_000 },
  async (role) => {
    const cluster = await ProcessCluster.start({ flags: LONG_TIMEOUTS });
    onTestFinished(() => cluster.stop());
    const { id, url, redisPort } = cluster.node((await findRoles(cluster))[role]);
    const readMetric = async (name: string): Promise<number> =>
      Number(
        new RegExp(`^raftally_${name}\\b\\S* (\\d+)`, "m").exec(
          await (await fetch(`${url}/metrics`)).text(),
        )?.[1],
      );
    const call = async (key: string): Promise<string> => {
      const connection = new RedisConnection(redisPort);
      connection.socket.setTimeout(500, () => connection.socket.destroy());
      return await connection.ask("EVAL", SLOW, "1", key).finally(() => connection.socket.destroy());
    };
    let refused = 0;
    await Promise.all(
      Array.from({ length: 100 }, (_, caller) =>
        until(async () => {
          if ((await call(`k${caller}`)).startsWith("-OVERLOADED")) refused++;
          return refused >= 50;
        }, "scripts are refused"),
      ),
    );
    await until(async () => (await readMetric("shedding")) === 0, "the shedding ends");
    const total = await readMetric("shed_requests_total");
    expect(total).toBeGreaterThanOrEqual(refused);
    await until(
      () => readFileSync(cluster.log(id), "utf8").includes(`"event":"shedding-ended","refused":${total},`),
      "the log has the refusals",
    );
  },
);
