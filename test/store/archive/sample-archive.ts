import { NEWEST_VERSION } from "../../../src/base/index.ts";
import type { EntryBody } from "../../../src/raft/index.ts";
import { inspectBackup } from "../../../src/store/snapshots/backup-read.ts";
import { ArchivedNode } from "./archived-node.ts";

/** A backup after entry 1. Entries 2 to 6 are at 200, 210, 210, 300 and 400 ms, in two files that cover 150 to 500 ms. */
export async function startSample(): Promise<{ readonly node: ArchivedNode; readonly backup: string }> {
  const node = await ArchivedNode.start();
  await node.write(100);
  const backup = await node.backUp();
  await node.poll(150);
  for (const time of [200, 210, 210]) await node.write(time);
  await node.poll(250);
  await node.finishFile();
  for (const time of [300, 400]) await node.write(time);
  await node.poll(400);
  await node.poll(500);
  await node.finishFile();
  return { node, backup };
}

export async function upgrade(backup: string, version: number = NEWEST_VERSION + 1): Promise<EntryBody> {
  const { configuration } = (await inspectBackup(backup)).meta;
  return { kind: "configuration", configuration: { ...configuration, version } };
}
