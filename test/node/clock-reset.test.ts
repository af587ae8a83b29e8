import { describe, expect, it } from "vitest";
import { ClockAlarm } from "../../src/node/clock-alarm.ts";
import { ClusterClock } from "../../src/node/decide/clock.ts";
import { nodeId } from "../../src/raft/index.ts";
import { type Command, perOf } from "../../src/state-machine/index.ts";
import { ReducerCluster } from "./cluster.ts";

const YEAR = 365 * 86_400_000;
const PER = perOf("year", "UTC");
const RESET: Command = { operation: { kind: "resetClock" } };
const VISIT: Command = { operation: { kind: "add", key: "visits", by: 1n, per: PER } };
const READ = { kind: "get", key: "visits", per: PER } as const;
const THIS_YEAR = { outcome: { results: [{ key: "visits:2027" }] } };

/** A cluster led by n1, which has counted a visit in 2028. Its clocks are back in 2027. */
function corrected(): ReducerCluster {
  const cluster = new ReducerCluster(3);
  cluster.aheadMs = YEAR;
  cluster.elect(cluster.at(1));
  cluster.write(cluster.at(1), VISIT);
  cluster.tick(5);
  cluster.aheadMs = 0;
  cluster.tick(1);
  return cluster;
}

describe("a reset of a cluster time that ran a year ahead", () => {
  it("brings the cluster time back to the system clocks on every node, so that reads use the current year's counter", () => {
    const cluster = corrected();
    const excess = (): number[] =>
      cluster.members.map(({ reducer }) => reducer.clusterTimeAheadMs(cluster.nowMs));
    for (const ms of excess()) expect(ms).toBeCloseTo(YEAR, -3);
    cluster.write(cluster.at(1), RESET);
    cluster.tick(5);
    expect(excess()).toEqual([0, 0, 0]);
    for (const member of cluster.members) {
      const read = cluster.read(member, READ, "stale");
      cluster.settle();
      expect(member.answer(read)).toMatchObject({ answer: { key: "visits:2027" } });
    }
  });

  it("is not undone by a write that arrives before the leader has applied it", () => {
    const cluster = corrected();
    const leader = cluster.at(1);
    leader.holdMachine = true;
    cluster.write(leader, RESET);
    cluster.tick(2);
    const write = cluster.write(leader, VISIT);
    cluster.tick(2);
    expect(leader.reducer.knownTime(cluster.nowMs)).toBeUndefined();
    leader.holdMachine = false;
    cluster.tick(2);
    expect(leader.answer(write)).toMatchObject(THIS_YEAR);
  });

  it("makes writes and reads use the corrected year even at a new leader that has not applied the reset entry yet", () => {
    const cluster = corrected();
    const [old, next, follower] = [cluster.at(1), cluster.at(2), cluster.at(3)];
    next.holdMachine = true;
    const reset = cluster.write(old, RESET);
    cluster.tick(3);
    expect(old.answer(reset)).toMatchObject({ outcome: { kind: "done" } });
    cluster.transfer(old, next.id);
    cluster.tick(5);
    expect(next.reducer.isLeader).toBe(true);
    const write = cluster.write(next, VISIT);
    const reads = [next, follower].map((member) => ({ member, id: cluster.read(member, READ) }));
    cluster.tick(2);
    next.holdMachine = false;
    cluster.tick(2);
    expect(next.answer(write)).toMatchObject(THIS_YEAR);
    for (const { member, id } of reads)
      expect(member.answer(id)).toMatchObject({ answer: { key: "visits:2027" } });
  });

  it("makes a concurrent read of a per-period counter wait, so that the read uses the period of the corrected time", () => {
    const cluster = corrected();
    const leader = cluster.at(1);
    leader.holdMachine = true;
    cluster.write(leader, RESET);
    cluster.tick(2);
    const read = cluster.read(leader, READ);
    cluster.tick(2);
    leader.holdMachine = false;
    cluster.tick(2);
    expect(leader.answer(read)).toMatchObject({ answer: { key: "visits:2027" } });
  });

  it("picks the later time if only two of three clocks have reported, so that a single slow clock cannot set the time", () => {
    const voters = ["n1", "n2", "n3"].map((id) => nodeId(id));
    const clock = new ClusterClock();
    clock.record(nodeId("n1"), 1_000, 0);
    expect(clock.resetTarget(voters, 0)).toBeUndefined();
    clock.record(nodeId("n2"), YEAR, 0);
    expect(clock.resetTarget(voters, 0)).toBe(YEAR);
  });
});

describe("the reported difference between the cluster time and the clocks", () => {
  it("shrinks by 1 s every 2 s in an idle cluster whose time is ahead", () => {
    const cluster = corrected();
    const { reducer } = cluster.at(2);
    const before = reducer.clockAheadMs(cluster.nowMs) ?? 0;
    cluster.tick(200);
    expect((reducer.clockAheadMs(cluster.nowMs) ?? 0) - before).toBe(1_000);
  });

  it("is logged once it has been large for 3 s, and then every 10 minutes", () => {
    const alarm = new ClockAlarm();
    const logged = (excessMs: number, aheadMs: number, times: readonly number[]): number[] =>
      times.filter((nowMs) =>
        alarm.check({ clusterTimeAheadMs: () => excessMs, clockAheadMs: () => aheadMs }, nowMs),
      );
    expect(logged(9_000, -9_000, [0, 5_000])).toEqual([]);
    expect(logged(0, -YEAR, [6_000, 9_000, 10_000])).toEqual([9_000]);
    expect(logged(YEAR, -YEAR, [11_000, 14_000, 15_000, 614_000])).toEqual([14_000, 614_000]);
    expect(logged(0, 0, [615_000, 2_000_000])).toEqual([]);
  });
});
