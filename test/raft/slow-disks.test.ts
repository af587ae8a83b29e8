/** Elections and leaders on disks whose syncs take longer than an election timeout. */

import { describe, expect, it } from "vitest";
import { RaftCluster, SETTINGS } from "./kit.ts";

const LONG = 5 * SETTINGS.electionTicks;

/** a led and is dead; b and c have noticed. */
function bereaved(voters: readonly string[] = ["a", "b", "c"]): RaftCluster {
  const cluster = new RaftCluster({ voters });
  cluster.elect("a");
  cluster.heartbeat("a");
  cluster.crash("a");
  cluster.loseLeader(...voters.slice(1));
  return cluster;
}

function kinds(cluster: RaftCluster, from: string): readonly string[] {
  return cluster.packets({ from }).map(({ message }) => message.kind);
}

describe("if two followers start a pre-vote at the same time", () => {
  it("and their logs are equal, the node with the lower ID wins without a split vote", () => {
    for (const first of ["b", "c"]) {
      const cluster = bereaved();
      cluster.campaign("b");
      cluster.campaign("c");
      cluster.deliverAll({ from: first, kind: "requestPreVote" });
      cluster.deliverAll({ kind: "requestPreVote" });
      cluster.settle();
      expect(cluster.status("b"), `${first} is heard first`).toMatchObject({ role: "leader", term: 2 });
      expect(cluster.status("c").term).toBe(2);
    }
  });

  it("the node with the longer log wins without a split vote", () => {
    const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
    cluster.elect("a");
    cluster.propose("a", "x");
    cluster.deliverAll({ to: "c" });
    cluster.persist("c");
    cluster.wire = [];
    cluster.crash("a");
    cluster.loseLeader("b", "c");
    cluster.campaign("b");
    cluster.campaign("c");
    cluster.settle();
    expect(cluster.status("c")).toMatchObject({ role: "leader", term: 2 });
  });

  it("the node that yielded to its rival ignores the pre-votes granted to it, and can win a later round if the rival crashes", () => {
    const cluster = bereaved(["a", "b", "c", "d", "e"]);
    cluster.campaign("b");
    cluster.campaign("c");
    cluster.deliverAll({ from: "b", to: "c" });
    cluster.crash("b");
    cluster.drop({ from: "b" });
    cluster.deliverAll({ from: "c" });
    expect(cluster.packets({ to: "c", kind: "preVoteResponse" })).toHaveLength(2);
    cluster.deliverAll({ to: "c" });
    expect(cluster.status("c").role).toBe("preCandidate");
    cluster.campaign("c");
    cluster.settle();
    expect(cluster.leader).toBe("c");
  });

  it("the node with the lower ID still wins if its rival ignored its first request because the rival still knew a leader", () => {
    const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
    cluster.elect("a");
    cluster.heartbeat("a");
    cluster.crash("a");
    cluster.loseLeader("b");
    cluster.campaign("b");
    cluster.deliverAll({ to: "c" });
    expect(kinds(cluster, "c")).toEqual([]);
    cluster.loseLeader("c");
    cluster.campaign("c");
    cluster.settle();
    expect(cluster.status("b")).toMatchObject({ role: "leader", term: 2 });
  });
});

describe("while a slow disk is still writing a vote", () => {
  it("neither the candidate nor the voter gives up the election", () => {
    const cluster = bereaved();
    cluster.campaign("b");
    cluster.deliverAll({ kind: "requestPreVote" });
    cluster.deliverAll({ kind: "preVoteResponse" });
    cluster.tick("b", LONG);
    expect(cluster.status("b")).toMatchObject({ role: "candidate", term: 2 });
    cluster.persist("b");
    cluster.deliverAll({ from: "b" });
    for (const id of ["b", "c"]) cluster.tick(id, LONG);
    expect(cluster.status("c")).toMatchObject({ role: "follower", term: 2, vote: "b" });
    // It asks for the vote again, and for none of a later term.
    expect(new Set(kinds(cluster, "b"))).toEqual(new Set(["requestVote"]));
    cluster.persist("c");
    cluster.deliverAll({ to: "b", kind: "voteResponse" });
    expect(cluster.status("b")).toMatchObject({ role: "leader", term: 2 });
  });

  it("a candidate that one voter has rejected keeps waiting past its timeout for the voters that can still elect it", () => {
    const cluster = bereaved(["a", "b", "c", "d", "e"]);
    cluster.stand("b", "c");
    cluster.deliverAll({ from: "b", kind: "requestVote" });
    cluster.deliverAll({ to: "b", kind: "voteResponse" });
    cluster.tick("b", 2 * SETTINGS.electionTicks);
    expect(cluster.status("b")).toMatchObject({ role: "candidate", term: 2 });
    for (const id of ["d", "e"]) cluster.persist(id);
    cluster.deliverAll({ to: "b", kind: "voteResponse" });
    expect(cluster.status("b")).toMatchObject({ role: "leader", term: 2 });
  });

  it("two candidates that have refused each other start a new pre-vote within six election timeouts if the third node is dead", () => {
    const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
    cluster.stand("a", "b");
    cluster.crash("c");
    cluster.deliverAll({ kind: "requestVote" });
    cluster.deliverAll({ kind: "voteResponse" });
    cluster.tick("a", 6 * SETTINGS.electionTicks);
    expect(kinds(cluster, "a")).toContain("requestPreVote");
  });

  it("a node that has granted a pre-vote ignores another node's request, and answers it again four election timeouts later", () => {
    const cluster = bereaved(["a", "b", "c", "d", "e"]);
    cluster.campaign("c");
    cluster.deliverAll({ to: "e" });
    expect(kinds(cluster, "e")).toEqual(["preVoteResponse"]);
    cluster.crash("c");
    cluster.wire = [];
    cluster.campaign("d");
    cluster.deliverAll({ to: "e" });
    expect(kinds(cluster, "e")).toEqual([]);
    cluster.tick("e", 4 * SETTINGS.electionTicks);
    cluster.wire = [];
    cluster.campaign("d");
    cluster.deliverAll({ to: "e" });
    expect(kinds(cluster, "e")).toEqual(["preVoteResponse"]);
  });

  it("the voter ignores a third node's pre-vote request for the next term, and responds once its vote is durable", () => {
    const cluster = bereaved(["a", "b", "c", "d"]);
    cluster.stand("b");
    cluster.deliverAll({ from: "b" });
    cluster.persist("d");
    cluster.wire = [];
    cluster.campaign("d");
    cluster.deliverAll({ from: "d", to: "c" });
    expect(kinds(cluster, "c")).toEqual([]);
    cluster.persist("c");
    cluster.wire = [];
    cluster.campaign("d");
    cluster.deliverAll({ from: "d", to: "c" });
    expect(kinds(cluster, "c")).toEqual(["preVoteResponse"]);
  });
});

describe("a leader", () => {
  it("sends a proposal that arrives together with its winning vote in the same append as its no-op entry", () => {
    const cluster = bereaved();
    cluster.stand("b");
    cluster.deliverAll({ from: "b" });
    cluster.persist("c");
    const [vote] = cluster.packets({ to: "b", kind: "voteResponse" });
    const data = new TextEncoder().encode("x");
    cluster.wire = [];
    cluster.stepAll("b", [
      { kind: "receive", message: (vote as NonNullable<typeof vote>).message },
      { kind: "propose", id: 1, data, crc: 0 },
    ]);
    const [append] = cluster.packets({ to: "c", kind: "append" });
    expect(append?.message).toMatchObject({ entries: [{ kind: "noop" }, { kind: "command" }] });
  });

  it("keeps leading if all disks are slow, and steps down if a follower's disk is much faster", () => {
    for (const voterTicks of [1, 8]) {
      const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
      cluster.elect("a");
      cluster.heartbeat("a");
      cluster.propose("a", "x");
      for (let tick = 1; tick <= 2 * SETTINGS.electionTicks; tick++) {
        cluster.tick("a");
        cluster.deliverAll({ to: "b" });
        if (tick >= voterTicks) cluster.persist("b");
        cluster.deliverAll({ from: "b" });
      }
      expect(cluster.status("a").role).toBe(voterTicks === 1 ? "follower" : "leader");
    }
  });

  it("steps down when its disk has completed no write for ten election timeouts, even if no follower's disk is faster", () => {
    const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
    cluster.elect("a");
    cluster.heartbeat("a");
    cluster.propose("a", "x");
    cluster.wire = [];
    for (let tick = 1; tick <= 10 * SETTINGS.electionTicks; tick++) {
      expect(cluster.status("a").role, `tick ${tick}`).toBe("leader");
      cluster.tick("a");
      cluster.drop({ kind: "append" });
      cluster.deliverAll({ kind: "heartbeat" });
      cluster.deliverAll({ kind: "heartbeatResponse" });
    }
    expect(cluster.status("a").role).toBe("follower");
  });
});
