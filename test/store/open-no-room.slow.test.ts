import { promises, rmSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { index, term } from "../../src/raft/index.ts";
import { openStore } from "../../src/store/directory/open.ts";
import { form, hits, increments } from "./formed-directory.ts";
import { temporaryDirectory } from "./real-log.ts";

/** Makes the disk report free space only this many times. */
function limitRoom(times: number): void {
  const { statfs } = promises;
  let left = times;
  const spy = vi.spyOn(promises, "statfs").mockImplementation(async (path) => ({
    ...(await statfs(path)),
    bavail: left-- > 0 ? 1e9 : 1,
  }));
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
}

it.each([0, 2])(
  "if the disk fills after %i log segments are replayed at startup, the store still opens, and Raft applies the remaining entries later",
  {
    timeout: 60_000,
  },
  async (times) => {
    const { path: directory, remove } = temporaryDirectory();
    onTestFinished(remove);
    const options = {
      directory,
      identity: await form(directory, "n1"),
      segmentBytes: 2_000,
      logBytesMax: 500,
    };
    const first = await openStore(options);
    const all = increments(first.recovered.base, 200);
    for (let at = 0; at < all.length; at += 10) {
      const hardState = { term: term(1), vote: undefined, commit: index(at + 10) };
      await first.write({ seq: at, hardState, append: all.slice(at, at + 10) });
    }
    await first.close();
    rmSync(join(directory, "state.db"));

    limitRoom(times);
    const store = await openStore(options);
    onTestFinished(async () => void (await store.close()));
    const { applied, unloaded, entries } = store.recovered;
    expect(applied > 0).toBe(times > 0);
    expect(applied).toBeLessThan(100);
    expect(unloaded?.chain).toBe(all[applied - 1]?.chain);
    expect(entries).toEqual(all.slice(applied));
    await store.apply(entries, false);
    expect(await hits(store)).toBe(200n);
  },
);
