import { describe, expect, it } from "vitest";
import type { MembershipRequest } from "../../src/node/service/index.ts";
import { memberOf, nodeId } from "../../src/raft/index.ts";
import { add, RAFT } from "./cluster.ts";
import { ask, learner, led } from "./membership-kit.ts";

const elsewhere = { id: nodeId("n2"), incarnation: "0".repeat(32), peer: "elsewhere:1", api: "http://b" };
const move: MembershipRequest = { kind: "move", member: elsewhere };

describe("a change of a member's address", () => {
  it("is accepted only from the member itself while the member is running", () => {
    const [cluster, leader] = led(3);
    cluster.tick(RAFT.electionTicks + 1);
    expect(ask(cluster, leader, move)).toMatchObject({
      kind: "failed",
      code: "INVALID_CHANGE",
      detail: expect.toBeMessage("move of a running member", elsewhere.id),
    });
    cluster.step(leader, { kind: "announce", from: elsewhere.id, member: elsewhere, wantsVote: false });
    cluster.tick(5);
    expect(memberOf(leader.reducer.committedConfiguration, elsewhere.id)).toEqual(elsewhere);
  });

  it("is accepted from an operator while the member is unreachable", () => {
    const [cluster, leader] = led(3);
    cluster.cut.add(elsewhere.id);
    cluster.tick(RAFT.electionTicks + 1);
    expect(ask(cluster, leader, move)).toMatchObject({ kind: "changed" });
    expect(memberOf(leader.reducer.committedConfiguration, elsewhere.id)).toEqual(elsewhere);
  });

  it("waits while a new leader has not heard from the member yet, and fails with INVALID_CHANGE once the member proves to be running", () => {
    const [cluster, leader] = led(3);
    cluster.cut.add(leader.id);
    const next = cluster.at(3);
    cluster.cut.add(elsewhere.id);
    cluster.tick(RAFT.electionTicks * 2);
    cluster.cut.clear();
    cluster.cut.add(elsewhere.id);
    cluster.elect(next);
    const led3 = cluster.members.find((member) => member.reducer.status().role === "leader");
    if (led3 === undefined) throw new Error("nobody leads");
    const asked = cluster.change(led3, move);
    cluster.settle();
    expect(led3.outcome(asked)).toBeUndefined();
    cluster.cut.clear();
    cluster.tick(5);
    expect(led3.outcome(asked)).toMatchObject({ kind: "failed", code: "INVALID_CHANGE" });
  });
});

describe("a learner that has just stopped responding", () => {
  it.each(["promote", "replace"] as const)(
    "stays a learner, because a %s request for it fails after a wait, and writes continue",
    (kind) => {
      const [cluster, leader] = led(2);
      learner(cluster, leader, "n4");
      const by = nodeId("n4");
      const request: MembershipRequest =
        kind === "promote" ? { kind, id: by } : { kind, id: nodeId("n2"), by };
      cluster.cut.add(by);
      cluster.tick(2 * RAFT.heartbeatTicks + 2);
      const asked = cluster.change(leader, request);
      cluster.settle();
      // It may only be slow.
      expect(leader.outcome(asked)).toBeUndefined();
      cluster.tick(RAFT.electionTicks);
      expect(leader.outcome(asked)).toMatchObject({ kind: "failed" });
      const write = cluster.write(leader, add("hits"));
      cluster.tick(5);
      expect(leader.answer(write)).toMatchObject({ kind: "applied" });
      expect(leader.reducer.configuration).toMatchObject({ outgoing: [], learners: [by] });
    },
  );

  it("is promoted if it responds again while the promote request is waiting", () => {
    const [cluster, leader] = led(2);
    learner(cluster, leader, "n4");
    cluster.cut.add(nodeId("n4"));
    cluster.tick(2 * RAFT.heartbeatTicks + 2);
    const asked = cluster.change(leader, { kind: "promote", id: nodeId("n4") });
    cluster.settle();
    cluster.cut.clear();
    cluster.tick(5);
    expect(leader.outcome(asked)).toMatchObject({
      kind: "changed",
      configuration: { voters: ["n1", "n2", "n4"] },
    });
  });

  it("is not promoted on its own earlier request until it responds again", () => {
    const [cluster, leader] = led(2);
    learner(cluster, leader, "n4");
    const own = memberOf(leader.reducer.configuration, nodeId("n4"));
    if (own === undefined) throw new Error("n4 is a member");
    cluster.cut.add(own.id);
    cluster.tick(2 * RAFT.heartbeatTicks + 2);
    const announce = { kind: "announce", from: own.id, member: own, wantsVote: true } as const;
    cluster.step(leader, announce);
    cluster.settle();
    expect(leader.reducer.configuration).toMatchObject({ outgoing: [], learners: [own.id] });
    cluster.cut.clear();
    cluster.tick(3);
    cluster.step(leader, announce);
    cluster.tick(5);
    expect(leader.reducer.configuration.voters).toContain(own.id);
  });
});
