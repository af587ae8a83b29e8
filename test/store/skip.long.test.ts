/** `doctor --data`, `skip-entry` and `recover` on a data directory whose log holds entries that cannot be decoded. */

import { createHash } from "node:crypto";
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { crc32c, NEWEST_VERSION } from "../../src/base/index.ts";
import type { Finding } from "../../src/client/doctor/finding.ts";
import { chainHash, type Entry, type EntryBody, index, term } from "../../src/raft/index.ts";
import { encodePayload } from "../../src/state-machine/index.ts";
import { initialBase } from "../../src/store/directory/identity.ts";
import { openStore } from "../../src/store/directory/open.ts";
import { type Disk, realDisk } from "../../src/store/disk.ts";
import { blameEntry, EntryFailure, loadIdentity, type NodeStore, skipEntry } from "../../src/store/index.ts";
import { type Ran, raftally } from "../cli/terminal.ts";
import { form, hits } from "./formed-directory.ts";
import { temporaryDirectory } from "./real-log.ts";

type Kind = "add" | "bad" | "noop" | "configuration" | "upgrade";

function newDirectory(): string {
  const { path, remove } = temporaryDirectory();
  onTestFinished(remove);
  return join(path, "node");
}

async function withStore<T>(directory: string, work: (store: NodeStore) => Promise<T>): Promise<T> {
  const identity = await loadIdentity(directory);
  if (identity === undefined) throw new Error(`${directory} holds no node`);
  const store = await openStore({ directory, identity });
  try {
    return await work(store);
  } finally {
    await store.close();
  }
}

/** An increment of `hits` that advances both clocks. A bad one has a payload format that no version knows. */
function command(at: number, isBad: boolean): EntryBody {
  const items = [{ kind: "run", key: "hits", by: 1n, count: 1 }] as const;
  const data = encodePayload({ format: 2, elapsed: 10, time: 1_000 * at, items });
  if (isBad) data[1] = 99;
  return { kind: "command", data, crc: crc32c(data) };
}

interface Stuck {
  readonly directory: string;
  readonly entries: readonly Entry[];
}

/** A directory with this log, of which the first `commit` entries are known to be committed and none is applied. */
async function makeNode(kinds: readonly Kind[], commit: number = kinds.length): Promise<Stuck> {
  const directory = newDirectory();
  const { configuration } = initialBase(await form(directory, "n1"));
  let chain = 0;
  const entries = kinds.map((kind, before): Entry => {
    const id = { index: index(before + 1), term: term(1) };
    let body: EntryBody = command(id.index, kind === "bad");
    if (kind === "noop") body = { kind };
    if (kind === "configuration") body = { kind, configuration };
    if (kind === "upgrade")
      body = { kind: "configuration", configuration: { ...configuration, version: NEWEST_VERSION + 1 } };
    chain = chainHash(chain, id, body);
    return { ...id, ...body, chain };
  });
  const hardState = { term: term(1), vote: undefined, commit: index(commit) };
  await withStore(directory, (store) => store.write({ seq: 1, hardState, append: entries }));
  return { directory, entries };
}

function skipArguments({ directory, entries }: Stuck, at: number): string[] {
  return [
    "skip-entry",
    "--data",
    directory,
    "--index",
    `${at}`,
    "--chain-hash",
    `${entries[at - 1]?.chain ?? 1}`,
  ];
}

function skip(node: Stuck, at: number, ...flags: readonly string[]): Promise<Ran> {
  return raftally([...skipArguments(node, at), ...flags]);
}

async function faults(directory: string): Promise<readonly Finding[]> {
  const { out } = await raftally(["doctor", "--data", directory, "--json"]);
  const { findings } = JSON.parse(out) as { findings: Finding[] };
  return findings.filter(({ severity, code }) => severity === "fault" && code !== "disk-nearly-full");
}

/** Applies the rest of the log, as a starting node does. */
function replay(directory: string): Promise<bigint | undefined> {
  return withStore(directory, async (store) => {
    const { entries, applied } = store.recovered;
    await store.apply(
      entries.filter((entry) => entry.index > applied),
      false,
    );
    return await hits(store);
  });
}

function fingerprint(directory: string): readonly string[] {
  const files = readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((name) =>
    statSync(join(directory, name)).isFile(),
  );
  const hash = (name: string): string =>
    createHash("sha256")
      .update(readFileSync(join(directory, name)))
      .digest("hex");
  return files.toSorted().map((name) => `${name} ${hash(name)}`);
}

describe("raftally doctor --data, on a log with entries that cannot be applied", { timeout: 60_000 }, () => {
  it("prints a working skip-entry command for each failing entry, and changes nothing", async () => {
    const node = await makeNode(["add", "bad", "bad", "add", "bad", "add"]);
    const before = fingerprint(node.directory);
    const found = await faults(node.directory);
    expect(fingerprint(node.directory)).toEqual(before);
    expect(found.map(({ command }) => command)).toEqual(
      [2, 3, 5].map((at) => `raftally ${skipArguments(node, at).join(" ")}`),
    );
    expect(found[0]?.todo).toBeMessage("doctor advice for unreadable entry");
    for (const at of [2, 3, 5]) expect((await skip(node, at)).exitCode).toBe(0);
    expect(await faults(node.directory)).toEqual([]);
    expect(await replay(node.directory)).toBe(3n);
    expect((await raftally(["doctor", "--data", node.directory])).out).toMatch(
      /skipped\s+entries:\s2,\s3,\s5/,
    );
  });

  it("withholds the --chain-hash for skip-entry while the entry may be uncommitted, and prints it once the node has failed on the entry", async () => {
    const node = await makeNode(["add", "bad"], 1);
    const [unsure] = await faults(node.directory);
    expect(unsure?.code).toBe("failing-entry");
    expect(JSON.stringify(unsure)).not.toContain(`${node.entries[1]?.chain}`);
    await expect(replay(node.directory)).rejects.toThrow(EntryFailure);
    expect((await faults(node.directory))[0]?.command).toContain(`--chain-hash ${node.entries[1]?.chain}`);
  });

  it("still finds the failing entry if state.db is missing, by replaying the log from the snapshot", async () => {
    const node = await makeNode(["add", "bad", "add", "bad"]);
    await skip(node, 2);
    rmSync(join(node.directory, "state.db"));
    expect((await faults(node.directory)).map(({ what }) => what.slice(0, 11))).toEqual(["Log entry 4"]);
    await skip(node, 4);
    expect(await replay(node.directory)).toBe(2n);
  });

  it("advises an upgrade if the entry is from a newer cluster version, and raftally skip-entry refuses to skip it", async () => {
    const node = await makeNode(["add", "upgrade", "bad"]);
    const [found] = await faults(node.directory);
    expect(found).toMatchObject({
      code: "newer-format",
      todo: expect.toBeMessage("doctor advice for newer entry"),
    });
    expect(found?.command).toBeUndefined();
    expect((await skip(node, 3)).error).toBeMessage("skip of newer entry");
  });

  it("advises an upgrade for an identity.json of a newer format", async () => {
    const { directory } = await makeNode(["add"]);
    const path = join(directory, "identity.json");
    writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, "utf8")), format: 99 }));
    expect((await faults(directory)).map(({ code }) => code)).toEqual(["newer-format"]);
  });
});

describe("raftally skip-entry, which skips a log entry that cannot be applied", { timeout: 60_000 }, () => {
  it("rejects any entry but the first failing entry, a wrong hash and a running node, and stores nothing", async () => {
    const node = await makeNode(["add", "configuration", "noop", "add", "bad", "bad"]);
    await withStore(node.directory, (store) => store.apply(node.entries.slice(0, 1), false));
    const wrongHash = [...skipArguments(node, 5).slice(0, -1), "4503599627370495"];
    const refusals = [
      [skipArguments(node, 1), "skip of applied entry"],
      [skipArguments(node, 2), "skip of configuration"],
      [[...skipArguments(node, 2), "--force"], "skip of configuration"],
      [skipArguments(node, 3), "skip of empty entry"],
      [skipArguments(node, 4), "skip of sound entry"],
      [wrongHash, "skip with wrong hash"],
      [[...wrongHash, "--force"], "skip with wrong hash"],
      [[...skipArguments(node, 6), "--force"], "skip after earlier failure", /\d{6,}/],
      [skipArguments(node, 7), "skip beyond log"],
      [skipArguments(node, 5).slice(0, -2), "skip without hash"],
      [skipArguments({ ...node, directory: newDirectory() }, 5), "skip without identity"],
    ] as const;
    for (const [argv, name, ...values] of refusals) {
      const { exitCode, error } = await raftally(argv);
      expect(error).toBeMessage(name, ...values);
      expect(exitCode).toBe(2);
    }
    await withStore(node.directory, async () =>
      expect((await skip(node, 5)).error).toBeMessage("skip of directory in use"),
    );
    expect(existsSync(join(node.directory, "skipped.json"))).toBe(false);
    expect(await withStore(node.directory, hits)).toBe(1n);
  });

  it("leaves the same state as if the skipped entry had been a no-op, however many earlier entries were already applied", async () => {
    const totalsAfter = async (middle: Kind, applied: number): Promise<unknown> => {
      const node = await makeNode(["add", "add", middle]);
      await withStore(node.directory, (store) => store.apply(node.entries.slice(0, applied), false));
      if (middle !== "noop") expect((await skip(node, 3, "--force")).exitCode).toBe(0);
      return await withStore(node.directory, (store) => store.totals());
    };
    const expected = await totalsAfter("noop", 3);
    expect(expected).toMatchObject({ time: 2_000, logTime: 20 });
    expect(await totalsAfter("bad", 0)).toEqual(expected);
    expect(await totalsAfter("bad", 2)).toEqual(expected);
    expect(await totalsAfter("add", 1)).toEqual(expected);
  });

  it("compacts the log past the skipped entry, so that no follower can receive it", async () => {
    const node = await makeNode(["add", "bad", "add"], 0);
    await skip(node, 2);
    await withStore(node.directory, async (store) => {
      expect(store.recovered).toMatchObject({
        base: { index: 2 },
        snapshot: { index: 2 },
        hardState: { commit: 2 },
      });
      expect(store.recovered.entries.map((entry) => entry.index)).toEqual([3]);
      for (const from of [1, 2]) expect(await store.loadEntries(index(from), index(3))).toEqual([]);
      expect(await store.loadEntries(index(3), index(3))).toHaveLength(1);
    });
    const again = await skip(node, 2);
    expect(again).toMatchObject({ exitCode: 0, out: expect.stringContaining("entry 2 was already skipped") });
  });

  it("that is interrupted by a failed rename or fsync at any step either has no effect or is completed by the next start", {
    timeout: 240_000,
  }, async () => {
    const original = await makeNode(["add", "bad", "add"]);
    const seen = new Set<string>();
    for (let failAt = 1; ; failAt++) {
      const directory = newDirectory();
      cpSync(original.directory, directory, { recursive: true });
      let steps = 0;
      const step = (): Promise<void> =>
        ++steps >= failAt ? Promise.reject(new Error("EIO")) : Promise.resolve();
      const disk: Disk = {
        ...realDisk,
        rename: (from, to) => step().then(() => realDisk.rename(from, to)),
        syncDirectory: (path) => step().then(() => realDisk.syncDirectory(path)),
      };
      const options = { directory, index: 2, chain: original.entries[1]?.chain ?? 0, force: false };
      if ((await skipEntry(options, disk).catch(() => undefined)) !== undefined) break;
      const isStored = existsSync(join(directory, "skipped.json"));
      seen.add(isStored ? "completed" : "absent");
      if (!isStored) {
        await expect(replay(directory)).rejects.toThrow(EntryFailure);
        continue;
      }
      expect(await faults(directory)).toEqual([]);
      expect(await withStore(directory, async ({ recovered }) => recovered.base.index)).toBe(2);
      expect(await replay(directory)).toBe(2n);
    }
    expect([...seen]).toEqual(["absent", "completed"]);
  });

  it("makes startup fail and raftally doctor report corruption if its list of skipped entries (skipped.json) is damaged", async () => {
    const node = await makeNode(["bad"]);
    writeFileSync(join(node.directory, "skipped.json"), '{"format":1,"entries":[{"index":1}]}');
    await expect(replay(node.directory)).rejects.toThrow(expect.toBeMessage("skip list damaged"));
    expect((await faults(node.directory)).map(({ code }) => code)).toEqual(["corruption"]);
  });
});

describe("raftally recover", { timeout: 60_000 }, () => {
  it("prints the skip-entry command for an entry that cannot be applied, even if uncommitted, and succeeds once it is skipped", async () => {
    const node = await makeNode(["add", "bad", "add"], 1);
    const recover = (): Promise<Ran> => raftally(["recover", "--data", node.directory, "--yes-lose-data"]);
    const refused = await recover();
    expect(refused.exitCode).toBe(2);
    expect(refused.error).toContain(`\n  raftally ${skipArguments(node, 2).join(" ")}`);
    await skip(node, 2);
    expect((await recover()).exitCode).toBe(0);
    expect(await replay(node.directory)).toBe(2n);
  });
});

describe("deciding whether the disk or the entry is at fault when applying a log entry fails", () => {
  it.each([
    ["an SQLite write error to the disk", { code: "SQLITE_IOERR_WRITE" }, false],
    ["a full SQLite database to the disk", { code: "SQLITE_FULL" }, false],
    ["ENOSPC to the disk", { code: "ENOSPC", syscall: "write" }, false],
    ["a corruption error to the disk", { name: "CorruptionError" }, false],
    ["an SQLite constraint violation to the entry", { code: "SQLITE_CONSTRAINT_NOTNULL" }, true],
    ["an out-of-range error to the entry", { code: "ERR_OUT_OF_RANGE" }, true],
  ])("attributes %s", (_, fields, isBlamed) => {
    const blamed = blameEntry(Object.assign(new Error("failed"), fields), { index: 7, chain: 9 });
    expect(blamed instanceof EntryFailure).toBe(isBlamed);
  });
});
