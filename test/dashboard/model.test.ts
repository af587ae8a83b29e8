import { describe, expect, it } from "vitest";
import type { NodePicture } from "../../src/client/index.ts";
import { ClusterModel } from "../../src/dashboard/model/cluster.ts";
import { History, SAMPLES_MAX } from "../../src/dashboard/model/history.ts";
import { PromiseTracker } from "../../src/dashboard/model/promises.ts";
import type { ClusterView } from "../../src/dashboard/model/view.ts";
import { configurationOf, pictureOf, START, sceneView, urlOf } from "./status-snapshots.ts";

const THREE = configurationOf(["n1", "n2", "n3"]);

interface Count {
  readonly acknowledged: number;
  readonly revision: number;
  readonly start?: number;
  readonly uptimeMs?: number;
}

function counting(id: string, { acknowledged, revision, start = 0, uptimeMs = 1_000 }: Count): NodePicture {
  const tally = { acknowledgedChanges: acknowledged, revisionAtStart: start, replays: 2 };
  const picture = pictureOf(id, THREE, { revision, uptimeMs, tally });
  return { ...picture, status: { ...picture.status, processId: `started at ${start}` } };
}

function leaderAt(revision: number): NodePicture["status"] {
  return pictureOf("n1", THREE, { revision }).status;
}

describe("the dashboard's check for lost writes", () => {
  it("reports no loss if each node has applied at least the writes that it acknowledged", () => {
    const ledger = new PromiseTracker();
    ledger.addSnapshot(counting("n1", { acknowledged: 300, revision: 310 }));
    ledger.addSnapshot(counting("n2", { acknowledged: 10, revision: 310 }));
    expect(ledger.promises(leaderAt(310), START)).toMatchObject({ acknowledged: 310, lost: 0, replays: 4 });
  });

  it("reports a loss if a node has acknowledged more writes than it applied for 3 s", () => {
    const ledger = new PromiseTracker();
    ledger.addSnapshot(counting("n1", { acknowledged: 13, revision: 110, start: 100 }));
    // Not at once: plain adds are answered a moment before they are applied.
    expect(ledger.promises(leaderAt(110), START).lost).toBe(0);
    ledger.addSnapshot(counting("n1", { acknowledged: 20, revision: 110, start: 100, uptimeMs: 4_500 }));
    expect(ledger.promises(leaderAt(110), START + 2_900).lost).toBe(0);
    expect(ledger.promises(leaderAt(110), START + 3_000).lost).toBe(3);
    ledger.addSnapshot(counting("n1", { acknowledged: 20, revision: 113, start: 100, uptimeMs: 4_600 }));
    expect(ledger.promises(leaderAt(113), START + 3_100).lost).toBe(0);
  });

  it("reports no loss if a dead node's acknowledged writes were applied by the other nodes", () => {
    const ledger = new PromiseTracker();
    ledger.addSnapshot(counting("n1", { acknowledged: 13, revision: 10 }));
    for (const laterMs of [0, 3_000, 6_000, 60_000]) {
      ledger.addSnapshot(counting("n2", { acknowledged: 0, revision: 13, uptimeMs: 1_000 + laterMs }));
      expect(ledger.promises(leaderAt(13), START + laterMs).lost).toBe(0);
    }
  });

  it("includes the writes that a node acknowledged before its restart in the total, and reports no loss", () => {
    const ledger = new PromiseTracker();
    ledger.addSnapshot(counting("n1", { acknowledged: 50, revision: 50, uptimeMs: 90_000 }));
    ledger.addSnapshot(counting("n1", { acknowledged: 5, revision: 55, start: 50, uptimeMs: 700 }));
    expect(ledger.promises(leaderAt(55), START)).toMatchObject({ acknowledged: 55, lost: 0 });
  });

  it("adds up the writes of a node's old and new process, even if the new process reports the longer uptime", () => {
    const ledger = new PromiseTracker();
    ledger.addSnapshot(counting("n1", { acknowledged: 35_000, revision: 35_000, uptimeMs: 120_000 }));
    ledger.promises(leaderAt(35_000), START);
    const later = { acknowledged: 5, revision: 35_005, start: 35_000, uptimeMs: 600_000 };
    ledger.addSnapshot(counting("n1", later));
    expect(ledger.promises(leaderAt(35_005), START + 700_000)).toMatchObject({
      acknowledged: 35_005,
      lost: 0,
    });
  });

  it("reports a loss if the new leader lacks writes that the old leader acknowledged", () => {
    const ledger = new PromiseTracker();
    ledger.addSnapshot(counting("n1", { acknowledged: 50, revision: 50 }));
    ledger.addSnapshot(counting("n2", { acknowledged: 0, revision: 46 }));
    // Not at once: who is elected applies what it already holds a moment later.
    expect(ledger.promises(leaderAt(46), START).lost).toBe(0);
    expect(ledger.promises(leaderAt(46), START + 3_000).lost).toBe(0);
    expect(ledger.promises(leaderAt(46), START + 6_000).lost).toBe(4);
    expect(ledger.promises(leaderAt(50), START + 6_100).lost).toBe(0);
  });

  it("reports no loss while there is no leader", () => {
    const ledger = new PromiseTracker();
    ledger.addSnapshot(counting("n1", { acknowledged: 50, revision: 50 }));
    ledger.promises(undefined, START);
    expect(ledger.promises(undefined, START + 60_000).lost).toBe(0);
  });
});

function ofCluster(clusterId: string, picture: NodePicture | undefined): NodePicture | undefined {
  return picture && { ...picture, status: { ...picture.status, clusterId } };
}

/** Views of one leader, a second apart, whose revision grows as given. */
function views(revisions: readonly number[]): readonly ClusterView[] {
  const model = new ClusterModel(urlOf("n1"), START);
  return revisions.map((revision, second) => {
    const atMs = START + second * 1_000;
    const leader = pictureOf("n1", configurationOf(["n1"]), { role: "leader", revision, fsyncMs: second });
    model.addSnapshot(urlOf("n1"), { ...leader, commitLatency: { count: 1, p50: 2, p99: 9, max: 9 } }, atMs);
    return model.view(atMs);
  });
}

describe("the time series behind the charts", () => {
  it("derives increments per second from the growth of the revision", () => {
    const history = new History();
    for (const view of views([0, 100, 350, 350])) {
      history.observe(view);
      history.sample(view);
    }
    expect(history.series(60).increments).toEqual([null, 100, 250, 0]);
    expect(history.series(60).commitP99).toEqual([9, 9, 9, 9]);
    expect(history.series(60).fsync.get("n1")).toEqual([0, 1, 2, 3]);
  });

  it("adds up the request rates of the nodes, and leaves out a node that has restarted", () => {
    const history = new History();
    const model = new ClusterModel(urlOf("n1"), START);
    const seconds = [
      { n1: [10, 100], n2: [10, 500] },
      { n1: [11, 110], n2: [12, 540] },
      { n1: [12, 120], n2: [1, 3] },
    ] as const;
    for (const [second, nodes] of seconds.entries()) {
      const atMs = START + second * 1_000;
      for (const [id, [uptime, count]] of Object.entries(nodes)) {
        const picture = pictureOf(id, THREE, {});
        const counts = { reads: 5 * count, acknowledgedWrites: 2 * count, refused: count, unknown: count };
        const status = { ...picture.status, uptimeMs: uptime * 1_000 };
        model.addSnapshot(urlOf(id), { ...picture, status, tally: { ...picture.tally, ...counts } }, atMs);
      }
      history.sample(model.view(atMs));
    }
    expect(history.series(60).requests).toEqual([
      null,
      { reads: 150, writes: 120, refused: 30 },
      { reads: 50, writes: 40, refused: 10 },
    ]);
  });

  it("leaves a gap in the rate when a new cluster appears at the same addresses", () => {
    const history = new History();
    const old = views([5_000, 5_100]);
    const made = views([0, 0, 3, 10]).slice(2);
    for (const view of old) history.sample(view);
    for (const view of made) {
      const nodes = view.nodes.map((node) => ({
        ...node,
        statusSnapshot: ofCluster("new", node.statusSnapshot),
      }));
      history.sample({ ...view, nodes });
    }
    expect(history.series(60).increments).toEqual([null, 100, null, 7]);
  });

  it("records a gap instead of repeating the last value if no new status has arrived since the previous sample", () => {
    const history = new History();
    const [view] = views([5]);
    if (view === undefined) throw new Error("no view");
    for (let at = 0; at < 2; at++) {
      history.observe(view);
      history.sample({ ...view, nowMs: view.nowMs + at * 1_000 });
    }
    expect(history.series(60).commitP50).toEqual([2, null]);
  });

  it("includes the lag of a dead node, as the table of nodes does", () => {
    const history = new History();
    const nodes = { n1: { role: "leader", commit: 130 }, n2: { commit: 130 } } as const;
    const view = sceneView({ configuration: THREE, nodes, gone: { n3: 9_000 } });
    history.sample(view);
    expect(view.nodes[2]).toMatchObject({ fresh: false, lag: 40 });
    expect(Object.fromEntries(history.series(60).lag)).toEqual({ n1: [0], n2: [0], n3: [40] });
  });

  it("keeps at most 15 minutes of samples", () => {
    const history = new History();
    const [view] = views([5]);
    if (view === undefined) throw new Error("no view");
    for (let second = 0; second < SAMPLES_MAX + 500; second++) {
      history.sample({ ...view, nowMs: START + second * 1_000 });
    }
    expect(history.series(1e9).times).toHaveLength(SAMPLES_MAX);
  });

  it("marks a leader change, but not the leader at the time when the page is opened", () => {
    const history = new History();
    const model = new ClusterModel(urlOf("n1"), START);
    const leads = (id: string, term: number, atMs: number): void => {
      for (const other of ["n1", "n2"]) {
        const role = other === id ? "leader" : "follower";
        model.addSnapshot(urlOf(other), pictureOf(other, THREE, { role, term }), atMs);
      }
      history.observe(model.view(atMs));
      history.sample(model.view(atMs));
    };
    leads("n1", 7, START);
    leads("n1", 7, START + 1_000);
    leads("n2", 8, START + 2_000);
    expect(history.series(60).leaders).toEqual([{ time: START / 1_000 + 2, id: "n2", term: 8 }]);
  });
});
