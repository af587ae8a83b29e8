/** Real bugs of other implementations around snapshots, and around how proposals end; bugs.ts lists them all. */

import { describe, expect, it } from "vitest";
import { entryId, message } from "./builders.ts";
import type { SnapshotFile } from "./disk.ts";
import { RaftCluster, SETTINGS } from "./kit.ts";

const THREE = { voters: ["a", "b", "c"] };

/** a leads and has compacted `count` commands; c has been away since the beginning. */
function compacted(
  count: number,
  nodes: ConstructorParameters<typeof RaftCluster>[0]["nodes"] = {},
): RaftCluster {
  const cluster = new RaftCluster({ ...THREE, nodes });
  cluster.elect("a", ["c"]);
  for (let at = 0; at < count; at++) cluster.propose("a", `x${at}`);
  cluster.settle(["c"]);
  cluster.snapshot("a");
  cluster.settle(["c"]);
  return cluster;
}

function file(cluster: RaftCluster, at: number): SnapshotFile {
  const found = cluster.node("a").disk.files.get(at);
  if (found === undefined) throw new Error("the snapshot is there");
  return found;
}

describe("snapshots", () => {
  it("T45: a follower whose longer log conflicts with the leader's snapshot discards that log, and is sent the snapshot only once", () => {
    const long = Array.from({ length: 20 }, () => 1);
    const cluster = compacted(2, { a: { log: [2] }, c: { log: long } });
    let sent = 0;
    cluster.observer = (_, ready) => {
      sent += ready.sendSnapshot.length;
    };
    for (let round = 0; round < 5; round++) cluster.heartbeat("a");
    expect(sent).toBe(1);
    expect(cluster.status("c")).toMatchObject({ first: 5, last: 4, applied: 4 });
    cluster.checks.converged();
  });

  it("T46: a second snapshot that arrives while the first is being written is installed after it", () => {
    const cluster = compacted(2);
    cluster.propose("a", "more");
    cluster.settle(["c"]);
    cluster.snapshot("a");
    cluster.receiveSnapshot("c", file(cluster, 3));
    cluster.receiveSnapshot("c", file(cluster, 4));
    cluster.receiveSnapshot("c", file(cluster, 3));
    expect(cluster.node("c").writes.map(({ install }) => install?.index)).toEqual([3, 4]);
    cluster.persist("c", 1);
    cluster.crash("c");
    cluster.start("c");
    expect(cluster.status("c")).toMatchObject({ first: 4, last: 3, applied: 3 });
    cluster.receiveSnapshot("c", file(cluster, 4));
    cluster.persist("c");
    cluster.apply("c");
    expect(cluster.status("c")).toMatchObject({ first: 5, applied: 4 });
  });

  it("T47: a node does not campaign until it has finished installing a snapshot", () => {
    const cluster = compacted(2, { c: { term: 5 } });
    const before = cluster.status("c").term;
    cluster.tick("c", SETTINGS.electionTicks - 1);
    cluster.receiveSnapshot("c", file(cluster, 3));
    cluster.receive(message("timeoutNow", { from: "a", to: "c", term: before }, {}));
    for (let tick = 0; tick < 4 * SETTINGS.electionTicks; tick++) {
      cluster.tick("c");
      expect(cluster.status("c"), `tick ${tick}`).toMatchObject({ role: "follower", term: before });
    }
    cluster.persist("c");
    cluster.apply("c");
    cluster.campaign("c");
  });

  it("T47: a snapshot transfer that reports no progress times out and is restarted", () => {
    const cluster = compacted(2);
    cluster.tick("a", SETTINGS.heartbeatTicks);
    const begun = (): boolean => cluster.transfers.length > 0;
    const talk = (): void => {
      for (let round = 0; round < 30 && !begun(); round++) {
        cluster.tick("a");
        for (const id of THREE.voters) cluster.persist(id);
        cluster.deliverAll();
      }
    };
    talk();
    expect(begun()).toBe(true);
    cluster.transfers = [];
    const seen = cluster.node("a").trace.length;
    for (let tick = 0; tick < SETTINGS.snapshotTicks; tick++) {
      expect(begun(), `tick ${tick}`).toBe(false);
      cluster.tick("a");
      for (const id of THREE.voters) cluster.persist(id);
      cluster.deliverAll();
    }
    talk();
    expect(begun()).toBe(true);
    const states = cluster.node("a").trace.slice(seen);
    expect(states).toEqual([
      { kind: "progress", peer: "c", state: "probe" },
      { kind: "progress", peer: "c", state: "snapshot" },
    ]);
    cluster.settle();
    cluster.checks.converged();
  });

  it("T49: a follower throws on a snapshot whose hash of the log history differs from its own at the same index and term", () => {
    const cluster = new RaftCluster({ ...THREE, nodes: { b: { log: [1, 1, 1] } } });
    const meta = { ...cluster.metaAt("b", 2), chain: 4_711 };
    const foreign = { meta, machine: { applied: meta.index, history: ["other", "other"] } };
    expect(() => cluster.receiveSnapshot("b", foreign)).toThrow(expect.toBeMessage("foreign snapshot"));
  });

  it("T50: a follower acknowledges a snapshot to the current leader, even if an earlier leader sent it", () => {
    const cluster = compacted(2);
    cluster.tick("a", SETTINGS.heartbeatTicks);
    for (let round = 0; round < 4 && cluster.transfers.length === 0; round++) {
      cluster.deliverAll();
      cluster.persist("c");
    }
    const sent = file(cluster, 3);
    cluster.drop();
    cluster.transfers = [];
    cluster.elect("b");
    expect(cluster.status("c").leader).toBe("b");
    cluster.wire = [];
    cluster.node("c").disk.files.clear();
    cluster.receiveSnapshot("c", sent);
    cluster.persist("c");
    expect(cluster.packets({ from: "c", kind: "appendResponse" })).toMatchObject([
      { message: { to: "b", ok: true } },
    ]);
  });

  it("T50: the leader stops waiting for its snapshot transfer if the peer got the snapshot elsewhere", () => {
    const cluster = compacted(2);
    cluster.tick("a", SETTINGS.heartbeatTicks);
    for (let round = 0; round < 6 && cluster.transfers.length === 0; round++) {
      cluster.deliverAll();
      cluster.persist("c");
    }
    expect(cluster.status("a").progress.get(cluster.node("c").id)).toMatchObject({
      state: "snapshot",
      pending: 3,
    });
    // c got it from elsewhere.
    cluster.receiveSnapshot("c", file(cluster, 3));
    cluster.persist("c");
    cluster.deliverAll({ from: "c" });
    expect(cluster.status("a").progress.get(cluster.node("c").id)).toMatchObject({
      state: "replicate",
      match: 3,
    });
  });
});

describe("the outcome of a proposal", () => {
  it("T55: across a leader change, each proposal gets exactly one outcome: committed, or rejected if it was overwritten or sent to a follower", () => {
    const cluster = new RaftCluster(THREE);
    cluster.elect("a");
    cluster.heartbeat("a");
    const kept = cluster.propose("a", "kept");
    cluster.settle();
    const open = ["lost", "lost too", "lost as well"].map((text) => cluster.propose("a", text));
    const refused = cluster.propose("b", "refused");
    cluster.persist("a");
    cluster.drop();
    expect(cluster.node("b").outcomes).toEqual([{ id: refused, kind: "rejected", reason: "notLeader" }]);
    cluster.elect("b", ["a"]);
    // a steps down and its entries are replaced; they end as soon as anything of the later term is committed.
    for (let round = 0; round < 3; round++) cluster.heartbeat("b");
    expect(cluster.status("a")).toMatchObject({ role: "follower", last: 3, committed: 3 });
    expect(cluster.node("a").outcomes).toEqual([
      { id: kept, kind: "committed", at: entryId(2, 1) },
      ...open.map((id) => ({ id, kind: "rejected", reason: "superseded" })),
    ]);
    cluster.propose("b", "next");
    cluster.settle();
    expect(cluster.node("a").outcomes).toHaveLength(4);
  });

  it("T55: a deposed leader reports its proposal as committed when the next leader commits it", () => {
    const cluster = new RaftCluster(THREE);
    cluster.elect("a");
    cluster.heartbeat("a");
    const id = cluster.propose("a", "x");
    cluster.deliverAll({ to: "b" });
    cluster.persist("b");
    cluster.drop();
    cluster.elect("b", ["a"]);
    for (let round = 0; round < 3; round++) cluster.heartbeat("b");
    expect(cluster.node("a").outcomes).toEqual([{ id, kind: "committed", at: entryId(2, 1) }]);
  });

  it("T55: a deposed leader reports its pending proposal as unknown when it installs a snapshot that includes the proposal's index", () => {
    const cluster = new RaftCluster(THREE);
    cluster.elect("c");
    cluster.heartbeat("c");
    const id = cluster.propose("c", "x");
    cluster.drop();
    cluster.persist("c");
    cluster.elect("a", ["c"]);
    for (const text of ["y", "z"]) cluster.propose("a", text);
    cluster.settle(["c"]);
    cluster.snapshot("a");
    cluster.tick("c", 2 * SETTINGS.electionTicks);
    expect(cluster.status("c").role).toBe("follower");
    cluster.receiveSnapshot("c", file(cluster, 4));
    expect(cluster.node("c").outcomes).toEqual([{ id, kind: "unknown" }]);
  });
});
