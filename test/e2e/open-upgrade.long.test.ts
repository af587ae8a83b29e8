/** Upgrades a cluster of 1.1.0 that serves other machines without a token. */

import { expect, it, onTestFinished, type TestContext } from "vitest";
import type { Launch, ProcessCluster } from "../../chaos/index.ts";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { requires } from "../support/capability.ts";
import { RELEASE_1_1 } from "../support/released.ts";
import { until } from "../support/until.ts";
import { expectEqualStates, NODES, operator, programOf, untilVersion } from "./mixed-cluster.ts";
import { startOnPrivateNetwork } from "./private-network.ts";

const LONG = { timeout: 600_000 };

async function startRelease(context: TestContext) {
  requires(context, "history");
  const released: Launch = { program: programOf(RELEASE_1_1) };
  const launches = new Map(NODES.map((id) => [id, released]));
  const cluster = await startOnPrivateNetwork(context, { launch: (id) => launches.get(id) ?? {} });
  await untilVersion(cluster, RELEASE_1_1.clusterVersion);
  const replace = async (id: string, launch: Launch): Promise<void> => {
    if (cluster.isRunning(id)) expect(await cluster.terminate(id)).toBe(0);
    launches.set(id, launch);
    cluster.spawn(id);
  };
  return { cluster, released, replace };
}

/** Increments a counter through each node, until `stop` checks the count. A failed call fails the test. */
function startLoad(cluster: ProcessCluster, options: { readonly token?: string } = {}) {
  let isStopped = false;
  const halt = (): void => {
    isStopped = true;
  };
  onTestFinished(halt);
  let count = 0n;
  const finished = Promise.all(
    NODES.map(async (_, at) => {
      const client = cluster.client(at, { ...options, timeoutMs: 60_000 });
      for (; !isStopped; count++) await client.increment("visits");
    }),
  );
  finished.catch(halt);
  return {
    /** Also makes a call that only node `id` can serve, because a client would avoid a node that refuses it. */
    async advance(id: string): Promise<void> {
      await cluster.ready(id);
      await cluster.clientOf(id, options).get("visits");
      const goal = count + 20n;
      await until(() => isStopped || count >= goal, "the callers make progress");
      if (isStopped) await finished;
    },
    async stop(): Promise<void> {
      halt();
      await finished;
      expect((await operator(cluster).get("visits"))?.value).toBe(count);
      expect(cluster.crashes).toEqual([]);
    },
  };
}

async function readAnonymously(cluster: ProcessCluster, id: string): Promise<number> {
  const response = await fetch(`${cluster.node(id).url}/v1/counters`);
  await response.text();
  return response.status;
}

it(
  "without the upgrade step the first node exits with 2 and can be rolled back, and with the variable no call fails",
  LONG,
  async (context) => {
    const { cluster, released, replace } = await startRelease(context);
    const load = startLoad(cluster);
    await load.advance("n1");
    await replace("n1", {});
    expect(await cluster.ended("n1")).toMatchObject({ exitCode: 2 });
    await replace("n1", released);
    await load.advance("n1");

    for (const id of NODES) {
      await replace(id, { env: { RAFTALLY_ANONYMOUS_FROM: "anywhere" } });
      await load.advance(id);
    }
    await untilVersion(cluster, NEWEST_VERSION);
    await load.advance("n1");
    await load.stop();
    await expectEqualStates(cluster);
  },
);

it(
  "a cluster that requires tokens is upgraded without the variable, and no call fails",
  LONG,
  async (context) => {
    const { cluster, replace } = await startRelease(context);
    const { token } = await operator(cluster).createToken("shop", { count: ["visits"], read: ["visits"] });
    const load = startLoad(cluster, { token });
    await operator(cluster).setAccess({});
    for (const id of NODES)
      await until(async () => (await readAnonymously(cluster, id)) === 401, `${id} refuses`);
    for (const id of NODES) {
      await replace(id, {});
      await load.advance(id);
      expect(await readAnonymously(cluster, id)).toBe(401);
    }
    await untilVersion(cluster, NEWEST_VERSION);
    await load.stop();
    await expectEqualStates(cluster);
  },
);

it("a member that joined an open cluster of 1.1.0 exits with 2 too", LONG, async (context) => {
  requires(context, "history");
  let launch: Launch = { program: programOf(RELEASE_1_1) };
  const cluster = await startOnPrivateNetwork(context, {
    size: 1,
    flags: [],
    launch: (id) => ({ ...launch, flags: id === "n1" ? ["--new-cluster"] : [] }),
  });
  await untilVersion(cluster, RELEASE_1_1.clusterVersion, ["n1"]);
  await cluster.addNode("n2", "learner");
  await cluster.terminate("n2");
  launch = {};
  cluster.spawn("n2");
  expect(await cluster.ended("n2")).toMatchObject({ exitCode: 2 });
});

it(
  "a new cluster restarts without the variable, including a member that joined later",
  LONG,
  async (context) => {
    const cluster = await startOnPrivateNetwork(context, { size: 2 });
    await operator(cluster).increment("visits");
    await cluster.addNode("n3");
    await cluster.kill(...NODES);
    await cluster.startAll();
    await untilVersion(cluster, NEWEST_VERSION);
    for (const id of NODES) {
      expect(await cluster.terminate(id)).toBe(0);
      await cluster.startNode(id);
      expect(await readAnonymously(cluster, id)).toBe(401);
    }
    expect((await operator(cluster).get("visits"))?.value).toBe(1n);
  },
);
