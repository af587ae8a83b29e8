/** Compaction behind a snapshot (P11), its transfer and its installation. */

import { describe, expect, it } from "vitest";
import { nodeId } from "../../src/raft/index.ts";
import { entryId, message } from "./builders.ts";
import { RaftCluster, SETTINGS } from "./kit.ts";

const THREE = { voters: ["a", "b", "c"] };

/** One tick of the leader, and everything that is said because of it, but for transfers of snapshots. */
function talk(cluster: RaftCluster): void {
  cluster.tick("a");
  for (const id of THREE.voters) cluster.persist(id);
  cluster.deliverAll();
}

function stateOf(cluster: RaftCluster, id: string): string | undefined {
  return cluster.status("a").progress.get(nodeId(id))?.state;
}

/** a leads, c is being sent the first snapshot of a; then more is written and a second snapshot taken. */
function secondSnapshot(retainedBytesMax: number): RaftCluster {
  const cluster = new RaftCluster({
    ...THREE,
    settings: { ...SETTINGS, trailingEntriesMax: 0, trailingBytesMax: 0, retainedBytesMax },
  });
  cluster.elect("a", ["c"]);
  for (let at = 0; at < 4; at++) cluster.propose("a", `x${at}`);
  cluster.settle(["c"]);
  cluster.snapshot("a");
  // c answers, is found to lack what is gone, and is offered the snapshot at 5, which does not arrive yet.
  for (let round = 0; round < 30 && stateOf(cluster, "c") !== "snapshot"; round++) talk(cluster);
  expect(cluster.status("a").progress.get(nodeId("c"))).toMatchObject({ state: "snapshot", pending: 5 });
  for (let at = 0; at < 4; at++) cluster.propose("a", `y${at}`);
  cluster.settle(["c"]);
  cluster.snapshot("a");
  cluster.settle(["c"]);
  return cluster;
}

/** The number of snapshots that a has begun to send. */
function snapshotsSent(cluster: RaftCluster): number {
  return cluster.node("a").trace.filter((one) => one.kind === "progress" && one.state === "snapshot").length;
}

/** Heartbeats and everything that follows from them, until c has had time to catch up. */
function converge(cluster: RaftCluster): void {
  cluster.settle();
  for (let round = 0; round < 3; round++) cluster.heartbeat("a");
  expect(cluster.node("c").disk.machine).toEqual(cluster.node("a").disk.machine);
}

/** c has received the snapshot at 5, and a has asked its disk for the entries after it. */
function loading(): RaftCluster {
  const cluster = secondSnapshot(1_000_000);
  cluster.transfer(true);
  cluster.until(() => cluster.loads.length > 0);
  return cluster;
}

describe("a leader that compacts its log while a peer lags (P14)", () => {
  it("retains the entries after the snapshot that it is transferring, so that the peer needs only one snapshot", () => {
    const cluster = secondSnapshot(1_000_000);
    expect(cluster.status("a")).toMatchObject({ first: 10, last: 9, snapshot: 9 });
    expect(cluster.raft("a").retention).toEqual({ from: 6, bytesMax: 1_000_000 });
    converge(cluster);
    expect(snapshotsSent(cluster)).toBe(1);
    expect(cluster.raft("a").retention).toBeUndefined();
  });

  it("retains no entries if the retention limit is 0, so that a lagging peer needs a second snapshot", () => {
    const cluster = secondSnapshot(0);
    expect(cluster.raft("a").retention).toBeUndefined();
    converge(cluster);
    expect(snapshotsSent(cluster)).toBe(2);
  });

  it("retains the entries that a live peer has not acknowledged, so that the peer needs no snapshot", () => {
    const cluster = new RaftCluster({ ...THREE, settings: { retainedBytesMax: 1_000_000 } });
    cluster.elect("a");
    for (let at = 0; at < 4; at++) cluster.propose("a", `x${at}`);
    cluster.settle(["c"]);
    cluster.snapshot("a");
    expect(cluster.status("a")).toMatchObject({ first: 6, last: 5, snapshot: 5 });
    converge(cluster);
    expect(snapshotsSent(cluster)).toBe(0);
  });

  it("reads the entries retained for a lagging peer from disk one batch at a time, and stops retaining each batch once read", () => {
    const cluster = loading();
    for (let tick = 0; tick < 4; tick++) talk(cluster);
    expect(cluster.loads).toMatchObject([{ to: "c", from: 6, through: 9 }]);
    cluster.load(1);
    expect(cluster.loads).toMatchObject([{ from: 7 }]);
    expect(cluster.raft("a").retention?.from).toBe(7);
  });

  it("resends retained entries that were lost on a broken link, so that the lagging peer needs no second snapshot", () => {
    const cluster = loading();
    cluster.load(2);
    cluster.drop({ to: "c" });
    cluster.step("a", { kind: "unreachable", peer: nodeId("c") });
    converge(cluster);
    expect(snapshotsSent(cluster)).toBe(1);
  });

  it("sends a second snapshot if the entries that follow the first one are no longer on disk", () => {
    const cluster = loading();
    cluster.load(0);
    converge(cluster);
    expect(snapshotsSent(cluster)).toBe(2);
  });

  it("ignores a batch of retained entries that the disk returns twice, and the lagging peer still catches up", () => {
    const cluster = loading();
    cluster.loads.push(...cluster.loads);
    cluster.load(1);
    cluster.load(1);
    converge(cluster);
    expect(snapshotsSent(cluster)).toBe(1);
  });

  it("stops retaining entries for a peer that stays silent", () => {
    const cluster = secondSnapshot(1_000_000);
    const ticks = SETTINGS.electionTicks + SETTINGS.snapshotTicks;
    for (let tick = 0; tick < ticks; tick += SETTINGS.heartbeatTicks) cluster.heartbeat("a", ["c"]);
    expect(cluster.status("a").role).toBe("leader");
    expect(cluster.raft("a").retention).toBeUndefined();
  });
});

describe("a transfer of a snapshot", () => {
  it("times out only when it makes no progress, however long it takes in total (T47)", () => {
    const cluster = secondSnapshot(1_000_000);
    const half = Math.ceil(SETTINGS.snapshotTicks / 2);
    for (let round = 0; round < 6; round++) {
      for (let tick = 0; tick < half; tick++) talk(cluster);
      expect(stateOf(cluster, "c")).toBe("snapshot");
      cluster.step("a", { kind: "snapshotProgress", to: nodeId("c") });
    }
    const seen = cluster.node("a").trace.length;
    for (let tick = 0; tick < SETTINGS.snapshotTicks; tick++) talk(cluster);
    expect(cluster.node("a").trace.slice(seen)).toContainEqual({
      kind: "progress",
      peer: "c",
      state: "probe",
    });
  });
});

/** Leader a with everything compacted; c has been cut off since the beginning. */
function behind(): RaftCluster {
  const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
  cluster.elect("a", ["c"]);
  for (const text of ["one", "two", "three"]) cluster.propose("a", text);
  cluster.settle(["c"]);
  cluster.snapshot("a");
  cluster.settle(["c"]);
  return cluster;
}

describe("the install of a snapshot", () => {
  it("advances the applied index only after the state machine is restored", () => {
    const cluster = behind();
    // Two rounds: the first answer shows that c lives, the second that it lacks what is compacted away.
    for (let round = 0; round < 4 && cluster.transfers.length === 0; round++) {
      cluster.tick("a", 2);
      cluster.deliverAll();
      cluster.persist("c");
      cluster.deliverAll();
    }
    cluster.transfer(true, "c");
    expect(cluster.status("c")).toMatchObject({ first: 5, applied: 0, committed: 4 });
    cluster.persist("c");
    expect(cluster.node("c").work).toEqual([{ kind: "restore", meta: cluster.node("a").disk.base }]);
    cluster.apply("c");
    expect(cluster.status("c").applied).toBe(4);
    cluster.settle();
    cluster.checks.converged();
  });

  it("is completed at the next start if the node crashes before restoring its state machine", () => {
    const cluster = behind();
    const file = cluster.node("a").disk.files.get(4);
    cluster.receiveSnapshot(
      "c",
      file ?? cluster.node("a").disk.takeSnapshot((at) => cluster.metaAt("a", at)),
    );
    cluster.persist("c");
    cluster.restart("c");
    expect(cluster.status("c")).toMatchObject({ first: 5, applied: 4 });
    cluster.heartbeat("a");
    cluster.checks.converged();
  });
});

/** a leads with a log that begins after 4; c has been away and waits for the snapshot. */
function sending(): RaftCluster {
  const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
  cluster.elect("a", ["c"]);
  for (const text of ["x", "y", "z"]) cluster.propose("a", text);
  cluster.settle(["c"]);
  cluster.snapshot("a");
  cluster.settle(["c"]);
  cluster.tick("a", SETTINGS.heartbeatTicks);
  for (let round = 0; round < 4 && cluster.transfers.length === 0; round++) {
    cluster.deliverAll({ to: "c" });
    cluster.persist("c");
    cluster.deliverAll({ from: "c" });
  }
  expect(cluster.status("a").progress.get(cluster.node("c").id)?.state).toBe("snapshot");
  cluster.wire = [];
  return cluster;
}

describe("a peer that waits for a snapshot", () => {
  it("stays in the snapshot state after a stale acknowledgement, and is not sent a second snapshot", () => {
    const cluster = sending();
    const { id } = cluster.node("c");
    for (const match of [1, 3]) {
      const body = { ok: true, match: entryId(match, 1).index } as const;
      cluster.checks.trustMessages();
      cluster.receive(message("appendResponse", { from: "c", to: "a", term: 1 }, body));
      expect(cluster.status("a").progress.get(id)?.state, `match ${match}`).toBe("snapshot");
    }
    expect(cluster.transfers).toHaveLength(1);
    const body = { ok: true, match: entryId(4, 1).index } as const;
    cluster.receive(message("appendResponse", { from: "c", to: "a", term: 1 }, body));
    expect(cluster.status("a").progress.get(id)).toMatchObject({ state: "replicate", match: 4 });
  });

  it("acknowledges a snapshot even if it already has all of the snapshot's entries", () => {
    const cluster = sending();
    const file = cluster.node("a").disk.files.get(4);
    if (file === undefined) throw new Error("the snapshot is there");
    cluster.receiveSnapshot("c", file);
    cluster.persist("c");
    cluster.apply("c");
    cluster.wire = [];
    cluster.receiveSnapshot("c", file);
    cluster.receiveSnapshot("b", file);
    for (const from of ["b", "c"]) {
      const [answer] = cluster.packets({ from, to: "a" });
      expect(answer?.message, from).toMatchObject({ kind: "appendResponse", ok: true, match: 4 });
    }
  });

  it("keeps its log, advances its commit index and acknowledges the snapshot if it already has the entries but not as committed", () => {
    const cluster = sending();
    const file = cluster.node("a").disk.files.get(4);
    if (file === undefined) throw new Error("the snapshot is there");
    const late = new RaftCluster({ voters: ["a", "b", "c"] });
    late.elect("a");
    for (const text of ["x", "y", "z"]) late.propose("a", text);
    // b holds all of it and has not heard that it is committed.
    late.deliverAll({ to: "b" });
    late.persist("b");
    late.wire = [];
    expect(late.status("b")).toMatchObject({ last: 4, committed: 1 });
    late.checks.trustMessages();
    late.receiveSnapshot("b", file);
    expect(late.status("b")).toMatchObject({ last: 4, committed: 4, first: 1 });
    expect(late.packets({ from: "b", to: "a" })).toMatchObject([{ message: { ok: true, match: 4 } }]);
  });
});
