import { describe, expect, it } from "vitest";
import { NODE_SETTINGS } from "../../src/node/index.ts";
import { index } from "../../src/raft/index.ts";
import type { Query } from "../../src/store/index.ts";
import { add, type Member, ReducerCluster } from "./cluster.ts";

const GET = { kind: "get", key: "a" } as const;

function led(
  size: number,
  setup: ConstructorParameters<typeof ReducerCluster>[1] = {},
): { cluster: ReducerCluster; leader: Member } {
  const cluster = new ReducerCluster(size, setup);
  const leader = cluster.at(1);
  cluster.elect(leader);
  cluster.write(leader, add("a"));
  cluster.settle();
  return { cluster, leader };
}

describe("a linearizable read", () => {
  it("is answered by a follower from its own state, once it has applied what the leader had committed", () => {
    const { cluster, leader } = led(3);
    const follower = cluster.at(2);
    cluster.tick(2);
    follower.holdMachine = true;
    const write = cluster.write(leader, add("a"));
    cluster.settle();
    expect(leader.answer(write)).toMatchObject({ kind: "applied", index: 3 });
    const read = cluster.read(follower, GET);
    cluster.tick(3);
    expect(follower.answer(read)).toBeUndefined();
    follower.holdMachine = false;
    cluster.settle();
    expect(follower.answer(read)).toMatchObject({
      kind: "answer",
      index: 3,
      ageMs: 0,
      answer: { row: { value: 2n } },
    });
  });

  it("shares one round of heartbeats with all reads that wait at the same moment", () => {
    const { cluster, leader } = led(3);
    const before = leader.sent.filter(({ kind }) => kind === "heartbeat").length;
    const reads = [1, 2, 3].map(() => cluster.read(leader, GET));
    cluster.settle();
    expect(reads.map((id) => leader.answer(id)?.kind)).toEqual(["answer", "answer", "answer"]);
    expect(leader.sent.filter(({ kind }) => kind === "heartbeat")).toHaveLength(before + 2);
  });

  it("retries a failed ReadIndex request with a new ID at the next tick", () => {
    const { cluster, leader } = led(3);
    const follower = cluster.at(2);
    cluster.cut.add(leader.id);
    const read = cluster.read(follower, GET);
    cluster.settle();
    const asked = (): readonly number[] =>
      follower.sent.flatMap((message) => (message.kind === "readIndex" ? [message.id] : []));
    const [first] = asked() as [number];
    const refusal = {
      kind: "readIndexResponse",
      from: leader.id,
      to: follower.id,
      id: first,
      ok: false,
    } as const;
    cluster.step(follower, {
      kind: "receive",
      message: { ...refusal, term: follower.reducer.status().term },
    });
    cluster.settle();
    expect(asked()).toEqual([first]);
    cluster.cut.clear();
    cluster.tick(1);
    expect(asked()).toHaveLength(2);
    expect(new Set(asked()).size).toBe(2);
    expect(follower.answer(read)).toMatchObject({ kind: "answer", answer: { row: { value: 1n } } });
  });

  it("ignores a ReadIndex response that was meant for the node's process before a restart", () => {
    const { cluster, leader } = led(3);
    const before = cluster.at(2);
    cluster.read(before, GET);
    cluster.act(before);
    const [old] = before.sent.filter(({ kind }) => kind === "readIndex");
    const after = cluster.another(2, 77);
    const heartbeat = leader.sent.findLast(({ kind, to }) => kind === "heartbeat" && to === before.id);
    if (old?.kind !== "readIndex" || heartbeat === undefined)
      throw new Error("there was a read and a heartbeat");
    cluster.step(after, {
      kind: "receive",
      message: { ...heartbeat, kind: "heartbeat", commit: index(0), leaderCommit: index(0), round: 0 },
    });
    const read = cluster.read(after, GET);
    cluster.act(after);
    for (const { seq } of after.writing.splice(0)) cluster.step(after, { kind: "persisted", seq });
    cluster.act(after);
    const [fresh] = after.sent.filter(({ kind }) => kind === "readIndex");
    expect(fresh).toMatchObject({ to: leader.id });
    // The answer that the process before was waiting for.
    const message = { kind: "readIndexResponse", id: old.id, ok: true, index: index(0) } as const;
    cluster.step(after, {
      kind: "receive",
      message: { ...message, from: leader.id, to: after.id, term: old.term },
    });
    cluster.act(after);
    cluster.work(after);
    cluster.act(after);
    expect(after.answer(read)).toBeUndefined();
  });

  it("of a daily counter takes the current day from the leader's time, and not from the follower's clock", () => {
    const { cluster, leader } = led(3);
    const follower = cluster.at(2);
    const today = { ...GET, per: "day utc" };
    const read = cluster.read(follower, today);
    cluster.settle();
    expect(follower.answer(read)).toMatchObject({ answer: { row: undefined, key: "a:2027-01-15" } });
    const told = leader.sent.findLast(({ kind }) => kind === "readIndexResponse");
    expect(told).toMatchObject({ time: 1_800_000_000_000 + cluster.nowMs });
    // Two days later nobody has written anything, and only the leader knows.
    const [later, inTwoDays] = [cluster.read(follower, today), 172_800_000];
    cluster.act(follower);
    const asked = follower.sent.findLast(({ kind }) => kind === "readIndex");
    if (asked?.kind !== "readIndex" || told?.kind !== "readIndexResponse" || !told.ok)
      throw new Error("it asked");
    const message = { ...told, id: asked.id, time: (told.time ?? 0) + inTwoDays };
    cluster.step(follower, { kind: "receive", message });
    cluster.settle();
    expect(follower.answer(later)).toMatchObject({ answer: { key: "a:2027-01-17" } });
  });

  it("of a billing month uses the candidate period that contains the cluster time, and fails with CLOCK_SKEW if none contains it", () => {
    const { cluster } = led(3);
    const follower = cluster.at(2);
    const read = (...days: number[]) => {
      const resolved = days.map((day) => ({
        name: `ends${day}`,
        until: 1_800_000_000_000 + day * 86_400_000,
      }));
      // Computing a period for this zone would throw.
      const id = cluster.read(follower, { ...GET, per: "month nowhere 31T000000", resolved });
      cluster.settle();
      return follower.answer(id);
    };
    expect(read(-31, -1, 30)).toMatchObject({ answer: { key: "a:ends30" } });
    expect(read(-30, 1, 31)).toMatchObject({ answer: { key: "a:ends1" } });
    expect(read(-31, -1)).toMatchObject({ kind: "failed", code: "CLOCK_SKEW" });
    expect(read(1, 31)).toMatchObject({ kind: "failed", code: "CLOCK_SKEW" });
  });

  it("is refused when no majority confirms it in time", () => {
    const { cluster, leader } = led(3, { node: { readMs: 50 }, raft: { electionTicks: 30 } });
    cluster.cut.add(leader.id);
    const read = cluster.read(leader, GET);
    cluster.settle();
    cluster.tick(4, [leader]);
    expect(leader.answer(read)).toBeUndefined();
    cluster.tick(1, [leader]);
    expect(leader.answer(read)).toMatchObject({ kind: "failed", code: "READ_TIMEOUT" });
  });

  it("that sums a key prefix gets a longer timeout once it is running, but the usual timeout while it waits for a majority", () => {
    const { cluster, leader } = led(3, { node: { readMs: 50, scanMs: 100 }, raft: { electionTicks: 30 } });
    const sum = { kind: "sum", prefix: "", depth: 0, limit: 1 } as const;
    leader.holdMachine = true;
    const begun = cluster.read(leader, sum);
    cluster.settle();
    cluster.cut.add(leader.id);
    const unconfirmed = cluster.read(leader, sum);
    cluster.tick(14, [leader]);
    expect(leader.answer(unconfirmed)).toMatchObject({ code: "READ_TIMEOUT" });
    expect(leader.answer(begun)).toBeUndefined();
    cluster.tick(1, [leader]);
    expect(leader.answer(begun)).toMatchObject({ code: "READ_TIMEOUT" });
  });

  it("that has timed out gets no second response when its confirmation arrives late", () => {
    const { cluster, leader } = led(3, { node: { readMs: 50 }, raft: { electionTicks: 30 } });
    cluster.cut.add(leader.id);
    const read = cluster.read(leader, GET);
    cluster.tick(5, [leader]);
    cluster.cut.clear();
    cluster.tick(5);
    expect(leader.answer(read)).toMatchObject({ kind: "failed", code: "READ_TIMEOUT" });
    expect(leader.reducer.isDrained || leader.reducer.status().role === "leader").toBe(true);
  });
});

describe("a stale read", () => {
  it("of a daily counter fails with UPGRADE_PENDING until a majority has reported its time", () => {
    const cluster = new ReducerCluster(3);
    const member = cluster.at(1);
    const read = () => {
      const id = cluster.read(member, { ...GET, per: "day utc" }, "stale");
      cluster.settle();
      return member.answer(id);
    };
    expect(read()).toMatchObject({ kind: "failed", code: "UPGRADE_PENDING" });
    cluster.tick(1);
    expect(read()).toMatchObject({ answer: { key: "a:2027-01-15" } });
  });

  it("is served at once from the local state of a partitioned follower, and reports the state's age", () => {
    const { cluster, leader } = led(3);
    const follower = cluster.at(2);
    cluster.tick(2);
    cluster.cut.add(follower.id);
    cluster.write(leader, add("a"));
    cluster.settle();
    cluster.tick(7);
    const read = cluster.read(follower, GET, "stale");
    cluster.settle();
    const answer = follower.answer(read);
    expect(answer).toMatchObject({ kind: "answer", answer: { row: { value: 1n } } });
    expect(answer?.kind === "answer" && answer.ageMs).toBeGreaterThanOrEqual(70);
  });

  it("succeeds with an unknown age on a node that has heard from no leader since it started", () => {
    const cluster = new ReducerCluster(3);
    const read = cluster.read(cluster.at(1), GET, "stale");
    cluster.settle();
    expect(cluster.at(1).answer(read)).toMatchObject({ kind: "answer", ageMs: undefined });
  });

  it("is 0 ms old on a leader that is alone in its cluster", () => {
    const { cluster, leader } = led(1);
    cluster.nowMs += 500;
    const read = cluster.read(leader, GET, "stale");
    cluster.settle();
    expect(leader.answer(read)).toMatchObject({ kind: "answer", ageMs: 0 });
  });
});

describe("a read with a minimum index", () => {
  function behind(): { cluster: ReducerCluster; follower: Member } {
    const { cluster, leader } = led(3);
    const follower = cluster.at(2);
    cluster.tick(1 + NODE_SETTINGS.applyBatchTicks);
    cluster.cut.add(follower.id);
    cluster.write(leader, add("a"));
    cluster.settle();
    expect(leader.position.index).toBe(3);
    expect(follower.position.index).toBe(2);
    return { cluster, follower };
  }

  it("is served by a follower only once it has applied that index, even if the read is stale", () => {
    const { cluster, follower } = behind();
    const stale = cluster.read(follower, GET, "stale", 3);
    const known = cluster.read(follower, GET, "stale", 2);
    cluster.settle();
    expect(follower.answer(known)).toMatchObject({ index: 2, answer: { row: { value: 1n } } });
    expect(follower.answer(stale)).toBeUndefined();
    cluster.cut.clear();
    cluster.tick(3);
    expect(follower.answer(stale)).toMatchObject({
      kind: "answer",
      index: 3,
      answer: { row: { value: 2n } },
    });
  });

  it("waits if that index is not committed yet, without delaying another read that shares its ReadIndex round", () => {
    const { cluster, leader } = led(3);
    const follower = cluster.at(2);
    const now = cluster.read(follower, GET);
    const later = cluster.read(follower, GET, "linearizable", 3);
    cluster.settle();
    expect(follower.answer(now)).toMatchObject({ kind: "answer", index: 2 });
    expect(follower.answer(later)).toBeUndefined();
    cluster.write(leader, add("a"));
    cluster.tick(3);
    expect(follower.answer(later)).toMatchObject({ index: 3, ageMs: 0, answer: { row: { value: 2n } } });
  });

  it("still waits for the leader's commit index if it is linearizable and the minimum index is lower", () => {
    const { cluster, leader } = led(3);
    const follower = cluster.at(2);
    cluster.tick(2);
    // What is not on its disk is not applied; the two others are a majority.
    follower.holdDisk = true;
    cluster.write(leader, add("a"));
    cluster.settle();
    const read = cluster.read(follower, GET, "linearizable", 1);
    cluster.tick(2);
    expect(follower.answer(read)).toBeUndefined();
    follower.holdDisk = false;
    cluster.tick(2);
    expect(follower.answer(read)).toMatchObject({ index: 3, answer: { row: { value: 2n } } });
  });

  it("times out with the node's applied index in the error, and does not delay a later shutdown", () => {
    const { cluster, leader } = led(3, { node: { readMs: 50 } });
    const stale = cluster.read(leader, GET, "stale", 1_000_000);
    const confirmed = cluster.read(leader, GET, "linearizable", 1_000_000);
    cluster.tick(4);
    expect(leader.answer(stale)).toBeUndefined();
    cluster.tick(1);
    for (const id of [stale, confirmed]) {
      expect(leader.answer(id)).toMatchObject({
        kind: "failed",
        code: "READ_TIMEOUT",
        detail: expect.stringMatching(/requires entry 1000000, .* applied only up to 2 \(commit index: 2\)/),
      });
    }
    cluster.step(leader, { kind: "stop" });
    cluster.tick(20);
    expect(leader.reducer.isDrained).toBe(true);
  });
});

describe("a stopping node", () => {
  const SUM = { kind: "sum", prefix: "", depth: 0, limit: 10 } as const;

  it.each([
    { name: "follower", size: 3, at: 2 },
    { name: "sole voter", size: 1, at: 1 },
  ])(
    "that is a $name does not wait for a read that arrives after the stop began, but serves it",
    ({ size, at }) => {
      const { cluster } = led(size);
      const node = cluster.at(at);
      cluster.step(node, { kind: "stop" });
      cluster.tick(1);
      node.holdMachine = true;
      const read = cluster.read(node, GET);
      cluster.step(node, { kind: "stop" });
      cluster.settle();
      expect([node.answer(read), node.reducer.isDrained]).toEqual([undefined, true]);
      node.holdMachine = false;
      cluster.settle();
      expect(node.answer(read)).toMatchObject({ answer: { row: { value: 1n } } });
    },
  );

  it.each([
    { name: "follower", size: 3, at: 2, query: GET },
    { name: "follower", size: 3, at: 2, query: SUM },
    { name: "sole voter", size: 1, at: 1, query: SUM },
  ])("that is a $name waits for a $query.kind that had arrived before the stop", ({ size, at, query }) => {
    const { cluster } = led(size);
    const node = cluster.at(at);
    node.holdMachine = true;
    const read = cluster.read(node, query);
    cluster.step(node, { kind: "stop" });
    expect(node.reducer.isDrained).toBe(false);
    cluster.tick(5);
    expect(node.reducer.isDrained).toBe(false);
    node.holdMachine = false;
    cluster.settle();
    expect([node.answer(read)?.kind, node.reducer.isDrained]).toEqual(["answer", true]);
  });
});

describe("a read that scans many keys, such as a sum by prefix,", () => {
  it("runs as a separate job, so that it does not delay reads of single keys", () => {
    const { cluster, leader } = led(1);
    leader.holdMachine = true;
    const sum = { kind: "sum", prefix: "", depth: 0, limit: 10 } as const;
    const ids = [GET, sum, GET, sum].map((query) => cluster.read(leader, query, "stale"));
    cluster.act(leader);
    expect(leader.machine).toHaveLength(3);
    // The two that are quick, in one.
    const [quick, ...scans] = leader.machine.splice(0);
    if (quick !== undefined) cluster.step(leader, quick());
    cluster.act(leader);
    expect(ids.map((id) => leader.answer(id)?.kind)).toEqual(["answer", undefined, "answer", undefined]);
    for (const scan of scans) cluster.step(leader, scan());
    cluster.act(leader);
    expect(leader.answer(ids[3] ?? 0)).toMatchObject({
      answer: { total: { sum: 1n, counters: 1 } },
      index: 2,
    });
  });
});

describe("a read of named counters", () => {
  const select = { kind: "select", keys: ["a", "b", "c"], globs: [], limit: 10 } as const;

  it("shares a job with other reads, unless it has a glob", () => {
    const { cluster, leader } = led(1);
    leader.holdMachine = true;
    for (const query of [GET, select, select, { ...select, globs: ["*"] }])
      cluster.read(leader, query, "stale");
    cluster.act(leader);
    expect(leader.machine).toHaveLength(2);
  });

  it("counts as one pending read for every ten keys", () => {
    const { cluster, leader } = led(1, { node: { pendingReadsMax: 6 } });
    leader.holdMachine = true;
    const large = { ...select, keys: Array.from({ length: 30 }, (_, at) => `k${at}`) };
    const ids = [large, large, large].map((query) => cluster.read(leader, query, "stale"));
    cluster.act(leader);
    expect(ids.map((id) => leader.answer(id))).toMatchObject([undefined, undefined, { code: "OVERLOADED" }]);
  });

  function selects(callers: number, keys: number): Query[] {
    return Array(callers).fill({ ...select, keys: Array.from({ length: keys }, (_, at) => `k${at}`) });
  }

  /** Sends all groups before any read finishes, and returns how many reads of each group are not refused. */
  function countAdmitted(groups: Query[][], pendingReadsMax = NODE_SETTINGS.pendingReadsMax): number[] {
    const { cluster, leader } = led(1, { node: { pendingReadsMax } });
    leader.holdMachine = true;
    const sent = groups.map((queries) => queries.map((query) => cluster.read(leader, query)));
    cluster.act(leader);
    return sent.map((ids) => ids.filter((id) => leader.answer(id) === undefined).length);
  }

  it.each([
    [20, 198],
    [500, 150],
    [1_000, 100],
    [3_000, 100],
  ])("is refused if it has %i keys, and %i of at most 200 reads are pending", (keys, pending) => {
    expect(countAdmitted([Array(pending - 1).fill(GET), selects(1, keys)], 200)).toEqual([pending - 1, 1]);
    expect(countAdmitted([Array(pending).fill(GET), selects(1, keys)], 200)).toEqual([pending, 0]);
  });

  it.each([
    ["a single counter", Array(128).fill(GET)],
    ["two keys", selects(128, 2)],
    ["20 keys", selects(128, 20)],
    ["1,000 combined single reads", Array(2).fill({ kind: "getMany", keys: Array(1_000).fill("a") })],
  ])("leaves room for queries of %s when 256 callers read 1,000 keys each", (_, small) => {
    expect(countAdmitted([selects(256, 1_000), small])).toEqual([100, small.length]);
  });
});

describe("pending reads at shutdown", () => {
  it("each fail once with SHUTTING_DOWN", () => {
    const { cluster, leader } = led(3);
    cluster.cut.add(leader.id);
    const reads = [1, 2].map(() => cluster.read(leader, GET));
    cluster.settle();
    expect(leader.reducer.abandon()).toMatchObject(
      reads.map((id) => ({ kind: "read", id, result: { code: "SHUTTING_DOWN" } })),
    );
    expect(leader.reducer.abandon()).toEqual([]);
  });
});
