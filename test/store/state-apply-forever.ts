/**
 * Applies the log of a seed to a state until it is killed, and prints each applied index. With a folder for snapshots,
 * it takes them continuously and prints indexes only after the first one. Without it, it also flushes the state every
 * few applies, and prints `=` and the flushed index.
 */

import { SnapshotStore } from "../../src/store/snapshots/snapshot-store.ts";
import { StateStore } from "../../src/store/state/state-store.ts";
import { CLUSTER, INITIAL, LogMaker } from "./state-log.ts";

const [path = "", seed = "0", folder] = process.argv.slice(2);
const state = await StateStore.open({ path, clusterId: CLUSTER, initial: INITIAL, walBytesMax: 65_536 });
const log = new LogMaker(Number(seed));
log.many(state.opened.index);
const snapshots =
  folder === undefined ? undefined : await SnapshotStore.open({ directory: folder, clusterId: CLUSTER });

let quiet = snapshots !== undefined;

async function takeForever(store: SnapshotStore): Promise<never> {
  for (;;) {
    await store.take(state);
    quiet = false;
  }
}

if (snapshots !== undefined) void takeForever(snapshots);
for (let applies = 1; ; applies++) {
  const applied = await state.apply(log.many(1 + (log.position.index % 5)), true);
  if (!quiet) process.stdout.write(`${applied.index}\n`);
  if (snapshots !== undefined || applies % 16 !== 0) continue;
  await state.flush();
  process.stdout.write(`=${applied.index}\n`);
}
