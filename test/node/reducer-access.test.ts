import { describe, expect, it } from "vitest";
import { defined } from "../../src/base/index.ts";
import type { Command } from "../../src/state-machine/index.ts";
import type { Query } from "../../src/store/index.ts";
import { command, entry, payload } from "../sim/tests/checkers/fakes.ts";
import { setting } from "../state-machine/generators/commands.ts";
import { add, type Member, ReducerCluster } from "./cluster.ts";

const REVOKE: Command = { operation: setting("token:shop", undefined) };
const GET = { kind: "get", key: "a" } as const;
const REFUSED = { kind: "failed", isAccessChanged: true };

/** A cluster that n1 leads, and the version of its access rules. */
function start(): { cluster: ReducerCluster; leader: Member; follower: Member; accessVersion: number } {
  const cluster = new ReducerCluster(3);
  const [leader, follower] = [cluster.at(1), cluster.at(2)];
  cluster.elect(leader);
  return { cluster, leader, follower, accessVersion: leader.position.index };
}

function commit(cluster: ReducerCluster, leader: Member, command: Command): void {
  cluster.write(leader, command);
  cluster.tick(2);
}

describe("a write that was authorized under an earlier version of the access rules", () => {
  it.each([
    ["a revocation", REVOKE.operation],
    ["a new rule for anonymous clients", setting("access", "{}")],
  ])("is refused after %s, without using up its idempotency key", (_, operation) => {
    const { cluster, leader, accessVersion } = start();
    commit(cluster, leader, { operation });
    const refused = cluster.write(leader, add("a", "once"), { accessVersion });
    cluster.settle();
    expect(leader.answer(refused)).toMatchObject(REFUSED);
    const retry = cluster.write(leader, add("a", "once"), { accessVersion: leader.position.index });
    cluster.settle();
    expect(leader.answer(retry)).toMatchObject({ outcome: { replayed: false, results: [{ value: 1n }] } });
  });

  it("is still applied if only a new token or an unrelated setting was added since", () => {
    const { cluster, leader, accessVersion } = start();
    commit(cluster, leader, {
      operation: { kind: "setting", name: "token:new", value: "{}", ifAbsent: true },
    });
    commit(cluster, leader, { operation: setting("backup", "{}") });
    const id = cluster.write(leader, add("a"), { accessVersion });
    cluster.settle();
    expect(leader.answer(id)).toMatchObject({ kind: "applied" });
  });

  it("is refused by a new leader that has not applied the revocation", () => {
    const { cluster, leader, follower, accessVersion } = start();
    follower.holdMachine = true;
    const revocation = cluster.write(leader, REVOKE);
    while (leader.reducer.status().committed === accessVersion)
      for (const member of [follower, leader]) cluster.act(member);
    cluster.cut.add(leader.id);
    cluster.settle();
    expect(leader.answer(revocation)).toMatchObject({ kind: "applied" });
    cluster.step(follower, { kind: "unreachable", peer: leader.id });
    cluster.step(cluster.at(3), { kind: "unreachable", peer: leader.id });
    cluster.elect(follower);
    const id = cluster.write(follower, add("a"), { accessVersion });
    cluster.settle();
    expect(follower.position.index).toBe(accessVersion);
    expect(follower.answer(id)).toMatchObject(REFUSED);
  });
});

describe("a read that was authorized before a revocation", () => {
  it("is refused if it is linearizable, even at a follower that has missed the revocation", () => {
    const { cluster, leader, follower, accessVersion } = start();
    cluster.cut.add(follower.id);
    commit(cluster, leader, REVOKE);
    const [linearizable, stale] = [follower.nextRequest(), follower.nextRequest()];
    cluster.step(follower, { kind: "read", id: stale, query: GET, consistency: "stale", accessVersion });
    cluster.cut.clear();
    cluster.step(follower, {
      kind: "read",
      id: linearizable,
      query: GET,
      consistency: "linearizable",
      accessVersion,
    });
    cluster.tick(10);
    expect(follower.answer(linearizable)).toMatchObject(REFUSED);
    expect(follower.answer(stale)).toMatchObject({ kind: "answer" });
  });
});

describe("a restarted node that is cut off", () => {
  function readStale(logged: Command, query: Query = GET): unknown {
    const cluster = new ReducerCluster(3);
    const log = [entry({ ...cluster.at(2).position, kind: "noop" }, 1, payload([command(logged)]))];
    const restarted = cluster.another(2, 9, log);
    cluster.members[1] = restarted;
    cluster.cut.add(restarted.id);
    const id = cluster.read(restarted, query, "stale");
    cluster.settle();
    return restarted.answer(id);
  }

  it("refuses stale reads if its log has an unapplied revocation", () => {
    expect(readStale(REVOKE)).toMatchObject({ kind: "failed" });
  });

  it("refuses a stale read of the access rules if its log has an unapplied revocation", () => {
    expect(readStale(REVOKE, { kind: "settings" })).toMatchObject({
      kind: "failed",
      isAccessUnapplied: true,
    });
  });

  it("serves stale reads if its log has only increments", () => {
    expect(readStale(add("a"))).toMatchObject({ kind: "answer" });
  });
});

describe("the reported staleness of a node after a process pause", () => {
  const PAUSE_MS = 30_000;

  it("still includes the pause after a follower reads a heartbeat that had waited in its socket", () => {
    const { cluster, leader, follower } = start();
    cluster.tick(5);
    const heartbeat = leader.sent.findLast(({ kind, to }) => kind === "heartbeat" && to === follower.id);
    cluster.nowMs += PAUSE_MS;
    cluster.step(follower, { kind: "resumed" });
    cluster.step(follower, {
      kind: "receive",
      message: defined(heartbeat, "test: the leader sends heartbeats"),
    });
    expect(follower.reducer.ageMs(cluster.nowMs)).toBeGreaterThanOrEqual(PAUSE_MS);
    cluster.settle();
    expect(follower.reducer.ageMs(cluster.nowMs)).toBe(0);
  });

  it("still includes the pause after a leader reads a follower's response that had waited in its socket", () => {
    const { cluster, leader, follower } = start();
    const response = follower.sent.findLast(({ kind }) => kind === "appendResponse");
    cluster.nowMs += PAUSE_MS;
    cluster.step(leader, { kind: "resumed" });
    cluster.step(leader, { kind: "receive", message: defined(response, "test: the follower has responded") });
    expect(leader.reducer.ageMs(cluster.nowMs)).toBeGreaterThanOrEqual(PAUSE_MS);
    cluster.tick(5);
    expect(leader.reducer.ageMs(cluster.nowMs)).toBeLessThan(100);
  });

  it("falls below 100 ms again on a follower, even if its first ReadIndex request after the pause is lost", () => {
    const { cluster, follower } = start();
    cluster.cut.add(follower.id);
    cluster.step(follower, { kind: "resumed" });
    cluster.settle();
    cluster.cut.clear();
    cluster.tick(100);
    expect(follower.reducer.ageMs(cluster.nowMs)).toBeLessThan(100);
  });
});
