/** Upgrades that stop the cluster, which work from every release. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import type { ProcessCluster } from "../../chaos/index.ts";
import { FIRST_VERSION, NEWEST_VERSION, OLDEST_PEER_VERSION } from "../../src/base/index.ts";
import { raftally } from "../cli/terminal.ts";
import { requires } from "../support/capability.ts";
import { rangeEnds } from "../support/cases.ts";
import { findInFiles } from "../support/find-in-files.ts";
import { RELEASE_0_2, RELEASE_1_0_1, RELEASES, type Release } from "../support/released.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";
import { until } from "../support/until.ts";
import {
  expectEqualStates,
  makeLeader,
  NODES,
  OPERATOR,
  programOf,
  startMixed,
  untilVersion,
} from "./mixed-cluster.ts";
import { isReady, redis, type Stored, send, sendOnce, storeData } from "./stored-data.ts";

/** The last release of each cluster version. The majority alternately has and lacks the longest log. */
const UPGRADES = rangeEnds([...new Map(RELEASES.map((one) => [one.clusterVersion, one])).values()]).map(
  (release, at) => ({ ...release, majority: at % 2 === 0 ? ["n1", "n3"] : ["n2", "n3"] }),
);

const UNCOMMITTED = ["POST /v1/counters/only-at-n1/increment", {}, { "Idempotency-Key": "tail" }] as const;

/** Starts three nodes of a release, led by n1. A node runs the current code once it is deleted from `programs`. */
async function startRelease(release: Release) {
  const programs = new Map(NODES.map((id) => [id, programOf(release)]));
  // The Redis commands are not retried, and n1 must lead for a moment without a majority.
  const cluster = await startMixed(programs, LONG_TIMEOUTS);
  if (release.clusterVersion > FIRST_VERSION) await untilVersion(cluster, release.clusterVersion);
  await makeLeader(cluster, "n1");
  return { cluster, programs };
}

/** Repeats the steps of the stored data, until `check` stops them and checks the data. */
function startLoad(stored: readonly Stored[]) {
  const callers = stored.flatMap(({ step }) => (step === undefined ? [] : [{ step, steps: 0 }]));
  let isStopped = false;
  const halt = (): void => {
    isStopped = true;
  };
  onTestFinished(halt);
  const finished = Promise.all(
    callers.map(async (caller) => {
      for (; !isStopped; caller.steps++) await caller.step(caller.steps + 1);
    }),
  );
  finished.catch(halt);
  return {
    async advance(): Promise<void> {
      const goals = callers.map((caller) => ({ caller, goal: caller.steps + 10 }));
      const isDone = (): boolean => goals.every(({ caller, goal }) => caller.steps >= goal);
      await until(() => isStopped || isDone(), "all callers make progress");
      if (isStopped) await finished;
    },
    async check(): Promise<void> {
      halt();
      await finished;
      for (const data of stored) await data.check();
    },
  };
}

/** Kills n3, n2 and the leader n1, so that each has an entry that the one before it lacks. */
async function killInTurn(cluster: ProcessCluster, advance: () => Promise<void>): Promise<void> {
  const findNodes = (text: string): string[] =>
    NODES.filter((id) => findInFiles(join(cluster.data(id), "log"), text).length > 0);
  await cluster.kill("n3");
  await send(cluster, "POST /v1/counters/missed-by-n3/increment", { once: "first" });
  await advance();
  await makeLeader(cluster, "n1");
  await cluster.kill("n2");
  const unanswered = sendOnce(cluster.node("n1").url, ...UNCOMMITTED).catch(() => undefined);
  await until(() => findNodes("only-at-n1").length > 0, "n1 has logged a write that it cannot commit");
  await cluster.kill("n1");
  expect((await unanswered)?.status).not.toBe(200);
  expect([findNodes("missed-by-n3"), findNodes("only-at-n1")]).toEqual([["n1", "n2"], ["n1"]]);
}

it.for(UPGRADES)(
  "a killed cluster of $version with unequal logs serves all its data from the upgraded $majority, and the last node catches up",
  async ({ majority, ...release }, context) => {
    requires(context, "history");
    const { cluster, programs } = await startRelease(release);
    const load = startLoad(await storeData(cluster, release.clusterVersion));
    await load.advance();
    await killInTurn(cluster, load.advance);

    programs.clear();
    await Promise.all(majority.map((id) => cluster.startNode(id)));
    await load.advance();
    await untilVersion(cluster, Math.max(release.clusterVersion, OLDEST_PEER_VERSION), majority);
    await load.check();
    expect((await send(cluster, "GET /v1/counters/missed-by-n3")).body).toMatchObject({ value: 1 });

    await cluster.startAll();
    await untilVersion(cluster, NEWEST_VERSION);
    await expectEqualStates(cluster);
    expect(cluster.crashes).toEqual([]);

    if (release.clusterVersion < NEWEST_VERSION) {
      await cluster.terminate("n1");
      programs.set("n1", programOf(release));
      await expect(cluster.startNode("n1")).rejects.toThrow(/start the newer version/);
      programs.clear();
      await cluster.startNode("n1");
    }
    // Only n1 can commit its last entry. A majority without n1 overwrites the entry.
    const isCommitted = majority.includes("n1");
    for (const id of NODES) {
      const counter = await cluster.clientOf(id, { token: OPERATOR }).get("only-at-n1");
      expect(counter?.value, id).toBe(isCommitted ? 1n : undefined);
    }
    expect(await send(cluster, ...UNCOMMITTED)).toMatchObject({ isReplay: isCommitted, body: { value: 1 } });
    await expectEqualStates(cluster);
  },
);

it("an upgrade revives a cluster that 0.2.0 crashed with an out-of-range TTL, with all its counts", async (context) => {
  requires(context, "history");
  const { cluster, programs } = await startRelease(RELEASE_0_2);
  await send(cluster, "POST /v1/counters/sold/increment", { by: 41, expires: "1h" });
  const poison = "EVALSHA e8ac2a60cb040b0dbb56815a1e9c6fd032ce62e7 2 a b 10 -1 1";
  await redis(cluster, poison);
  // The last node cannot commit the entry alone, so it may survive.
  await until(() => NODES.filter((id) => !cluster.isRunning(id)).length >= 2, "a majority has stopped");
  await cluster.kill(...NODES);

  programs.clear();
  await cluster.startAll();
  expect(await redis(cluster, "INCR sold", "EXISTS b", poison)).toEqual([
    ":42\r\n",
    ":0\r\n",
    "-ERR invalid expire time in 'evalsha' command\r\n",
  ]);
  await expectEqualStates(cluster);
});

it("a node-by-node upgrade from 1.0.1 leaves the first node unready with advice, interrupts service for one restart, and loses no write", async (context) => {
  requires(context, "history");
  const advice = "upgrade-from-an-older-release";
  const { cluster, programs } = await startRelease(RELEASE_1_0_1);
  const load = startLoad(await storeData(cluster, RELEASE_1_0_1.clusterVersion));
  const stop = async (id: string): Promise<void> => {
    await load.advance();
    expect(await cluster.terminate(id)).toBe(0);
    programs.delete(id);
  };

  await stop("n1");
  cluster.spawn("n1");
  await until(() => readFileSync(cluster.log("n1"), "utf8").includes(advice), "n1 logs what to do");
  await until(() => fetch(`${cluster.node("n1").url}/readyz`).catch(() => undefined), "n1 listens");
  const doctor = await raftally(["doctor", "--url", cluster.urls.join(","), "--token", OPERATOR]);
  expect(doctor.out).toContain(advice);
  await load.advance();
  expect(await Promise.all(NODES.map((id) => isReady(cluster, id)))).toEqual([false, true, true]);

  // Neither release has a majority until n2 is back.
  await stop("n2");
  await until(async () => !(await isReady(cluster, "n3")), "n3 has lost its majority");
  expect(await isReady(cluster, "n1")).toBe(false);
  await cluster.startNode("n2");
  await cluster.ready("n1");
  await load.advance();
  expect(await isReady(cluster, "n3")).toBe(false);

  await stop("n3");
  await cluster.startNode("n3");
  await untilVersion(cluster, NEWEST_VERSION);
  await load.advance();
  await load.check();
  await expectEqualStates(cluster);
  expect(cluster.crashes).toEqual([]);
});
