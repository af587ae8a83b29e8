/** A follower forwards writes to the leader. The tests deliver or drop each request and response by hand. */

import { describe, expect, it } from "vitest";
import { defined, NEWEST_FORMATS, NEWEST_VERSION } from "../../src/base/index.ts";
import { ForwardedWrites } from "../../src/node/decide/forwarded-writes.ts";
import { unknown } from "../../src/node/decide/refusals.ts";
import { type Entry, index, nodeId, term } from "../../src/raft/index.ts";
import { type BundleTag, decodePayload, encodeBundle, joinBundles } from "../../src/state-machine/index.ts";
import { add, type Member, ReducerCluster, type Setup, TICK_MS } from "./cluster.ts";

const FORWARD = { forward: true } as const;

/** n1 leads, and all request connections are up. */
function started(setup: Setup = {}) {
  const cluster = new ReducerCluster(3, setup);
  for (const member of cluster.members)
    for (const { id } of cluster.members)
      if (id !== member.id) {
        cluster.step(member, { kind: "linked", peer: id, version: setup.version ?? NEWEST_VERSION });
        cluster.step(member, { kind: "requestConnection", peer: id, isUp: true });
      }
  cluster.elect(cluster.at(1));
  return { cluster, n1: cluster.at(1), n2: cluster.at(2), n3: cluster.at(3) };
}

/** Delivers a member's forwarded bundles. The returned function delivers the responses that exist by then. */
function deliver(cluster: ReducerCluster, from: Member): () => void {
  cluster.act(from);
  const requests = from.forwards.splice(0).map(({ to, origin, bundle: { forward, failFast, ...bundle } }) => {
    const leader = defined(
      cluster.members.find(({ id }) => id === to),
      "test: the leader is a member",
    );
    const id = leader.nextRequest();
    cluster.step(leader, { kind: "write", id, bundle, origin });
    return { leader, id, seq: origin.seq };
  });
  return () => {
    for (const { leader, id, seq } of requests) {
      const result = leader.forwardResults.get(id);
      if (result !== undefined) cluster.step(from, { kind: "forwardResult", seq, result });
    }
    cluster.settle();
  };
}

function reconnect(cluster: ReducerCluster, member: Member, peer: Member): void {
  for (const isUp of [false, true]) cluster.step(member, { kind: "requestConnection", peer: peer.id, isUp });
}

/** Cuts n1 off, and lets the others elect `next`. */
function failOver(cluster: ReducerCluster, next: Member): void {
  cluster.cut.add(cluster.at(1).id);
  for (const member of [cluster.at(2), cluster.at(3)])
    cluster.step(member, { kind: "unreachable", peer: cluster.at(1).id });
  cluster.elect(next);
  expect(next.reducer.isLeader).toBe(true);
}

const counted = (value: bigint) => ({ kind: "applied", outcome: { results: [{ value }] } });

describe("a write that a follower forwards to the leader", () => {
  it("gets the leader's response, even if the follower's state machine is stalled", () => {
    const { cluster, n2 } = started();
    n2.holdMachine = true;
    cluster.write(cluster.at(1), add("other"));
    cluster.tick(1);
    cluster.write(cluster.at(1), add("other"));
    cluster.tick(1);
    const id = cluster.write(n2, add("a"), FORWARD);
    const respond = deliver(cluster, n2);
    cluster.settle();
    expect(n2.answer(id)).toBeUndefined();
    respond();
    expect(n2.answer(id)).toMatchObject(counted(1n));
    expect([n2.reducer.isIdle, n2.reducer.pendingBytes]).toEqual([true, 0]);
  });

  it("gets its own outcome from the follower's log if the response is lost", () => {
    const { cluster, n1, n2, n3 } = started();
    cluster.write(n1, add("a"));
    const first = cluster.write(n2, add("a"), FORWARD);
    deliver(cluster, n2);
    const other = cluster.write(n3, add("a"), FORWARD);
    deliver(cluster, n3);
    const second = cluster.write(n2, add("a"), FORWARD);
    deliver(cluster, n2);
    cluster.tick(3);
    expect(n1.appended).toHaveLength(1);
    expect([n2.answer(first), n3.answer(other), n2.answer(second)]).toMatchObject([2n, 3n, 4n].map(counted));
  });

  it.each([
    ["arrived", true],
    ["was lost", false],
  ])("counts once if it is resent on a new connection after the first copy %s", (_, hasArrived) => {
    const { cluster, n1, n2 } = started();
    const id = cluster.write(n2, add("a"), FORWARD);
    cluster.act(n2);
    if (hasArrived) deliver(cluster, n2);
    else n2.forwards.length = 0;
    reconnect(cluster, n2, n1);
    const respond = deliver(cluster, n2);
    cluster.act(n1);
    respond();
    cluster.tick(3);
    expect(n2.answer(id)).toMatchObject(counted(1n));
    expect(n1.table.counter("a")?.value).toBe(1n);
  });

  it("goes to the next leader if the old one never replicated it, ahead of later writes", () => {
    const { cluster, n1, n2, n3 } = started();
    const first = cluster.write(n2, add("a"), FORWARD);
    cluster.cut.add(n1.id);
    deliver(cluster, n2);
    cluster.step(n2, { kind: "requestConnection", peer: n1.id, isUp: false });
    const second = cluster.write(n2, add("a"), FORWARD);
    failOver(cluster, n3);
    const respond = deliver(cluster, n2);
    cluster.settle();
    respond();
    expect([n2.answer(first), n2.answer(second)]).toMatchObject([counted(1n), counted(2n)]);
  });

  it.each([2, 3])(
    "is not sent again, and counts once, if the old leader had replicated it before n%i became the leader",
    (next) => {
      const { cluster, n1, n2, n3 } = started();
      const id = cluster.write(n2, add("a"), FORWARD);
      deliver(cluster, n2);
      cluster.act(n1);
      failOver(cluster, cluster.at(next));
      expect([n2.answer(id), n2.forwards]).toMatchObject([counted(1n), []]);
      cluster.tick(5);
      expect(n3.table.counter("a")?.value).toBe(1n);
    },
  );

  it("is resent to the next leader ahead of a later write if the old leader was cut off before it responded", () => {
    const { cluster, n1, n2, n3 } = started();
    cluster.write(n2, add("a"), FORWARD);
    cluster.cut.add(n1.id);
    deliver(cluster, n2);
    cluster.step(n2, { kind: "requestConnection", peer: n1.id, isUp: false });
    cluster.write(n2, add("b"), FORWARD);
    failOver(cluster, n3);
    const keys = n2.forwards.map(({ bundle }) => (Buffer.from(bundle.data).includes("a") ? "a" : "b"));
    expect(keys).toEqual(["a", "b"]);
  });

  it("has an unknown outcome if the follower exits", () => {
    const { cluster, n2 } = started();
    cluster.write(n2, add("a"), FORWARD);
    cluster.act(n2);
    expect(n2.reducer.abandon()).toMatchObject([{ result: { code: "OUTCOME_UNKNOWN" } }]);
  });

  it("is proposed by the follower itself if that becomes the leader", () => {
    const { cluster, n2 } = started();
    const id = cluster.write(n2, add("a"), FORWARD);
    cluster.act(n2);
    failOver(cluster, n2);
    expect(n2.answer(id)).toMatchObject(counted(1n));
  });

  it("counts once if a delayed copy from an earlier term reaches the same leader after its re-election", () => {
    const { cluster, n1, n2, n3 } = started();
    const id = cluster.write(n2, add("a"), FORWARD);
    cluster.act(n2);
    const delayed = n2.forwards.splice(0);
    cluster.transfer(n1, n3.id);
    cluster.tick(3);
    cluster.transfer(n3, n1.id);
    cluster.tick(3);
    n2.forwards.unshift(...delayed);
    deliver(cluster, n2);
    cluster.tick(3);
    expect(n2.answer(id)).toMatchObject(counted(1n));
    expect(n1.table.counter("a")?.value).toBe(1n);
  });

  it("times out with NO_LEADER if it was never sent, and with OUTCOME_UNKNOWN if it was sent", () => {
    const { cluster, n1, n2 } = started();
    const sent = cluster.write(n2, add("a"), FORWARD);
    cluster.act(n2);
    cluster.step(n2, { kind: "requestConnection", peer: n1.id, isUp: false });
    const held = cluster.write(n2, add("a"), FORWARD);
    cluster.tick(500);
    expect([n2.answer(sent), n2.answer(held)]).toMatchObject([
      { code: "OUTCOME_UNKNOWN" },
      { code: "NO_LEADER" },
    ]);
    expect([n2.reducer.isIdle, n2.reducer.pendingBytes]).toEqual([true, 0]);
  });

  it("fails with OVERLOADED, and is not resent after a failover, if the leader's refusal was lost and a later write has committed", () => {
    const { cluster, n1, n2, n3 } = started({ node: { pendingBytesMax: 400 } });
    for (const key of ["b", "c"]) cluster.write(n1, add(key));
    const first = cluster.write(n2, add("a"), FORWARD);
    // The leader is overloaded, and its refusal is lost.
    deliver(cluster, n2);
    cluster.tick(3);
    const second = cluster.write(n2, add("a"), FORWARD);
    const respond = deliver(cluster, n2);
    cluster.settle();
    respond();
    failOver(cluster, n3);
    expect([n2.answer(first), n2.answer(second)]).toMatchObject([{ code: "OVERLOADED" }, counted(1n)]);
    expect(n2.forwards).toEqual([]);
  });

  it("fails with OVERLOADED and is not retried if it times out in the leader's queue", () => {
    const { cluster, n1, n2 } = started({ node: { holdMs: 2 * TICK_MS } });
    n1.holdDisk = true;
    cluster.write(n1, add("b"));
    cluster.settle();
    const id = cluster.write(n2, add("a"), FORWARD);
    const respond = deliver(cluster, n2);
    cluster.tick(2);
    respond();
    expect(n2.answer(id)).toMatchObject({ code: "OVERLOADED" });
  });

  it("fails with NO_LEADER if the leader steps down before proposing it", () => {
    const { cluster, n1, n2 } = started();
    n1.holdDisk = true;
    cluster.write(n1, add("b"));
    cluster.settle();
    cluster.write(n2, add("a"), FORWARD);
    deliver(cluster, n2);
    cluster.cut.add(n1.id);
    cluster.tick(30, [n1]);
    expect([n1.reducer.isLeader, ...n1.forwardResults.values()]).toMatchObject([
      false,
      { code: "NO_LEADER" },
    ]);
  });

  it("is not treated as lost when a later write commits, if an installed snapshot may contain it", () => {
    const { cluster, n1, n2 } = started();
    cluster.write(n2, add("a"), FORWARD);
    cluster.act(n2);
    const { bundle, origin } = defined(n2.forwards[0], "test: the write was forwarded");
    const [hidden, later] = [{ bundle }, { bundle }];
    const forwarded = new ForwardedWrites(origin.sender);
    forwarded.connection(n1.id, true);
    forwarded.trySend(hidden, n1.id, origin.term, 1_000);
    forwarded.restored({ ...n1.position, term: origin.term });
    forwarded.trySend(later, n1.id, origin.term, 1_000);
    const data = joinBundles({ elapsed: 0 }, [bundle], [{ sender: origin.sender, seq: 2, firstItem: 0 }]);
    const entry: Entry = { kind: "command", index: index(9), term: origin.term, chain: 0, data, crc: 0 };
    expect(forwarded.takeContained(entry)).toEqual({ found: [{ write: later, firstItem: 0 }], skipped: [] });
  });

  it("gets its outcome from the follower's log if the leader reports an unknown outcome", () => {
    const { cluster, n2 } = started();
    const id = cluster.write(n2, add("a"), FORWARD);
    deliver(cluster, n2);
    cluster.step(n2, { kind: "forwardResult", seq: 1, result: unknown("the node stopped") });
    cluster.tick(3);
    expect(n2.answer(id)).toMatchObject(counted(1n));
  });

  it("is held back if the follower was the leader before and the outcome of its own earlier proposals is still unknown", () => {
    const { cluster, n1, n3 } = started();
    cluster.cut.add(n1.id);
    cluster.write(n1, add("a"), FORWARD);
    cluster.settle();
    const next = term(n1.reducer.status().term + 1);
    const beat = { from: n3.id, to: n1.id, term: next, commit: index(0), leaderCommit: index(0), round: 0 };
    cluster.step(n1, { kind: "receive", message: { kind: "heartbeat", ...beat } });
    cluster.write(n1, add("a"), FORWARD);
    cluster.settle();
    expect([n1.reducer.leader, n1.forwards]).toEqual([n3.id, []]);
  });

  it("fails with OUTCOME_UNKNOWN as soon as the follower installs a snapshot of a later term, so that later writes need not wait", () => {
    const { cluster, n2, n3 } = started();
    const id = cluster.write(n2, add("a"), FORWARD);
    cluster.act(n2);
    const next = term(n2.reducer.status().term + 1);
    const beat = { from: n3.id, to: n2.id, term: next, commit: index(0), leaderCommit: index(0), round: 0 };
    cluster.step(n2, { kind: "receive", message: { kind: "heartbeat", ...beat } });
    cluster.step(n2, {
      kind: "snapshotReceived",
      snapshot: { ...n3.position, index: index(9), term: next, chain: 99 },
    });
    cluster.act(n2);
    const { restore, responses } = n2.reducer.takeEffects(cluster.nowMs);
    expect([restore, responses]).toMatchObject([{ index: 9 }, [{ id, result: { code: "OUTCOME_UNKNOWN" } }]]);
    cluster.write(n2, add("a"), FORWARD);
    expect(n2.reducer.takeEffects(cluster.nowMs).forward).toMatchObject([{ to: n3.id }]);
  });

  it("is held by the leader until the upgrade from cluster version N to N + 1 commits, and is then logged in the new format", () => {
    const { cluster, n1, n2 } = started();
    cluster.write(n2, add("a"), FORWARD);
    cluster.act(n2);
    const { origin, bundle } = defined(n2.forwards[0], "test: the write was forwarded");
    const older = started({ version: NEWEST_VERSION - 1 });
    expect(older.n1.reducer.status().term).toBe(n1.reducer.status().term);
    const followers = older.cluster.members.slice(1);
    for (const follower of followers) {
      follower.holdDisk = true;
      older.cluster.step(older.n1, { kind: "linked", peer: follower.id, version: NEWEST_VERSION });
    }
    older.cluster.tick(1);
    older.cluster.step(older.n1, { kind: "write", id: 1, origin, bundle });
    older.cluster.tick(3);
    expect([older.n1.appended, older.n1.reducer.isIdle]).toEqual([[], false]);
    for (const follower of followers) follower.holdDisk = false;
    older.cluster.tick(3);
    const formats = older.n1.appended.map((one) => one.kind === "command" && decodePayload(one.data).format);
    expect(formats).toEqual([NEWEST_FORMATS.payload]);
  });

  it("is held back while earlier forwarded writes exceed the limit of bytes in flight, and is applied afterwards", () => {
    const { cluster, n2 } = started({ node: { forwardedBytesMax: 100 } });
    const ids = ["a", "b", "c"].map((key) => cluster.write(n2, add(key), FORWARD));
    cluster.settle();
    expect(n2.forwards).toHaveLength(2);
    for (const _ of [1, 2]) {
      deliver(cluster, n2);
      cluster.tick(3);
    }
    expect(ids.map((id) => n2.answer(id))).toMatchObject([1n, 1n, 1n].map(counted));
  });
});

describe("a Lua script that a follower forwards to the leader", () => {
  const WRITE = encodeBundle({
    items: [{ kind: "run", key: "a", by: 1n, count: 1 }],
    commands: 1,
    bytes: 50,
  });
  const SCRIPT = { ...WRITE, isScript: true } as const;

  /** Forwards the bundles, and returns what an entry with one tag decides. */
  function commit(bundles: readonly (typeof WRITE)[], tag: Pick<BundleTag, "seq" | "note">) {
    const forwarded = new ForwardedWrites(7);
    forwarded.connection(nodeId("n1"), true);
    for (const bundle of bundles) forwarded.trySend({ bundle }, nodeId("n1"), term(1), 1_000);
    const data = joinBundles(
      { format: 3, elapsed: 0, time: 1 },
      [WRITE],
      [{ sender: 7, firstItem: 0, ...tag }],
    );
    return forwarded.takeContained({ kind: "command", index: index(1), term: term(1), data } as Entry);
  }

  it("stays pending, and is not treated as lost, if a write that was forwarded later commits first", () => {
    expect(commit([SCRIPT, WRITE], { seq: 2 })).toMatchObject({
      found: [{ write: { bundle: WRITE } }],
      skipped: [],
    });
  });

  it("waits for the leader's response if the script's reply is too long to be stored in the log entry", () => {
    expect(commit([SCRIPT], { seq: 1, note: "" })).toEqual({ found: [], skipped: [] });
  });

  it("gets its reply from the committed log entry, while a write that was forwarded earlier stays pending", () => {
    const note = "\xff:1\r\n";
    expect(commit([WRITE, SCRIPT], { seq: 2, note })).toMatchObject({ found: [{ note }], skipped: [] });
  });
});
