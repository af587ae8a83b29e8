/** How a node acts on its health verdict. test/sim/tests/slow-nodes.slow.test.ts covers the verdict and the handover. */

import { describe, expect, it } from "vitest";
import { describeSlowParts, HEALTH_PARTS, SICK } from "../../src/base/index.ts";
import { Health } from "../../src/node/decide/health.ts";
import { NODE_SETTINGS } from "../../src/node/index.ts";
import { checkReadiness } from "../../src/node/readiness.ts";
import { nodeId } from "../../src/raft/index.ts";
import { add, type Member, ReducerCluster, TICK_MS } from "./cluster.ts";

const FORWARD = { forward: true } as const;
const FAIL_OVER = { forward: true, canFailOver: true } as const;
const DONE = { id: 0, allowanceMs: 0, isDone: true };

function start(size = 3) {
  const cluster = new ReducerCluster(size);
  for (const member of cluster.members)
    for (const { id } of cluster.members)
      if (id !== member.id) cluster.step(member, { kind: "requestConnection", peer: id, isUp: true });
  cluster.elect(cluster.at(1));
  for (const key of ["x", "y"]) {
    cluster.write(cluster.at(1), add(key));
    cluster.tick(10);
  }
  const threads = { flush: DONE, frontEnd: DONE, isCopying: false };
  /** Passes time with health reports. `polled` is the member whose threads are in the state `threads`. */
  const pass = (ms: number, polled?: Member): void => {
    for (let left = ms; left > 0; left -= 100) {
      for (const { id: from, reducer } of cluster.members)
        for (const to of cluster.members.filter(({ id }) => id !== from))
          cluster.step(to, { kind: "health", from, parts: reducer.health.report(cluster.nowMs) });
      const done = { ...DONE, id: cluster.nowMs };
      const healthy = { flush: done, frontEnd: done, isCopying: false };
      for (const member of cluster.members)
        cluster.step(member, { kind: "threads", ...(member === polled ? threads : healthy) });
      cluster.tick(100 / TICK_MS);
    }
  };
  const failing = ({ reducer }: Member): readonly string[] => {
    const disk = { writeAgeMs: reducer.health.pendingMs("log", cluster.nowMs), diskSpace: undefined };
    const checks = checkReadiness({ reducer, driver: { catchUpProblem: undefined } }, disk, cluster.nowMs);
    return checks.flatMap(({ name, ok }) => (ok || !["disk", "health"].includes(name) ? [] : name));
  };
  return { cluster, threads, pass, failing };
}

describe("a follower that is unhealthy because one of its threads is slow or stuck", () => {
  it("refuses new writes of clients that can fail over, and signals them to switch nodes only after their pending write has a response", () => {
    const { cluster, pass } = start();
    const follower = cluster.at(2);
    follower.holdMachine = true;
    cluster.write(cluster.at(1), add("a"));
    pass(1_500);
    const pending = cluster.write(follower, add("a"), FAIL_OVER);
    pass(1_000);
    const refused = cluster.write(follower, add("a"), FAIL_OVER);
    const redirected = cluster.write(follower, add("a"));
    cluster.settle();
    expect([follower.answer(refused), follower.answer(redirected)?.kind]).toEqual([SICK, "redirect"]);
    expect([follower.answer(pending), follower.reducer.isEvacuated]).toEqual([undefined, false]);
    pass(NODE_SETTINGS.writeMs - 900);
    expect(follower.answer(pending)).toMatchObject({ code: "OUTCOME_UNKNOWN" });
    expect(follower.reducer.isEvacuated).toBe(true);
  });

  it("forwards the writes of other clients, gives them the full write timeout, and signals a switch without waiting for them", () => {
    const { cluster, pass } = start();
    const follower = cluster.at(2);
    follower.holdMachine = true;
    cluster.write(cluster.at(1), add("a"));
    const early = cluster.write(follower, add("a"), FORWARD);
    pass(2_500);
    const late = cluster.write(follower, add("a"), FORWARD);
    pass(2_000);
    expect([follower.answer(early), follower.answer(late)]).toEqual([undefined, undefined]);
    expect([follower.forwards.length, follower.reducer.isEvacuated]).toEqual([2, true]);
  });

  it("signals clients to switch nodes even if a write that it committed as the leader is never applied, and so ends as OUTCOME_UNKNOWN", () => {
    const { cluster, pass } = start();
    const former = cluster.at(1);
    former.holdMachine = true;
    const write = cluster.write(former, add("a"));
    pass(NODE_SETTINGS.writeMs - 100);
    expect([former.reducer.isLeader, former.reducer.isEvacuated]).toEqual([false, false]);
    pass(200);
    expect([former.answer(write), former.reducer.isEvacuated]).toMatchObject([
      { code: "OUTCOME_UNKNOWN" },
      true,
    ]);
  });

  it("fails its health check but keeps serving its clients if only the saving of its state to disk hangs", () => {
    const { cluster, threads, pass, failing } = start();
    const follower = cluster.at(2);
    threads.flush = { id: 1, allowanceMs: 1_000, isDone: false };
    pass(8_000, follower);
    expect([failing(follower), follower.reducer.isEvacuated]).toEqual([["health"], false]);
  });

  it("is ready again within 6.5 s after a single slow apply, even if no further writes arrive", () => {
    const { cluster, pass, failing } = start();
    const follower = cluster.at(2);
    follower.holdMachine = true;
    cluster.write(cluster.at(1), add("a"));
    pass(2_500);
    follower.holdMachine = false;
    expect(failing(follower)).toEqual(["health"]);
    pass(6_500);
    expect(failing(follower)).toEqual([]);
  });

  it("resumes forwarding writes once its state machine has been stuck for long, for the sake of clients that know no other node", () => {
    const { cluster, pass, failing } = start();
    const follower = cluster.at(2);
    follower.holdMachine = true;
    cluster.write(cluster.at(1), add("a"));
    pass(NODE_SETTINGS.applyStallMs + NODE_SETTINGS.readMs + 300);
    cluster.write(follower, add("a"), FAIL_OVER);
    cluster.settle();
    expect([follower.forwards.length, follower.reducer.isEvacuated]).toEqual([1, false]);
    expect(failing(follower)).toEqual(["health"]);
  });

  it("refuses the queued writes that an HTTP thread submits when it resumes after being stuck for 20 s", () => {
    const { cluster, threads, pass } = start();
    const follower = cluster.at(2);
    threads.frontEnd = { id: 1, allowanceMs: 100, isDone: false };
    pass(20_000, follower);
    threads.frontEnd = { id: 2, allowanceMs: 100, isDone: true };
    pass(1_000, follower);
    const late = cluster.write(follower, add("a"), FORWARD);
    cluster.settle();
    expect(follower.answer(late)).toEqual(SICK);
    pass(3_500, follower);
    expect([follower.reducer.isEvacuated, follower.reducer.health.verdict.slowParts]).toEqual([false, []]);
  });
});

describe("a manual transfer of leadership beside a follower with a stuck state machine", () => {
  function transfer(to?: string) {
    const { cluster, pass } = start();
    const [leader, sick] = [cluster.at(1), cluster.at(2)];
    sick.holdMachine = true;
    cluster.write(leader, add("a"));
    pass(2_500);
    const request = cluster.transfer(leader, to === undefined ? undefined : nodeId(to));
    pass(NODE_SETTINGS.writeMs + 100);
    return { result: leader.outcome(request), slowParts: leader.reducer.health.slowPartsOf(sick.id) };
  }

  it("names the slow part if that follower is the target", () => {
    const { result, slowParts } = transfer("n2");
    expect(slowParts).toMatchObject([{ part: "apply" }]);
    const part = describeSlowParts(slowParts).replace(/[\d.]+ s$/, "");
    expect(result).toMatchObject({ code: "OUTCOME_UNKNOWN", detail: expect.stringContaining(`n2 (${part}`) });
  });

  it("chooses the other follower if it has no target", () => {
    expect(transfer().result).toMatchObject({ kind: "transferred", leader: "n3" });
  });
});

describe("the health check of a node", () => {
  it("still passes after the disks of all nodes have hung for 2.5 s, and fails after 5.5 s", () => {
    const { cluster, pass, failing } = start();
    for (const member of cluster.members) member.holdDisk = true;
    cluster.write(cluster.at(1), add("a"));
    pass(2_500);
    expect(cluster.members.map(failing)).toEqual([[], [], []]);
    pass(3_000);
    expect(cluster.members.map(failing)).toEqual([["health"], ["health"], ["health"]]);
  });

  it("passes in a single-node cluster if only the saving of its state to disk hangs", () => {
    const { cluster, threads, pass, failing } = start(1);
    const node = cluster.at(1);
    threads.flush = { id: 1, allowanceMs: 1_000, isDone: false };
    pass(10_000, node);
    expect([failing(node), node.reducer.health.verdict.slowParts]).toMatchObject([[], [{ part: "flush" }]]);
  });

  it.each([
    ["passes while the node takes a snapshot", true, []],
    ["fails while no snapshot is being taken", false, ["health"]],
  ])("on a follower with slow fsyncs %s", (_, isCopying, failed) => {
    const { cluster, threads, pass, failing } = start();
    const follower = cluster.at(2);
    threads.isCopying = isCopying;
    follower.holdDisk = true;
    for (let round = 0; round < 15; round++) {
      cluster.flush(follower);
      cluster.write(cluster.at(1), add("a"));
      pass(300, follower);
    }
    expect(failing(follower)).toEqual(failed);
  });

  it("passes on a follower that takes longer than its peers to apply very large entries", () => {
    const { cluster, pass, failing } = start();
    const follower = cluster.at(2);
    follower.holdMachine = true;
    for (let round = 0; round < 10; round++) {
      cluster.work(follower);
      for (let key = 0; key < 1_000; key++) cluster.write(cluster.at(1), add(`${key}`.padEnd(500, "k")));
      pass(300);
    }
    expect(failing(follower)).toEqual([]);
  });
});

it("a slow leader keeps its leadership if the only health report of a faster voter is outdated", () => {
  const { cluster, threads } = start();
  const leader = cluster.at(1);
  const parts = HEALTH_PARTS.map(() => ({ level: "ok", delayMs: 0 }) as const);
  cluster.step(leader, { kind: "health", from: cluster.at(2).id, parts });
  cluster.step(leader, { kind: "threads", ...threads, flush: { id: 1, allowanceMs: 1_000, isDone: false } });
  cluster.tick(400);
  expect(leader.reducer.health.verdict).toMatchObject({ slowParts: [{ part: "flush" }], sickParts: [] });
  expect(leader.reducer.isLeader).toBe(true);
});

describe("the detection of slow nodes", () => {
  const [self, peer] = [nodeId("n1"), nodeId("n2")];

  /** Runs log writes of 100 ms, beside a peer whose writes take `peerMs`. */
  function writeSlowly(health: Health, fromMs: number, seconds: number, peerMs: number, isLeader = false) {
    const parts = HEALTH_PARTS.map(() => ({ level: "ok", delayMs: peerMs }) as const);
    for (let seq = fromMs; seq < fromMs + 1_000 * seconds; seq += 100) {
      health.writing({ seq, append: [] }, seq);
      health.ended("log", seq, seq + 100);
      health.step({ kind: "health", from: peer, parts }, seq + 100);
      health.judge([self, peer], isLeader, seq + 100);
    }
    return health.verdict.sickParts.length;
  }

  it("a node that has just started and has no measurements reports a delay of 2 s to its peers, so that it does not look fast", () => {
    expect(new Health(2_000).report(0).map(({ delayMs }) => delayMs)).toEqual([2_000, 2_000, 2_000, 2_000]);
  });

  it("a slow node stays unhealthy if its peer is briefly slow too, and recovers if the peer stays slow", () => {
    const health = new Health(2_000);
    const verdicts = [
      writeSlowly(health, 0, 3, 1),
      writeSlowly(health, 3_000, 2, 70),
      writeSlowly(health, 5_000, 2, 70),
    ];
    expect(verdicts).toEqual([1, 1, 0]);
  });

  it("a node that was slow as the leader keeps reporting that delay for one minute, and for two minutes if it happens again", () => {
    const health = new Health(2_000);
    const reportAt = (nowMs: number) => {
      for (let seq = nowMs - 50; seq < nowMs; seq++) {
        health.writing({ seq, append: [] }, seq);
        health.ended("log", seq, seq);
      }
      return health.report(nowMs)[0]?.delayMs;
    };
    writeSlowly(health, 0, 3, 1, true);
    expect([reportAt(60_000), reportAt(65_000)]).toEqual([100, 0]);
    writeSlowly(health, 100_000, 3, 1, true);
    expect([reportAt(220_000), reportAt(225_000)]).toEqual([100, 0]);
  });

  it("a process pause just before a log write does not mark the log as slow", () => {
    const health = new Health(2_000);
    health.writing({ seq: 1, append: [] }, 60_000);
    health.step({ kind: "delayed", ms: 60_000 }, 60_000);
    health.ended("log", 1, 60_001);
    health.judge([self], true, 60_001);
    expect(health.verdict.slowParts).toEqual([]);
  });
});
