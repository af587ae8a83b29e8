/** The dashboard's safety checks while statuses are delayed, repeated, reordered and lost, nodes restart, and the tab sleeps. */

import { setImmediate } from "node:timers/promises";
import { describe, expect, it } from "vitest";
import { compareDigests, Prng } from "../../src/base/index.ts";
import type { NodePicture } from "../../src/client/index.ts";
import { Access } from "../../src/dashboard/live/access.ts";
import { Writer } from "../../src/dashboard/live/writer.ts";
import { ClusterModel } from "../../src/dashboard/model/cluster.ts";
import { configurationOf, pictureOf, START, urlOf } from "./status-snapshots.ts";

const IDS = ["n1", "n2", "n3"];
const THREE = configurationOf(IDS);
const STEP_MS = 250;
const FAULTS_MS = 40_000;
const CALM_MS = 20_000;
const SEEDS = Array.from({ length: 12 }, (_, at) => at + 1);

const CLICK_MS = 4_000;
/** The time of a scenario's incident, in the midst of the late statuses. */
const INCIDENT_MS = START + 5 * CLICK_MS;
/** Later changes raise the revision, so a small loss shows only once the writes pause. */
const PAUSE_MS = START + FAULTS_MS + 10_000;

interface Scenario {
  readonly restarts?: false;
  readonly lostChanges?: number;
  readonly incident?:
    | "divergence"
    | "repeated revision"
    | "forgotten key"
    | "stall"
    | "clock jump"
    | "new cluster";
}

/** Three nodes that count, restart and change their leader. */
class Nodes {
  /** The totals of all processes. */
  acknowledged = 0;
  replays = 0;
  revision = 0;
  isDiverged = false;
  clockAheadMs = 0;
  /** The state at which the state machines are stuck. */
  stalled: { readonly applied: number; readonly revision: number } | undefined;
  #clusterId = "c";
  #leader = "n1";
  #term = 1;
  readonly #processes = new Map(IDS.map((id) => [id, this.#start(START - 60_000)]));

  #start(startMs: number) {
    const revisionAtStart: number = this.stalled?.revision ?? this.revision;
    return { startMs, acknowledgedChanges: 0, replays: 0, revisionAtStart };
  }

  count(): void {
    const process = this.#processes.get(this.#leader) ?? this.#start(0);
    process.acknowledgedChanges += 3;
    process.replays += 1;
    this.acknowledged += 3;
    this.replays += 1;
    this.revision += 3;
  }

  restart(id: string, nowMs: number): void {
    this.#processes.set(id, this.#start(nowMs - STEP_MS));
    if (id !== this.#leader) return;
    this.#leader = id === "n1" ? "n2" : "n1";
    this.#term += 1;
  }

  loseChanges(count: number, nowMs: number): void {
    this.revision -= count;
    this.restart(this.#leader, nowMs);
  }

  suffer(incident: Scenario["incident"], nowMs: number): void {
    if (incident === "divergence") this.isDiverged = true;
    if (incident === "clock jump") this.clockAheadMs = 3_600_000;
    if (incident === "stall") this.stalled = { applied: this.acknowledged + 1, revision: this.revision };
    if (incident !== "new cluster") return;
    this.#clusterId = "d";
    this.revision = 0;
    for (const id of IDS) this.restart(id, nowMs);
  }

  status(id: string, nowMs: number): NodePicture {
    const { startMs, ...tally } = this.#processes.get(id) ?? this.#start(0);
    const { applied, revision } = this.stalled ?? { applied: this.acknowledged + 1, revision: this.revision };
    const picture = pictureOf(id, THREE, {
      clusterId: this.#clusterId,
      role: id === this.#leader ? "leader" : "follower",
      leader: this.#leader,
      term: this.#term,
      commit: this.acknowledged + 1,
      applied,
      revision,
      digest: applied + Number(this.isDiverged && id === "n3"),
      uptimeMs: nowMs - startMs,
      tally,
    });
    const status = { ...picture.status, processId: `${id} ${startMs}` };
    return { ...picture, status, atMs: nowMs + this.clockAheadMs };
  }
}

async function watch(seed: number, { restarts, lostChanges, incident }: Scenario) {
  const prng = new Prng(seed);
  const nodes = new Nodes();
  const model = new ClusterModel(urlOf("n1"), START);
  let view = model.view(START);
  let nowMs = START;
  let clickRevision = 0;
  const keys = new Set<string | null>();
  const respond: typeof fetch = async (url, init) => {
    if (String(url).endsWith("/v1/cluster")) return Response.json(nodes.status("n1", nowMs).status);
    if (incident !== "repeated revision" || nowMs !== INCIDENT_MS) clickRevision = nodes.revision;
    const key = new Headers(init?.headers).get("idempotency-key");
    const isForgotten = keys.has(key) && incident === "forgotten key" && nowMs === INCIDENT_MS;
    const revision = clickRevision + Number(isForgotten);
    keys.add(key);
    // Each click counts as retried, so that the page repeats it.
    const headers = { "idempotency-replayed": String(!isForgotten) };
    return Response.json({ key: "k", value: 1, revision, changed: true, index: 1, term: 1 }, { headers });
  };
  const writer = new Writer({ get: () => view, subscribe: () => () => {} }, new Access(() => [], respond));
  let inFlight: { readonly atMs: number; readonly url: string; readonly picture: NodePicture }[] = [];
  const seen = { lost: 0, hasDiverged: false, overcount: 0 };
  let sleep = { untilMs: 0, closesStreams: false };
  for (; nowMs < START + FAULTS_MS + CALM_MS; nowMs += STEP_MS) {
    const isRough = nowMs > START && nowMs < START + FAULTS_MS;
    if (isRough && restarts !== false && prng.chance(0.04)) nodes.restart(prng.pick(IDS), nowMs);
    if (isRough && prng.chance(0.01)) sleep = { untilMs: nowMs + 8_000, closesStreams: prng.chance(0.5) };
    if (nowMs === INCIDENT_MS) nodes.suffer(incident, nowMs);
    if (nowMs === PAUSE_MS) nodes.stalled = undefined;
    if (nowMs === PAUSE_MS && lostChanges !== undefined) nodes.loseChanges(lostChanges, nowMs);
    if (nowMs < PAUSE_MS) nodes.count();
    if (isRough && nowMs % CLICK_MS === 0) {
      await writer.increment("k", 1n);
      await setImmediate();
    }
    for (const id of IDS)
      for (const via of [undefined, "n1", "n1"]) {
        if (isRough && prng.chance(0.5)) continue;
        const atMs = nowMs + (isRough ? 9_000 * prng.real() ** 3 : 0);
        const picture = {
          ...nodes.status(id, nowMs),
          ...(via !== undefined && id !== via && { via }),
        };
        inFlight.push({ atMs, url: urlOf(via ?? id), picture });
      }
    if (nowMs < sleep.untilMs) {
      if (sleep.closesStreams) inFlight = [];
      continue;
    }
    const due = inFlight.filter(({ atMs }) => atMs <= nowMs).sort((a, b) => a.atMs - b.atMs);
    inFlight = inFlight.filter(({ atMs }) => atMs > nowMs);
    for (const { url, picture } of due) model.addSnapshot(url, picture, nowMs);
    view = model.view(nowMs);
    const { lost, acknowledged, replays } = view.promises;
    seen.lost = Math.max(seen.lost, lost);
    seen.hasDiverged ||= compareDigests(view.nodes).fault !== undefined;
    seen.overcount = Math.max(seen.overcount, acknowledged - nodes.acknowledged, replays - nodes.replays);
  }
  const { sent, counted, sameRevision, countedTwice } = writer.totals;
  return {
    ...seen,
    sameRevision,
    countedTwice,
    uncountedClicks: sent - counted,
    unseenReplays: nodes.replays - view.promises.replays,
  };
}

const KEPT = {
  lost: 0,
  hasDiverged: false,
  overcount: 0,
  sameRevision: 0,
  countedTwice: 0,
  uncountedClicks: 0,
};

describe("the dashboard's safety checks, given delayed, reordered and lost statuses from nodes,", () => {
  it.each<[string, Scenario, object]>([
    ["raise no false alarm about lost or double-counted writes", {}, {}],
    ["raise no false alarm while the state machines are stalled", { incident: "stall" }, {}],
    ["raise no false alarm when the nodes' clocks jump", { incident: "clock jump" }, {}],
    [
      "raise no false alarm when a new cluster reuses the revisions of earlier writes",
      { incident: "new cluster" },
      {},
    ],
    [
      "report exactly 6 lost writes if 6 are lost, and count every deduplicated retry",
      { restarts: false, lostChanges: 6 },
      { lost: 6, unseenReplays: 0 },
    ],
    // Changes that a dead process never reported raise the revision, so they hide a loss of the same size.
    [
      "report a loss if 300 writes are lost after random restarts",
      { lostChanges: 300 },
      { lost: expect.toSatisfy((lost) => lost > 0 && lost <= 300) },
    ],
    ["report a replica whose state digest differs", { incident: "divergence" }, { hasDiverged: true }],
    [
      "report two increments that got the same revision",
      { incident: "repeated revision" },
      { sameRevision: 1 },
    ],
    ["report a retried increment that counted twice", { incident: "forgotten key" }, { countedTwice: 1 }],
  ])("%s", async (_, scenario, expected) => {
    for (const seed of SEEDS)
      expect({ seed, ...(await watch(seed, scenario)) }).toMatchObject({
        seed,
        ...KEPT,
        ...expected,
      });
  });
});
