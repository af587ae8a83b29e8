/** Shared by the tests of flushes: a state.db for each test, optionally on a small disk. */

import { spawnSync } from "node:child_process";
import { rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect } from "vitest";
import { openToRead, readMeta, verifyRows } from "../../src/store/state/sqlite-schema.ts";
import { StateStore, type StateStoreOptions } from "../../src/store/state/state-store.ts";
import { CLUSTER, INITIAL, makeDirectory, removeDirectory } from "./state-log.ts";

let directory = "";
export let path = "";
let mounted = false;
const opened: StateStore[] = [];

/** Every test file that uses this module must call this function, because hooks belong to a file. */
export function prepareFlushHome(): void {
  beforeEach(() => {
    directory = makeDirectory();
    path = join(directory, "state.db");
  });

  afterEach(async () => {
    for (const state of opened.splice(0)) await state.close().catch(() => undefined);
    if (mounted) spawnSync("umount", [directory]);
    mounted = false;
    removeDirectory(directory);
  });
}

export async function open(more: Partial<StateStoreOptions> = {}): Promise<StateStore> {
  const state = await StateStore.open({ path, clusterId: CLUSTER, initial: INITIAL, ...more });
  opened.push(state);
  return state;
}

/** The applied index as somebody else reads it, who also adds up the rows that belong to it. */
export function flushed(): number {
  const reader = openToRead(path);
  try {
    reader.exec("BEGIN");
    const { position, totals } = readMeta(reader, CLUSTER);
    verifyRows(reader, totals);
    return position.index;
  } finally {
    reader.close();
  }
}

/** Opens a state, and resolves `failed` with what it tells when it fails. */
export async function openToFail(): Promise<{ readonly state: StateStore; readonly failed: Promise<Error> }> {
  let tell: (failure: Error) => void = () => undefined;
  const failed = new Promise<Error>((resolve) => {
    tell = resolve;
  });
  return { state: await open({ onFailure: (failure) => tell(failure) }), failed };
}

/** Puts a disk of 2 MB where the state will be, and gives what fills it to the last byte. */
export function smallDisk(): { fill(): void; empty(): void } {
  const { status, stderr } = spawnSync("mount", ["-t", "tmpfs", "-o", "size=2m", "tmpfs", directory]);
  expect(status, String(stderr)).toBe(0);
  const [disk, ballast] = [directory, join(directory, "ballast")];
  mounted = true;
  return {
    fill: () => {
      const { bavail, bsize } = statfsSync(disk);
      writeFileSync(ballast, Buffer.alloc(bavail * bsize));
      expect(statfsSync(disk).bavail).toBe(0);
    },
    empty: () => rmSync(ballast),
  };
}
