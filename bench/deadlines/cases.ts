/** The cases of scale/deadlines.ts. */

import { setTimeout as sleep } from "node:timers/promises";
import type { ProcessCluster } from "../../chaos/index.ts";
import { NodeClient } from "../../src/client/index.ts";
import { TIMEOUT_MS } from "../events/cluster.ts";
import { numberText } from "../report/format.ts";
import { scrape } from "../rows/metrics.ts";
import { hasEventRows, hasHolds, hasWork, waitUntilGone } from "./backlog.ts";
import type { NodeClock } from "./clock.ts";
import { openDashboard } from "./dashboard.ts";
import { type DataSet, takeSnapshot } from "./data-sets.ts";
import { DEADLINE, droppingKey, type Fill, fillHolds } from "./rows.ts";

const BEFORE_MS = 5_000;

interface Run {
  readonly cluster: ProcessCluster;
  readonly clock: NodeClock;
  readonly leaderUrl: string;
  /** The longest wait for a backlog. */
  readonly timeoutMs: number;
  readonly setProbe: (state: "continue" | "pause") => Promise<void>;
  readonly awaitDisk: () => Promise<void>;
}

/** The times are Unix ms by this process's clock, and infinite after a timeout. */
export interface Timeline {
  readonly instant: number;
  readonly released?: number | undefined;
  readonly done: number;
  readonly note?: string;
}

export interface Case {
  readonly data: DataSet;
  /** Adds rows to the copy of the data set. */
  readonly fill?: Fill;
  readonly run: (run: Run) => Promise<Timeline>;
}

async function measureBacklog(
  { cluster, leaderUrl, timeoutMs }: Run,
  reachDeadline: () => Promise<number>,
): Promise<Timeline> {
  if (!(await hasWork(cluster.client(), leaderUrl)))
    throw new Error("the data has no rows that will fall due");
  const isHeld = await hasHolds(cluster.client());
  const instant = await reachDeadline();
  const until = instant + timeoutMs;
  const [released, done] = await Promise.all([
    isHeld ? waitUntilGone(cluster, hasHolds, { pollMs: 100, until }) : undefined,
    waitUntilGone(cluster, hasWork, { pollMs: 500, until }),
  ]);
  return { instant, released, done };
}

function passDeadline(run: Run): Promise<Timeline> {
  return measureBacklog(run, () => {
    const instant = Date.now() + BEFORE_MS;
    run.clock.set(DEADLINE - BEFORE_MS);
    return sleep(BEFORE_MS, instant);
  });
}

/** The note shows the progress if the backlog outlasts the timeout. */
async function dropEvents({ cluster, clock, leaderUrl, timeoutMs }: Run): Promise<Timeline> {
  const { count, dropped } = await cluster.client().events(droppingKey(0), { limit: 0 });
  if (dropped !== undefined) throw new Error("the data has no events that will be dropped");
  const instant = Date.now() + BEFORE_MS;
  clock.set(DEADLINE - BEFORE_MS);
  const done = await waitUntilGone(cluster, hasEventRows, { pollMs: 500, until: instant + timeoutMs });
  const left = (await scrape(leaderUrl)).get('raftally_backlog_table_rows{kind="events"}') ?? 0;
  return { instant, done, note: `${numberText(count)} events in each period, ${numberText(left)} rows left` };
}

async function restart(run: Run): Promise<Timeline> {
  const { cluster, clock, setProbe } = run;
  let started = 0;
  const timeline = await measureBacklog(run, async () => {
    await sleep(BEFORE_MS);
    await setProbe("pause");
    await Promise.all(cluster.nodes.map(({ id }) => cluster.terminate(id)));
    await run.awaitDisk();
    clock.set(DEADLINE + 60_000);
    started = Date.now();
    await cluster.startAll();
    const instant = Date.now();
    await setProbe("continue");
    return instant;
  });
  return { ...timeline, note: `ready ${numberText((timeline.instant - started) / 1_000)} s after the start` };
}

async function dashboard(run: Run): Promise<Timeline> {
  const follower = run.cluster.nodes.find(({ url }) => url !== run.leaderUrl)?.id ?? "n1";
  const closed = new AbortController();
  const summary = openDashboard(run.cluster.clientOf(follower), closed.signal);
  const timeline = await passDeadline(run).finally(() => closed.abort());
  return { ...timeline, note: await summary };
}

async function snapshot({ cluster }: Run): Promise<Timeline> {
  const { applied } = await cluster.client().status();
  await sleep(BEFORE_MS);
  const instant = Date.now();
  await Promise.all(cluster.urls.map(takeSnapshot));
  const done = Date.now();
  for (const { id, url } of cluster.nodes)
    if (((await new NodeClient(url).status({ timeoutMs: 5_000 })).status.snapshot ?? 0) < applied)
      throw new Error(`${id} took no snapshot`);
  return { instant, done };
}

async function backup({ leaderUrl }: Run): Promise<Timeline> {
  await sleep(BEFORE_MS);
  const instant = Date.now();
  let bytes = 0;
  for await (const chunk of await new NodeClient(leaderUrl).backup({ timeoutMs: TIMEOUT_MS }))
    bytes += chunk.length;
  return { instant, done: Date.now(), note: `${numberText(bytes / 1e6)} MB` };
}

export const CASES: Readonly<Record<string, Case>> = {
  counters: { data: "counters", run: passDeadline },
  "holds-behind": { data: "counters", fill: (url, scale) => fillHolds(url, scale / 10), run: passDeadline },
  dashboard: { data: "counters", run: dashboard },
  snapshot: { data: "counters", run: snapshot },
  backup: { data: "counters", run: backup },
  holds: { data: "holds", run: passDeadline },
  plans: { data: "plans", run: passDeadline },
  once: { data: "once", run: passDeadline },
  quotas: { data: "quotas", run: passDeadline },
  dropped: { data: "dropped", run: dropEvents },
  restart: { data: "all", run: restart },
};
