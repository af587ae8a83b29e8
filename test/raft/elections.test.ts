/** When a node campaigns, and what it shows of its election timer. */

import { expect, it } from "vitest";
import { RaftCluster, SETTINGS } from "./kit.ts";

it("an isolated node repeats pre-votes without raising its term or requesting votes", () => {
  const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
  cluster.elect("a");
  cluster.heartbeat("a");
  for (let tick = 0; tick < 8 * SETTINGS.electionTicks; tick++) {
    cluster.tick("c");
    cluster.persist("c");
  }
  expect(cluster.status("c").term).toBe(1);
  expect(cluster.packets({ from: "c", kind: "requestVote" })).toEqual([]);
  expect(cluster.packets({ from: "c", kind: "requestPreVote" }).length).toBeGreaterThan(2);
});

it("a follower's status shows its election timer, which a heartbeat resets; the status of a leader or a learner shows none", () => {
  const cluster = new RaftCluster({ voters: ["a", "b", "c"], learners: ["d"] });
  cluster.elect("a");
  cluster.heartbeat("a");
  expect(cluster.status("a").election).toBeUndefined();
  expect(cluster.status("d").election).toBeUndefined();
  const { timeout } = cluster.status("b").election ?? { timeout: 0 };
  expect(timeout).toBeGreaterThanOrEqual(SETTINGS.electionTicks);
  expect(timeout).toBeLessThan(2 * SETTINGS.electionTicks);
  expect(cluster.status("b").election).toEqual({ ticks: 0, timeout });
  cluster.tick("b", 3);
  expect(cluster.status("b").election).toEqual({ ticks: 3, timeout });
  cluster.heartbeat("a");
  expect(cluster.status("b").election).toEqual({ ticks: 0, timeout });
});

it("a candidate's status reports its running election timer", () => {
  const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
  cluster.loseLeader("a", "b", "c");
  cluster.stand("b");
  expect(cluster.status("b").role).toBe("candidate");
  cluster.tick("b", 2);
  expect(cluster.status("b").election?.ticks).toBe(2);
});

it("a new peer connection makes a leaderless node campaign after a random delay of at most half an election timeout", () => {
  const waits = new Set<number>();
  for (let seed = 1; seed <= 50; seed++) {
    const cluster = new RaftCluster({ voters: ["a", "b", "c"], seed });
    cluster.step("a", { kind: "reachable" });
    waits.add(ticksUntilAsked(cluster));
    // The first answer was late, or its own link was not there: the next link that stands is another chance.
    cluster.step("a", { kind: "reachable" });
    waits.add(ticksUntilAsked(cluster));
  }
  expect(Math.min(...waits)).toBe(1);
  expect(Math.max(...waits)).toBe(Math.ceil(SETTINGS.electionTicks / 2));
});

it("further peer connections do not change the election timer that the first connection has shortened", () => {
  const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
  cluster.step("a", { kind: "reachable" });
  const drawn = cluster.status("a").election;
  for (let link = 0; link < 20; link++) cluster.step("a", { kind: "reachable" });
  expect(cluster.status("a").election).toEqual(drawn);
});

it("a new peer connection does not shorten the election timer of a node that has just voted", () => {
  const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
  cluster.stand("a");
  cluster.deliverAll({ from: "a", to: "b", kind: "requestVote" });
  const waiting = cluster.status("b").election;
  expect(waiting?.ticks).toBe(0);
  cluster.step("b", { kind: "reachable" });
  expect(cluster.status("b").election).toEqual(waiting);
  // Nothing came of it: it asks, and may be hurried again.
  cluster.campaign("b");
  const drawn = cluster.status("b").election;
  cluster.step("b", { kind: "reachable" });
  expect(cluster.status("b").election?.ticks).toBeGreaterThan(drawn?.ticks ?? 0);
});

it("a new peer connection neither deposes a leader nor changes the election timer of its follower or of a candidate", () => {
  const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
  cluster.elect("a");
  cluster.heartbeat("a");
  // This one has given its vote to nobody since it started.
  cluster.restart("c");
  cluster.heartbeat("a");
  expect(cluster.status("c").leader).toBe("a");
  const before = cluster.status("c").election;
  for (const id of ["a", "c"]) cluster.step(id, { kind: "reachable" });
  expect(cluster.status("a").role).toBe("leader");
  expect(cluster.status("c").election).toEqual(before);
  cluster.loseLeader("b", "c");
  cluster.stand("b");
  const standing = cluster.status("b").election;
  cluster.step("b", { kind: "reachable" });
  expect(cluster.status("b")).toMatchObject({ role: "candidate", election: standing });
});

it("a restarted node that campaigns early because of a new peer connection neither deposes the live leader nor raises its term", () => {
  const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
  cluster.elect("a");
  cluster.heartbeat("a");
  cluster.restart("c");
  const { term } = cluster.status("a");
  cluster.step("c", { kind: "reachable" });
  cluster.campaign("c");
  cluster.settle();
  expect(cluster.leader).toBe("a");
  expect(cluster.status("a").term).toBe(term);
});

/** Ticks until `a` asks for votes. */
function ticksUntilAsked(cluster: RaftCluster): number {
  const asked = (): number => cluster.node("a").trace.filter((event) => event.kind === "role").length;
  const before = asked();
  for (let ticks = 1; ; ticks++) {
    cluster.tick("a");
    if (asked() > before) return ticks;
  }
}
