import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { ClusterClock } from "../../src/node/decide/clock.ts";
import { nodeId } from "../../src/raft/index.ts";
import { ReducerCluster } from "./cluster.ts";

const VOTERS = ["n1", "n2", "n3"].map((id) => nodeId(id));
const [N1, N2, N3] = VOTERS as [
  ReturnType<typeof nodeId>,
  ReturnType<typeof nodeId>,
  ReturnType<typeof nodeId>,
];
/** A moment in 2026, where the monotonic clocks of these tests are at 0. */
const START = 1_800_000_000_000;
const DAY = 86_400_000;

/** All voters tell their clocks, which are so much ahead of the true time. */
function tell(clock: ClusterClock, nowMs: number, aheadMs: readonly (number | undefined)[]): void {
  for (const [at, ahead] of aheadMs.entries()) {
    const id = VOTERS[at];
    if (id !== undefined && ahead !== undefined) clock.record(id, START + nowMs + ahead, nowMs);
  }
}

describe("a counter with a TTL", () => {
  it("is removed on all nodes without a client write when the wall clocks jump past its expiry", () => {
    const cluster = new ReducerCluster(3);
    const leader = cluster.at(1);
    cluster.elect(leader);
    const expiry = { afterMs: 3_600_000 };
    cluster.write(leader, { operation: { kind: "add", key: "a", by: 1n, expiry } });
    cluster.tick(20);
    expect(leader.table.read("a")).toMatchObject({ value: 1n });
    cluster.aheadMs = DAY;
    cluster.tick(20);
    for (const { table } of cluster.members) expect(table.read("a")).toBeUndefined();
    const entries = leader.appended.length;
    cluster.tick(50);
    expect(leader.appended.length).toBe(entries);
  });
});

describe("the cluster's time", () => {
  it("is unknown until a majority of the voters has reported a clock", () => {
    const clock = new ClusterClock();
    expect(clock.next(VOTERS, 0)).toBe(0);
    clock.record(N1, START, 0);
    expect(clock.next(VOTERS, 5)).toBe(0);
    clock.record(N3, START + 7, 5);
    expect(clock.next(VOTERS, 5)).toBe(START + 5);
  });

  it.each([
    ["a follower's clock is a day ahead", [0, 0, DAY]],
    ["a follower's clock is a day behind", [0, -DAY, 0]],
    ["the leader's clock is a day ahead", [DAY, 0, 0]],
    ["the leader's clock is a day behind", [-DAY, 0, 0]],
  ])("equals the time of the two correct clocks although %s", (_title, aheadMs) => {
    const clock = new ClusterClock();
    for (let now = 0; now <= 60_000; now += 500) {
      tell(clock, now, aheadMs);
      expect(clock.next(VOTERS, now)).toBe(START + now);
    }
  });

  it("may be late but is never early if only two of three clocks report, and one is wrong", () => {
    for (const [ahead, expected] of [
      [DAY, 0],
      [-DAY, -DAY],
    ] as const) {
      const clock = new ClusterClock();
      tell(clock, 0, [0, ahead, undefined]);
      expect(clock.next(VOTERS, 0)).toBe(START + expected);
    }
  });

  it("advances with the monotonic clock while no clock reports arrive", () => {
    const clock = new ClusterClock();
    tell(clock, 0, [0, 0, 0]);
    clock.next(VOTERS, 0);
    expect(clock.next(VOTERS, 3_600_000)).toBe(START + 3_600_000);
  });

  it("follows a forward jump of most clocks at once, and runs at half speed after they jump back", () => {
    const clock = new ClusterClock();
    tell(clock, 0, [0, 0, 0]);
    clock.next(VOTERS, 0);
    tell(clock, 1_000, [0, DAY, DAY]);
    expect(clock.next(VOTERS, 1_000)).toBe(START + 1_000 + DAY);
    tell(clock, 2_000, [0, 0, 0]);
    expect(clock.next(VOTERS, 2_000)).toBe(START + 1_500 + DAY);
    tell(clock, 4_000, [0, 0, 0]);
    expect(clock.next(VOTERS, 4_000)).toBe(START + 2_500 + DAY);
  });

  it("advances from the latest entry's timestamp without going back, and gives a node's clock offset only while its report is recent", () => {
    const clock = new ClusterClock();
    clock.reached(START, 100);
    expect(clock.at(350)).toBe(START + 250);
    clock.reached(START + 100, 350);
    expect(clock.at(350)).toBe(START + 250);
    clock.record(N2, START + 250 + 5_000, 350);
    expect(clock.aheadOf(N2, VOTERS, 350)).toBe(5_000);
    expect(clock.aheadOf(N3, VOTERS, 350)).toBeUndefined();
    expect(clock.aheadOf(N2, VOTERS, 350 + 10_001)).toBeUndefined();
  });

  it("reports no offset for correct clocks when the latest entry arrived a minute late", () => {
    const clock = new ClusterClock();
    clock.reached(START, 60_000);
    tell(clock, 60_000, [0, 0, 5_000]);
    expect(VOTERS.map((id) => clock.aheadOf(id, VOTERS, 60_000))).toEqual([0, 0, 5_000]);
  });

  it("never goes backwards, whatever the nodes' clocks report", async () => {
    const step = fc.record({
      passedMs: fc.nat(2_000),
      aheadMs: fc.array(fc.option(fc.integer({ min: -DAY, max: DAY }), { nil: undefined }), {
        minLength: 3,
        maxLength: 3,
      }),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
        const clock = new ClusterClock();
        let [now, before] = [0, 0];
        for (const { passedMs, aheadMs } of steps) {
          now += passedMs;
          tell(clock, now, aheadMs);
          const time = clock.next(VOTERS, now);
          expect(time).toBeGreaterThanOrEqual(before);
          before = time;
        }
      }),
    );
  });
});
