import { describe, expect, it } from "vitest";
import { NEWEST_VERSION } from "../../src/base/index.ts";
import type { MembershipRequest } from "../../src/node/service/index.ts";
import { nodeId as id } from "../../src/raft/index.ts";
import { add, type Member, ReducerCluster } from "./cluster.ts";
import { ask, learner, led, memberNamed } from "./membership-kit.ts";

/** The one that leads after `gone` has fallen silent for all others. */
function successor(cluster: ReducerCluster, gone: Member): Member {
  cluster.cut.add(gone.id);
  const others = cluster.members.filter((member) => member !== gone);
  const leads = ({ reducer }: Member): boolean => reducer.status().role === "leader";
  for (let at = 0; at < 200 && !others.some(leads); at++) cluster.tick(1, others);
  const next = others.find(leads);
  if (next === undefined) throw new Error("nobody leads");
  return next;
}

describe("a membership change", () => {
  it("promotes a new learner only once it has caught up, and commits then need its acknowledgement", () => {
    const [cluster, leader] = led(1);
    const joined = cluster.newcomer("n2");
    cluster.cut.add(joined.id);
    expect(ask(cluster, leader, { kind: "add", member: memberNamed("n2") })).toMatchObject({
      kind: "changed",
      index: 2,
      configuration: { voters: ["n1"], learners: ["n2"] },
    });
    expect(ask(cluster, leader, { kind: "promote", id: id("n2") })).toMatchObject({
      code: "NOT_CAUGHT_UP",
      detail: expect.stringMatching(/^n2 has 0 of 2 log entries/),
    });
    cluster.cut.clear();
    cluster.tick(30);
    expect(ask(cluster, leader, { kind: "promote", id: id("n2") })).toMatchObject({
      kind: "changed",
      configuration: { voters: ["n1", "n2"], outgoing: [], learners: [] },
    });
    cluster.cut.add(joined.id);
    const write = cluster.write(leader, add("a"));
    cluster.settle();
    expect(leader.answer(write)).toBeUndefined();
    cluster.cut.clear();
    cluster.tick(5);
    expect(leader.answer(write)).toMatchObject({ kind: "applied" });
  });

  it("gets its response when the final configuration commits, and not when the joint one does", () => {
    const [cluster, leader] = led(3);
    learner(cluster, leader, "n4");
    const { committed } = leader.reducer.status();
    const asked = cluster.change(leader, { kind: "replace", id: id("n3"), by: id("n4") });
    // Only the leader acts, so that the first entry is committed and the second is not.
    for (let turn = 0; leader.reducer.status().committed === committed; turn++) {
      expect(turn).toBeLessThan(20);
      expect(leader.outcome(asked)).toBeUndefined();
      for (const member of cluster.members) cluster.act(member);
    }
    expect(leader.reducer.committedConfiguration.outgoing).toEqual(["n1", "n2", "n3"]);
    expect(leader.outcome(asked)).toBeUndefined();
    cluster.settle();
    expect(leader.outcome(asked)).toMatchObject({
      kind: "changed",
      configuration: { voters: ["n1", "n2", "n4"], outgoing: [], removed: [{ id: "n3" }] },
      index: leader.reducer.status().configurationIndex,
    });
  });

  it("is completed by the next leader after a failover, and the old leader responds once it reconnects", () => {
    const [cluster, leader] = led(3);
    learner(cluster, leader, "n4");
    const asked = cluster.change(leader, { kind: "promote", id: id("n4") });
    cluster.act(leader);
    const next = successor(cluster, leader);
    expect(next.reducer.configuration).toMatchObject({
      voters: ["n1", "n2", "n3", "n4"],
      outgoing: [],
    });
    expect(leader.outcome(asked)).toBeUndefined();
    cluster.cut.clear();
    cluster.tick(20);
    expect(leader.reducer.status().role).toBe("follower");
    expect(leader.outcome(asked)).toMatchObject({
      kind: "changed",
      configuration: { voters: ["n1", "n2", "n3", "n4"] },
    });
  });

  it("is redirected to the new leader if its entry was lost in a failover", () => {
    const [cluster, leader] = led(3);
    cluster.cut.add(leader.id);
    const asked = cluster.change(leader, { kind: "remove", id: id("n3") });
    cluster.settle();
    expect(leader.reducer.configuration.outgoing).toEqual(["n1", "n2", "n3"]);
    const next = successor(cluster, leader);
    cluster.cut.clear();
    cluster.tick(20);
    expect(leader.outcome(asked)).toEqual({ kind: "redirect", leader: next.id, url: `http://${next.id}` });
    expect(leader.reducer.configuration).toMatchObject({ voters: ["n1", "n2", "n3"], outgoing: [] });
  });

  it("gets a single OUTCOME_UNKNOWN response at the write timeout, even if it commits later", () => {
    const [cluster, leader] = led(3, { node: { writeMs: 300 } });
    cluster.cut.add(id("n2")).add(id("n3"));
    const asked = cluster.change(leader, { kind: "add", member: memberNamed("n4") });
    cluster.tick(31, [leader]);
    expect(leader.outcome(asked)).toMatchObject({ code: "OUTCOME_UNKNOWN" });
    cluster.cut.clear();
    cluster.tick(20);
    expect(cluster.at(2).reducer.configuration.learners).toEqual(["n4"]);
    expect(leader.operated.get(asked)).toHaveLength(1);
  });

  it("is redirected by a follower, and fails with NO_LEADER after a wait if no leader is known", () => {
    const [cluster, leader] = led(3, { node: { holdMs: 200 } });
    const request: MembershipRequest = { kind: "remove", id: id("n3") };
    expect(ask(cluster, cluster.at(2), request)).toEqual({
      kind: "redirect",
      leader: "n1",
      url: "http://n1",
    });
    const alone = new ReducerCluster(3, { node: { holdMs: 200 } });
    for (const member of alone.members) alone.cut.add(member.id);
    const asked = alone.change(alone.at(1), request);
    alone.tick(19);
    expect(alone.at(1).outcome(asked)).toBeUndefined();
    alone.tick(2);
    expect(alone.at(1).outcome(asked)).toMatchObject({ code: "NO_LEADER" });
    expect(leader.reducer.configuration.voters).toEqual(["n1", "n2", "n3"]);
  });

  it("that arrives before there is a leader waits, and succeeds once the node is elected", () => {
    const cluster = new ReducerCluster(3);
    const leader = cluster.at(1);
    leader.holdDisk = false;
    cluster.settle();
    const asked = cluster.change(leader, { kind: "add", member: memberNamed("n4") });
    cluster.elect(leader);
    expect(leader.outcome(asked)).toMatchObject({ kind: "changed", configuration: { learners: ["n4"] } });
  });

  it("waits instead of failing while a new leader has not yet heard from a voter that the quorum needs", () => {
    const [cluster, leader] = led(3);
    const next = successor(cluster, leader);
    const [, silent] = cluster.members.filter((member) => member !== next);
    if (silent === undefined) throw new Error("there is a third member");
    // All are there again, but the new leader has not heard of the old one yet.
    const asked = cluster.change(next, { kind: "remove", id: silent.id });
    cluster.act(next);
    expect(next.outcome(asked)).toBeUndefined();
    cluster.cut.clear();
    cluster.tick(5);
    expect(next.outcome(asked)).toMatchObject({ kind: "changed" });
    const [other, first] = led(3);
    other.cut.add(id("n3"));
    other.tick(15, other.members.slice(0, 2));
    expect(ask(other, first, { kind: "remove", id: id("n2") })).toMatchObject({ code: "WOULD_LOSE_QUORUM" });
  });

  it("fails with WOULD_LOSE_QUORUM as soon as the link to a voter that the quorum needs is down", () => {
    const [cluster, leader] = led(3);
    const request = { kind: "remove", id: id("n3") } as const;
    cluster.tick(15);
    cluster.step(leader, { kind: "unreachable", peer: id("n2") });
    expect(ask(cluster, leader, request)).toMatchObject({ code: "WOULD_LOSE_QUORUM" });
    expect(leader.reducer.configuration.voters).toEqual(["n1", "n2", "n3"]);
    cluster.step(leader, { kind: "linked", peer: id("n2"), version: NEWEST_VERSION });
    expect(ask(cluster, leader, request)).toMatchObject({ kind: "changed" });
  });

  it("fails with ALREADY_CHANGING while a different change is in progress, but a repeat of the running change gets that change's result", () => {
    const [cluster, leader] = led(3);
    cluster.cut.add(id("n2")).add(id("n3"));
    const first = cluster.change(leader, { kind: "add", member: memberNamed("n4") });
    const second = cluster.change(leader, { kind: "add", member: memberNamed("n5", "2") });
    const same = cluster.change(leader, { kind: "add", member: memberNamed("n4") });
    cluster.settle();
    expect(leader.outcome(first)).toBeUndefined();
    expect(leader.outcome(second)).toMatchObject({ code: "ALREADY_CHANGING", retryAfterMs: 500 });
    expect(leader.outcome(same)).toBeUndefined();
    cluster.cut.clear();
    cluster.tick(5);
    expect(leader.outcome(first)).toMatchObject({ kind: "changed" });
    expect(leader.outcome(same)).toEqual(leader.outcome(first));
  });

  it("that removes the leader gets its response from that leader, and another node takes over", () => {
    const [cluster, leader] = led(3);
    expect(ask(cluster, leader, { kind: "remove", id: id("n1") })).toMatchObject({
      kind: "changed",
      configuration: { voters: ["n2", "n3"], removed: [{ id: "n1" }] },
    });
    expect(leader.reducer.status().role).not.toBe("leader");
    cluster.tick(1);
    const leaders = cluster.members.filter(({ reducer }) => reducer.status().role === "leader");
    expect(leaders.map((member) => member.id)).not.toContain("n1");
    expect(leaders).toHaveLength(1);
  });

  it("that removes the leader applies each concurrent write, or redirects it to the next leader", () => {
    const [cluster, leader] = led(3);
    const asked = cluster.change(leader, { kind: "remove", id: id("n1") });
    const writes: number[] = [];
    for (let turn = 0; turn < 30; turn++) {
      writes.push(cluster.write(leader, add("a")));
      for (const member of cluster.members) cluster.act(member);
    }
    expect(leader.outcome(asked)).toMatchObject({ kind: "changed" });
    expect(leader.reducer.abandon()).toEqual([]);
    const next = cluster.members.find(({ reducer }) => reducer.isLeader)?.id;
    const results = writes.map((write) => leader.answer(write));
    const ends = results.map((result) => (result?.kind === "redirect" ? result.leader : result?.kind));
    expect(new Set(ends)).toEqual(new Set(["applied", next ?? "a leader"]));
  });

  it("fails with SHUTTING_DOWN at a stopping node, or with OUTCOME_UNKNOWN if it is already in the log", () => {
    const [cluster, leader] = led(1);
    cluster.step(leader, { kind: "stop" });
    expect(ask(cluster, leader, { kind: "add", member: memberNamed("n2") })).toMatchObject({
      code: "SHUTTING_DOWN",
    });
    const [other, first] = led(3);
    other.cut.add(id("n2")).add(id("n3"));
    const asked = other.change(first, { kind: "add", member: memberNamed("n4") });
    other.settle();
    const ended = first.reducer.abandon();
    expect(ended).toMatchObject([{ kind: "membership", id: asked, result: { code: "OUTCOME_UNKNOWN" } }]);
  });
});
