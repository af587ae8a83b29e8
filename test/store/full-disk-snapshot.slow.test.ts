import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { type NodeNotice, type RunningNode, startNode } from "../../src/node/index.ts";
import type { Operation } from "../../src/state-machine/index.ts";
import { realDisk } from "../../src/store/disk.ts";
import { loadIdentity, NoRoom } from "../../src/store/index.ts";
import { readLog } from "../../src/store/log/wal-read.ts";
import { temporaryDirectory } from "./real-log.ts";

const SNAPSHOT_ENTRIES = 40;

let directory: ReturnType<typeof temporaryDirectory>;
let mounted = false;
const running: RunningNode[] = [];
beforeEach(() => {
  directory = temporaryDirectory();
});
afterEach(async () => {
  for (const node of running.splice(0)) await node.close();
  if (mounted) spawnSync("umount", [directory.path]);
  mounted = false;
  directory.remove();
});

function mount(...args: string[]): string | undefined {
  const { error, status, stderr } = spawnSync("mount", args, { encoding: "utf8" });
  if (error !== undefined) return "there is no mount command";
  return status === 0
    ? undefined
    : `no tmpfs can be mounted, which needs root (${stderr.trim().split("\n")[0]})`;
}

/** A cluster of one node that takes a snapshot every few entries and keeps nothing of the log behind it. */
async function start(data: string, onNotice: (notice: NodeNotice) => void): Promise<RunningNode> {
  const node = await startNode({
    id: "n1",
    clusterId: "c1",
    members: [{ id: "n1", peer: "127.0.0.1:4100", api: "http://127.0.0.1:4000" }],
    directory: data,
    listenPeer: { host: "127.0.0.1", port: 0 },
    secret: "",
    version: "1.2.3",
    settings: {
      node: { snapshotEntries: SNAPSHOT_ENTRIES, diskReserveBytes: 0 },
      raft: { trailingEntriesMax: 0, trailingBytesMax: 0 },
    },
    onNotice,
    onFatal: (error) => {
      throw error;
    },
  });
  running.push(node);
  return node;
}

/** Whether the write was acknowledged. */
async function write({ service }: RunningNode, operation: Operation): Promise<boolean> {
  const result = await service.write({ operation });
  return result.kind === "applied" && result.outcome.kind !== "refused";
}

async function hits({ service }: RunningNode): Promise<bigint | undefined> {
  const result = await service.read({ kind: "get", key: "hits" }, "linearizable");
  return result.kind === "answer" && result.answer.kind === "get" ? result.answer.row?.value : undefined;
}

describe("a snapshot that does not fit on the disk (T48)", { timeout: 180_000 }, () => {
  it("leaves the log uncompacted while writes continue, and is taken once space is freed (needs root)", async (ctx) => {
    const missing = mount("-t", "tmpfs", "-o", "size=40m", "tmpfs", directory.path);
    if (missing !== undefined) ctx.skip(missing);
    mounted = true;
    const data = join(directory.path, "n1");
    const notices: string[] = [];
    const node = await start(data, (notice) => notices.push(notice.detail));
    const ballast = join(directory.path, "ballast");
    const { bavail, bsize } = statfsSync(directory.path);
    writeFileSync(ballast, Buffer.alloc(bavail * bsize - 2_000_000));
    for (let acknowledged = 0; acknowledged < 5 * SNAPSHOT_ENTRIES; acknowledged++)
      expect(await write(node, { kind: "add", key: "hits", by: 1n })).toBe(true);
    await expect
      .poll(() => notices.join("\n"))
      .toContain(new NoRoom({ neededBytes: 0, freeBytes: 0 }).message.split(":")[0]);
    expect(await node.service.backup()).toMatchObject({ kind: "failed", code: "OVERLOADED" });
    running.length = 0;
    await node.close();
    const identity = await loadIdentity(data);
    if (identity === undefined) throw new Error("the directory has an identity");
    const log = await readLog(realDisk, data, identity);
    expect(log.shape.base.index).toBe(0);
    expect(log.entries.length).toBeGreaterThanOrEqual(SNAPSHOT_ENTRIES);
    expect(readdirSync(join(data, "snapshots")).filter((name) => name.endsWith(".json"))).toEqual([]);
    rmSync(ballast);
    const again = await start(data, () => undefined);
    expect(await hits(again)).toBe(BigInt(5 * SNAPSHOT_ENTRIES));
    // Now that there is room, the snapshot is taken and the log is cut behind it.
    for (let more = 0; more < 5_000 && again.service.status().first === 1; more++) {
      expect(await write(again, { kind: "add", key: "hits", by: 1n })).toBe(true);
    }
    expect(again.service.status().first).toBeGreaterThan(1);
    expect(existsSync(join(data, "snapshots", "taking.tmp"))).toBe(false);
  });
});
