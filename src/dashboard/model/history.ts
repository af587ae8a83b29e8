/** The data of the charts: one sample per second for the last 15 minutes. */

import type { PictureTally } from "../../client/index.ts";
import { type ClusterView, currentClusterId } from "./view.ts";

export const SAMPLES_MAX = 900;

/** The requests a second that all nodes together responded to. `writes` includes the `refused` writes. */
export type RequestRates = Readonly<Record<"reads" | "writes" | "refused", number>>;

/** The chart data, as arrays of equal length with one element per sample. null means that data is missing. */
export interface ChartSeries {
  /** The time of each sample, Unix seconds. */
  readonly times: readonly number[];
  readonly increments: readonly (number | null)[];
  readonly requests: readonly (RequestRates | null)[];
  readonly commitP50: readonly (number | null)[];
  readonly commitP99: readonly (number | null)[];
  /** One series for each node that existed in this time range, by node ID. */
  readonly fsync: ReadonlyMap<string, readonly (number | null)[]>;
  readonly lag: ReadonlyMap<string, readonly (number | null)[]>;
  /** The leader changes in this time range. `time` is in Unix seconds. */
  readonly leaders: readonly { readonly time: number; readonly id: string; readonly term: number }[];
}

interface ChartSample {
  readonly time: number;
  readonly increments: number | null;
  readonly requests: RequestRates | null;
  readonly commitP50: number | null;
  readonly commitP99: number | null;
  readonly fsync: ReadonlyMap<string, number>;
  readonly lag: ReadonlyMap<string, number>;
}

export class History {
  readonly #samples: ChartSample[] = [];
  #leaders: { readonly time: number; readonly id: string; readonly term: number }[] = [];
  #last:
    | { readonly cluster: string | undefined; readonly revision: number; readonly atMs: number }
    | undefined;
  #leader: { readonly id: string; readonly term: number } | undefined;
  /** The highest latencies since the last sample. Each sample covers about four status snapshots. */
  #p50: number | undefined;
  #p99: number | undefined;
  readonly #fsync = new Map<string, number>();
  readonly #seen = new Map<string, number>();
  /** Each responding node's counts at the last sample. */
  #tallies = new Map<string, { readonly tally: PictureTally; readonly uptimeMs: number }>();

  /**
   * Records latencies and leader changes. Call this on every update of the `ClusterView`, because each status snapshot
   * has only the latencies since the previous snapshot.
   */
  observe({ nodes, leader, nowMs }: ClusterView): void {
    for (const { id, statusSnapshot, snapshotCount, fresh } of nodes) {
      if (!fresh || statusSnapshot === undefined || this.#seen.get(id) === snapshotCount) continue;
      this.#seen.set(id, snapshotCount);
      const { commitLatency, fsync } = statusSnapshot;
      if (commitLatency !== undefined && id === leader?.id) {
        this.#p50 = Math.max(this.#p50 ?? 0, commitLatency.p50);
        this.#p99 = Math.max(this.#p99 ?? 0, commitLatency.p99);
      }
      if (fsync !== undefined) this.#fsync.set(id, Math.max(this.#fsync.get(id) ?? 0, fsync.p99));
    }
    const term = leader?.statusSnapshot?.status.term;
    if (leader === undefined || !leader.fresh || term === undefined) return;
    if (this.#leader !== undefined && (this.#leader.id !== leader.id || this.#leader.term !== term)) {
      this.#leaders.push({ time: nowMs / 1_000, id: leader.id, term });
    }
    this.#leader = { id: leader.id, term };
  }

  /** Appends one sample to every series. Call this once a second. */
  sample(view: ClusterView): void {
    const { nodes, nowMs } = view;
    const fresh = nodes.filter((node) => node.fresh);
    const revision = Math.max(0, ...fresh.map(({ statusSnapshot }) => statusSnapshot?.status.revision ?? 0));
    const cluster = currentClusterId(view);
    const last = this.#last?.cluster === cluster ? this.#last : undefined;
    if (fresh.length > 0)
      this.#last = { cluster, revision: Math.max(revision, last?.revision ?? 0), atMs: nowMs };
    const elapsedSeconds = last === undefined ? 0 : (nowMs - last.atMs) / 1_000;
    const rate =
      last === undefined || fresh.length === 0
        ? null
        : Math.max(0, revision - last.revision) / elapsedSeconds;
    this.#samples.push({
      time: nowMs / 1_000,
      increments: rate,
      requests: this.#measureRequests(fresh),
      commitP50: this.#p50 ?? null,
      commitP99: this.#p99 ?? null,
      fsync: new Map(this.#fsync),
      lag: new Map(nodes.flatMap(({ id, lag }) => (lag === undefined ? [] : [[id, lag] as const]))),
    });
    if (this.#samples.length > SAMPLES_MAX) this.#samples.splice(0, this.#samples.length - SAMPLES_MAX);
    const oldest = this.#samples[0]?.time ?? 0;
    this.#leaders = this.#leaders.filter(({ time }) => time >= oldest);
    this.#p50 = undefined;
    this.#p99 = undefined;
    this.#fsync.clear();
    for (const id of this.#seen.keys()) if (!nodes.some((node) => node.id === id)) this.#seen.delete(id);
  }

  /** Uses each node's own clock, so that a delayed status snapshot does not distort the rates. */
  #measureRequests(nodes: ClusterView["nodes"]): RequestRates | null {
    const previous = this.#tallies;
    this.#tallies = new Map();
    let rates: Record<keyof RequestRates, number> | null = null;
    for (const { id, statusSnapshot } of nodes) {
      if (statusSnapshot === undefined) continue;
      const { tally, status } = statusSnapshot;
      const before = previous.get(id);
      this.#tallies.set(id, { tally, uptimeMs: status.uptimeMs });
      // A restarted node counts from zero.
      if (before === undefined || status.uptimeMs <= before.uptimeMs) continue;
      const rate = (name: keyof PictureTally): number =>
        (Math.max(0, tally[name] - before.tally[name]) * 1_000) / (status.uptimeMs - before.uptimeMs);
      rates ??= { reads: 0, writes: 0, refused: 0 };
      rates.reads += rate("reads");
      rates.writes += rate("acknowledgedWrites") + rate("refused") + rate("unknown");
      rates.refused += rate("refused");
    }
    return rates;
  }

  series(seconds: number): ChartSeries {
    const newest = this.#samples.at(-1)?.time ?? 0;
    const chosen = this.#samples.filter(({ time }) => time > newest - seconds);
    const ids = [...new Set(chosen.flatMap(({ lag, fsync }) => [...lag.keys(), ...fsync.keys()]))].sort();
    const column = (select: (sample: ChartSample) => ReadonlyMap<string, number>) =>
      new Map(ids.map((id) => [id, chosen.map((sample) => select(sample).get(id) ?? null)] as const));
    return {
      times: chosen.map(({ time }) => time),
      increments: chosen.map(({ increments }) => increments),
      requests: chosen.map(({ requests }) => requests),
      commitP50: chosen.map(({ commitP50 }) => commitP50),
      commitP99: chosen.map(({ commitP99 }) => commitP99),
      fsync: column(({ fsync }) => fsync),
      lag: column(({ lag }) => lag),
      leaders: this.#leaders.filter(({ time }) => time > newest - seconds),
    };
  }
}
