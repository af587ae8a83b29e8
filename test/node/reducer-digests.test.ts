import { describe, expect, it } from "vitest";
import { DivergenceCheck } from "../../src/node/decide/divergence.ts";
import { type Configuration, index, type NodeId, nodeId } from "../../src/raft/index.ts";
import { add, type Member, ReducerCluster } from "./cluster.ts";

const GET = { kind: "get", key: "a" } as const;
const AT = index(1_024);

/** Tells `member` the digests of nodes at one index; its own among them comes from its state machine. */
function tell(cluster: ReducerCluster, member: Member, digests: Readonly<Record<string, number>>): void {
  for (const [from, digest] of Object.entries(digests)) {
    if (from !== member.id)
      cluster.step(member, { kind: "digest", from: nodeId(from), digest: { index: AT, digest } });
  }
  const own = digests[member.id];
  if (own === undefined) return;
  member.holdMachine = true;
  cluster.write(member, add("a"));
  cluster.settle();
  const [job] = member.machine.splice(0);
  const event = job?.();
  if (event?.kind !== "applied") throw new Error("expected an applied event");
  const applied = { ...event.applied, digests: [{ index: AT, digest: own }] };
  cluster.step(member, { kind: "applied", applied });
  member.holdMachine = false;
  cluster.settle();
}

function led(): { cluster: ReducerCluster; leader: Member } {
  const cluster = new ReducerCluster(3);
  cluster.elect(cluster.at(1));
  return { cluster, leader: cluster.at(1) };
}

describe("the state checksums (digests) that nodes compare", () => {
  it("are sent to the peers when the state machine computes them", () => {
    const { cluster, leader } = led();
    tell(cluster, leader, { n1: 7 });
    expect(leader.digests).toEqual([{ index: AT, digest: 7 }]);
  });

  it("raise no alarm if all nodes agree", () => {
    const { cluster, leader } = led();
    tell(cluster, leader, { n1: 7, n2: 7, n3: 7 });
    expect(leader.reducer).toMatchObject({ alarm: undefined, diverged: false });
  });

  it("raise an alarm if a peer differs from the majority, while this node keeps serving", () => {
    const { cluster, leader } = led();
    tell(cluster, leader, { n1: 7, n2: 7, n3: 8 });
    expect(leader.reducer.alarm).toContain("n3");
    expect(leader.reducer.diverged).toBe(false);
    expect(leader.trace.filter(({ kind }) => kind === "alarm")).toHaveLength(1);
    const id = cluster.write(leader, add("a"));
    cluster.settle();
    expect(leader.answer(id)).toMatchObject({ kind: "applied" });
  });

  it("clear the alarm once the diverged node is no longer a member", () => {
    const [n1, n2, n3, n4] = ["n1", "n2", "n3", "n4"].map(nodeId) as [NodeId, NodeId, NodeId, NodeId];
    const of = (...voters: NodeId[]): Configuration => ({
      ...{ voters, outgoing: [], learners: [], removed: [] },
      members: voters.map((id) => ({ id, incarnation: "0".repeat(32), peer: "h:1", api: "http://h:2" })),
    });
    const soundness = new DivergenceCheck(n1);
    const tell = (
      configuration: Configuration,
      at: number,
      digests: Readonly<Record<string, number>>,
    ): void => {
      for (const [id, digest] of Object.entries(digests))
        soundness.compare(nodeId(id), { index: index(at), digest }, configuration);
    };
    tell(of(n1, n2, n3), 1_000, { n1: 7, n2: 7, n3: 8 });
    tell(of(n1, n2, n3), 2_000, { n1: 9, n2: 9 });
    expect(soundness.alarm).toContain("n3");
    tell(of(n1, n2, n4), 3_000, { n1: 5, n2: 5, n4: 5 });
    expect(soundness.alarm).toBeUndefined();
  });

  it("make a leader that differs from the majority step down and refuse requests with STATE_DIVERGED", () => {
    const { cluster, leader } = led();
    tell(cluster, leader, { n1: 8, n2: 7, n3: 7 });
    cluster.tick(3);
    expect(leader.reducer.diverged).toBe(true);
    expect(leader.reducer.status().role).toBe("follower");
    expect(leader.reducer.alarm).toBeMessage("diverged", leader.reducer.self, AT);
    const write = cluster.write(leader, add("a"));
    const read = cluster.read(leader, GET);
    const stale = cluster.read(leader, GET, "stale");
    cluster.settle();
    for (const id of [write, read, stale]) {
      expect(leader.answer(id)).toMatchObject({ kind: "failed", code: "STATE_DIVERGED" });
    }
  });

  it("raise an alarm but do not stop the node if each of the three nodes has a different digest", () => {
    const { cluster, leader } = led();
    tell(cluster, leader, { n1: 7, n2: 8, n3: 9 });
    expect(leader.reducer.alarm).toBeMessage("no majority for a digest", leader.reducer.self, /n\d, n\d/, AT);
    expect(leader.reducer.diverged).toBe(false);
  });
});
