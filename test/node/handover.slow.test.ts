/** Hand-overs that a leader starts by itself: its state machine has stalled, its state has diverged, or it is stopping. */

import { describe, expect, it } from "vitest";
import { NODE_SETTINGS } from "../../src/node/index.ts";
import { index } from "../../src/raft/index.ts";
import { add, type Member, type ReducerCluster, TICK_MS } from "./cluster.ts";
import { led } from "./membership-kit.ts";

const STALL_TICKS = NODE_SETTINGS.applyStallMs / TICK_MS;

function leaderOf(cluster: ReducerCluster): string | undefined {
  return cluster.members.find(({ reducer }) => reducer.status().role === "leader")?.id;
}

function highestTerm(cluster: ReducerCluster): number {
  return Math.max(...cluster.members.map(({ reducer }) => reducer.status().term));
}

function attempts(member: Member): number {
  return member.trace.filter((event) => event.kind === "transfer" && !event.ended).length;
}

/** Commits an entry that the state machines of `members` do not finish. */
function stall(cluster: ReducerCluster, leader: Member, members: readonly Member[]): void {
  for (const member of members) member.holdMachine = true;
  cluster.write(leader, add("a"));
  cluster.settle();
}

function resume(cluster: ReducerCluster): void {
  for (const member of cluster.members) member.holdMachine = false;
  cluster.settle();
}

/** The number of ticks until `member` starts its next hand-over. */
function ticksToAttempt(cluster: ReducerCluster, member: Member): number {
  const before = attempts(member);
  let ticks = 0;
  for (; attempts(member) === before && ticks < 20 * STALL_TICKS; ticks++) cluster.tick(1);
  return ticks;
}

describe("an entry that is slow to apply on all nodes", () => {
  it("does not move leadership", () => {
    const [cluster, leader] = led(3);
    // The disk of n2 is slower, so n2 starts on the entry after the leader.
    const late = cluster.at(2);
    late.holdDisk = true;
    stall(cluster, leader, cluster.members);
    cluster.tick(5);
    late.holdDisk = false;
    cluster.tick(3 * STALL_TICKS);
    expect([leaderOf(cluster), highestTerm(cluster)]).toEqual(["n1", 1]);
    resume(cluster);
    const write = cluster.write(leader, add("a"));
    cluster.tick(20);
    expect(leader.answer(write)).toMatchObject({ kind: "applied" });
  });

  it("makes the leader retry a leadership transfer at doubling intervals up to a limit, which reset after ten quiet minutes", () => {
    const [cluster, leader] = led(3);
    const pauses = (count: number): readonly number[] =>
      Array.from({ length: count }, () => Math.round(ticksToAttempt(cluster, leader) / STALL_TICKS));
    stall(cluster, leader, cluster.members);
    expect(pauses(6)).toEqual([1, 1, 2, 4, 8, 8]);
    resume(cluster);
    cluster.tick(20);
    cluster.nowMs += 600_000;
    stall(cluster, leader, cluster.members);
    expect(pauses(3)).toEqual([1, 1, 2]);
  });

  it("moves leadership to the first node that finishes it", () => {
    const [cluster, leader] = led(3);
    stall(cluster, leader, cluster.members);
    cluster.tick(STALL_TICKS + 20);
    cluster.at(3).holdMachine = false;
    cluster.tick(4 * STALL_TICKS);
    expect([leaderOf(cluster), highestTerm(cluster)]).toEqual(["n3", 2]);
  });
});

describe("a leader whose state machine is stuck", () => {
  it("transfers leadership at the first attempt, and skips a voter that is down", () => {
    const [cluster, leader] = led(3);
    stall(cluster, leader, [leader]);
    cluster.cut.add(cluster.at(2).id);
    cluster.tick(STALL_TICKS + 1);
    expect([leaderOf(cluster), attempts(leader)]).toEqual(["n3", 1]);
  });

  it("transfers leadership to the only voter whose state machine works", () => {
    const [cluster, leader] = led(5);
    stall(cluster, leader, cluster.members.slice(0, 4));
    cluster.tick(10 * STALL_TICKS);
    expect([leaderOf(cluster), highestTerm(cluster)]).toEqual(["n5", 2]);
  });
});

describe("a leader that is stopping or has diverged", () => {
  it("does not transfer leadership to a voter that is also stopping", () => {
    const [cluster, leader] = led(3);
    for (const member of [cluster.at(2), leader]) cluster.step(member, { kind: "stop" });
    cluster.tick(15);
    expect([leaderOf(cluster), highestTerm(cluster)]).toEqual(["n3", 2]);
    expect(leader.reducer.isDrained).toBe(true);
  });

  it("does not transfer leadership to a voter whose state has also diverged", () => {
    const [cluster] = led(5);
    for (const member of cluster.members)
      for (const [at, { id }] of cluster.members.entries())
        cluster.step(member, {
          kind: "digest",
          from: id,
          digest: { index: index(1_024), digest: Math.min(at, 2) },
        });
    cluster.tick(15);
    expect([leaderOf(cluster), highestTerm(cluster)]).toEqual(["n3", 2]);
  });
});
