/** Increments of counters chosen at random, and a restart after them. These are the workloads of real programs. */

import { setTimeout as sleep } from "node:timers/promises";
import { CONNECTIONS, freshPrefix } from "../contenders/raftally.ts";
import {
  leaderUrl,
  patientClient,
  type Raftally,
  sumBelow,
  whileOneLeads,
} from "../contenders/raftally-cluster.ts";
import type { LoadResult } from "../load/closed-loop.ts";
import { httpLoad } from "../load/http.ts";
import { type HttpWork, ID_MARK, KEY_MARK, markDigits } from "../load/http-work.ts";
import { incr, PIPELINE, REDIS_CONNECTIONS, respLoad } from "../load/resp-load.ts";
import type { Check, Sample, Timing } from "../types.ts";
import { inBatches } from "./batches.ts";
import { memory, scrapeAll } from "./costs.ts";
import { growth } from "./metrics.ts";
import { timedStart } from "./nodes.ts";

/** The check sums the counters in groups whose keys differ in this many digits, to keep each scan short. */
const GROUP_DIGITS = 5;
/** The time limit for the first read after a restart, ms. */
const READ_MS = 120_000;
const RETRY_MS = 5;

/** The options of every increment of a set of counters. No limit is reached, and no counter expires during a run. */
const OPTIONS = {
  plain: {},
  limited: { max: 1_000_000_000, expires: "1h" },
  daily: { per: "day" },
} as const;

type KeySet = keyof typeof OPTIONS;

interface IncrWork {
  readonly pipeline?: number;
  readonly connections?: number;
  readonly at?: "leader" | "follower";
}

/** Options of a workload over HTTP. */
export interface KeysWork {
  readonly set: KeySet;
  /** Gives every request a new idempotency key, `once` ID or event. */
  readonly unique?: "key" | "once" | "event";
}

/** A cluster with sets of counters. The first workload that uses a set creates its counters. */
export class RandomKeys {
  readonly raftally: Raftally;
  readonly #keys: number;
  /** The sum of each set that exists, as of its last check. */
  readonly #sums = new Map<KeySet, bigint>();
  #isWarm = false;

  /** @param keys the number of counters in a set: a multiple of 1,000 */
  constructor(raftally: Raftally, keys: number) {
    this.raftally = raftally;
    this.#keys = keys;
  }

  /** Increments over HTTP. */
  async http(work: KeysWork, timing: Timing): Promise<Sample> {
    return await this.#measure(work.set, timing, () => this.#httpLoad(work, timing));
  }

  async incr(work: IncrWork, timing: Timing): Promise<Sample> {
    return await this.#measure("plain", timing, () => this.#incrLoad(work, timing));
  }

  /**
   * Kills all nodes with SIGKILL as soon as a load ends, before anything makes them flush. Then measures the time from
   * their start until each node has replayed its log and served a linearizable read.
   * @param pipeline the load is INCR with this many commands at a time; plain HTTP if undefined
   */
  async restart(pipeline: number | undefined, timing: Timing): Promise<Sample> {
    const { cluster } = this.raftally;
    await this.fill("plain", timing);
    const done = await whileOneLeads(this.raftally, () =>
      pipeline === undefined
        ? this.#httpLoad({ set: "plain" }, timing)
        : this.#incrLoad({ pipeline }, timing),
    );
    await cluster.kill(...cluster.nodes.map(({ id }) => id));
    const beganMs = performance.now();
    await timedStart(cluster, timing.signal);
    await Promise.all(cluster.urls.map((url) => readCounter(url, `plain:${markDigits(0)}`, timing.signal)));
    const ready = performance.now() - beganMs;
    return { figures: { ready }, check: await this.#check("plain", done) };
  }

  /** Creates the counters of a set with the value 1, unless they exist. Batches in key order are the fastest way. */
  async fill(set: KeySet, timing: Timing): Promise<void> {
    if (this.#sums.has(set)) return;
    const created = await inBatches({
      url: await leaderUrl(this.raftally),
      keys: this.#keys,
      increments: this.#keys,
      nameOf: (number) => `${set}:${markDigits(number)}`,
      options: OPTIONS[set],
      signal: timing.signal,
      onProgress: (done) => timing.progress(`${done.toLocaleString("en")} counters created`),
    });
    // A sum makes the leader flush, so that the workload does not pay for the new rows.
    await sumBelow(this.raftally, `${set}:${markDigits(0)}`);
    this.#sums.set(set, BigInt(created));
  }

  /** V8 optimizes the code for a log entry only after thousands of entries, and a single client makes them fastest. */
  async warmUp(timing: Timing): Promise<void> {
    if (this.#isWarm) return;
    this.#isWarm = true;
    await this.fill("plain", timing);
    const turn = { ...timing, warmupSeconds: 0, seconds: Math.max(0.1, timing.warmupSeconds) };
    for (const work of [
      { connections: 1 },
      { connections: 1 },
      { connections: 4 },
      {},
      { pipeline: PIPELINE },
    ])
      await this.#incrLoad(work, turn);
    await this.#check("plain", await this.#httpLoad({ set: "plain" }, turn));
  }

  async #measure(set: KeySet, timing: Timing, load: () => Promise<LoadResult>): Promise<Sample> {
    await this.warmUp(timing);
    await this.fill(set, timing);
    const before = await scrapeAll(this.raftally, timing.signal);
    const done = await whileOneLeads(this.raftally, load);
    const after = await scrapeAll(this.raftally, timing.signal);
    const total = (name: string): number =>
      [...after].reduce((sum, [id, metrics]) => sum + growth(before.get(id) ?? metrics, metrics, name), 0);
    const figures = {
      rate: done.rate,
      ...done.figures,
      memoryLoaded: memory(after),
      clusterCost: (total("process_cpu_seconds_total") / done.acknowledged) * 1e6,
      snapshots: total("raftally_snapshots_taken_total"),
    };
    return { figures, check: await this.#check(set, done) };
  }

  async #httpLoad({ set, unique }: KeysWork, timing: Timing): Promise<LoadResult> {
    const body = JSON.stringify({
      ...OPTIONS[set],
      ...(unique === undefined || unique === "key" ? {} : { [unique]: ID_MARK }),
    });
    const work: HttpWork = {
      urls: [await leaderUrl(this.raftally)],
      connections: CONNECTIONS,
      method: "POST",
      paths: [`/v1/counters/${set}:${KEY_MARK}/increment`],
      keys: this.#keys,
      weight: 1,
      ...(body === "{}" ? {} : { body }),
      ...(unique === "key" ? { numbered: { kind: "key", prefix: freshPrefix("key") } } : {}),
    };
    return await httpLoad(work, timing, this.raftally.directory);
  }

  async #incrLoad(
    { pipeline = 1, connections = REDIS_CONNECTIONS, at = "leader" }: IncrWork,
    timing: Timing,
  ): Promise<LoadResult> {
    const { cluster } = this.raftally;
    const leader = await cluster.leader();
    const follower = cluster.nodes.find(({ id }) => id !== leader)?.id ?? leader;
    const { redisPort } = cluster.node(at === "leader" ? leader : follower);
    return await respLoad(
      redisPort,
      { command: incr("plain"), keys: this.#keys, connections, pipeline },
      timing,
    );
  }

  /** Compares the growth of a set's sum since its last check with the acknowledged increments. */
  async #check(set: KeySet, { acknowledged, underway }: LoadResult): Promise<Check> {
    // A sum does not wait for uncommitted increments, which the next check would then count. A later write does wait.
    if (underway > 0) await patientClient(this.raftally).increment("barrier");
    let sum = 0n;
    for (let first = 0; first < this.#keys; first += 10 ** GROUP_DIGITS)
      sum += await sumBelow(this.raftally, `${set}:${markDigits(first).slice(0, -GROUP_DIGITS)}`);
    const found = sum - (this.#sums.get(set) ?? 0n);
    this.#sums.set(set, sum);
    const about = `the growth of the sum of the counters below ${set}:`;
    return { about, acknowledged: BigInt(acknowledged), found, underway };
  }
}

/** Reads a counter at one node, and retries while the node is unavailable. */
async function readCounter(url: string, key: string, signal: AbortSignal): Promise<void> {
  const limit = AbortSignal.any([signal, AbortSignal.timeout(READ_MS)]);
  for (;;) {
    const response = await fetch(`${url}/v1/counters/${key}`, { signal: limit, redirect: "manual" });
    const text = await response.text();
    if (response.ok) return;
    if (response.status !== 503) throw new Error(`a read after the restart got ${response.status}: ${text}`);
    await sleep(RETRY_MS);
  }
}
