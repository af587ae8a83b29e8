import { describe, expect, it } from "vitest";
import { judgeOperatorRequest, type LeaderView, planChange } from "../../src/node/decide/membership-plan.ts";
import type { MembershipPlan, MembershipRequest } from "../../src/node/service/index.ts";
import { type Configuration, type Member, nodeId } from "../../src/raft/index.ts";

const id = nodeId;

/** Each member has an incarnation of its own digit: n1 has 1111…, n2 has 2222…. */
function memberNamed(name: string): Member {
  return { id: id(name), incarnation: name.slice(1).repeat(32), peer: `${name}:1`, api: `http://${name}` };
}

interface Cluster {
  readonly voters: readonly string[];
  readonly learners?: readonly string[];
  readonly removed?: readonly string[];
  readonly outgoing?: readonly string[];
  /** Who cannot be reached. */
  readonly down?: readonly string[];
  readonly behind?: readonly string[];
  readonly unsettled?: boolean;
  /** Who has not been heard of for more than two heartbeats. */
  readonly silent?: readonly string[];
}

function standing(cluster: Cluster): LeaderView {
  const { voters, learners = [], removed = [], outgoing = [], down = [], behind = [] } = cluster;
  const configuration: Configuration = {
    voters: voters.map(id),
    outgoing: outgoing.map(id),
    learners: learners.map(id),
    members: [...new Set([...voters, ...outgoing, ...learners])].sort().map(memberNamed),
    removed: removed.map(memberNamed),
  };
  return {
    configuration,
    settled: cluster.unsettled !== true,
    caughtUp: configuration.learners.filter((learner) => !behind.includes(learner)),
    reachable: (member) => !down.includes(member),
    responsive: (member) => !down.includes(member) && cluster.silent?.includes(member) !== true,
    held: () => ({ match: 1_200, last: 5_000 }),
  };
}

/** The code and the sentence of a refusal, or what kind of judgement it is. */
function verdict(cluster: Cluster, request: MembershipRequest): string {
  const judgement = judgeOperatorRequest(standing(cluster), request);
  return judgement.kind === "refused"
    ? `${judgement.refusal.code}: ${judgement.refusal.detail}`
    : judgement.kind;
}

function plan(cluster: Cluster, request: MembershipRequest): MembershipPlan {
  return planChange(standing(cluster), request);
}

const THREE: Cluster = { voters: ["n1", "n2", "n3"] };
const remove = (name: string): MembershipRequest => ({ kind: "remove", id: id(name) });
const promote = (name: string): MembershipRequest => ({ kind: "promote", id: id(name) });
const replace = (name: string, by: string): MembershipRequest => ({
  kind: "replace",
  id: id(name),
  by: id(by),
});

describe("the validation of a membership change", () => {
  it("reports a change that is already in effect as done, so that retries are safe", () => {
    const cluster = { ...THREE, learners: ["n4"], removed: ["n0"] };
    expect(verdict(cluster, { kind: "add", member: memberNamed("n4") })).toBe("done");
    expect(verdict(cluster, promote("n2"))).toBe("done");
    expect(verdict(cluster, remove("n0"))).toBe("done");
    expect(verdict(cluster, replace("n0", "n2"))).toBe("done");
    expect(verdict(cluster, { kind: "move", member: memberNamed("n2") })).toBe("done");
    expect(verdict(cluster, remove("n4"))).toBe("change");
  });

  it("refuses to reuse a node ID or a data directory, and suggests an alternative", () => {
    const cluster = { ...THREE, removed: ["n4"] };
    const wiped = { ...memberNamed("n3"), incarnation: "f".repeat(32) };
    expect(verdict(cluster, { kind: "add", member: wiped })).toBeMessage("ID of a member", "ID_USED", "n3");
    expect(verdict(cluster, { kind: "add", member: memberNamed("n4") })).toBeMessage(
      "ID of a removed node",
      "ID_USED",
      "n4",
    );
    const renamed = { ...memberNamed("n5"), incarnation: memberNamed("n4").incarnation };
    expect(verdict(cluster, { kind: "add", member: renamed })).toBeMessage("used directory", "ID_USED", "n4");
    expect(verdict(cluster, { kind: "move", member: wiped })).toBeMessage(
      "move of a wiped member",
      "INVALID_CHANGE",
      "n3",
    );
  });

  it("refuses an unknown node with MEMBER_NOT_FOUND, and lists the members", () => {
    const cluster = { ...THREE, removed: ["n4"] };
    expect(verdict(cluster, promote("n9"))).toBeMessage(
      "not a member",
      "MEMBER_NOT_FOUND",
      "n9",
      "n1, n2, n3",
    );
    expect(verdict(cluster, promote("n4"))).toBeMessage("removed member", "MEMBER_NOT_FOUND", "n4");
    expect(verdict(cluster, remove("n9"))).toMatch(/^MEMBER_NOT_FOUND/);
    expect(verdict(cluster, replace("n3", "n9"))).toMatch(/^MEMBER_NOT_FOUND: n9/);
    expect(verdict(cluster, { kind: "move", member: memberNamed("n9") })).toMatch(/^MEMBER_NOT_FOUND/);
  });

  it("refuses to promote a learner that has not caught up, and reports its progress", () => {
    const cluster = { ...THREE, learners: ["n4"], behind: ["n4"] };
    expect(verdict(cluster, promote("n4"))).toBeMessage(
      "learner is behind",
      "NOT_CAUGHT_UP",
      "n4",
      1200,
      5000,
    );
    expect(verdict(cluster, replace("n3", "n4"))).toMatch(/^NOT_CAUGHT_UP/);
    expect(verdict({ ...cluster, behind: [] }, replace("n3", "n4"))).toBe("change");
  });

  it("refuses to promote a caught-up learner that has stopped responding", () => {
    const cluster = { ...THREE, learners: ["n4"], silent: ["n4"] };
    for (const request of [promote("n4"), replace("n3", "n4")])
      expect(verdict(cluster, request)).toBeMessage("learner is silent", "NOT_CAUGHT_UP", "n4");
    expect(verdict({ ...cluster, silent: ["n3"] }, promote("n4"))).toBe("change");
  });

  it("refuses to change the address of a running member, but allows it for a member that is down", () => {
    const moved: MembershipRequest = { kind: "move", member: { ...memberNamed("n2"), api: "http://b" } };
    expect(verdict(THREE, moved)).toBeMessage("plan to move a running member", "INVALID_CHANGE", "n2");
    expect(plan(THREE, moved).refusal?.code).toBe("INVALID_CHANGE");
    expect(verdict({ ...THREE, down: ["n2"] }, moved)).toBe("change");
  });

  it("returns ALREADY_CHANGING during another change, unless the request is invalid anyway", () => {
    const cluster = { ...THREE, unsettled: true };
    expect(verdict(cluster, remove("n3"))).toMatch(/^ALREADY_CHANGING/);
    expect(verdict(cluster, remove("n9"))).toMatch(/^MEMBER_NOT_FOUND/);
  });

  it("refuses a change that would leave no reachable quorum during or after it", () => {
    expect(verdict({ ...THREE, down: ["n3"] }, remove("n2"))).toBeMessage(
      "no quorum after a change",
      "WOULD_LOSE_QUORUM",
      2,
      2,
      1,
      "n3",
    );
    expect(verdict({ ...THREE, down: ["n3"] }, remove("n3"))).toBe("change");
    expect(verdict({ ...THREE, learners: ["n4"], down: ["n3"] }, replace("n3", "n4"))).toBe("change");
    expect(verdict({ ...THREE, learners: ["n4"], down: ["n3"] }, remove("n4"))).toBe("change");
    expect(verdict({ ...THREE, down: ["n2", "n3"] }, remove("n3"))).toMatch(/^WOULD_LOSE_QUORUM: During/);
    const four = { voters: ["n1", "n2"], learners: ["n3"], down: ["n2"] };
    expect(verdict(four, promote("n3"))).toMatch(/^WOULD_LOSE_QUORUM: During/);
  });

  it("refuses to remove the last voter, to replace a learner, or to replace a node with itself", () => {
    const one = { voters: ["n1"], learners: ["n2", "n3"] };
    expect(verdict(one, remove("n1"))).toBeMessage("only voter", "INVALID_CHANGE", "n1");
    expect(verdict(one, replace("n1", "n2"))).toBe("change");
    expect(verdict(one, replace("n2", "n3"))).toBeMessage("replace a learner", "INVALID_CHANGE", "n2");
    expect(verdict(one, replace("n1", "n1"))).toBeMessage("replace by itself", "INVALID_CHANGE", "n1");
  });

  it("turns the replacement of a voter by another voter into a plain removal", () => {
    const judgement = judgeOperatorRequest(standing(THREE), replace("n3", "n2"));
    expect(judgement).toMatchObject({ kind: "change", change: { promote: [], remove: ["n3"] } });
  });
});

describe("the dry run of a membership change", () => {
  it("reports the fault tolerance before and after the change", () => {
    const cluster = { ...THREE, learners: ["n4", "n5"], down: ["n3"] };
    expect(plan(cluster, promote("n4"))).toEqual({
      before: { voters: 3, mayFail: 1, reachable: 2 },
      after: { voters: 4, mayFail: 1, reachable: 3 },
      refusal: undefined,
    });
    expect(plan(cluster, remove("n3")).after).toEqual({ voters: 2, mayFail: 0, reachable: 2 });
    expect(plan(cluster, replace("n3", "n4")).after).toEqual({ voters: 3, mayFail: 1, reachable: 3 });
    expect(plan(cluster, { kind: "add", member: memberNamed("n6") }).after).toEqual({
      voters: 3,
      mayFail: 1,
      reachable: 2,
    });
  });

  it("reports both the effect and the error of a change that would be refused now", () => {
    const refused = plan({ ...THREE, learners: ["n4"], behind: ["n4"] }, promote("n4"));
    expect(refused.after).toEqual({ voters: 4, mayFail: 1, reachable: 4 });
    expect(refused.refusal?.code).toBe("NOT_CAUGHT_UP");
    const impossible = plan(THREE, remove("n9"));
    expect(impossible.after).toEqual(impossible.before);
    expect(impossible.refusal?.code).toBe("MEMBER_NOT_FOUND");
  });

  it("reports unchanged voters if the change is already made, and also ALREADY_CHANGING if another change is in progress", () => {
    expect(plan(THREE, promote("n2"))).toMatchObject({ after: { voters: 3 }, refusal: undefined });
    const joint = { voters: ["n1", "n2"], outgoing: ["n1", "n2", "n3"], unsettled: true };
    const refused = plan(joint, remove("n2"));
    expect(refused.after).toEqual(refused.before);
    expect(refused.refusal?.code).toBe("ALREADY_CHANGING");
  });
});
