import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { index, nodeId, term } from "../../src/raft/index.ts";
import { lockDirectory } from "../../src/store/directory/lock.ts";
import { restoreBackup as restoreOn } from "../../src/store/directory/restore.ts";
import { BackupError, IdentityError } from "../../src/store/errors.ts";
import { loadIdentity, openDirectory, restoreBackup } from "../../src/store/index.ts";
import { contentsOf, copyingDisk, oldBackup, SELF, visit } from "./backup-source.ts";
import { hits, increments } from "./formed-directory.ts";
import { flip, temporaryDirectory } from "./real-log.ts";

let directory: ReturnType<typeof temporaryDirectory>;
let data: string;
beforeEach(() => {
  directory = temporaryDirectory();
  data = join(directory.path, "data");
});
afterEach(() => directory.remove());

const options = (file: string, overrides = {}) => ({
  ...SELF,
  file,
  directory: data,
  clusterId: "c2",
  ...overrides,
});

async function refusal(promise: Promise<unknown>): Promise<Error> {
  const error = await promise.then(
    () => undefined,
    (caught: unknown) => caught,
  );
  expect(error).toBeInstanceOf(Error);
  return error as Error;
}

/** Opens what was restored as a node would, and gives what it holds. */
async function opened(path: string, clusterId = "c2") {
  const found = await openDirectory({ directory: path, clusterId, id: SELF.id, members: [] });
  const store = await found.openStore({ onFailure: () => undefined });
  try {
    const { recovered } = store;
    const { digest, counters, revision, sessionsOpened } = await store.totals();
    const at = { identity: found.identity, recovered, digest, counters, revision, sessionsOpened };
    const [answer] = (await store.query([{ kind: "settings" }])).answers;
    const settings = answer?.kind === "settings" ? [...answer.settings.keys()] : [];
    return { ...at, settings, hits: await hits(store), store };
  } finally {
    await store.close();
  }
}

describe("restoring a backup", { timeout: 120_000 }, () => {
  it("reports how many of the backup's counters have passed their expiry time by the time of the restore", async () => {
    const now = Date.now();
    const ends = [now - 5_000, now - 1, now + 3_600_000];
    const { file } = await oldBackup(directory.path, 4, { ends });
    expect(await restoreBackup(options(file))).toMatchObject({ ended: 2 });
    expect(await opened(data)).toMatchObject({ counters: 5 });
  });

  it("restores the cluster settings except those under a prefix to omit, and reports the name of every setting in the backup", async () => {
    const settings = ["access", "token:a", "token:b"];
    const { file, manifest } = await oldBackup(directory.path, 4, { settings });
    expect(await restoreBackup(options(file))).toMatchObject({ settings, digest: manifest.digest });
    expect(await opened(data)).toMatchObject({ digest: manifest.digest, settings });
    data = join(directory.path, "without");
    const restored = await restoreBackup(options(file, { withoutSettings: ["token:"] }));
    expect(restored.settings).toEqual(settings);
    expect(restored.digest).not.toBe(manifest.digest);
    expect(await opened(data)).toMatchObject({ digest: restored.digest, settings: ["access"], hits: 3n });
  });

  it("creates a single-node cluster, with the other old members recorded as removed", async () => {
    const { file, manifest } = await oldBackup(directory.path, 40);
    const restored = await restoreBackup(options(file));
    expect(restored.digest).toBe(manifest.digest);
    expect(restored.identity.incarnation).not.toBe("1".repeat(32));
    const found = await opened(data);
    expect(found).toMatchObject({ digest: manifest.digest, counters: 2, hits: 39n });
    expect(found.identity).toEqual(restored.identity);
    expect(found.identity).toMatchObject({ clusterId: "c2", id: "n1", formed: true });
    const { base, entries, applied, hardState, snapshot } = found.recovered;
    expect({ entries, applied, hardState }).toEqual({
      entries: [],
      applied: 40,
      hardState: { term: 1, vote: undefined, commit: 40 },
    });
    const { meta } = manifest;
    expect(base).toEqual({
      index: 40,
      term: meta.term,
      chain: meta.chain,
      configurationIndex: 40,
      configuration: {
        voters: ["n1"],
        outgoing: [],
        learners: [],
        members: [{ ...SELF, incarnation: restored.identity.incarnation }],
        // The old n1 is another incarnation in another cluster, and its name is in use again.
        removed: [
          { id: "n2", incarnation: "2".repeat(32) },
          { id: "n3", incarnation: "3".repeat(32) },
        ],
      },
    });
    expect(snapshot).toEqual(base);
    expect(readdirSync(data).sort()).toEqual(["identity.json", "lock", "log", "snapshots", "state.db"]);
  });

  it("keeps the counter values and the deduplication IDs, so that an increment with a repeated ID is not counted again", async () => {
    const { file } = await oldBackup(directory.path, 10);
    await restoreBackup(options(file, { id: nodeId("x1") }));
    const found = await openDirectory({ directory: data, clusterId: "c2", id: nodeId("x1"), members: [] });
    const store = await found.openStore({ onFailure: () => undefined });
    expect(store.recovered.base.configuration.removed.map(({ id }) => id)).toEqual(["n1", "n2", "n3"]);
    const more = increments(store.recovered.base, 5);
    const again = visit(more.at(-1) ?? { index: 0, chain: 0 });
    const hardState = { term: term(2), vote: nodeId("x1"), commit: index(10) };
    await store.write({ seq: 1, hardState, append: [...more, again] });
    await store.apply([...more, again], false);
    expect(await hits(store)).toBe(14n);
    const { answers } = await store.query([{ kind: "get", key: "visitors" }]);
    expect(answers[0]).toMatchObject({ row: { value: 1n } });
    await store.close();
  });

  it("advances the next client session ID past any ID that the old cluster may have issued after the backup", async () => {
    const { file } = await oldBackup(directory.path, 40);
    await restoreBackup(options(file));
    expect((await opened(data)).sessionsOpened).toBeGreaterThanOrEqual(2 ** 32);
  });

  it("of an empty cluster still creates a snapshot for joining nodes", async () => {
    const { file } = await oldBackup(directory.path, 0);
    await restoreBackup(options(file));
    // Only a snapshot can give a joining node the new revision.
    expect((await opened(data)).recovered).toMatchObject({
      base: { index: 1, configuration: { voters: ["n1"] } },
      snapshot: { index: 1 },
    });
  });

  it("derives the next revision and client session ID from the clock, far above those in the backup", async () => {
    const { file } = await oldBackup(directory.path, 4);
    const clock = vi.spyOn(Date, "now").mockReturnValue(1.8e12);
    onTestFinished(() => clock.mockRestore());
    expect(await restoreBackup(options(file))).toMatchObject({
      newRevision: 1.8e15,
      backup: { revision: 4 },
    });
    expect(await opened(data)).toMatchObject({ revision: 1.8e15, sessionsOpened: 1.8e14 });
  });

  it.each([
    ["near 1970", 1_000, { revision: 4 + 2 ** 32, sessionsOpened: 2 ** 32 }],
    ["centuries ahead", 2e13, { revision: 2 ** 52, sessionsOpened: Math.floor(2 ** 52 / 10) }],
  ])(
    "into two directories gives the two copies different next revisions and client session IDs, even if the clock is %s",
    async (_, now, lowest) => {
      const { file } = await oldBackup(directory.path, 4);
      const clock = vi.spyOn(Date, "now").mockReturnValue(now);
      onTestFinished(() => clock.mockRestore());
      const other = join(directory.path, "other");
      for (const path of [data, other]) await restoreBackup(options(file, { directory: path }));
      const [first, second] = [await opened(data), await opened(other)];
      for (const serial of ["revision", "sessionsOpened"] as const) {
        expect(Math.abs(first[serial] - second[serial])).toBeGreaterThan(1_000);
        expect(first[serial]).toBeGreaterThanOrEqual(lowest[serial]);
        expect(first[serial]).toBeLessThan(lowest[serial] + 2 ** 40);
      }
    },
  );

  it.each([1, 150])(
    "with %i cluster settings excluded by prefix leaves no trace of their names in any file, and keeps the other settings",
    async (count) => {
      const names = (prefix: string) => Array.from({ length: count }, (_, at) => `${prefix}:${1e15 + at}`);
      const kept = [...names("token"), ...names("zone")];
      const { file } = await oldBackup(directory.path, 4, { settings: [...names("omitted"), ...kept] });
      expect(readFileSync(file).includes("omitted:")).toBe(true);
      await restoreBackup(options(file, { withoutSettings: ["omitted:"] }));
      const files = Object.keys(contentsOf(data));
      expect(files.filter((name) => readFileSync(join(data, name)).includes("omitted:"))).toEqual([]);
      expect((await opened(data)).settings).toEqual(kept);
    },
  );

  it("whose cluster time is a day ahead sets that time back with resetClock, after removing the counters that had expired by it", async () => {
    const time = Date.now() + 86_400_000;
    const ends = [...Array.from({ length: 5_000 }, (_, at) => time - at), time + 1];
    const { file } = await oldBackup(directory.path, 4, { ends, time });
    expect(await restoreBackup(options(file))).toMatchObject({ time, clockReset: undefined, ended: 4_000 });
    data = join(directory.path, "reset");
    const restored = await restoreBackup(options(file, { resetClock: true }));
    expect(restored).toMatchObject({
      counters: 3,
      ended: 0,
      clockReset: { results: [{ expiresAt: time + 1 }] },
    });
    expect(restored.time).toBeLessThanOrEqual(Date.now());
    expect(await opened(data)).toMatchObject({ counters: 3, digest: restored.digest });
  });

  it("that is damaged fails and leaves the directory empty, so that a valid backup can be restored next", async () => {
    const { file } = await oldBackup(directory.path, 20);
    const bad = join(directory.path, "bad");
    writeFileSync(bad, flip(readFileSync(file), 9_000));
    const error = await refusal(restoreBackup(options(bad)));
    expect(error).toBeInstanceOf(BackupError);
    expect(error).toMatchObject({ code: "damaged" });
    expect(readdirSync(data)).toEqual(["lock"]);
    await restoreBackup(options(file));
    expect((await opened(data)).hits).toBe(19n);
  });

  it("is refused for a non-empty or locked directory, and for the old cluster ID", async () => {
    const { file } = await oldBackup(directory.path, 3);
    const same = await refusal(restoreBackup(options(file, { clusterId: "c1" })));
    expect(same).toMatchObject({ code: "otherCluster" });
    expect(same.message).toBeMessage("restore with old cluster ID");
    expect(existsSync(data)).toBe(false);
    await expect(restoreBackup(options(file, { clusterId: "a b" }))).rejects.toThrow(RangeError);
    mkdirSync(data);
    writeFileSync(join(data, "state.db"), "somebody's");
    expect((await refusal(restoreBackup(options(file)))).message).toBeMessage("restore over other files");
    expect(readFileSync(join(data, "state.db"), "utf8")).toBe("somebody's");
    rmSync(join(data, "state.db"));
    const lock = lockDirectory(data);
    expect(await refusal(restoreBackup(options(file)))).toMatchObject({ code: "inUse" });
    lock.release();
    await restoreBackup(options(file));
    expect((await refusal(restoreBackup(options(file)))).message).toBeMessage("restore over node");
    expect((await opened(data)).hits).toBe(2n);
  });

  it("leaves a complete node or no usable node after a crash at any step, and can be rerun", async () => {
    const { file, manifest } = await oldBackup(directory.path, 12);
    const into = join(directory.path, "crashes");
    mkdirSync(into);
    const { disk, copies } = copyingDisk(data, into);
    await restoreOn(options(file), disk);
    const restored = { hits: 11n, digest: manifest.digest };
    const whole = contentsOf(data);
    const seen = { nothing: 0, refused: 0, whole: 0 };
    for (const [at, path] of copies().entries()) {
      const start = { directory: path, clusterId: "c2", id: SELF.id, members: [SELF] };
      if ((await loadIdentity(path)) === undefined) {
        const wasBegun = existsSync(join(path, "restoring.json"));
        const before = join(directory.path, "before");
        cpSync(path, before, { recursive: true });
        const open = openDirectory({ ...start, directory: before });
        if (wasBegun) {
          const error = await refusal(open);
          expect(error).toBeInstanceOf(IdentityError);
          expect(error.message).toBeMessage("restore unfinished");
          seen.refused += 1;
        } else {
          // Nothing but the lock and a file that was never named: as good as empty.
          (await open).close();
          seen.nothing += 1;
        }
        rmSync(before, { recursive: true });
        // Which takes long, and is the same each time: what was left goes first.
        if (at % 4 > 0) continue;
        await restoreBackup(options(file, { directory: path }));
        expect(await opened(path)).toMatchObject(restored);
      } else {
        seen.whole += 1;
        const start = { directory: path, clusterId: "c2", id: SELF.id, members: [] };
        (await openDirectory(start)).close();
        expect(contentsOf(path)).toEqual(whole);
      }
      expect(existsSync(join(path, "restoring.json"))).toBe(false);
    }
    expect(await opened(data)).toMatchObject(restored);
    expect(seen.nothing).toBeGreaterThan(0);
    expect(seen.refused).toBeGreaterThan(5);
    expect(seen.whole).toBeGreaterThan(0);
  });
});
