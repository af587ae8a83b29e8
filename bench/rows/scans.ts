/** Sums and rankings over the daily counters of many customers, on an idle cluster and under load. */

import { probeRaftally } from "../contenders/raftally.ts";
import { leaderUrl, type Raftally, startRaftally } from "../contenders/raftally-cluster.ts";
import { markDigits } from "../load/http-work.ts";
import { incr, PIPELINE, REDIS_CONNECTIONS, respLoad } from "../load/resp-load.ts";
import { type Contender, contender, type Sample, type Timing, type WorkloadOf } from "../types.ts";
import { inBatches } from "./batches.ts";
import { memory, scrapeAll } from "./costs.ts";
import { median } from "./numbers.ts";

const NODES = 3;
const DAYS = 25;
const SCANS = 3;
const TIMEOUT_MS = 600_000;
/** The default `--scan-timeout` must suffice for this many counters. */
const DEFAULT_KEYS_MAX = 1_000_000;
/** The load repeats in turns of this length until the scans are over. */
const TURN_SECONDS = 2;

type Scan = "sum" | "top";

interface Customers {
  readonly raftally: Raftally;
  readonly keys: number;
}

async function create({ raftally, keys }: Customers, signal: AbortSignal): Promise<void> {
  const day = (key: number): string => `2026-01-${String(1 + (key % DAYS)).padStart(2, "0")}`;
  const nameOf = (key: number): string => `calls:${markDigits(Math.floor(key / DAYS))}:${day(key)}`;
  const url = await leaderUrl(raftally);
  await inBatches({ url, keys, increments: keys, nameOf, options: { expires: "30d" }, signal });
}

/** Each counter is 1, so a complete scan finds their number. */
async function scan({ raftally, keys }: Customers, kind: Scan, { signal }: Timing): Promise<Sample> {
  const client = raftally.cluster.clientOf(await raftally.cluster.leader());
  const options = { prefix: "calls:", timeoutMs: TIMEOUT_MS, signal };
  const range = { per: "day", from: "2026-01-01", to: "2026-01-31" } as const;
  const tookMs: number[] = [];
  let found = 0n;
  for (let left = SCANS; left > 0; left--) {
    const beganMs = performance.now();
    found +=
      kind === "sum" ? (await client.sum(options)).sum : (await client.top({ ...options, ...range })).total;
    tookMs.push(performance.now() - beganMs);
  }
  const memoryLoaded = memory(await scrapeAll(raftally, signal));
  return {
    figures: { p50: median(tookMs), max: Math.max(...tookMs), memoryLoaded },
    check: { about: "the totals of the scans", acknowledged: BigInt(SCANS * keys), found, underway: 0 },
  };
}

async function underLoad(customers: Customers, kind: Scan, timing: Timing): Promise<Sample> {
  const { cluster } = customers.raftally;
  const { redisPort } = cluster.node(await cluster.leader());
  const work = { command: incr("load"), keys: 100_000, connections: REDIS_CONNECTIONS, pipeline: PIPELINE };
  const turn = (): Promise<unknown> =>
    respLoad(redisPort, work, { warmupSeconds: 0, seconds: TURN_SECONDS, signal: timing.signal });
  await turn();
  let isOver = false;
  const load = async (): Promise<void> => {
    while (!isOver) await turn();
  };
  const scanning = scan(customers, kind, timing).finally(() => {
    isOver = true;
  });
  return (await Promise.all([scanning, load()]))[0];
}

/** @param keys a multiple of 1,000 */
export function scanRows(id: string, keys: number): Contender {
  const workloads = (["sum", "top"] as const).flatMap((kind): WorkloadOf<Customers>[] => [
    {
      id: kind,
      about: `/v1/${kind} of all counters`,
      connections: 1,
      keys,
      run: (one, timing) => scan(one, kind, timing),
    },
    {
      id: `${kind}-loaded`,
      about: "the same during pipelined INCR",
      connections: REDIS_CONNECTIONS,
      keys,
      run: (one, timing) => underLoad(one, kind, timing),
    },
  ]);
  const flags = keys > DEFAULT_KEYS_MAX ? ["--scan-timeout", `${TIMEOUT_MS}ms`] : [];
  const settings = flags.join(" ") || "their defaults";
  return contender<Customers>({
    id,
    name: `Raftally, scans of ${keys.toLocaleString("en")} counters`,
    about: `three nodes with ${settings}; ${DAYS} daily counters with a TTL for each customer`,
    packages: ["gcc"],
    fullOnly: true,
    probe: probeRaftally,
    async start(context) {
      const customers = { raftally: await startRaftally(context, NODES, { flags }), keys };
      await create(customers, context.signal).catch(async (error: unknown) => {
        await customers.raftally.cluster.stop();
        throw error;
      });
      return customers;
    },
    stop: ({ raftally }) => raftally.cluster.stop(),
    workloads,
  });
}
