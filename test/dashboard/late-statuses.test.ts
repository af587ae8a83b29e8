/** The dashboard's promises while statuses are delayed, repeated, reordered and lost, nodes restart, and the tab sleeps. */

import { describe, expect, it } from "vitest";
import { compareDigests, Prng } from "../../src/base/index.ts";
import type { NodePicture } from "../../src/client/index.ts";
import { ClusterModel } from "../../src/dashboard/model/cluster.ts";
import { configurationOf, pictureOf, START, urlOf } from "./status-snapshots.ts";

const IDS = ["n1", "n2", "n3"];
const THREE = configurationOf(IDS);
const STEP_MS = 250;
const FAULTS_MS = 40_000;
const CALM_MS = 20_000;
const SEEDS = Array.from({ length: 12 }, (_, at) => at + 1);

type Fault = "lost changes" | "diverged replica";

/** Three nodes that count, restart and change their leader. */
class Nodes {
  /** The totals of all processes. */
  acknowledged = 0;
  replays = 0;
  revision = 0;
  isDiverged = false;
  #leader = "n1";
  #term = 1;
  readonly #processes = new Map(IDS.map((id) => [id, this.#start(START - 60_000)]));

  #start(startMs: number) {
    return { startMs, acknowledgedChanges: 0, replays: 0, revisionAtStart: this.revision };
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

  loseChanges(nowMs: number): void {
    this.revision -= 6;
    this.restart(this.#leader, nowMs);
  }

  status(id: string, nowMs: number, hasIds: boolean): NodePicture {
    const { startMs, ...tally } = this.#processes.get(id) ?? this.#start(0);
    const picture = pictureOf(id, THREE, {
      role: id === this.#leader ? "leader" : "follower",
      leader: this.#leader,
      term: this.#term,
      commit: this.acknowledged + 1,
      revision: this.revision,
      digest: this.acknowledged + Number(this.isDiverged && id === "n3"),
      uptimeMs: nowMs - startMs,
      tally,
    });
    const status = { ...picture.status, ...(hasIds && { processId: `${id} ${startMs}` }) };
    return { ...picture, status, atMs: nowMs };
  }
}

function watch(seed: number, hasIds: boolean, fault?: Fault) {
  const prng = new Prng(seed);
  const nodes = new Nodes();
  const model = new ClusterModel(urlOf("n1"), START);
  let inFlight: { readonly atMs: number; readonly url: string; readonly picture: NodePicture }[] = [];
  const seen = { lost: 0, hasDiverged: false, overcount: 0 };
  let asleepUntilMs = 0;
  for (let nowMs = START; nowMs < START + FAULTS_MS + CALM_MS; nowMs += STEP_MS) {
    const isRough = nowMs > START && nowMs < START + FAULTS_MS;
    if (isRough && fault === undefined && prng.chance(0.04)) nodes.restart(prng.pick(IDS), nowMs);
    if (isRough && prng.chance(0.01)) asleepUntilMs = nowMs + 8_000;
    if (nowMs === START + FAULTS_MS + 10_000 && fault === "lost changes") nodes.loseChanges(nowMs);
    nodes.isDiverged = fault === "diverged replica" && nowMs > START + FAULTS_MS;
    // Later changes raise the revision, so a small loss shows only once the writes pause.
    if (nowMs < START + FAULTS_MS + 10_000) nodes.count();
    for (const id of IDS)
      for (const via of [undefined, "n1", "n1"]) {
        if (isRough && prng.chance(0.5)) continue;
        const atMs = nowMs + (isRough ? 9_000 * prng.real() ** 3 : 0);
        const picture = {
          ...nodes.status(id, nowMs, hasIds),
          ...(via !== undefined && id !== via && { via }),
        };
        inFlight.push({ atMs, url: urlOf(via ?? id), picture });
      }
    if (nowMs < asleepUntilMs) continue;
    const due = inFlight.filter(({ atMs }) => atMs <= nowMs).sort((a, b) => a.atMs - b.atMs);
    inFlight = inFlight.filter(({ atMs }) => atMs > nowMs);
    for (const { url, picture } of due) model.addSnapshot(url, picture, nowMs);
    const view = model.view(nowMs);
    const { lost, acknowledged, replays } = view.promises;
    seen.lost = Math.max(seen.lost, lost);
    seen.hasDiverged ||= compareDigests(view.nodes).fault !== undefined;
    seen.overcount = Math.max(seen.overcount, acknowledged - nodes.acknowledged, replays - nodes.replays);
  }
  return seen;
}

describe.each([
  ["with process IDs", true],
  ["of older releases", false],
])("late statuses from nodes %s", (_, hasIds) => {
  it.each([
    ["break no promise, and count nothing twice", undefined, {}],
    ["do not hide lost changes", "lost changes", { lost: 6 }],
    ["do not hide a diverged replica", "diverged replica", { hasDiverged: true }],
  ] as const)("%s", (_, fault, expected) => {
    for (const seed of SEEDS)
      expect({ seed, ...watch(seed, hasIds, fault) }).toEqual({
        seed,
        lost: 0,
        hasDiverged: false,
        overcount: 0,
        ...expected,
      });
  });
});
