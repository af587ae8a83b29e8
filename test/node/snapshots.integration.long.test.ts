import { readdirSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { freePortRange } from "../../chaos/index.ts";
import { type NodeSettings, REAL_PARTS } from "../../src/node/index.ts";
import { Peers } from "../../src/node/peers.ts";
import type { Batch } from "../../src/state-machine/index.ts";
import { readBackup } from "../../src/store/index.ts";
import { until } from "../support/until.ts";
import { Brake } from "./brake.ts";
import { ask, InProcessCluster, type Machine, PATIENT_MS, probe } from "./machines.ts";

/** A snapshot every few entries, and hardly any log kept behind it. */
const SNAPSHOT_ENTRIES = 8;
const EAGER: Partial<NodeSettings> = { snapshotEntries: SNAPSHOT_ENTRIES };
const SHORT_LOG = { trailingEntriesMax: 2, retainedBytesMax: 0 };

/** A transfer that a test holds back does not time out. */
const PATIENT_PARTS: typeof REAL_PARTS = {
  ...REAL_PARTS,
  openTransport: (options) =>
    REAL_PARTS.openTransport({ ...options, settings: { snapshotIdleMsMax: PATIENT_MS } }),
};

let cluster: InProcessCluster;
let brakes = new Map<string, Brake>();
afterEach(async () => {
  await cluster.end();
  for (const brake of brakes.values()) await brake.close();
  brakes = new Map();
});

/** Puts a brake in front of every node. */
async function brakeAll(): Promise<void> {
  const ports = await freePortRange(3);
  for (const [at, { member }] of cluster.sites.entries()) {
    cluster.listensAt(member.id, ports + at);
    brakes.set(member.id, await Brake.open(Number(member.peer.split(":")[1]), ports + at));
  }
}

function brakeOf(machine: Machine): Brake {
  const brake = brakes.get(machine.id);
  if (brake === undefined) throw new Error(`${machine.id} has no brake`);
  return brake;
}

let batches = 0;
/** Adds so many entries, each with so many new counters of about 150 bytes. */
async function grow(entries: number, counters: number): Promise<void> {
  for (let made = 0; made < entries; made++) {
    const prefix = `${++batches}:${"x".repeat(100)}:`;
    const changes = Array.from(
      { length: counters },
      (_, at) => ({ kind: "add", key: prefix + at, by: 1n }) as const,
    );
    await cluster.write({ kind: "batch", changes } satisfies Batch);
  }
}

/** Waits until the leader's log begins after what the stopped node has, and no further snapshot is due. */
function compactedBeyond(index: number): Promise<boolean> {
  return until(async () => {
    const { first, last, snapshot } = (await cluster.leader()).service.status();
    return first > index + 1 && last - snapshot < SNAPSHOT_ENTRIES;
  }, "the log is compacted");
}

/** Bytes of a snapshot that have arrived at a node and are not complete. */
function partBytes(id: string): number {
  const folder = join(cluster.site(id).directory, "snapshots");
  const sizes = readdirSync(folder)
    .filter((name) => name.endsWith(".part"))
    .map((name) => statSync(join(folder, name)).size);
  return sizes.reduce((sum, size) => sum + size, 0);
}

function retainedSegments({ id }: Machine): number {
  return readdirSync(join(cluster.site(id).directory, "log")).filter((name) => name.endsWith(".wal.tmp"))
    .length;
}

async function expectEqualStates(): Promise<void> {
  const digests = await cluster.digests();
  expect(new Set(digests).size).toBe(1);
  expect(digests[0]).toBeGreaterThan(0);
  for (const { service, fatal } of cluster.machines) {
    expect(service.status().alarm).toBeUndefined();
    expect(fatal).toEqual([]);
  }
}

describe("a follower that lacks entries which its peers have evicted from memory", {
  timeout: PATIENT_MS,
}, () => {
  async function lagBehind(): Promise<Machine> {
    cluster = await InProcessCluster.formed({ raft: { cachedBytesMax: 2_000 } });
    const [lagging] = await cluster.followers();
    await cluster.crash(lagging.id);
    await grow(30, 5);
    return lagging;
  }

  it("gets the entries from the log on disk of a restarted leader, without a snapshot", async () => {
    const lagging = await lagBehind();
    const others = cluster.machines.map(({ id }) => id);
    for (const id of others) await cluster.crash(id);
    for (const id of others) await cluster.start(id);
    await grow(1, 1);
    const back = await cluster.start(lagging.id);
    await expectEqualStates();
    expect(back.traces("install")).toEqual([]);
  });

  it("gets a new snapshot if the leader's log is damaged", async () => {
    const lagging = await lagBehind();
    const running = cluster.machines;
    for (const { id } of running) {
      const folder = join(cluster.site(id).directory, "log");
      truncateSync(join(folder, readdirSync(folder)[0] ?? ""), 1_000);
    }
    const back = await cluster.start(lagging.id);
    await until(() => back.traces("install").length > 0, "it installs a snapshot");
    expect(new Set(await cluster.digests()).size).toBe(1);
    expect(JSON.stringify(running.map((machine) => machine.traces("alarm")))).toContain("is damaged");
  });
});

describe("a restarted node that did not read its old log segments at startup", {
  timeout: PATIENT_MS,
}, () => {
  const parts: typeof REAL_PARTS = {
    ...REAL_PARTS,
    openStore: (directory, onFailure, limits) =>
      REAL_PARTS.openStore(directory, onFailure, { ...limits, segmentBytes: 2_000 }),
  };

  async function restart(...ids: string[]): Promise<Machine[]> {
    for (const id of ids) await cluster.crash(id);
    const machines = await Promise.all(ids.map((id) => cluster.start(id, { parts })));
    await Promise.all(machines.map(({ started }) => started));
    return machines;
  }

  it("still sends the entries of those segments to a lagging follower, which needs no snapshot", async () => {
    cluster = await InProcessCluster.formed();
    await cluster.crash("n3");
    await restart("n1", "n2");
    await grow(30, 5);
    await restart("n1", "n2");
    await grow(1, 1);
    const back = await cluster.start("n3");
    await expectEqualStates();
    expect(back.traces("install")).toEqual([]);
  });

  it("raises an alarm if one of them is truncated, replaces it with a snapshot, and can still rebuild a deleted state database", async () => {
    cluster = await InProcessCluster.formed(undefined, 1);
    await restart("n1");
    await cluster.write({ kind: "add", key: "early", by: 7n });
    await grow(30, 5);
    const { directory } = cluster.site("n1");
    const oldest = join(directory, "log", readdirSync(join(directory, "log")).sort()[0] ?? "");
    truncateSync(oldest, 100);
    const [healing] = await restart("n1");
    await until(() => statSync(oldest, { throwIfNoEntry: false }) === undefined, "the segment is deleted");
    expect(healing?.traces("alarm")).toHaveLength(1);
    await cluster.crash("n1");
    rmSync(join(directory, "state.db"));
    await cluster.start("n1", { parts });
    expect(await (await cluster.leader()).value("early")).toBe(7n);
  });
});

describe("a lagging follower", { timeout: PATIENT_MS }, () => {
  it("catches up from a snapshot and the log, and still deduplicates earlier writes when it becomes the leader", async () => {
    cluster = await InProcessCluster.formed({ node: EAGER, raft: SHORT_LOG });
    const [lagging, other] = await cluster.followers();
    const at = lagging.service.status().last;
    await cluster.crash(lagging.id);
    const leader = await cluster.leader();
    const path = "/v1/counters/once/increment";
    const { session } = (await ask(`${leader.url}/v1/sessions`)).body;
    const keyed = { "Idempotency-Key": "order-17" };
    const numbered = { "Raftally-Session": `id=${session}, seq=1, first=1` };
    expect((await ask(leader.url + path, { headers: keyed })).body.value).toBe(1);
    expect((await ask(leader.url + path, { headers: numbered })).body.value).toBe(2);
    await grow(16, 5);
    await compactedBeyond(at);

    const back = await cluster.start(lagging.id);
    await until(() => back.traces("install").length > 0, "it installs a snapshot");
    await grow(3, 1);
    await expectEqualStates();
    expect(back.service.status().snapshot).toBeGreaterThan(at);
    expect(await back.value("once")).toBe(2n);

    // It remembers as well as it counts: only it can lead now, as the one with the longest log.
    await cluster.crash(other.id);
    await cluster.write({ kind: "add", key: "last", by: 1n });
    await cluster.digests();
    await cluster.crash(leader.id);
    await cluster.start(other.id);
    expect((await cluster.leader()).id).toBe(back.id);
    for (const [headers, value] of [
      [keyed, 1],
      [numbered, 2],
    ] as const) {
      const replay = await ask(back.url + path, { headers });
      expect([replay.body.value, replay.headers.get("idempotency-replayed")]).toEqual([value, "true"]);
    }
    expect(await back.value("once")).toBe(2n);
  });

  it("needs one snapshot only, although the leader compacts its log during the transfer", async () => {
    // A change of leader on a busy machine would end the transfer.
    const raft = { trailingEntriesMax: 2, electionTicks: 200 };
    cluster = await InProcessCluster.lay({ node: EAGER, raft });
    await brakeAll();
    for (const { member } of cluster.sites) await cluster.start(member.id, { parts: PATIENT_PARTS });
    // The next leader never hears from this node, and so retains no log for it before it returns.
    const lagging = await cluster.leader();
    const at = lagging.service.status().last;
    await cluster.crash(lagging.id);
    const leader = await cluster.leader();
    await grow(24, 250);
    await compactedBeyond(at);
    brakeOf(leader).holdAfter = 100_000;
    const back = await cluster.start(lagging.id, { parts: PATIENT_PARTS });
    await until(() => brakeOf(leader).holds, "the transfer has begun");
    const { last } = leader.service.status();

    // More than a segment of the log, in a state that stays small.
    const changes = Array.from(
      { length: 1_000 },
      (_, at) => ({ kind: "add", key: `${at}:`.padEnd(250, "y"), by: 1n }) as const,
    );
    for (let made = 0; made < 45; made++) await cluster.write({ kind: "batch", changes });
    await compactedBeyond(last + 35);
    await until(() => retainedSegments(leader) > 0, "the leader retains a segment");

    brakeOf(leader).release();
    await expectEqualStates();
    expect(back.traces("install")).toHaveLength(1);
    await until(() => retainedSegments(leader) === 0, "the leader deletes what it retained");
  });

  it("fails /readyz while it lacks committed entries, even if it has applied its whole log", async () => {
    cluster = await InProcessCluster.formed({ node: { readMs: 500 } });
    const [{ id }] = await cluster.followers();
    let dropsAppends = false;
    const openTransport: typeof REAL_PARTS.openTransport = ({ handlers, ...options }) => {
      const onPacket: typeof handlers.onPacket = (from, packet) => {
        const isAppend = packet.kind === "raft" && packet.message.kind === "append";
        if (!isAppend || !dropsAppends) handlers.onPacket(from, packet);
      };
      return REAL_PARTS.openTransport({ ...options, handlers: { ...handlers, onPacket } });
    };
    await cluster.crash(id);
    const { url } = await cluster.start(id, { parts: { ...REAL_PARTS, openTransport } });
    await until(async () => (await probe(url, "readyz")).status === 200, "it is ready");
    dropsAppends = true;
    await grow(3, 1);
    const stale = await until(
      async () => /^\[-\]applied failed: \d.*/m.exec((await probe(url, "readyz")).text)?.[0],
      "it is not ready",
    );
    expect(stale).toBeMessage("state is stale", /\d+/, /\d+/);
    dropsAppends = false;
    await until(async () => (await probe(url, "readyz")).status === 200, "it is ready again");
  });

  it("resumes an interrupted snapshot transfer, even after its own crash and while newer snapshots appear", async () => {
    cluster = await InProcessCluster.lay({ node: EAGER, raft: SHORT_LOG });
    await brakeAll();
    await cluster.startAll();
    const [lagging] = await cluster.followers();
    const at = lagging.service.status().last;
    await cluster.crash(lagging.id);
    await grow(24, 250);
    await compactedBeyond(at);

    const leader = await cluster.leader();
    const brake = brakeOf(leader);
    // What ends within a piece of 16 KiB that was encrypted at once is lost.
    brake.holdAfter = 80_000;
    const first = await cluster.start(lagging.id);
    await until(() => brake.holds && partBytes(lagging.id) > 50_000, "a part of the snapshot has arrived");
    expect(brake.offsets[0]).toBe(0);
    // On a busy machine an attempt may have ended before it brought anything.
    const cut = brake.offsets.length;
    brake.cut();
    await first.noticed("snapshotFetchFailed", /ended early/);
    await until(() => brake.offsets.length > cut && brake.holds, "it goes on");
    expect(brake.offsets[cut]).toBeGreaterThan(50_000);

    await until(() => partBytes(lagging.id) > (brake.offsets[cut] ?? 0), "more has arrived");
    const arrived = partBytes(lagging.id);
    await cluster.crash(lagging.id);
    brake.cut();
    const attempts = brake.offsets.length;
    const back = await cluster.start(lagging.id);
    await until(() => brake.offsets.length > attempts && brake.holds, "it goes on after its crash");
    expect(brake.offsets[attempts]).toBeGreaterThanOrEqual(arrived);

    // The snapshot on its way is kept for it, though the leader has newer ones.
    const offered = leader.service.status().snapshot;
    await grow(16, 1);
    await until(
      () => leader.service.status().snapshot > offered + SNAPSHOT_ENTRIES,
      "there are newer snapshots",
    );
    expect(back.traces("install")).toEqual([]);
    brake.release();
    await until(() => back.traces("install").length > 0, "it installs a snapshot");
    await expectEqualStates();
  });

  it("switches to the new leader's snapshot at once if the old leader dies during a transfer", async () => {
    cluster = await InProcessCluster.lay({ node: EAGER, raft: SHORT_LOG });
    await brakeAll();
    await cluster.startAll();
    const [lagging] = await cluster.followers();
    const at = lagging.service.status().last;
    await cluster.crash(lagging.id);
    await grow(24, 250);
    await compactedBeyond(at);

    const old = await cluster.leader();
    brakeOf(old).holdAfter = 60_000;
    const back = await cluster.start(lagging.id);
    await until(() => brakeOf(old).holds, "a part of the snapshot has arrived");
    await cluster.crash(old.id);
    await until(() => back.traces("install").length > 0, "it installs the other's snapshot");
    // It did so at once, and not only when it had waited in vain for the old one's next byte.
    expect(back.notices.filter(({ event }) => event === "snapshotFetchFailed")).toEqual([]);
    await cluster.start(old.id);
    await expectEqualStates();
  });
});

/** Parts whose store reports the result of `method` only after `finish` has been called. */
function delaying(method: "restore" | "takeSnapshot") {
  let finish = (): void => undefined;
  const promise = new Promise<void>((resolve) => {
    finish = resolve;
  });
  const onResult = vi.fn(() => promise);
  const parts: typeof REAL_PARTS = {
    ...REAL_PARTS,
    openStore: async (...args) => {
      const store = await REAL_PARTS.openStore(...args);
      const [call, apply] = [store[method].bind(store), store.apply.bind(store)];
      // Entries are applied only after a restore.
      if (method === "restore") store.apply = (...entries) => promise.then(() => apply(...entries));
      return Object.assign(store, { [method]: (meta: never) => call(meta).finally(onResult) });
    },
  };
  return { parts, onResult, finish };
}

describe("a node that joins a single node as a voter", { timeout: PATIENT_MS }, () => {
  it("stays a learner until it has restored its snapshot", async () => {
    cluster = await InProcessCluster.plan({
      initial: 1,
      spare: 1,
      settings: { node: EAGER, raft: SHORT_LOG },
    });
    await cluster.startAll();
    await grow(20, 1);
    await compactedBeyond(5);
    const { parts, onResult, finish } = delaying("restore");
    const joiner = await cluster.join("n2", "voter", { parts });
    await until(() => onResult.mock.calls.length > 0, "the restore has begun");
    const announce = vi.spyOn(Peers.prototype, "announce");
    onTestFinished(() => announce.mockRestore());
    await until(
      () => announce.mock.calls.length >= 6,
      "both nodes have had three turns to announce themselves",
    );
    expect(cluster.machine("n1").service.status().configuration).toMatchObject({
      voters: ["n1"],
      learners: ["n2"],
    });
    expect((await probe(joiner.url, "readyz")).status).toBe(503);
    finish();
    await cluster.voters("n1", "n2");
    await expectEqualStates();
  });
});

describe("backups that are requested during a snapshot", { timeout: PATIENT_MS }, () => {
  it("share the next snapshot, which has all earlier writes and outlasts the other downloads", async () => {
    cluster = await InProcessCluster.lay(undefined, 1);
    const { parts, onResult, finish } = delaying("takeSnapshot");
    const { url, service } = await cluster.start("n1", { parts });
    const requests = vi.spyOn(service, "backup");
    const abandon = new AbortController();
    const abandoned: Promise<unknown>[] = [];
    for (let count = 1; count <= 6; count++) {
      await grow(1, 1);
      abandoned.push(fetch(`${url}/v1/backup`, { signal: abandon.signal }).catch(() => undefined));
      await until(
        () => requests.mock.calls.length === count && onResult.mock.calls.length === 1,
        "the request waits",
      );
    }
    await grow(1, 1);
    const [downloaded, held] = [fetch(`${url}/v1/backup`), service.backup()];
    await until(() => requests.mock.calls.length === 8, "all requests wait");
    abandon.abort();
    await Promise.all(abandoned);
    finish();
    const file = join(cluster.directory, "shared.backup");
    writeFileSync(file, Buffer.from(await (await downloaded).arrayBuffer()));
    expect(await readBackup(file)).toMatchObject({ counters: 7 });
    expect(onResult).toHaveBeenCalledTimes(2);

    await grow(1, 1);
    expect(await service.backup()).toMatchObject({ manifest: { meta: { index: service.status().applied } } });
    const backup = await held;
    if (backup.kind !== "backup") throw new Error(backup.detail);
    expect(statSync(backup.path).size).toBe(backup.manifest.bytes);
    backup.release();
    await until(() => !statSync(backup.path, { throwIfNoEntry: false }), "the replaced snapshot is deleted");
  });
});
