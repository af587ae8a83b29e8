import { describe, expect, it } from "vitest";
import { FIRST_VERSION, NEWEST_VERSION } from "../../src/base/index.ts";
import { nodeId, versionOf } from "../../src/raft/index.ts";
import { add, type Member, ReducerCluster } from "./cluster.ts";

/** Each of these has links to each other one, which speak this version. */
function link(cluster: ReducerCluster, members: readonly Member[], version = NEWEST_VERSION): void {
  for (const member of members) {
    for (const { id } of members) {
      if (id !== member.id) cluster.step(member, { kind: "linked", peer: id, version });
    }
  }
}

/** Three nodes of this program in a cluster of the first version; n1 leads. */
function upgraded(): { readonly cluster: ReducerCluster; readonly leader: Member } {
  const cluster = new ReducerCluster(3, { version: FIRST_VERSION });
  const leader = cluster.at(1);
  cluster.elect(leader);
  return { cluster, leader };
}

function versionsIn({ members }: ReducerCluster): readonly number[] {
  return members.map(({ reducer }) => versionOf(reducer.committedConfiguration));
}

describe("an upgrade of the cluster version", () => {
  it("happens once, when the leader is connected to every member and all support the new version", () => {
    const { cluster, leader } = upgraded();
    link(cluster, cluster.members.slice(0, 2));
    cluster.tick(5);
    expect(versionsIn(cluster)).toEqual([FIRST_VERSION, FIRST_VERSION, FIRST_VERSION]);
    expect(leader.reducer.upgradeAwaits).toEqual(["n3"]);
    cluster.step(leader, { kind: "linked", peer: nodeId("n3"), version: FIRST_VERSION });
    cluster.tick(5);
    expect(leader.reducer.upgradeAwaits).toEqual(["n3"]);
    expect(versionsIn(cluster)).toEqual([FIRST_VERSION, FIRST_VERSION, FIRST_VERSION]);
    link(cluster, cluster.members);
    cluster.tick(5);
    expect(versionsIn(cluster)).toEqual([NEWEST_VERSION, NEWEST_VERSION, NEWEST_VERSION]);
    expect(leader.reducer.upgradeAwaits).toBeUndefined();
    const { last } = leader.reducer.status();
    cluster.tick(50);
    expect(leader.reducer.status().last).toBe(last);
  });

  it("waits until learners support the new version too", () => {
    const { cluster, leader } = upgraded();
    const joined = cluster.newcomer("n4");
    const member = { id: joined.id, incarnation: "4".repeat(32), peer: "n4:1", api: "http://n4" };
    cluster.change(leader, { kind: "add", member });
    cluster.tick(2);
    link(cluster, cluster.members.slice(0, 3));
    cluster.tick(5);
    expect(versionOf(leader.reducer.committedConfiguration)).toBe(FIRST_VERSION);
    link(cluster, cluster.members);
    cluster.tick(5);
    expect(versionsIn(cluster)).toEqual(cluster.members.map(() => NEWEST_VERSION));
  });

  it("that is still uncommitted delays a membership change instead of refusing it, and the changed configuration has the new version", () => {
    const { cluster, leader } = upgraded();
    leader.holdDisk = true;
    for (const other of cluster.members.slice(1)) other.holdDisk = true;
    link(cluster, cluster.members);
    cluster.tick(1);
    const id = cluster.change(leader, { kind: "remove", id: nodeId("n3") });
    cluster.tick(2);
    expect(leader.outcome(id)).toBeUndefined();
    for (const member of cluster.members) member.holdDisk = false;
    cluster.tick(10);
    expect(leader.outcome(id)).toMatchObject({ kind: "changed", configuration: { version: NEWEST_VERSION } });
  });

  it("is not replicated to a member that came back with an older release, while the others commit it", () => {
    const { cluster, leader } = upgraded();
    const third = cluster.at(3);
    link(cluster, cluster.members);
    // It came back as an older program in that very moment.
    cluster.step(leader, { kind: "unreachable", peer: third.id });
    cluster.cut.add(third.id);
    leader.reducer.step({ kind: "linked", peer: third.id, version: NEWEST_VERSION }, cluster.nowMs);
    cluster.tick(1);
    cluster.step(leader, { kind: "linked", peer: third.id, version: FIRST_VERSION });
    cluster.cut.delete(third.id);
    const held = third.reducer.status().last;
    const write = cluster.write(leader, add("a"));
    cluster.tick(5);
    expect(leader.answer(write)).toMatchObject({ kind: "applied" });
    expect(versionsIn(cluster)).toEqual([NEWEST_VERSION, NEWEST_VERSION, FIRST_VERSION]);
    expect(third.reducer.status().last).toBe(held);
  });

  it("is rolled back if it is uncommitted and the other members come back with an older release", () => {
    const { cluster, leader } = upgraded();
    const others = cluster.members.slice(1);
    link(cluster, cluster.members);
    for (const { id } of others) cluster.cut.add(id);
    cluster.tick(1);
    expect(versionOf(leader.reducer.configuration)).toBe(NEWEST_VERSION);
    cluster.cut.clear();
    link(cluster, cluster.members, FIRST_VERSION);
    cluster.tick(200);
    const [led] = cluster.members.filter(({ reducer }) => reducer.status().role === "leader");
    expect(others).toContain(led);
    expect(cluster.members.map(({ reducer }) => versionOf(reducer.configuration))).toEqual([
      FIRST_VERSION,
      FIRST_VERSION,
      FIRST_VERSION,
    ]);
  });
});
