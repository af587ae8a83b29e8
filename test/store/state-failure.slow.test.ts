/** Failures while a caller waits for the flush thread. */

import { spawnSync } from "node:child_process";
import { rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it } from "vitest";
import { crc32c } from "../../src/base/index.ts";
import { chainHash, type Entry, index } from "../../src/raft/index.ts";
import { FlushThread } from "../../src/store/state/flush-thread.ts";
import { openToRead, readMeta } from "../../src/store/state/sqlite-schema.ts";
import { StateStore } from "../../src/store/state/state-store.ts";
import { requires } from "../support/capability.ts";
import { CLUSTER, INITIAL, LogMaker, makeDirectory, removeDirectory } from "./state-log.ts";

let directory = "";
let path = "";
let mounted = false;

beforeEach(() => {
  directory = makeDirectory();
  path = join(directory, "state.db");
});

afterEach(() => {
  if (mounted) spawnSync("umount", ["-l", directory]);
  mounted = false;
  removeDirectory(directory);
});

function flushed(): number {
  const reader = openToRead(path);
  try {
    return readMeta(reader, CLUSTER).position.index;
  } finally {
    reader.close();
  }
}

/** An entry of a command whose payload only a later version could read. */
function unreadable(log: LogMaker): Entry {
  const { index: last, term, chain } = log.position;
  const data = new Uint8Array([0xc1]);
  const body = { kind: "command", data, crc: crc32c(data) } as const;
  const id = { index: index(last + 1), term };
  return { ...body, ...id, chain: chainHash(chain, id, body) };
}

it("an entry that fails to apply never advances the applied index in state.db, even if a flush was already waiting", async () => {
  const state = await StateStore.open({ path, clusterId: CLUSTER, initial: INITIAL });
  const log = new LogMaker(1);
  const entries = Array.from({ length: 30 }, (_, at) => log.adds("k", 1_000 * at, 1_000));
  const calls = [
    state.apply(entries, false),
    // The other thread begins with 30,000 rows.
    state.flush(),
    state.apply([log.adds("k", 0, 1)], false),
    // This one waits for it, and for one more entry.
    state.flush(),
    state.apply([unreadable(log)], false),
  ];
  const results = await Promise.allSettled(calls);
  expect(results.at(-1)).toMatchObject({ status: "rejected" });
  await state.close().catch(() => undefined);
  expect(flushed()).toBeLessThanOrEqual(31);
});

it("the state store can still be closed after a requested flush fails on a full disk", async (context) => {
  requires(context, "tmpfs");
  spawnSync("mount", ["-t", "tmpfs", "-o", "size=2m", "tmpfs", directory]);
  mounted = true;
  const state = await StateStore.open({ path, clusterId: CLUSTER, initial: INITIAL });
  const log = new LogMaker(2);
  await state.apply([log.adds("a", 0, 300)], false);
  await state.flush();
  const { bavail, bsize } = statfsSync(directory);
  writeFileSync(join(directory, "ballast"), Buffer.alloc(bavail * bsize));
  const applied = state.apply([log.adds("b", 0, 3_000)], false);
  const flush = state.flush();
  await applied;
  await expect(flush).rejects.toThrow(/full/);
  rmSync(join(directory, "ballast"));
  const ended = state.close().then(
    () => "ended",
    () => "ended",
  );
  const late = new Promise((resolve) => setTimeout(resolve, 10_000, "its thread still runs after 10 s"));
  expect(await Promise.race([ended, late])).toBe("ended");
});

it("a blocking wait for the thread that writes state.db throws after 60 polls without a response", () => {
  const thread = new FlushThread({ path, walBytesMax: 1_000_000, pollMs: 0.01, onFailure: () => undefined });
  // It takes longer than 60 looks to start.
  thread.send({ kind: "checkpoint" });
  expect(() => thread.waitUntilIdle()).toThrow(expect.toBeMessage("flush thread silent"));
  thread.stop();
});
