/** Upgrades clusters of 2.0.0 whose nodes have a secret, and serve local clients without a token. */

import { join } from "node:path";
import { expect, it, onTestFinished, type TestContext } from "vitest";
import {
  freePorts,
  type Launch,
  mergedLaunch,
  ProcessCluster,
  type Running,
  startProgram,
} from "../../chaos/index.ts";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import { contentsOf } from "../store/backup-source.ts";
import { requires } from "../support/capability.ts";
import { RELEASE_2_0 } from "../support/released.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";
import { until } from "../support/until.ts";
import { expectEqualStates, NODES, operator, programOf, SECRET, untilVersion } from "./mixed-cluster.ts";
import { DEFAULTS } from "./private-network.ts";

const LONG = { timeout: 600_000 };

function anonymousFrom(value: string): Launch {
  return { env: { RAFTALLY_ANONYMOUS_FROM: value } };
}

/** @param launches - by node, and read at each start. A node without an entry runs this release with its defaults. */
async function start(
  launches: ReadonlyMap<string, Launch>,
  size: number = NODES.length,
): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.start({
    size,
    flags: LONG_TIMEOUTS,
    launch: (id) => mergedLaunch(DEFAULTS, launches.get(id) ?? {}),
  });
  onTestFinished(() => cluster.stop());
  return cluster;
}

async function startRelease(context: TestContext, size: number = NODES.length) {
  requires(context, "history");
  const released: Launch = { program: programOf(RELEASE_2_0), flags: size === 1 ? ["--new-cluster"] : [] };
  const ids = NODES.slice(0, size);
  const launches = new Map(ids.map((id) => [id, released]));
  const cluster = await start(launches, size);
  await untilVersion(cluster, RELEASE_2_0.clusterVersion, ids);
  const replace = async (id: string, launch: Launch): Promise<void> => {
    if (cluster.isRunning(id)) expect(await cluster.terminate(id)).toBe(0);
    launches.set(id, launch);
    cluster.spawn(id);
  };
  return { cluster, released, replace };
}

async function readAnonymously(cluster: ProcessCluster, id: string): Promise<number> {
  const response = await fetch(`${cluster.node(id).url}/v1/counters`);
  await response.text();
  return response.status;
}

it(
  "without the upgrade step a node exits with 2, changes no file and can be rolled back, and with the variable it serves its clients",
  LONG,
  async (context) => {
    const { cluster, released, replace } = await startRelease(context);
    await cluster.clientOf("n1").increment("visits");
    await cluster.terminate("n1");
    const before = contentsOf(cluster.data("n1"));
    await replace("n1", {});
    expect(await cluster.ended("n1")).toMatchObject({ exitCode: 2 });
    expect(contentsOf(cluster.data("n1"))).toEqual(before);
    await replace("n1", released);
    await cluster.ready("n1");

    for (const id of NODES) await cluster.terminate(id);
    for (const id of NODES) await replace(id, anonymousFrom("loopback"));
    for (const id of NODES) await cluster.ready(id);
    await untilVersion(cluster, NEWEST_VERSION);
    for (const id of NODES) expect((await cluster.clientOf(id).get("visits"))?.value).toBe(1n);
    await expectEqualStates(cluster);
  },
);

it("a cluster that requires tokens is upgraded without the variable", LONG, async (context) => {
  const { cluster, replace } = await startRelease(context);
  await operator(cluster).setAccess({});
  for (const id of NODES)
    await until(async () => (await readAnonymously(cluster, id)) === 401, `${id} refuses`);
  for (const id of NODES) await cluster.terminate(id);
  for (const id of NODES) await replace(id, {});
  for (const id of NODES) await cluster.ready(id);
  await untilVersion(cluster, NEWEST_VERSION);
  for (const id of NODES) expect(await readAnonymously(cluster, id)).toBe(401);
  await expectEqualStates(cluster);
});

it(
  "a restored backup of an open cluster needs the variable for its first start only",
  LONG,
  async (context) => {
    const { cluster } = await startRelease(context, 1);
    await cluster.clientOf("n1").increment("visits");
    const { url } = cluster.node("n1");
    const file = join(cluster.directory, "counts.backup");
    await cluster.run("backup", file, "--url", url, "--secret", SECRET);
    await cluster.terminate("n1");
    const data = join(cluster.directory, "restored");
    const [peerPort] = await freePorts(1);
    const node = [
      "--id",
      "r1",
      "--cluster-id",
      "restored",
      "--data",
      data,
      "--listen",
      new URL(url).host,
      "--listen-peer",
      `127.0.0.1:${peerPort}`,
    ];
    await cluster.run("restore", file, ...node, "--resume");
    const serve = (...flags: readonly string[]): Running => {
      const running = startProgram(["serve", ...node, "--listen-redis", "off", "--secret", SECRET, ...flags]);
      onTestFinished(async () => {
        running.child.kill("SIGKILL");
        await running.ended;
      });
      return running;
    };
    expect(await serve().ended).toMatchObject({ exitCode: 2 });

    const first = serve("--anonymous-from", "nowhere");
    expect((await operator(cluster).get("visits"))?.value).toBe(1n);
    await untilVersion(cluster, NEWEST_VERSION, ["n1"]);
    first.child.kill("SIGTERM");
    await first.ended;
    serve();
    expect((await operator(cluster).increment("visits")).value).toBe(2n);
  },
);

it("a new cluster restarts without the variable, including a member that joined later", LONG, async () => {
  const cluster = await start(new Map(), 2);
  await operator(cluster).increment("visits");
  await cluster.addNode("n3");
  await cluster.kill(...NODES);
  await cluster.startAll();
  await untilVersion(cluster, NEWEST_VERSION);
  for (const id of NODES) expect(await readAnonymously(cluster, id)).toBe(401);
  expect((await operator(cluster).get("visits"))?.value).toBe(1n);
});
