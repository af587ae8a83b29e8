import { expect, it } from "vitest";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { startLoad } from "../redis/load.ts";
import { requires } from "../support/capability.ts";
import { LATEST_RELEASE } from "../support/released.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";
import {
  expectEqualStates,
  makeLeader,
  NODES,
  OPERATOR,
  operator,
  programOf,
  startMixed,
  untilVersion,
} from "./mixed-cluster.ts";
import { startUnretriedLoad, startUsageLoad } from "./usage-load.ts";

/**
 * A caller that never retries can lose its connection as a port closes (docs/operations/upgrade.md#how-a-node-stops). On a busy
 * machine, a node can also shed it, or send it away because the node is slower than the others.
 */
const UNAVOIDABLE = /^\S+ 0 |"code":"(OVERLOADED|SHUTTING_DOWN)"/;

it("no call of the TypeScript client or of a Redis connection fails or counts twice while a loaded cluster of the latest release is upgraded node by node, and rolled back while its version allows", {
  timeout: 600_000,
}, async (context) => {
  requires(context, "history");
  const released = programOf(LATEST_RELEASE);
  const programs = new Map(NODES.map((id) => [id, released]));
  // On a busy machine, the load could exceed the default timeouts.
  const cluster = await startMixed(programs, LONG_TIMEOUTS);
  await untilVersion(cluster, LATEST_RELEASE.clusterVersion);
  await operator(cluster).policies.put("monthly", { max: 1_000_000_000, per: "month" });
  const retried = await startUsageLoad(cluster);
  const unretried = await startUnretriedLoad(cluster, "monthly");
  const advance = (): Promise<unknown> => Promise.all([retried.advance(), unretried.advance()]);
  const redisPorts = cluster.nodes.map(({ redisPort }) => redisPort);
  let rounds = 0;
  const switchPrograms = async (ids: readonly string[]): Promise<void> => {
    for (const id of ids) {
      expect(await cluster.terminate(id)).toBe(0);
      if (!programs.delete(id)) programs.set(id, released);
      await cluster.startNode(id);
      // A Redis connection does not outlast its node, so each round has its own.
      const redis = startLoad(redisPorts, {
        prefix: `redis-${rounds++}`,
        token: OPERATOR,
        withScripts: true,
      });
      await Promise.all([advance(), redis.advance()]);
      await makeLeader(cluster, id);
      await Promise.all([advance(), redis.advance()]);
      await redis.stop();
    }
  };

  await advance();
  // The second restart of n1 rolls it back, while only n3 still runs the release.
  await switchPrograms(["n1", "n2", "n1", "n1", "n3"]);
  await untilVersion(cluster, NEWEST_VERSION);
  await advance();
  // A new cluster version has no way back.
  if (LATEST_RELEASE.clusterVersion === NEWEST_VERSION) await switchPrograms(NODES);

  const calls = { unretried: await unretried.stop(), retried: await retried.stop() };
  await context.annotate(JSON.stringify(calls));
  expect(calls.unretried.failures.filter((failure) => !UNAVOIDABLE.test(failure))).toEqual([]);
  await expectEqualStates(cluster);
  expect(cluster.crashes).toEqual([]);
});
