/** The health assessment that the doctor, the dashboard and the rolling restart share. */

import { describe, expect, it } from "vitest";
import { type ClusterHealth, judgeHealth, type ObservedNode } from "../../src/base/index.ts";

const IDS = ["n1", "n2", "n3"];

interface Sketch {
  readonly role?: string;
  readonly state?: string;
  readonly term?: number;
  readonly leader?: string;
  /** The nodes that it does not reach. */
  readonly misses?: readonly string[];
}

/** Judges three voters, of which those in `answering` answer the observer. */
function judged(
  answering: Readonly<Record<string, Sketch>>,
  outgoing: readonly string[] = [],
): ClusterHealth {
  const reaches = (from: string, to: string): boolean =>
    from !== to && answering[from] !== undefined && answering[from].misses?.includes(to) !== true;
  const nodes = IDS.map((id): ObservedNode => {
    const { role = "follower", state = "running", term = 7, leader } = answering[id] ?? {};
    const peers = IDS.filter((to) => to !== id).map((to) => ({ id: to, reachable: reaches(id, to) }));
    const report = { role, state, term, peers, leader: leader === undefined ? undefined : { id: leader } };
    const reachedBy = IDS.filter((from) => reaches(from, id));
    return { id, report: answering[id] === undefined ? undefined : report, reachedBy, digests: [] };
  });
  return judgeHealth(nodes, { voters: IDS, outgoing });
}

describe("the health of a cluster", () => {
  it('is "led" (it has a working leader) while a leader reaches a majority, even if one node is down', () => {
    const misses = ["n3"];
    expect(judged({ n1: { role: "leader", misses }, n2: { misses } })).toMatchObject({
      state: "led",
      leader: "n1",
      quorum: { best: ["n1", "n2"] },
    });
  });

  it('is "led" (it has a working leader) if a follower reports a leader that the health check itself cannot reach', () => {
    expect(judged({ n1: { leader: "n2" } })).toMatchObject({ state: "led", leader: "n2" });
  });

  it('is "noQuorum" if all nodes respond to the health check but cannot reach each other', () => {
    const alone = (id: string): Sketch => ({ misses: IDS.filter((other) => other !== id) });
    expect(judged({ n1: alone("n1"), n2: alone("n2"), n3: alone("n3") }).state).toBe("noQuorum");
  });

  it("is noLeader if the only leader is cut off from the majority", () => {
    const health = judged({ n1: { role: "leader", misses: ["n2", "n3"] }, n2: {}, n3: {} });
    expect(health).toMatchObject({ state: "noLeader", leader: "n1" });
  });

  it('is "noQuorum" during a joint-consensus change if a majority of the new voters is reachable, but not of the old voters', () => {
    expect(judged({ n1: { role: "leader" }, n2: {}, n3: {} }, ["n3", "n4", "n5"]).state).toBe("noQuorum");
  });

  it('is "silent" if no node responds, and "forming" while a node is bootstrapping', () => {
    expect(judged({}).state).toBe("silent");
    expect(judged({ n1: { state: "forming" } }).state).toBe("forming");
  });
});
