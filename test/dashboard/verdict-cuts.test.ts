/** The health summary (verdict) during network partitions and membership changes. */

import { describe, expect, it } from "vitest";
import type { ClusterVerdict } from "../../src/dashboard/model/view.ts";
import { configurationOf, type Scene, sceneView } from "./status-snapshots.ts";

const THREE = configurationOf(["n1", "n2", "n3"]);
const FIVE = configurationOf(["n1", "n2", "n3", "n4", "n5"]);
const LEADS = { role: "leader" } as const;

function verdictOf(scene: Partial<Scene> & Pick<Scene, "nodes">): ClusterVerdict {
  return sceneView({ configuration: THREE, ...scene }).verdict;
}

describe("the health summary during a network partition", () => {
  const cut = { misses: ["n1", "n2"] };

  it("reports a running node that no peer reaches as cut off, not as down", () => {
    const verdict = verdictOf({
      nodes: { n1: { ...LEADS, misses: ["n3"] }, n2: { misses: ["n3"] }, n3: cut },
    });
    expect(verdict).toMatchObject({
      kind: "degraded",
      sentence: expect.toBeMessage("no spare node", 2, 3, "n1", 7),
      notes: [expect.toBeMessage("cut off", "n3")],
    });
  });

  it("notes that the cut-off node is the node that served the page", () => {
    const nodes = { n1: { ...LEADS, misses: ["n3"] }, n2: { misses: ["n3"] }, n3: cut };
    expect(verdictOf({ nodes, home: "n3" }).notes).toEqual([expect.toBeMessage("home cut off", "n3")]);
  });

  it("reports no majority if only the node that served the page responds", () => {
    const verdict = verdictOf({ nodes: { n3: cut }, home: "n3", gone: { n1: 4_000, n2: 4_000 } });
    expect(verdict.kind).toBe("noQuorum");
    expect(verdict.notes.join("\n")).toBeMessage("notes when home is alone");
  });

  it("does not call the last running node cut off when the other nodes are dead", () => {
    const { notes } = verdictOf({ nodes: { n3: cut }, home: "n1", gone: { n1: 4_000, n2: 4_000 } });
    expect(notes.filter((note) => note.includes("n3 runs"))).toEqual([]);
    expect(notes[1]).toContain("The page continues with n3.");
  });

  it("warns about a stale leader of an older term, and names the current leader", () => {
    const verdict = verdictOf({
      nodes: {
        n1: { ...LEADS, misses: ["n2", "n3"] },
        n2: { ...LEADS, term: 8, misses: ["n1"] },
        n3: { term: 8, misses: ["n1"] },
      },
    });
    expect(verdict).toMatchObject({
      kind: "twoLeaders",
      tone: "warn",
      sentence: expect.toBeMessage("no spare node", 2, 3, "n2", 8),
    });
    expect(verdict.notes[0]).toBeMessage("former leader", "n1", 7);
  });

  it("reports an error if two nodes lead the same term", () => {
    const verdict = verdictOf({ nodes: { n1: LEADS, n2: LEADS, n3: {} } });
    expect(verdict).toMatchObject({ kind: "twoLeaders", tone: "bad" });
    expect(verdict.sentence).toBeMessage("two leaders", "n1 and n2", 7);
  });

  it("names a single link that is cut", () => {
    const nodes = { n1: { misses: ["n3"] }, n2: LEADS, n3: { misses: ["n1"] } };
    const verdict = verdictOf({ nodes });
    expect(verdict.sentence).toBeMessage("spare nodes", 3, 3, "n2", 7, 1);
    expect(verdict.notes).toEqual([expect.toBeMessage("cut link", "n1", "n3")]);
  });

  it("reports no majority if all three nodes run but none reaches another", () => {
    const nodes = {
      n1: { misses: ["n2", "n3"] },
      n2: { misses: ["n1", "n3"] },
      n3: { misses: ["n1", "n2"] },
    };
    const verdict = verdictOf({ nodes });
    expect(verdict).toMatchObject({ kind: "noQuorum", tone: "bad" });
    expect(verdict.sentence).toBeMessage("no links");
    expect(verdict.notes.join("\n")).toBeMessage("notes without links");
    expect(verdict.notes).toHaveLength(2);
  });

  it("names both groups in a single note if five nodes are split into groups of two and three", () => {
    const [few, many] = [
      ["n1", "n2"],
      ["n3", "n4", "n5"],
    ];
    const nodes = {
      n1: { misses: many },
      n2: { misses: many },
      n3: { ...LEADS, misses: few },
      n4: { misses: few },
      n5: { misses: few },
    };
    const verdict = verdictOf({ configuration: FIVE, nodes });
    expect(verdict.sentence).toBeMessage("no spare node", 3, 5, "n3", 7);
    expect(verdict.notes).toEqual([expect.toBeMessage("partition", "n1 and n2", "n3, n4 and n5")]);
    expect(verdict.concerns.toSorted()).toEqual(["n1", "n2", "n3", "n4", "n5"]);
  });

  it("lists the cut links if they do not split the cluster into groups", () => {
    const nodes = {
      n1: { misses: ["n2", "n3"] },
      n2: { misses: ["n1"] },
      n3: { misses: ["n1"] },
      n4: LEADS,
      n5: {},
    };
    const ring = { ...nodes, n2: { misses: ["n1", "n3"] }, n3: { misses: ["n1", "n2"] } };
    expect(verdictOf({ configuration: FIVE, nodes }).notes).toEqual([
      expect.toBeMessage("cut links of one node", "n1", "n2 and n3"),
    ]);
    expect(verdictOf({ configuration: FIVE, nodes: ring }).notes).toEqual([
      expect.toBeMessage("cut link", "n1", "n2"),
      expect.toBeMessage("cut link", "n1", "n3"),
      expect.toBeMessage("cut link", "n2", "n3"),
    ]);
  });

  it("says that a node can only receive, that it can only send, or that one link is cut one way, depending on which directions fail", () => {
    const unheard = { n1: LEADS, n2: {}, n3: cut };
    expect(verdictOf({ nodes: unheard }).notes).toEqual([expect.toBeMessage("only receives", "n3")]);
    const deaf = { n1: { ...LEADS, misses: ["n3"] }, n2: { misses: ["n3"] }, n3: {} };
    expect(verdictOf({ nodes: deaf, home: "n3" }).notes).toEqual([
      expect.toBeMessage("home only sends", "n3"),
    ]);
    expect(verdictOf({ nodes: { n1: { misses: ["n3"] }, n2: LEADS, n3: {} } }).notes).toEqual([
      expect.toBeMessage("one-way cut", "n1", "n3"),
    ]);
  });
});

describe("the health summary during a membership change", () => {
  it("reports a learner's lag from the learner's own status", () => {
    const configuration = configurationOf(["n1", "n2", "n3"], { learners: ["n4"] });
    const n4 = { role: "learner", commit: 5_000, applied: 2_000 } as const;
    const all = { commit: 5_000 };
    const nodes = { n1: { ...LEADS, ...all }, n2: all, n3: all, n4 };
    expect(verdictOf({ configuration, nodes })).toMatchObject({
      kind: "changing",
      tone: "busy",
      notes: [expect.toBeMessage("learner behind", "n4", "3,000")],
    });
  });

  it("reports a learner's lag from the leader's status if the page cannot reach the learner", () => {
    const configuration = configurationOf(["n1", "n2", "n3"], { learners: ["n4"] });
    const nodes = { n1: { ...LEADS, matches: { n4: 60 } }, n2: {}, n3: {} };
    expect(verdictOf({ configuration, nodes }).notes.join("\n")).toBeMessage("notes on a silent learner");
  });

  it("warns about an unreachable new learner after 6 s, but not after 1 s", () => {
    const configuration = configurationOf(["n1", "n2", "n3"], { learners: ["n4"] });
    const nodes = {
      n1: { ...LEADS, misses: ["n4"], matches: { n4: 60 } },
      n2: { misses: ["n4"] },
      n3: { misses: ["n4"] },
    };
    const recent = verdictOf({ configuration, nodes, asked: { n4: 1_000 } });
    expect(recent).toMatchObject({ kind: "changing", tone: "busy" });
    expect(recent.notes).toEqual([expect.toBeMessage("learner behind", "n4", 40)]);
    const late = verdictOf({ configuration, nodes, asked: { n4: 6_000 } });
    expect(late.tone).toBe("warn");
    expect(late.notes.join("\n")).toBeMessage("notes on a lost learner");
  });

  it("does not warn about an unreachable node that is being removed", () => {
    const configuration = configurationOf(["n1", "n2", "n3"], { outgoing: ["n1", "n2", "n3", "n4"] });
    const misses = ["n4"];
    const nodes = { n1: { ...LEADS, misses }, n2: { misses }, n3: { misses } };
    expect(verdictOf({ configuration, nodes, gone: { n4: 2_000 } })).toMatchObject({ tone: "busy" });
  });

  it("names the node that becomes a voter and the node that leaves", () => {
    const configuration = configurationOf(["n1", "n2", "n4"], { outgoing: ["n1", "n2", "n3"] });
    const verdict = verdictOf({ configuration, nodes: { n1: LEADS, n2: {}, n3: {}, n4: {} } });
    expect(verdict).toMatchObject({
      kind: "changing",
      sentence: expect.toBeMessage("spare nodes", 4, 4, "n1", 7, 1),
      notes: [expect.toBeMessage("voters change", "n4", "n3")],
    });
  });

  it("reports no majority in a joint configuration if the new voters lack a majority", () => {
    const configuration = configurationOf(["n1", "n4", "n5"], { outgoing: ["n1", "n2", "n3"] });
    const misses = ["n4", "n5"];
    const nodes = { n1: { misses }, n2: { misses }, n3: { misses } };
    const verdict = verdictOf({ configuration, nodes });
    expect(verdict).toMatchObject({ kind: "noQuorum", tone: "bad" });
    expect(verdict.sentence).toBeMessage("no joint majority");
  });

  it("reports a node that waits for its peers to bootstrap the cluster", () => {
    const configuration = configurationOf([]);
    const verdict = verdictOf({ configuration, nodes: { n1: { state: "forming" } } });
    expect(verdict).toMatchObject({ kind: "forming", tone: "busy" });
    expect(verdict.sentence).toBeMessage("one node forming", "n1");
  });

  it("names all nodes that wait to bootstrap the cluster", () => {
    const forming = { state: "forming" } as const;
    const { sentence } = verdictOf({
      configuration: configurationOf([]),
      nodes: { n1: forming, n2: forming },
    });
    expect(sentence).toBeMessage("nodes forming", "n1 and n2");
  });

  it("reports a node that waits to join the cluster", () => {
    const verdict = verdictOf({ configuration: configurationOf([]), nodes: { n4: { state: "joining" } } });
    expect(verdict.sentence).toBeMessage("joining", "n4");
  });
});
