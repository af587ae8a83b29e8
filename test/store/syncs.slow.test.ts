/** The store's operations under a simulated power loss, and the order of their syncs. */

import { spawnSync } from "node:child_process";
import { realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, beforeEach, describe, expect, it } from "vitest";
import { EXECUTABLE } from "../../chaos/cluster/program.ts";
import { Random } from "../../chaos/random.ts";
import { ShimmedDisk } from "../../chaos/shim/disk.ts";
import { shimLibrary } from "../../chaos/shim/library.ts";
import { nodeId } from "../../src/raft/index.ts";
import { openDirectory } from "../../src/store/index.ts";
import { run } from "../cli/processes.ts";
import { requires } from "../support/capability.ts";
import { traceSyncs } from "../support/sync-trace.ts";
import { oldBackup, oldNode } from "./backup-source.ts";
import { hits } from "./formed-directory.ts";
import { temporaryDirectory } from "./real-log.ts";
import { nameAt } from "./snapshot-home.ts";

const FOLLOWER = join(import.meta.dirname, "install-snapshot.ts");

let snapshot: string;
let restore: readonly string[];
beforeAll(async () => {
  const leader = temporaryDirectory();
  const { file } = await oldBackup(leader.path, 40);
  snapshot = join(leader.path, "old-40", "snapshots", nameAt(40));
  restore = ["restore", file, "--id", "n1", "--cluster-id", "c2"];
  return leader.remove;
});

let root: string;
let data: string;
beforeEach(() => {
  const directory = temporaryDirectory();
  root = realpathSync(directory.path);
  data = join(root, "data");
  return directory.remove;
});

async function openAfterPowerLoss(disk: ShimmedDisk, clusterId: string, id: string) {
  const { syncs, notModelled } = disk.control.counts();
  expect(syncs).toBeGreaterThan(0);
  expect(notModelled).toBe(0);
  disk.losePower(new Random(1), "all");
  const directory = await openDirectory({ directory: data, clusterId, id: nodeId(id), members: [] });
  const store = await directory.openStore({ onFailure: () => undefined });
  try {
    return { ...store.recovered, hits: await hits(store) };
  } finally {
    await store.close();
  }
}

describe("a power loss", () => {
  it("keeps a received snapshot, the vote and later entries, before and after state.db is replaced", async (context) => {
    requires(context, "compiler");
    for (const step of ["acknowledged", "restored"]) {
      data = join(root, step);
      const disk = new ShimmedDisk(data, await shimLibrary());
      const env = { ...process.env, ...disk.env };
      const { signal, stderr } = spawnSync(process.execPath, [FOLLOWER, data, snapshot, step], {
        env,
        timeout: 120_000,
      });
      expect(signal, String(stderr)).toBe("SIGKILL");
      expect(await openAfterPowerLoss(disk, "c1", "n2"), step).toMatchObject({
        hits: 39n,
        snapshot: { index: 40 },
        hardState: { term: 3, vote: "n1" },
        entries: [{ index: 41 }, { index: 42 }],
      });
    }
  });

  it("keeps everything that raftally restore has restored", async (context) => {
    requires(context, "compiler");
    const disk = new ShimmedDisk(data, await shimLibrary());
    const { exitCode, error } = await run([...restore, "--data", data], { env: disk.env });
    expect(exitCode, error).toBe(0);
    expect(await openAfterPowerLoss(disk, "c2", "n1")).toMatchObject({ hits: 39n, snapshot: { index: 40 } });
  });
});

describe("content is synced before it is named, and its name before a report or a deletion", () => {
  it("when a follower starts, takes and installs snapshots, and marks its directory as reverted", async (context) => {
    requires(context, "strace");
    const { error, steps, violations } = await traceSyncs(root, [
      FOLLOWER,
      join(data, "n2"),
      snapshot,
      "marked",
    ]);
    expect({ error, violations }).toEqual({ error: "", violations: [] });
    expect(steps).toContain(`delete data/n2/snapshots/${nameAt(3)}.db`);
    expect(steps.slice(-3)).toEqual(["name data/n2/state.db", "report", "report"]);
  });

  it("when raftally restore creates the data directory", async (context) => {
    requires(context, "strace");
    const trace = await traceSyncs(root, [EXECUTABLE, ...restore, "--data", data]);
    expect(trace, trace.error).toMatchObject({ exitCode: 0, violations: [] });
    expect(trace.steps).toContain("name data/identity.json");
    expect(trace.steps.at(-1)).toBe("report");
  });

  it("when raftally recover replaces a node's files", async (context) => {
    requires(context, "strace");
    await oldNode(data, 5);
    const trace = await traceSyncs(root, [
      EXECUTABLE,
      "recover",
      "--data",
      data,
      "--cluster-id",
      "c2",
      "--yes-lose-data",
    ]);
    expect(trace, trace.error).toMatchObject({ exitCode: 0, violations: [] });
    expect(trace.steps).toEqual(
      expect.arrayContaining(["name data/recovered", "delete data/state.db", "name data/state.db"]),
    );
    expect(trace.steps.at(-1)).toBe("report");
  });
});

it("a durable write is followed by a sync on macOS, where O_DSYNC is not enough", async (context) => {
  requires(context, "strace");
  writeFileSync(data, "");
  const script = `
    Object.defineProperty(process, "platform", { value: "darwin" });
    const { realDisk } = await import("${new URL("../../src/store/disk.ts", import.meta.url)}");
    await (await realDisk.openDurable("data")).write(Buffer.from("entry"), 0);
    console.log("written");`;
  const trace = await traceSyncs(root, ["--input-type=module", "-e", script]);
  expect(trace, trace.error).toMatchObject({ exitCode: 0, steps: ["report"], violations: [] });
});
