import { describe, expect, it } from "vitest";
import { ClusterModel } from "../../src/dashboard/model/cluster.ts";
import type { ClusterVerdict } from "../../src/dashboard/model/view.ts";
import { configurationOf, pictureOf, type Scene, START, sceneView, urlOf } from "./status-snapshots.ts";

const THREE = configurationOf(["n1", "n2", "n3"]);
const FIVE = configurationOf(["n1", "n2", "n3", "n4", "n5"]);
const LEADS = { role: "leader" } as const;

function verdictOf(scene: Partial<Scene> & Pick<Scene, "nodes">): ClusterVerdict {
  return sceneView({ configuration: THREE, ...scene }).verdict;
}

describe("the health summary of a healthy cluster", () => {
  it("names the leader, and how many nodes may still fail", () => {
    const { kind, tone, sentence, notes } = verdictOf({ nodes: { n1: {}, n2: LEADS, n3: {} } });
    expect({ kind, tone, sentence, notes }).toEqual({
      kind: "healthy",
      tone: "good",
      sentence: expect.toBeMessage("spare nodes", 3, 3, "n2", 7, 1),
      notes: [],
    });
  });

  it("says that five nodes tolerate two failures", () => {
    const nodes = { n1: {}, n2: LEADS, n3: {}, n4: {}, n5: {} };
    expect(verdictOf({ configuration: FIVE, nodes }).sentence).toBe(
      "5 of 5 nodes, n2 leads term 7, can lose 2 more",
    );
  });

  it("reports a single node as healthy, but without fault tolerance", () => {
    const verdict = verdictOf({ configuration: configurationOf(["n1"]), nodes: { n1: LEADS } });
    expect(verdict.tone).toBe("good");
    expect(verdict.sentence).toBeMessage("single node", "n1", 7);
  });

  it("does not count a learner toward the fault tolerance", () => {
    const configuration = configurationOf(["n1", "n2", "n3"], { learners: ["n4"] });
    const verdict = verdictOf({
      configuration,
      nodes: { n1: LEADS, n2: {}, n3: {}, n4: { role: "learner" } },
    });
    expect(verdict.sentence).toBeMessage("spare nodes", 3, 3, "n1", 7, 1);
    expect(verdict).toMatchObject({ kind: "changing", tone: "busy" });
    expect(verdict.notes).toEqual([expect.toBeMessage("learner", "n4")]);
  });
});

describe("the health summary when no node responds", () => {
  it("says that the page is connecting, right after loading", () => {
    const verdict = new ClusterModel("http://127.0.0.1:4000", START).view(START + 100).verdict;
    expect(verdict).toMatchObject({
      kind: "unheard",
      tone: "none",
      sentence: expect.toBeMessage("connecting", "127.0.0.1:4000"),
    });
  });

  it("shows an error with the node's address if nothing has responded 5 s after loading", () => {
    const verdict = new ClusterModel("http://127.0.0.1:4000", START).view(START + 5_000).verdict;
    expect(verdict).toMatchObject({
      tone: "bad",
      sentence: expect.toBeMessage("no response", "127.0.0.1:4000"),
    });
  });

  it("names the node that responded last, once all nodes are down", () => {
    const verdict = verdictOf({ nodes: {}, gone: { n1: 20_000, n2: 12_000, n3: 30_000 } });
    expect(verdict).toMatchObject({ kind: "lost", tone: "bad" });
    expect(verdict.sentence).toBeMessage("all lost", "n2", "12 s");
  });

  it("says that the page is connecting when the user returns to the tab, and reports the outage 5 s later", () => {
    const model = new ClusterModel(urlOf("n1"), START);
    model.addSnapshot(urlOf("n1"), pictureOf("n1", configurationOf(["n1"]), {}), START);
    model.resetWait(START + 600_000);
    const sentenceAfter = (ms: number): string => model.view(START + 600_000 + ms).verdict.sentence;
    expect(sentenceAfter(0)).toBeMessage("connecting", new URL(urlOf("n1")).host);
    expect(sentenceAfter(5_000)).toBeMessage("all lost", "n1", "10 min");
  });
});

describe("the health summary when a node is missing", () => {
  it("warns that the cluster cannot lose another node if one of three is down", () => {
    const verdict = verdictOf({
      nodes: { n1: LEADS, n2: { misses: ["n3"] } },
      gone: { n3: 9_000 },
    });
    // n1 has not noticed yet: two nodes that disagree about a third are believed in the worse case.
    expect(verdict).toMatchObject({ tone: "warn" });
    const both = verdictOf({
      nodes: { n1: { ...LEADS, misses: ["n3"] }, n2: { misses: ["n3"] } },
      gone: { n3: 9_000 },
    });
    expect(both).toMatchObject({
      kind: "degraded",
      tone: "warn",
      sentence: expect.toBeMessage("no spare node", 2, 3, "n1", 7),
      notes: [expect.toBeMessage("node lost", "n3", "9 s")],
      concerns: ["n3"],
    });
  });

  it("names the nodes that the page now uses if the node that served it is down", () => {
    const missed = { n1: { misses: ["n3"] }, n2: { ...LEADS, misses: ["n3"] } };
    expect(verdictOf({ nodes: missed, gone: { n3: 4_000 }, home: "n3" }).notes).toEqual([
      expect.toBeMessage("home lost", "n3", "4 s", "n1 and n2"),
    ]);
  });

  it("omits the duration if the node has been missing for less than a second", () => {
    const missed = { n1: { ...LEADS, misses: ["n3"] }, n2: { misses: ["n3"] } };
    expect(verdictOf({ nodes: missed, gone: { n3: 400 } }).notes).toEqual([
      expect.toBeMessage("node just lost", "n3"),
    ]);
  });

  it("adds a note that names a node which has never responded", () => {
    const verdict = verdictOf({ nodes: { n1: { ...LEADS, misses: ["n3"] }, n2: { misses: ["n3"] } } });
    expect(verdict.notes).toEqual([expect.toBeMessage("node never seen", "n3")]);
  });

  it("counts the node as up if its peers reach it, although the page cannot", () => {
    const verdict = verdictOf({ nodes: { n1: LEADS, n2: {} } });
    expect(verdict.sentence).toBeMessage("spare nodes", 3, 3, "n1", 7, 1);
    expect(verdict.notes).toEqual([expect.toBeMessage("reached by peers", "n3", "n1 and n2")]);
  });

  it("counts all three nodes as up if the page reaches only one node, and that node reports that it reaches the other two", () => {
    const verdict = verdictOf({ nodes: { n1: { leader: "n2" } } });
    expect(verdict.sentence).toBeMessage("spare nodes", 3, 3, "n2", 7, 1);
    expect(verdict.notes).toEqual([
      expect.toBeMessage("reached by one peer", "n2", "n1"),
      expect.toBeMessage("reached by one peer", "n3", "n1"),
    ]);
  });

  it("reports an election if the followers name a leader that they cannot reach", () => {
    const nodes = { n1: { leader: "n2", misses: ["n2"] }, n3: { leader: "n2", misses: ["n2"] } };
    expect(verdictOf({ nodes }).kind).toBe("electing");
  });

  it("suggests a reload if the node joined after the page was loaded, so that its origin is blocked", () => {
    const verdict = verdictOf({ nodes: { n1: LEADS, n2: {} }, blocked: ["n3"] });
    expect(verdict.notes).toEqual([expect.toBeMessage("blocked origin", "n3")]);
    expect(verdict.tone).toBe("busy");
  });

  it("reports no majority once two of three nodes are down", () => {
    const verdict = verdictOf({ nodes: { n1: { misses: ["n2", "n3"] } }, gone: { n2: 3_000, n3: 5_000 } });
    expect(verdict).toMatchObject({
      kind: "noQuorum",
      tone: "bad",
      sentence: expect.toBeMessage("one node left", "n1"),
    });
    expect(verdict.notes.join("\n")).toBeMessage("notes when one node is left");
  });

  it("reports no majority if only two of five nodes reach each other", () => {
    const nodes = { n1: { misses: ["n3", "n4", "n5"] }, n2: { misses: ["n3", "n4", "n5"] } };
    expect(verdictOf({ configuration: FIVE, nodes }).sentence).toBeMessage("no majority", 2, 5, 3);
  });

  it("reports no majority even if the last node still claims to be leader", () => {
    const nodes = { n1: { ...LEADS, misses: ["n2", "n3"] } };
    expect(verdictOf({ nodes, gone: { n2: 3_000, n3: 3_000 } }).kind).toBe("noQuorum");
  });
});

describe("the health summary during an election", () => {
  it("names the candidate and its term", () => {
    const verdict = verdictOf({
      nodes: { n2: { role: "candidate", term: 8, misses: ["n1"] }, n3: { misses: ["n1"] } },
      gone: { n1: 2_000 },
    });
    expect(verdict).toMatchObject({
      kind: "electing",
      tone: "busy",
      sentence: expect.toBeMessage("candidate", 2, 3, "n2", 8),
    });
  });

  it("reports a pre-candidate as a candidate for the next term", () => {
    const nodes = { n1: { role: "preCandidate" }, n2: {}, n3: {} } as const;
    expect(verdictOf({ nodes }).sentence).toBeMessage("candidate", 3, 3, "n1", 8);
  });

  it("reports that there is no leader and no candidate yet", () => {
    expect(verdictOf({ nodes: { n1: {}, n2: {}, n3: {} } }).sentence).toBeMessage("no candidate");
  });

  it("reports the election even if a partitioned node still claims to be leader", () => {
    const verdict = verdictOf({
      nodes: {
        n1: { ...LEADS, misses: ["n2", "n3"] },
        n2: { role: "candidate", term: 8, misses: ["n1"] },
        n3: { misses: ["n1"] },
      },
    });
    expect(verdict.kind).toBe("electing");
    expect(verdict.notes.join("\n")).toBeMessage("notes on a leader without a majority");
  });
});

describe("the health summary when replicas diverge", () => {
  it("names the node whose digest differs from the majority's, and the log index", () => {
    const digests = (digest: number) => ({ digests: [{ index: 1_024, digest }] });
    const verdict = verdictOf({
      nodes: {
        n1: { ...LEADS, ...digests(5), commit: 2_000 },
        n2: { ...digests(5), commit: 2_001 },
        n3: { ...digests(6), commit: 2_002 },
      },
    });
    expect(verdict).toMatchObject({
      kind: "digests",
      tone: "bad",
      sentence: expect.toBeMessage("one replica differs", "1,024", "n3", "n1 and n2"),
      concerns: ["n3"],
    });
  });

  it("names the differing node if three nodes at the same applied index report their current digests and one differs", () => {
    const nodes = { n1: LEADS, n2: {}, n3: { digest: 1 } };
    expect(verdictOf({ nodes }).sentence).toBeMessage("one replica differs", 100, "n3", "n1 and n2");
  });

  it("names both nodes, without blaming either, if only two digests are known", () => {
    const verdict = verdictOf({ nodes: { n1: LEADS, n2: { digest: 1 } }, gone: { n3: 5_000 } });
    expect(verdict.sentence).toBeMessage("two replicas differ", 100, "n1 and n2");
  });

  it("reports a divergence alarm that a node raises itself", () => {
    const nodes = { n1: LEADS, n2: {}, n3: { alarm: "its state is not that of the majority." } };
    const verdict = verdictOf({ nodes });
    expect(verdict).toMatchObject({ kind: "digests", concerns: ["n3"] });
    expect(verdict.notes[0]).toBe("n3: its state is not that of the majority.");
  });

  it("reports the divergence even during an election", () => {
    expect(verdictOf({ nodes: { n1: {}, n2: {}, n3: { digest: 1 } } }).kind).toBe("digests");
  });
});

describe("the health summary for slow or unhealthy nodes", () => {
  it("names a node that lags in applying entries, and by how many", () => {
    const nodes = {
      n1: { ...LEADS, commit: 5_000 },
      n2: { commit: 5_000 },
      n3: { commit: 5_000, applied: 3_766 },
    };
    const verdict = verdictOf({ nodes });
    expect(verdict).toMatchObject({
      kind: "degraded",
      tone: "warn",
      notes: [expect.toBeMessage("behind", "n3", "1,234")],
    });
  });

  it("names a node with slow fsyncs, and their latency", () => {
    const verdict = verdictOf({ nodes: { n1: LEADS, n2: { fsyncMs: 340 }, n3: { fsyncMs: 120 } } });
    expect(verdict.notes).toEqual([expect.toBeMessage("slow disk", "n2", "340 ms")]);
  });

  it("warns if the cluster time is 8 h ahead of two of three system clocks, but not if it is ahead of only one", () => {
    const slow = { clockAheadMs: -28_800_000 };
    expect(verdictOf({ nodes: { n1: LEADS, n2: slow, n3: {} } }).notes).toEqual([]);
    expect(verdictOf({ nodes: { n1: LEADS, n2: slow, n3: slow } }).notes).toEqual([
      expect.stringContaining("8 h"),
    ]);
  });

  it("reports a node's slow log writes and its failed health checks in a single note", () => {
    const health = { slowParts: [{ part: "log", delayMs: 340 }], sick: true } as const;
    const checks = ["disk", "health"].map((name) => ({ name, ok: false, detail: "" }));
    const verdict = verdictOf({ nodes: { n1: LEADS, n2: { fsyncMs: 340, health, checks }, n3: {} } });
    expect(verdict).toMatchObject({
      kind: "degraded",
      notes: [expect.toBeMessage("sick node", "n2", "340 ms")],
    });
  });

  it("names a node whose front-end thread is stuck, even if only its peers report that", () => {
    const peerHealth = { n3: { slowParts: [{ part: "frontEnd", delayMs: 9_000 }] } } as const;
    const verdict = verdictOf({ nodes: { n1: { ...LEADS, peerHealth }, n2: {} }, gone: { n3: 9_000 } });
    expect(verdict.notes).toEqual([expect.toBeMessage("stuck front end", "n3", "9.0 s")]);
  });

  it("reports the slow disks of several nodes in a single note", () => {
    const verdict = verdictOf({ nodes: { n1: { ...LEADS, fsyncMs: 900 }, n2: { fsyncMs: 1_340 }, n3: {} } });
    expect(verdict.notes).toEqual([expect.toBeMessage("slow disks", "n1 and n2", "1,340 ms")]);
  });

  it("quotes the detail of a failed readiness check, such as a full disk", () => {
    const checks = [
      { name: "disk", ok: false, detail: "the disk is full" },
      { name: "leader", ok: false, detail: "no leader" },
    ];
    const verdict = verdictOf({ nodes: { n1: LEADS, n2: { checks }, n3: {} } });
    expect(verdict.notes).toEqual(["n2 is not ready: the disk is full."]);
  });
});
