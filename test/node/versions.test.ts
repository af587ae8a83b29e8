import { describe, expect, it } from "vitest";
import { FIRST_VERSION, NEWEST_VERSION, OLDEST_PEER_VERSION, versionFormats } from "../../src/base/index.ts";
import { UPGRADE_UNFINISHED } from "../../src/node/decide/refusals.ts";
import { NODE_SETTINGS } from "../../src/node/index.ts";
import { nodeId, versionOf } from "../../src/raft/index.ts";
import { decodePayload } from "../../src/state-machine/index.ts";
import { add, type Member, ReducerCluster, TICK_MS } from "./cluster.ts";

const PREVIOUS = NEWEST_VERSION - 1;
const TOO_OLD = OLDEST_PEER_VERSION - 1;

/** Each of these has links to each other one, which speak this version. */
function link(cluster: ReducerCluster, members: readonly Member[], version = NEWEST_VERSION): void {
  for (const member of members) {
    for (const { id } of members) {
      if (id !== member.id) cluster.step(member, { kind: "linked", peer: id, version });
    }
  }
}

/** Three nodes in a cluster of this version. n1 leads, and cannot raise the version, because the links speak no later one. */
function ledAt(version: number): { readonly cluster: ReducerCluster; readonly leader: Member } {
  const cluster = new ReducerCluster(3, { version });
  link(cluster, cluster.members, version);
  const leader = cluster.at(1);
  cluster.elect(leader);
  return { cluster, leader };
}

function versionsIn({ members }: ReducerCluster): readonly number[] {
  return members.map(({ reducer }) => versionOf(reducer.committedConfiguration));
}

function holdDisks({ members }: ReducerCluster, isHeld: boolean): void {
  for (const member of members) member.holdDisk = isHeld;
}

describe("a node whose cluster version is below the oldest that a peer may speak", () => {
  it.each([FIRST_VERSION, TOO_OLD])(
    "raises an older cluster without an absent member from version %i, but only to the version that this member must speak",
    (version) => {
      const cluster = new ReducerCluster(3, { version });
      const [leader, absent] = [cluster.at(1), cluster.at(3)];
      cluster.cut.add(absent.id);
      link(cluster, cluster.members.slice(0, 2));
      cluster.elect(leader);
      const write = cluster.write(leader, add("a"));
      cluster.tick(5);
      expect(leader.answer(write)).toMatchObject({ kind: "applied" });
      expect(versionsIn(cluster)).toEqual([OLDEST_PEER_VERSION, OLDEST_PEER_VERSION, version]);
      expect(leader.reducer.upgradeAwaits).toEqual(NEWEST_VERSION > OLDEST_PEER_VERSION ? ["n3"] : undefined);
      cluster.cut.clear();
      link(cluster, cluster.members);
      cluster.tick(10);
      expect(versionsIn(cluster)).toEqual([NEWEST_VERSION, NEWEST_VERSION, NEWEST_VERSION]);
      expect(absent.table.counter("a")).toMatchObject({ value: 1n });
    },
  );

  it("proposes no write until the raise is committed, and then logs the waiting write in the new format", () => {
    const { cluster, leader } = ledAt(TOO_OLD);
    const write = cluster.write(leader, add("a"));
    cluster.tick(2);
    expect([leader.appended, leader.answer(write)]).toEqual([[], undefined]);
    holdDisks(cluster, true);
    link(cluster, cluster.members, OLDEST_PEER_VERSION);
    cluster.tick(2);
    expect(versionOf(leader.reducer.configuration)).toBe(OLDEST_PEER_VERSION);
    expect([leader.appended, leader.answer(write)]).toEqual([[], undefined]);
    holdDisks(cluster, false);
    cluster.tick(2);
    expect(leader.answer(write)).toMatchObject({ kind: "applied" });
    const formats = leader.appended.map((one) => one.kind === "command" && decodePayload(one.data).format);
    expect(formats).toEqual([versionFormats(OLDEST_PEER_VERSION).payload]);
  });

  it("forwards no write until it knows that the raise is committed", () => {
    const { cluster, leader } = ledAt(TOO_OLD);
    const follower = cluster.at(2);
    cluster.step(follower, { kind: "requestConnection", peer: leader.id, isUp: true });
    const write = cluster.write(follower, add("a"), { forward: true });
    cluster.tick(2);
    expect([follower.forwards, follower.answer(write)]).toEqual([[], undefined]);
    holdDisks(cluster, true);
    link(cluster, cluster.members, OLDEST_PEER_VERSION);
    cluster.tick(2);
    expect(versionOf(follower.reducer.configuration)).toBe(OLDEST_PEER_VERSION);
    expect([follower.forwards, follower.answer(write)]).toEqual([[], undefined]);
    holdDisks(cluster, false);
    cluster.tick(3);
    expect(follower.forwards).toMatchObject([{ to: leader.id }]);
  });

  it("refuses a write that it has held for as long as during an election, and names the unfinished upgrade", () => {
    const { cluster, leader } = ledAt(TOO_OLD);
    const follower = cluster.at(2);
    cluster.step(follower, { kind: "requestConnection", peer: leader.id, isUp: true });
    const write = cluster.write(follower, add("a"), { forward: true });
    cluster.tick(NODE_SETTINGS.holdMs / TICK_MS - 1);
    expect(follower.answer(write)).toBeUndefined();
    cluster.tick(1);
    expect([follower.forwards, follower.answer(write)]).toEqual([[], UPGRADE_UNFINISHED]);
  });

  it.each([
    [FIRST_VERSION, OLDEST_PEER_VERSION],
    [TOO_OLD, OLDEST_PEER_VERSION],
    [NEWEST_VERSION, NEWEST_VERSION],
  ])(
    "reads in a cluster of version %i by the rules of the next write, those of version %i",
    (stored, next) => {
      const { cluster, leader } = ledAt(stored);
      cluster.read(leader, { kind: "rules", subjects: [] }, "stale");
      const { queries } = leader.reducer.takeEffects(cluster.nowMs);
      expect(queries).toMatchObject([{ queries: [{ format: versionFormats(next).payload }] }]);
    },
  );
});

describe("an upgrade of the cluster version", () => {
  it("happens once, when the leader is connected to every member and all support the new version", () => {
    const { cluster, leader } = ledAt(PREVIOUS);
    link(cluster, cluster.members.slice(0, 2));
    cluster.tick(5);
    expect(versionsIn(cluster)).toEqual([PREVIOUS, PREVIOUS, PREVIOUS]);
    expect(leader.reducer.upgradeAwaits).toEqual(["n3"]);
    link(cluster, cluster.members);
    cluster.tick(5);
    expect(versionsIn(cluster)).toEqual([NEWEST_VERSION, NEWEST_VERSION, NEWEST_VERSION]);
    expect(leader.reducer.upgradeAwaits).toBeUndefined();
    const { last } = leader.reducer.status();
    cluster.tick(50);
    expect(leader.reducer.status().last).toBe(last);
  });

  it("waits until learners support the new version too", () => {
    const { cluster, leader } = ledAt(PREVIOUS);
    const joined = cluster.newcomer("n4");
    const member = { id: joined.id, incarnation: "4".repeat(32), peer: "n4:1", api: "http://n4" };
    cluster.step(leader, { kind: "linked", peer: joined.id, version: PREVIOUS });
    cluster.change(leader, { kind: "add", member });
    cluster.tick(2);
    link(cluster, cluster.members.slice(0, 3));
    cluster.tick(5);
    expect(versionOf(leader.reducer.committedConfiguration)).toBe(PREVIOUS);
    link(cluster, cluster.members);
    cluster.tick(5);
    expect(versionsIn(cluster)).toEqual(cluster.members.map(() => NEWEST_VERSION));
  });

  it("that is still uncommitted delays a membership change instead of refusing it, and the changed configuration has the new version", () => {
    const { cluster, leader } = ledAt(PREVIOUS);
    holdDisks(cluster, true);
    link(cluster, cluster.members);
    cluster.tick(1);
    const id = cluster.change(leader, { kind: "remove", id: nodeId("n3") });
    cluster.tick(2);
    expect(leader.outcome(id)).toBeUndefined();
    holdDisks(cluster, false);
    cluster.tick(10);
    expect(leader.outcome(id)).toMatchObject({ kind: "changed", configuration: { version: NEWEST_VERSION } });
  });

  it("is not replicated to a member that came back with an older release, while the others commit it", () => {
    const { cluster, leader } = ledAt(PREVIOUS);
    const third = cluster.at(3);
    link(cluster, cluster.members);
    // It came back as an older program in that very moment.
    cluster.step(leader, { kind: "unreachable", peer: third.id });
    cluster.cut.add(third.id);
    leader.reducer.step({ kind: "linked", peer: third.id, version: NEWEST_VERSION }, cluster.nowMs);
    cluster.tick(1);
    cluster.step(leader, { kind: "linked", peer: third.id, version: PREVIOUS });
    cluster.cut.delete(third.id);
    const held = third.reducer.status().last;
    const write = cluster.write(leader, add("a"));
    cluster.tick(5);
    expect(leader.answer(write)).toMatchObject({ kind: "applied" });
    expect(versionsIn(cluster)).toEqual([NEWEST_VERSION, NEWEST_VERSION, PREVIOUS]);
    expect(third.reducer.status().last).toBe(held);
  });

  it("is rolled back if it is uncommitted and the other members come back with an older release", () => {
    const { cluster, leader } = ledAt(PREVIOUS);
    const others = cluster.members.slice(1);
    link(cluster, cluster.members);
    for (const { id } of others) cluster.cut.add(id);
    cluster.tick(1);
    expect(versionOf(leader.reducer.configuration)).toBe(NEWEST_VERSION);
    cluster.cut.clear();
    link(cluster, cluster.members, PREVIOUS);
    cluster.tick(200);
    const [led] = cluster.members.filter(({ reducer }) => reducer.status().role === "leader");
    expect(others).toContain(led);
    expect(cluster.members.map(({ reducer }) => versionOf(reducer.configuration))).toEqual([
      PREVIOUS,
      PREVIOUS,
      PREVIOUS,
    ]);
  });
});
