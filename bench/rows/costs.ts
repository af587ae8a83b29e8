/** Measures from outside what an increment costs the nodes while they are under load. */

import { setTimeout as sleep } from "node:timers/promises";
import { LEADER_CHANGED, type Raftally } from "../contenders/raftally-cluster.ts";
import type { Figures, Sample, Timing } from "../types.ts";
import { boundBetween, growth, type Metrics, sampleOf, scrape } from "./metrics.ts";
import { megabytes } from "./numbers.ts";

/** The percentile of the event-loop delay to report. */
const PUNCTUAL = 0.999;
const SYNC = "raftally_wal_fsync_duration_seconds";
const LOOP = "raftally_event_loop_delay_seconds";
/** The scrapes lie this far within the measured time, as a share of it, so that both see the load. */
const MARGIN = 0.05;

/** The metrics of each node by its id. */
export async function scrapeAll(
  { cluster }: Raftally,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, Metrics>> {
  const scraped = cluster.nodes.map(async ({ id, url }) => [id, await scrape(url, signal)] as const);
  return new Map(await Promise.all(scraped));
}

/** Megabytes of the node that has most. */
export function memory(all: ReadonlyMap<string, Metrics>): number {
  const bytes = [...all.values()].map((metrics) => sampleOf(metrics, "process_resident_memory_bytes"));
  return megabytes(Math.max(...bytes));
}

/** The difference between two scrapes of all nodes under load. */
export function costs(
  before: ReadonlyMap<string, Metrics>,
  after: ReadonlyMap<string, Metrics>,
  { leader, seconds }: { readonly leader: string; readonly seconds: number },
): Figures {
  const pairs = [...after].map(([id, metrics]) => ({ id, was: before.get(id) ?? new Map(), is: metrics }));
  const led = pairs.find(({ id }) => id === leader);
  if (led === undefined) throw new Error(`the leader ${leader} was not asked`);
  const { was, is } = led;
  const lateMs = (of: typeof pairs): number =>
    Math.max(...of.map((one) => boundBetween(one.was, one.is, LOOP, PUNCTUAL) * 1_000));
  const followers = pairs.filter((one) => one !== led);
  const cpu = (of: typeof pairs): number =>
    Math.max(...of.map((one) => growth(one.was, one.is, "process_cpu_seconds_total") / seconds));
  const changes = growth(was, is, "raftally_changes_acknowledged_total");
  const writes = growth(was, is, "raftally_wal_writes_total");
  const loopSeconds = growth(was, is, "raftally_event_loop_cpu_seconds_total");
  return {
    loopDelay: lateMs([led]),
    loopDelayFollowers: lateMs(followers),
    loopBusy: loopSeconds / seconds,
    loopCost: (loopSeconds / changes) * 1e6,
    httpBusy: growth(was, is, "raftally_http_thread_cpu_seconds_total") / seconds,
    nodeCpu: cpu(pairs),
    followerCpu: cpu(followers),
    syncMs: (growth(was, is, `${SYNC}_sum`) / growth(was, is, `${SYNC}_count`)) * 1_000,
    syncs: writes / seconds,
    batch: changes / writes,
    written: growth(was, is, "raftally_wal_written_bytes_total") / changes,
    wire: growth(was, is, "raftally_peer_sent_bytes_total") / changes,
    snapshots: pairs.reduce((sum, one) => sum + growth(one.was, one.is, "raftally_snapshots_taken_total"), 0),
  };
}

/**
 * Adds the costs to the sample of a load on three nodes or more.
 * @param work must take as long as `timing` says
 * @throws what `work` throws; {@link Error} if leadership changed meanwhile.
 */
export async function withCosts(
  raftally: Raftally,
  timing: Timing,
  work: () => Promise<Sample>,
): Promise<Sample> {
  const ended = new AbortController();
  const signal = AbortSignal.any([timing.signal, ended.signal]);
  // A node measures the delay of its event loop from the first scrape on.
  await scrapeAll(raftally, signal);
  const leader = await raftally.cluster.leader();
  const looked = look(raftally, leader, { ...timing, signal });
  // If the work fails, report that failure.
  looked.catch(() => undefined);
  try {
    const { figures, check } = await work();
    const told = { figures: { ...figures, ...(await looked) }, check };
    if ((await raftally.cluster.leader()) !== leader) throw new Error(`${LEADER_CHANGED} from ${leader}`);
    return told;
  } finally {
    ended.abort();
  }
}

async function look(raftally: Raftally, leader: string, timing: Timing): Promise<Figures> {
  const { warmupSeconds, seconds, signal } = timing;
  await sleep((warmupSeconds + seconds * MARGIN) * 1_000, undefined, { signal });
  const before = await scrapeAll(raftally, signal);
  const beganMs = performance.now();
  await sleep(seconds * (1 - 2 * MARGIN) * 1_000, undefined, { signal });
  const after = await scrapeAll(raftally, signal);
  const tookSeconds = (performance.now() - beganMs) / 1_000;
  return { ...costs(before, after, { leader, seconds: tookSeconds }), memoryLoaded: memory(after) };
}
