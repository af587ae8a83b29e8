/** `raftally shrink` on real directories. shrink-crash.long.test.ts interrupts it. */

import { execFileSync } from "node:child_process";
import {
  chownSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import type { Finding } from "../../src/client/doctor/finding.ts";
import { index, nodeId, term } from "../../src/raft/index.ts";
import { joinDirectory, type openDirectory } from "../../src/store/index.ts";
import { type Ran, raftally } from "../cli/terminal.ts";
import { FIXTURE_RELEASES, fixturePath } from "../fixtures/data.ts";
import { requires } from "../support/capability.ts";
import { checkOutRelease } from "../support/released.ts";
import { form, increments, MEMBERS } from "./formed-directory.ts";
import {
  copyDirectory,
  KEYS_PER_ENTRY,
  makeSparseNode,
  newDirectory,
  nextEntry,
  type Promised,
  promisedBy,
  readPromised,
  withStore,
} from "./sparse-node.ts";

const MIB = 2 ** 20;

function shrink(directory: string, ...flags: readonly string[]): Promise<Ran> {
  return raftally(["shrink", "--data", directory, ...flags]);
}

async function expectRefusal(directory: string, name: string, ...values: readonly RegExp[]): Promise<void> {
  const { exitCode, error } = await shrink(directory);
  expect(error).toBeMessage(name, ...values);
  expect(exitCode).toBe(2);
}

async function findSuggestion(directory: string): Promise<Finding | undefined> {
  const { out } = await raftally(["doctor", "--data", directory, "--json"]);
  const { findings } = JSON.parse(out) as { findings: Finding[] };
  return findings.find(({ code }) => code === "state-mostly-free");
}

function listPaths(directory: string): readonly string[] {
  return readdirSync(directory, { recursive: true, encoding: "utf8" }).map((name) => join(directory, name));
}

function totalBytes(directory: string): number {
  return listPaths(directory).reduce((sum, path) => sum + statSync(path).size, 0);
}

function mountSmallVolume(): string {
  const volume = newDirectory();
  mkdirSync(volume);
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=24m", "tmpfs", volume]);
  onTestFinished(() => void execFileSync("umount", [volume]));
  return volume;
}

/** Changes one byte in the first key of each batch. */
function damage(file: string): void {
  const bytes = readFileSync(file);
  for (let at = bytes.indexOf(":0:kkk"); at !== -1; at = bytes.indexOf(":0:kkk")) bytes.write("j", at + 3);
  writeFileSync(file, bytes);
}

describe("raftally shrink, which frees unused disk space in a stopped node's directory", {
  timeout: 180_000,
}, () => {
  it("frees the space that raftally doctor reports as unused, and keeps every row, the vote and the uncommitted entries", async () => {
    const directory = await makeSparseNode(200);
    const promised = await promisedBy(directory);
    const found = await findSuggestion(directory);
    expect(found).toMatchObject({ severity: "note", command: `raftally shrink --data ${directory}` });
    expect(`${found?.what} ${found?.todo}`).toBeMessage("doctor suggests shrink", /\d+ MiB/, /\d+ MiB/);
    const sizes = (): object => ({
      stateBytes: statSync(join(directory, "state.db")).size,
      directoryBytes: totalBytes(directory),
    });
    const before = sizes();

    const { out, exitCode } = await shrink(directory, "--json");
    expect(exitCode).toBe(0);
    const expected = { data: directory, index: 399, counters: KEYS_PER_ENTRY, before, after: sizes() };
    expect(JSON.parse(out)).toEqual(expected);
    expect(totalBytes(directory)).toBeLessThan(MIB);
    expect(await promisedBy(directory)).toEqual(promised);
    expect(await findSuggestion(directory)).toBeUndefined();

    const size = /\d+ KiB/;
    expect((await shrink(directory)).out).toBeMessage("shrink done", size, size, size, size);
    rmSync(join(directory, "state.db"));
    expect(await promisedBy(directory)).toEqual(promised);
  });

  it("succeeds without data loss if a snapshot is ahead of state.db and of the stored commit index, but refuses if that snapshot is damaged", async () => {
    const directory = await makeSparseNode(3);
    const earlier = copyDirectory(directory);
    await withStore(directory, (store) => readPromised(store).then(() => store.takeSnapshot()));
    const promised = await promisedBy(directory);
    copyFileSync(join(earlier, "state.db"), join(directory, "state.db"));

    const damaged = copyDirectory(directory);
    damage(listPaths(join(damaged, "snapshots")).find((path) => path.endsWith(".db")) ?? "");
    await expectRefusal(damaged, "shrink of damaged snapshot");
    expect(await promisedBy(damaged)).toEqual(await promisedBy(earlier));

    expect((await shrink(directory)).exitCode).toBe(0);
    expect(readdirSync(join(directory, "snapshots"))).toHaveLength(2);
    expect(await promisedBy(directory)).toEqual(promised);
  });

  it("refuses a running node, and a directory without a node", async () => {
    const directory = newDirectory();
    await expectRefusal(directory, "shrink without identity");
    expect(existsSync(directory)).toBe(false);
    await form(directory, "n1");
    await withStore(directory, () => expectRefusal(directory, "shrink of directory in use"));
    expect(await raftally(["shrink"])).toMatchObject({
      exitCode: 2,
      error: expect.stringContaining("--data"),
    });
  });

  it("refuses a joining node that has not yet caught up with the cluster", async () => {
    const directory = newDirectory();
    const joining = await joinDirectory({ directory, id: nodeId("n1") });
    if (joining.kind !== "joining") throw new Error("the directory was empty");
    joining.close();
    await expectRefusal(directory, "shrink before catching up");
    const members = MEMBERS.map((member) => ({ ...member, incarnation: joining.identity.incarnation }));
    (await joining.joined("c1", members.slice(0, 1))).close();
    await withStore(directory, async (store) => {
      const append = increments(store.recovered.base, 2);
      await store.write({ seq: 1, hardState: { term: term(1), vote: undefined, commit: index(2) }, append });
      await store.apply(append, false);
    });
    await expectRefusal(directory, "shrink before catching up");
  });

  it("refuses a damaged state.db, and keeps the snapshot and the log that rebuild it", async () => {
    // Opening a small state.db would already verify it.
    const directory = await makeSparseNode(200);
    const promised = await promisedBy(directory);
    damage(join(directory, "state.db"));
    await expectRefusal(directory, "shrink of damaged state", /0:0:jk+/);
    rmSync(join(directory, "state.db"));
    expect(await promisedBy(directory)).toEqual(promised);
  });

  it("refuses a damaged log, and leaves state.db as it is", async () => {
    const directory = await makeSparseNode(3);
    const state = readFileSync(join(directory, "state.db"));
    damage(listPaths(join(directory, "log")).toSorted().at(-1) ?? "");
    await expectRefusal(directory, "shrink of damaged log", /\d{20}/, /(?<=byte )\d+/, /(?<=byte )\d+/);
    expect(readFileSync(join(directory, "state.db")).equals(state)).toBe(true);
  });

  it("points to `raftally doctor` if a committed entry cannot be applied", async () => {
    const directory = await makeSparseNode(1);
    await withStore(directory, async (store) => {
      const { entries, hardState, base } = store.recovered;
      const bad = nextEntry(entries.at(-1) ?? base, Uint8Array.of(0x91, 99));
      await store.write({ seq: 1, hardState: { ...hardState, commit: bad.index }, append: [bad] });
    });
    await expectRefusal(directory, "shrink with failing entry", /\d{6,}/, /1 to \d+/);
  });

  it("refuses to run with 10 MiB of free disk space, asks for 16 MiB, and succeeds with 17 MiB", async (context) => {
    requires(context, "tmpfs");
    const original = await makeSparseNode(1);
    const volume = mountSmallVolume();
    const directory = copyDirectory(original, join(volume, "node"));
    const leave = (bytes: number): void => {
      rmSync(join(volume, "ballast"), { force: true });
      const { bavail, bsize } = statfsSync(volume);
      writeFileSync(join(volume, "ballast"), Buffer.alloc(bavail * bsize - bytes));
    };
    leave(10 * MIB);
    await expectRefusal(directory, "shrink without room", /16 MiB/, /10 MiB/);
    leave(17 * MIB);
    expect((await shrink(directory)).exitCode).toBe(0);
    expect(await promisedBy(directory)).toEqual(await promisedBy(original));
  });

  it("keeps committed entries that it has no room to apply, and warns that the log may have deleted data", async (context) => {
    requires(context, "tmpfs");
    const original = await makeSparseNode(2);
    await withStore(original, (store) => {
      const { hardState } = store.recovered;
      return store.write({
        seq: 1,
        hardState: { ...hardState, commit: index(hardState.commit + 1) },
        append: [],
      });
    });
    const directory = copyDirectory(original, join(mountSmallVolume(), "node"));
    const { exitCode, error } = await shrink(directory);
    expect(error).toBeMessage("shrink keeps the old log");
    expect(exitCode).toBe(0);
    expect(await promisedBy(directory)).toEqual(await promisedBy(original));
    expect(await shrink(original)).toMatchObject({ exitCode: 0, error: "" });
  });

  it("when run as root, makes the directory's owner own all the node's files, even those that a killed earlier run left owned by root", async (context) => {
    requires(context, "root");
    const USER = 12_345;
    const directory = await makeSparseNode(3);
    mkdirSync(join(directory, "lost+found"));
    for (const name of ["", "lock", "identity.json", "log", "snapshots"])
      chownSync(join(directory, name), USER, USER);
    expect((await shrink(directory)).exitCode).toBe(0);
    const foreign = listPaths(directory).filter((path) => statSync(path).uid !== USER);
    expect(foreign).toEqual([join(directory, "lost+found")]);
  });

  it.for(FIXTURE_RELEASES)(
    "leaves a directory of release $version readable by that release",
    async (release, context) => {
      requires(context, "history");
      const released: { openDirectory: typeof openDirectory } = await import(
        join(checkOutRelease(release.commit), "src/store/index.ts")
      );
      const readAsReleased = async (directory: string): Promise<Promised> => {
        const options = { directory, clusterId: "fixture", id: nodeId("n1"), members: MEMBERS };
        const store = await (await released.openDirectory(options)).openStore({ onFailure: () => undefined });
        return await readPromised(store).finally(() => store.close());
      };
      const fixture = fixturePath(release, "n1");
      const promised = await readAsReleased(copyDirectory(fixture));
      const directory = copyDirectory(fixture);
      expect((await shrink(directory)).exitCode).toBe(0);
      expect(await readAsReleased(copyDirectory(directory))).toEqual(promised);
      // The release can also rebuild its state from the new snapshot.
      rmSync(join(directory, "state.db"));
      expect(await readAsReleased(directory)).toEqual(promised);
    },
  );
});
