import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { Prng } from "../../src/base/index.ts";
import {
  type Configuration,
  chainHash,
  type Entry,
  type EntryBody,
  index,
  NO_CONFIGURATION,
  nodeId,
  term,
} from "../../src/raft/index.ts";
import { becomeMember } from "../../src/store/directory/directory.ts";
import { initJoining, loadAnyIdentity } from "../../src/store/directory/identity.ts";
import { openStore } from "../../src/store/directory/open.ts";
import { IdentityError } from "../../src/store/errors.ts";
import {
  type DataDirectory,
  type JoiningDirectory,
  joinDirectory,
  loadIdentity,
  openDirectory,
} from "../../src/store/index.ts";
import { readLog } from "../../src/store/log/wal-read.ts";
import { form, hits, increments, MEMBERS } from "./formed-directory.ts";
import { MemoryDisk } from "./memory-disk.ts";
import { temporaryDirectory } from "./real-log.ts";

const N4 = nodeId("n4");
const OTHERS = MEMBERS.map((member, at) => ({ ...member, incarnation: String(at + 1).repeat(32) }));

let directory: ReturnType<typeof temporaryDirectory>;
let data: string;
beforeEach(() => {
  directory = temporaryDirectory();
  data = join(directory.path, "n4");
});
afterEach(() => directory.remove());

const membersWith = (incarnation: string) => [
  { id: N4, incarnation, peer: "127.0.0.1:4103", api: "http://127.0.0.1:4003" },
  ...OTHERS,
];

async function joining(overrides = {}): Promise<JoiningDirectory> {
  const found = await joinDirectory({ directory: data, id: N4, ...overrides });
  if (found.kind !== "joining") throw new Error("it is a member already");
  return found;
}

async function member(overrides = {}): Promise<DataDirectory> {
  const found = await joinDirectory({ directory: data, id: N4, ...overrides });
  if (found.kind !== "member") throw new Error("it is still joining");
  return found.data;
}

async function refusal(promise: Promise<unknown>): Promise<IdentityError> {
  const error = await promise.then(
    () => undefined,
    (caught: unknown) => caught,
  );
  expect(error).toBeInstanceOf(IdentityError);
  expect((error as Error).message).toMatch(/\.$/);
  return error as IdentityError;
}

/** The entry after `previous` with which the cluster takes n4 in as a learner. */
function taken(previous: { index: number; chain: number }, incarnation: string): Entry {
  const configuration: Configuration = {
    voters: MEMBERS.map(({ id }) => id),
    outgoing: [],
    learners: [N4],
    members: [...OTHERS, ...membersWith(incarnation).slice(0, 1)],
    removed: [],
  };
  const body: EntryBody = { kind: "configuration", configuration };
  const id = { index: index(previous.index + 1), term: term(1) };
  return { ...id, ...body, chain: chainHash(previous.chain, id, body) };
}

describe("a node that joins an existing cluster", { timeout: 180_000 }, () => {
  it("generates its incarnation (data directory ID) once, and keeps it after a restart", async () => {
    const first = await joining();
    expect(first.identity).toEqual({
      format: 1,
      joining: true,
      id: "n4",
      incarnation: expect.stringMatching(/^[0-9a-f]{32}$/),
    });
    expect(await refusal(joinDirectory({ directory: data, id: N4 }))).toMatchObject({ code: "inUse" });
    first.close();
    first.close();
    const second = await joining({ clusterId: "c1" });
    expect(second.identity).toEqual(first.identity);
    second.close();
    expect(readdirSync(data).sort()).toEqual(["identity.json", "lock"]);
  });

  it("becomes a member with an empty log and no configuration, and is still a member after a restart", async () => {
    const found = await joining();
    const { incarnation } = found.identity;
    const opened = await found.joined("c1", membersWith(incarnation));
    const { identity } = opened;
    expect(identity).toMatchObject({ clusterId: "c1", id: "n4", incarnation, formed: true, joined: true });
    expect(identity.members.map(({ id }) => id)).toEqual(["n1", "n2", "n3", "n4"]);
    expect("joining" in identity).toBe(false);
    // The directory is the member's now, and stays locked.
    found.close();
    expect(await refusal(joinDirectory({ directory: data, id: N4 }))).toMatchObject({ code: "inUse" });
    const store = await opened.openStore({ onFailure: () => undefined });
    expect(store.recovered).toMatchObject({
      entries: [],
      applied: 0,
      snapshot: undefined,
      hardState: { term: 0, vote: undefined, commit: 0 },
      base: { index: 0, term: 0, chain: 0, configuration: NO_CONFIGURATION },
    });
    await store.close();
    for (const start of [
      () => member(),
      () => openDirectory({ directory: data, clusterId: "c1", id: N4, members: [] }),
    ]) {
      const again = await start();
      expect(again.identity).toEqual(identity);
      const restarted = await again.openStore({ onFailure: () => undefined });
      expect(restarted.recovered.base.configuration).toEqual(NO_CONFIGURATION);
      await restarted.close();
    }
  });

  it("applies the configuration entry that adds it as a learner, and then takes a snapshot that has this configuration and survives a restart", async () => {
    const found = await joining();
    const { incarnation } = found.identity;
    const opened = await found.joined("c1", membersWith(incarnation));
    const store = await opened.openStore({ onFailure: () => undefined });
    const entries = increments(store.recovered.base, 4);
    const change = taken(entries.at(-1) as Entry, incarnation);
    const hardState = { term: term(1), vote: undefined, commit: index(5) };
    await store.write({ seq: 1, hardState, append: [...entries, change] });
    await store.apply(entries, false);
    await store.close();
    const again = await (await member()).openStore({ onFailure: () => undefined });
    expect(again.recovered.applied).toBe(4);
    await again.apply(again.recovered.entries.slice(4), false);
    const { meta } = await again.takeSnapshot();
    expect(meta).toMatchObject({ index: 5, configurationIndex: 5, configuration: { learners: ["n4"] } });
    await again.write({ seq: 2, append: [], compact: meta });
    await again.close();
    const last = await (await member()).openStore({ onFailure: () => undefined });
    expect(last.recovered).toMatchObject({ base: meta, snapshot: meta, entries: [] });
    expect(await hits(last)).toBe(4n);
    await last.close();
  });

  it("throws when it takes or receives a snapshot that has no cluster configuration, and stores no snapshot file", async () => {
    const found = await joining();
    const opened = await found.joined("c1", membersWith(found.identity.incarnation));
    const store = await opened.openStore({ onFailure: () => undefined });
    const meta = store.recovered.base;
    const nobody = { format: 1, clusterId: "c1", meta, bytes: 9, sha256: "0".repeat(64), digest: 0 } as const;
    await expect(store.receiveSnapshot(nobody)).rejects.toThrow(
      expect.toBeMessage("received snapshot without configuration"),
    );
    await store.close();
    const again = await (await member()).openStore({ onFailure: () => undefined });
    await expect(again.takeSnapshot()).rejects.toThrow(expect.toBeMessage("snapshot without configuration"));
    await again.close();
    await (await (await member()).openStore({ onFailure: () => undefined })).close();
    expect(readdirSync(join(data, "snapshots"))).toEqual([]);
  });

  it("installs a received snapshot at the next start if it stops before recording the install", async () => {
    const path = join(directory.path, "n1");
    const leader = await openStore({ directory: path, identity: await form(path, "n1") });
    const found = await joining();
    const { incarnation } = found.identity;
    const entries = increments(leader.recovered.base, 9);
    const change = taken(entries.at(-1) as Entry, incarnation);
    const hardState = { term: term(1), vote: undefined, commit: index(10) };
    await leader.write({ seq: 1, hardState, append: [...entries, change] });
    await leader.apply([...entries, change], false);
    const manifest = await leader.takeSnapshot();
    const file = readFileSync(leader.holdSnapshot(manifest.meta) ?? "");
    await leader.close();
    const opened = await found.joined("c1", membersWith(incarnation));
    const store = await opened.openStore({ onFailure: () => undefined });
    const incoming = await store.receiveSnapshot(manifest);
    await incoming.write(file);
    expect(await incoming.finish()).toBe(true);
    // Killed before its installation was recorded: the next start records it.
    await store.close();
    const again = await (await member()).openStore({ onFailure: () => undefined });
    expect(again.recovered).toMatchObject({ base: manifest.meta, applied: 10, entries: [] });
    expect(await hits(again)).toBe(9n);
    await again.close();
  });

  it("refuses a data directory of another node or cluster or of an unfinished bootstrap, and cannot bootstrap from its half-joined directory", async () => {
    (await joining()).close();
    const start = {
      directory: data,
      clusterId: "c1",
      id: N4,
      members: [...MEMBERS, { ...MEMBERS[0], id: N4 }],
    };
    const asInitial = await refusal(openDirectory(start as Parameters<typeof openDirectory>[0]));
    expect(asInitial.code).toBe("joining");
    expect(asInitial.message).toBeMessage("still joining");
    const renamed = await refusal(joinDirectory({ directory: data, id: nodeId("n5") }));
    expect(renamed.message).toBeMessage("identity of another node", /^\S+/, "n4", "n5");
    const initial = join(directory.path, "n1");
    const unformed = { directory: initial, clusterId: "c1", id: nodeId("n1"), members: MEMBERS };
    (await openDirectory(unformed)).close();
    const forming = await refusal(joinDirectory({ directory: initial, id: nodeId("n1") }));
    expect(forming.message).toBeMessage("cluster not formed");
    const formed = join(directory.path, "n2");
    await form(formed, "n2");
    const other = await refusal(joinDirectory({ directory: formed, id: nodeId("n2"), clusterId: "c9" }));
    expect(other.message).toBeMessage("identity of another cluster", /^\S+/, "c1", "c9");
    // A member need not join, and one that is started with --join all the same just starts.
    const found = await joinDirectory({ directory: formed, id: nodeId("n2") });
    expect(found.kind).toBe("member");
    if (found.kind === "member") found.data.close();
  });

  it("throws and creates no log if the member list that it receives lacks its node ID, or has that ID with another data directory", async () => {
    const found = await joining();
    await expect(found.joined("c1", OTHERS)).rejects.toThrow(expect.toBeMessage("joined without self"));
    await expect(found.joined("c1", membersWith("e".repeat(32)))).rejects.toThrow(
      expect.toBeMessage("joined without self"),
    );
    expect(existsSync(join(data, "log"))).toBe(false);
    found.close();
  });

  it("keeps unknown fields from a later version in identity.json when it rewrites the file on becoming a member", async () => {
    const found = await joining();
    found.close();
    const path = join(data, "identity.json");
    writeFileSync(path, readFileSync(path, "utf8").replace("{", '{ "zone": "west",'));
    const again = await joining();
    (await again.joined("c1", membersWith(again.identity.incarnation))).close();
    expect(JSON.parse(readFileSync(path, "utf8"))).toMatchObject({ zone: "west", joined: true });
  });

  it("keeps its incarnation (data directory ID) after a power loss at any disk operation, and can finish joining", async () => {
    const seen = { none: 0, joining: 0, member: 0 };
    for (let seed = 0; seed < 300; seed++) {
      const prng = new Prng(seed);
      const disk = new MemoryDisk();
      const end = seed % 20;
      disk.before = (_, count) => {
        if (count >= end) throw new Error("power lost");
      };
      let drawn: string | undefined;
      let isMember = false;
      const steps = async (): Promise<void> => {
        const identity = await initJoining("/data", N4, disk);
        drawn = identity.incarnation;
        const members = membersWith(drawn);
        await becomeMember(disk, "/data", { joining: identity, clusterId: "c1", members });
        isMember = true;
      };
      await steps().catch((error: Error) => expect(String(error)).toMatch(/power lost/));
      const after = disk.crash({ kind: "power", prng });
      let found = await loadAnyIdentity("/data", {}, after);
      if (drawn !== undefined) expect(found?.incarnation).toBe(drawn);
      if (isMember) expect(found).toMatchObject({ formed: true, joined: true });
      seen[found === undefined ? "none" : "joining" in found ? "joining" : "member"] += 1;
      // Wherever it stopped, the next start can go on from there.
      found ??= await initJoining("/data", N4, after);
      if ("joining" in found) {
        const members = membersWith(found.incarnation);
        await becomeMember(after, "/data", { joining: found, clusterId: "c1", members });
      }
      const identity = await loadIdentity("/data", { clusterId: "c1", id: N4 }, after);
      if (identity === undefined) throw new Error("it is a member now");
      const log = await readLog(after, "/data", identity);
      expect(log.entries).toEqual([]);
      expect(log.shape.base.configuration).toEqual(NO_CONFIGURATION);
    }
    expect(Math.min(seen.none, seen.joining, seen.member)).toBeGreaterThan(15);
  });
});

describe("the member list given at startup", () => {
  it("may differ from the initial list once the cluster has formed, but must include this node", async () => {
    const path = join(directory.path, "n1");
    await form(path, "n1");
    const start = { directory: path, clusterId: "c1", id: nodeId("n1") };
    const [n1, n2] = MEMBERS;
    if (n1 === undefined || n2 === undefined) throw new Error("there are members");
    for (const members of [MEMBERS, [], [n1], [{ ...n1, peer: "10.0.0.1:1", api: "http://new" }, n2]]) {
      const found = await openDirectory({ ...start, members });
      expect(found.identity.members.map(({ peer }) => peer)).toEqual(MEMBERS.map(({ peer }) => peer));
      found.close();
    }
    const without = await refusal(openDirectory({ ...start, members: [n2] }));
    expect(without.code).toBe("otherMembers");
    expect(without.message).toBeMessage("not in list of members");
  });

  it("is refused if it differs from the list of the first start while the cluster's bootstrap is unfinished", async () => {
    const path = join(directory.path, "n1");
    const start = { directory: path, clusterId: "c1", id: nodeId("n1") };
    (await openDirectory({ ...start, members: MEMBERS })).close();
    const [n1, n2] = MEMBERS;
    if (n1 === undefined || n2 === undefined) throw new Error("there are members");
    const error = await refusal(openDirectory({ ...start, members: [n1, n2] }));
    expect(error.message).toBeMessage("list of members changed");
  });
});
