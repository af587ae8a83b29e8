/** A transfer of leadership is reported as not applied only if it can no longer take effect. */

import { describe, expect, it } from "vitest";
import { defined } from "../../src/base/index.ts";
import { NODE_SETTINGS } from "../../src/node/index.ts";
import type { Message } from "../../src/raft/index.ts";
import { add, type Member, RAFT, type ReducerCluster, type Setup, TICK_MS } from "./cluster.ts";
import { led } from "./membership-kit.ts";

const WRITE_TICKS = NODE_SETTINGS.writeMs / TICK_MS;

interface Delayed {
  readonly cluster: ReducerCluster;
  readonly leader: Member;
  readonly request: number;
  readonly timeoutNow: Message;
}

/** n1 was asked to transfer to n3, and its `timeoutNow` is still on the network. */
function delayed(setup: Setup = {}): Delayed {
  const [cluster, leader] = led(3, setup);
  cluster.cut.add(cluster.at(3).id);
  const request = cluster.transfer(leader, cluster.at(3).id);
  cluster.settle();
  cluster.cut.clear();
  const timeoutNow = leader.sent.find(({ kind }) => kind === "timeoutNow");
  return { cluster, leader, request, timeoutNow: defined(timeoutNow, "test: timeoutNow was sent") };
}

describe("a leadership transfer whose TimeoutNow message is delayed in the network", () => {
  it("succeeds if the successor takes over after more than an election timeout", () => {
    const { cluster, leader, request, timeoutNow } = delayed();
    cluster.tick(2 * RAFT.electionTicks);
    cluster.step(cluster.at(3), { kind: "receive", message: timeoutNow });
    cluster.settle();
    expect(leader.outcome(request)).toMatchObject({ kind: "transferred", leader: "n3" });
  });

  it("returns OUTCOME_UNKNOWN at the write timeout, and the leader accepts writes in the meantime", () => {
    const { cluster, leader, request, timeoutNow } = delayed();
    const write = cluster.write(leader, add("a"));
    cluster.tick(2 * RAFT.electionTicks);
    expect(leader.answer(write)).toMatchObject({ kind: "applied" });
    cluster.tick(WRITE_TICKS);
    expect(leader.outcome(request)).toMatchObject({ code: "OUTCOME_UNKNOWN" });
    cluster.step(cluster.at(3), { kind: "receive", message: timeoutNow });
    cluster.settle();
    expect(cluster.at(3).reducer.status().role).toBe("leader");
  });

  it("returns OUTCOME_UNKNOWN if the old leader shuts down", () => {
    const { leader, request } = delayed();
    expect(leader.reducer.abandon()).toMatchObject([{ id: request, result: { code: "OUTCOME_UNKNOWN" } }]);
  });

  it("returns OUTCOME_UNKNOWN if a node other than the chosen successor becomes leader", () => {
    const { cluster, leader, request } = delayed();
    const second = cluster.transfer(leader, cluster.at(2).id);
    cluster.tick(2 * RAFT.electionTicks);
    expect(leader.outcome(second)).toMatchObject({ kind: "transferred", leader: "n2" });
    expect(leader.outcome(request)).toMatchObject({ code: "OUTCOME_UNKNOWN" });
  });
});

describe("a leadership transfer whose successor is still catching up", () => {
  function lagging(setup: Setup = {}): { cluster: ReducerCluster; leader: Member; request: number } {
    const [cluster, leader] = led(3, setup);
    cluster.at(3).holdDisk = true;
    cluster.write(leader, add("a"));
    cluster.settle();
    return { cluster, leader, request: cluster.transfer(leader, cluster.at(3).id) };
  }

  it("returns TRANSFER_FAILED after an election timeout, and the leader stays even after the successor has caught up", () => {
    const { cluster, leader, request } = lagging();
    cluster.tick(2 * RAFT.electionTicks);
    expect(leader.outcome(request)).toMatchObject({ code: "TRANSFER_FAILED" });
    cluster.at(3).holdDisk = false;
    cluster.tick(5 * RAFT.electionTicks);
    expect(leader.reducer.status()).toMatchObject({ role: "leader", term: 1 });
  });

  it("returns OUTCOME_UNKNOWN if the request times out before the election timeout, and can still take effect afterwards", () => {
    const { cluster, leader, request } = lagging({ node: { writeMs: 3 * TICK_MS } });
    cluster.tick(5);
    expect(leader.outcome(request)).toMatchObject({ code: "OUTCOME_UNKNOWN" });
    cluster.at(3).holdDisk = false;
    cluster.settle();
    expect(cluster.at(3).reducer.status().role).toBe("leader");
  });
});

describe("a leadership transfer that names no successor", () => {
  it("goes to another voter when it is retried after the first successor failed to take over", () => {
    const [cluster, leader] = led(3);
    cluster.step(cluster.at(2), { kind: "stop" });
    const first = cluster.transfer(leader);
    cluster.tick(WRITE_TICKS + 1);
    expect(leader.outcome(first)).toMatchObject({ code: "OUTCOME_UNKNOWN" });
    const second = cluster.transfer(leader);
    cluster.settle();
    expect(leader.outcome(second)).toMatchObject({ kind: "transferred", leader: "n3" });
  });
});

describe("a membership change that the next leader commits and reverts while the old leader is partitioned", () => {
  it("gets OUTCOME_UNKNOWN from the old leader instead of a refusal", () => {
    const [cluster, leader] = led(3);
    const [, successor, moving] = cluster.members as [Member, Member, Member];
    const original = defined(leader.reducer.configuration.members[2], "test: n3 is a member");
    cluster.cut.add(moving.id);
    cluster.tick(3 * RAFT.electionTicks);
    // The entry reaches n2, and n1 is cut off before it learns that.
    const request = cluster.change(leader, { kind: "move", member: { ...original, api: "http://new" } });
    cluster.act(leader);
    cluster.cut.clear();
    cluster.cut.add(leader.id);
    cluster.tick(6 * RAFT.electionTicks);
    expect(successor.reducer.committedConfiguration.members[2]?.api).toBe("http://new");
    cluster.step(successor, { kind: "announce", from: moving.id, member: original, wantsVote: false });
    cluster.settle();
    cluster.cut.clear();
    cluster.tick(RAFT.electionTicks);
    expect(leader.outcome(request)).toMatchObject({ code: "OUTCOME_UNKNOWN" });
  });
});
