/** The permissions of anonymous clients after a restore to 300 ms. */

import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { restoreCluster } from "../../../src/backup/index.ts";
import { accessOf, encodePermissions, type Permissions } from "../../../src/node/access/index.ts";
import { ACCESS_SETTING, type Operation } from "../../../src/state-machine/index.ts";
import { withStateDatabase } from "../../../src/store/directory/new-cluster.ts";
import { readSettings } from "../../../src/store/state/sqlite-schema.ts";
import { ArchivedNode } from "../../store/archive/archived-node.ts";
import { SELF } from "../../store/backup-source.ts";
import { newDirectory } from "../../store/sparse-node.ts";

const READ_ALL = { read: [""] };
const READ_A = { read: ["a"] };
const READ_AB = { read: ["ab"] };

function setAccess(anyone: Permissions | undefined): Operation {
  return { kind: "setting", name: ACCESS_SETTING, value: anyone && encodePermissions(anyone) };
}

async function startAtPoint(anyone: Permissions | undefined): Promise<ArchivedNode> {
  const node = await ArchivedNode.start();
  await node.write(100);
  await node.backUp();
  await node.write(200, setAccess(anyone));
  await node.poll(300);
  return node;
}

async function restoreAccess({ folder: file }: ArchivedNode): Promise<Permissions | undefined> {
  const directory = newDirectory();
  await restoreCluster({ ...SELF, file, until: { time: 300 }, directory, clusterId: "c3" });
  const rows = withStateDatabase(join(directory, "state.db"), readSettings);
  return accessOf(new Map(rows.map(({ name, value }) => [name, value]))).anyone;
}

describe("after a restore to an earlier point, anonymous clients", () => {
  it("keep the point's permissions if no later setting is known", async () => {
    expect(await restoreAccess(await startAtPoint(READ_A))).toEqual(READ_A);
  });

  it("are not restricted by a setting that was undone again", async () => {
    const node = await startAtPoint(undefined);
    await node.write(400, setAccess({}));
    await node.write(500, setAccess(undefined));
    await node.poll(600);
    expect(await restoreAccess(node)).toBeUndefined();
  });

  it("are restricted by the last setting that was accepted, and not by a refused one", async () => {
    const node = await startAtPoint(READ_ALL);
    await node.write(400, setAccess(READ_A));
    await node.write(500, setAccess({ read: ["", "x".repeat(5_000)] }));
    await node.poll(600);
    expect(await restoreAccess(node)).toEqual(READ_A);
  });

  it("are restricted by a backup after a gap, instead of the log before it", async () => {
    const node = await startAtPoint(READ_ALL);
    await node.write(400, setAccess(READ_AB));
    await node.poll(400);
    await node.write(500, setAccess(READ_A));
    await node.leaveGap();
    await node.backUp();
    expect(await restoreAccess(node)).toEqual(READ_A);
  });

  it("are restricted by the log after a gap, instead of the backup before it", async () => {
    const node = await startAtPoint(READ_ALL);
    await node.write(400, setAccess(READ_AB));
    await node.leaveGap();
    await node.backUp();
    await node.write(500, setAccess(READ_A));
    await node.poll(600);
    expect(await restoreAccess(node)).toEqual(READ_A);
  });

  it("are restricted by the last settings of the old cluster and of a cluster that was restored from it", async () => {
    const old = await startAtPoint({ read: [""], count: [""] });
    await old.write(400, setAccess({ read: ["a"], count: [""] }));
    await old.poll(500);
    const restored = await old.restore({ time: 300 });
    await restored.poll(550);
    await restored.write(600, setAccess({ read: [""], count: ["b"] }));
    await restored.leaveGap();
    await restored.backUp();
    expect(await restoreAccess(old)).toEqual({ read: ["a"], count: ["b"] });
  });

  it("keep all shared prefixes, even more than one request can set", async () => {
    const listPrefixes = (start: string): string[] =>
      Array.from({ length: 30 }, (_, at) => `${start}${at}:`.padEnd(100, "x"));
    const node = await startAtPoint({ read: ["a", ...listPrefixes("b")] });
    await node.write(400, setAccess({ read: ["b", ...listPrefixes("a")] }));
    await node.poll(500);
    expect((await restoreAccess(node))?.read).toEqual([...listPrefixes("b"), ...listPrefixes("a")]);
  });
});
