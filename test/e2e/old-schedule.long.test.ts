/** A backup schedule of the latest release that nobody restarts while its cluster is upgraded. */

import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { type Ended, ProcessCluster, type Running, startProgram } from "../../chaos/index.ts";
import { defined, NEWEST_VERSION } from "../../src/base/index.ts";
import { NodeClient } from "../../src/client/index.ts";
import { listStretches } from "../../src/store/archive/listing.ts";
import { countMatches, listFiles, makeFolder, SAVED, stopSchedule } from "../backup/schedule-kit.ts";
import { requires } from "../support/capability.ts";
import { LATEST_RELEASE } from "../support/released.ts";
import { until } from "../support/until.ts";
import { OPERATOR, operator, programOf, SECRET, untilVersion } from "./mixed-cluster.ts";

const UNVERIFIED = /digest \d+, checksums only/;

async function readState(cluster: ProcessCluster) {
  const { status } = await new NodeClient(cluster.node("n1").url, { token: OPERATOR }).status();
  return {
    index: defined(status.applied, "test: the node has a state"),
    digest: defined(status.digest, "test: an operator sees it"),
  };
}

/** @param program - this version by default. */
function restore(source: readonly string[], program?: string): Promise<Ended> {
  const identity = ["--data", join(makeFolder(), "r1"), "--id", "r1", "--cluster-id", "restored"];
  const options = program === undefined ? {} : { executable: program };
  return startProgram(["restore", ...source, ...identity, "--json"], options).ended;
}

async function restoreDigest(source: readonly string[], program?: string): Promise<number> {
  const { exitCode, out, error } = await restore(source, program);
  expect(exitCode, error).toBe(0);
  return JSON.parse(out).digest;
}

it("a schedule of the latest release keeps saving the backups and the log of an upgraded cluster, and warns that it cannot test them", async (context) => {
  requires(context, "history");
  const old = programOf(LATEST_RELEASE);
  const env = { RAFTALLY_SECRET: SECRET };
  let isUpgraded = false;
  const launch = () => (isUpgraded ? { env } : { env, program: old });
  const cluster = await ProcessCluster.start({ size: 1, flags: ["--new-cluster"], launch });
  onTestFinished(() => cluster.stop());
  const client = operator(cluster);
  const folder = makeFolder();
  const startSchedule = (every: string): Running => {
    const args = ["backup", folder, "--every", every, "--keep", "1000", "--token", OPERATOR];
    const schedule = startProgram([...args, "--url", cluster.node("n1").url], { executable: old });
    onTestFinished(() => void schedule.child.kill("SIGKILL"));
    return schedule;
  };
  const awaitCopy = async () => {
    const state = await readState(cluster);
    await until(() => (listStretches(folder).at(-1)?.end.index ?? 0) >= state.index, "the log is copied");
    return state;
  };
  const schedule = startSchedule("5s");
  await schedule.until(SAVED);
  await client.policies.put("spend", { max: 1_000, per: "month" });
  await client.usage.record({ policy: "spend", subject: "acme", event: "old", by: 30 });
  const before = await awaitCopy();

  expect(await cluster.terminate("n1")).toBe(0);
  isUpgraded = true;
  await cluster.startNode("n1");
  await untilVersion(cluster, NEWEST_VERSION, ["n1"]);
  const labelled = { policy: "spend", subject: "acme", by: 5, labels: { project: "web" } };
  await client.usage.record({ ...labelled, event: "in a backup" });
  // The next backup may have begun before the event.
  const wanted = countMatches(schedule, UNVERIFIED) + 2;
  await schedule.whileRunning(until(() => countMatches(schedule, UNVERIFIED) >= wanted, "two backups"));
  expect(await stopSchedule(schedule)).toBe(0);
  expect((await schedule.ended).error).toContain("Upgrade this command");

  // A restarted schedule continues from a backup that it cannot open.
  const backups = listFiles(folder, ".backup");
  const restarted = startSchedule("6h");
  await client.usage.record({ ...labelled, event: "only in the log" });
  const after = await awaitCopy();
  expect(await stopSchedule(restarted)).toBe(0);
  expect(listFiles(folder, ".backup")).toEqual(backups);

  expect(await restoreDigest([folder, "--until", `${after.index + 1}`])).toBe(after.digest);
  expect(await restore([folder], old)).toMatchObject({ exitCode: 2, out: "" });
  for (const program of [undefined, old])
    expect(await restoreDigest([folder, "--until", `${before.index + 1}`], program)).toBe(before.digest);
});
