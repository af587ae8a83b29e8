/**
 * Measures what many counters need. A new cluster imports them, exports them, restarts, and then increments them at full speed.
 *
 *     node bench/scale/size.ts --counters 1000000 --nodes 3 --seconds 60
 */

import { createHash } from "node:crypto";
import { createReadStream, createWriteStream } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { parseArgs } from "node:util";
import { ProcessCluster, startProgram } from "../../chaos/index.ts";
import { peakMb } from "../contenders/memory-limit.ts";
import { closedLoop } from "../load/closed-loop.ts";
import { HttpCaller } from "../load/http-caller.ts";
import { type HttpWork, KEY_MARK, markDigits, portOf } from "../load/http-work.ts";
import { DiskWatch } from "../rows/disk-use.ts";
import { type Metrics, sampleOf, scrape } from "../rows/metrics.ts";

interface Plan {
  readonly counters: number;
  readonly nodes: number;
  /** The duration of the load. */
  readonly seconds: number;
}

/** The sizes are the peaks of the node that uses most. */
interface Loaded {
  readonly increments: number;
  readonly diskMegabytes: number;
  readonly memoryMegabytes: number;
}

interface Report {
  readonly importSeconds: number;
  readonly exportSeconds: number;
  /** Whether the export has the same rows as the import, in order of key. */
  readonly isEqual: boolean;
  /** From the start of all processes until every node is ready. */
  readonly startSeconds: number;
  /** Of the node that uses most, after the start. */
  readonly diskMegabytes: number;
  readonly memoryMegabytes: number;
  readonly loaded: Loaded;
}

/** Spreads what follows each other. */
const STEP = 7_919;
const PREFIX = "visits:december:";
const CONNECTIONS = 64;

/** Keys of 28 characters, and values of up to 64 bits. */
function rowOf(number: number): string {
  const value = BigInt.asIntN(64, BigInt(number) * 0x9e3779b97f4a7c15n);
  return `${PREFIX}${markDigits(number)},${value}`;
}

function* fileOf({ counters }: Plan): Generator<string, void, void> {
  yield "key,value\n";
  for (let at = 0; at < counters; at++) yield `${rowOf((at * STEP) % counters)}\n`;
}

function hashOfExport({ counters }: Plan): string {
  const hash = createHash("sha256").update("key,value,expires\n");
  for (let at = 0; at < counters; at++) hash.update(`${rowOf(at)},\n`);
  return hash.digest("hex");
}

async function raftally(...argv: readonly string[]): Promise<void> {
  const { exitCode, error } = await startProgram(argv).ended;
  if (exitCode !== 0) throw new Error(`raftally ${argv[0]} failed: ${error}`);
}

async function secondsOf(action: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await action();
  return Math.round((performance.now() - began) / 100) / 10;
}

/** Increments random counters over HTTP, each time with a TTL and a new idempotency key. */
async function underLoad(cluster: ProcessCluster, { counters, seconds }: Plan): Promise<Loaded> {
  const { url } = cluster.node(await cluster.leader());
  const work: HttpWork = {
    urls: [url],
    connections: CONNECTIONS,
    method: "POST",
    paths: [`/v1/counters/${PREFIX}${KEY_MARK}/increment`],
    keys: counters,
    body: JSON.stringify({ expires: "30d" }),
    weight: 1,
    numbered: { kind: "key", prefix: "size" },
  };
  const connections = Array.from({ length: CONNECTIONS }, (_, at) => ({
    port: portOf(url),
    caller: new HttpCaller(work, at),
  }));
  const disk = new DiskWatch(cluster.nodes.map(({ id }) => cluster.data(id)));
  disk.start();
  const timing = { warmupSeconds: 0, seconds, signal: new AbortController().signal };
  const { acknowledged } = await closedLoop(connections, timing).finally(() => disk.stop());
  const memoryMib = Math.max(...cluster.nodes.map(({ id }) => peakMb(cluster.pid(id))));
  return {
    increments: acknowledged,
    diskMegabytes: Math.round(disk.most / 1e6),
    memoryMegabytes: Math.round((memoryMib * 2 ** 20) / 1e6),
  };
}

export async function measureSize(plan: Plan): Promise<Report> {
  if (plan.counters % STEP === 0) throw new Error(`a multiple of ${STEP} would repeat keys`);
  const flags = plan.nodes === 1 ? ["--new-cluster"] : [];
  const cluster = await ProcessCluster.start({ size: plan.nodes, flags });
  try {
    const [given, taken] = [join(cluster.directory, "in.csv"), join(cluster.directory, "out.csv")];
    await pipeline(Readable.from(fileOf(plan)), createWriteStream(given));
    const url = ["--url", cluster.urls.join()];
    const importSeconds = await secondsOf(() => raftally("import", given, "--yes", ...url));
    const exportSeconds = await secondsOf(() => raftally("export", taken, ...url));
    const hash = createHash("sha256");
    await pipeline(createReadStream(taken), hash);
    await Promise.all(cluster.nodes.map(({ id }) => cluster.terminate(id)));
    const startSeconds = await secondsOf(() => cluster.startAll());
    const seen = await Promise.all(cluster.urls.map((each) => scrape(each)));
    const most = (name: string): number => {
      const bytes = seen.map((metrics: Metrics) => sampleOf(metrics, name));
      return Math.round(Math.max(...bytes) / 1e6);
    };
    return {
      importSeconds,
      exportSeconds,
      isEqual: hash.digest("hex") === hashOfExport(plan),
      startSeconds,
      diskMegabytes: most("raftally_disk_used_bytes"),
      memoryMegabytes: most("process_resident_memory_bytes"),
      loaded: await underLoad(cluster, plan),
    };
  } finally {
    await cluster.stop();
  }
}

if (import.meta.main) {
  const { values } = parseArgs({
    options: {
      counters: { type: "string", default: "1000000" },
      nodes: { type: "string", default: "3" },
      seconds: { type: "string", default: "60" },
    },
  });
  const plan = {
    counters: Number(values.counters),
    nodes: Number(values.nodes),
    seconds: Number(values.seconds),
  };
  process.stdout.write(`${JSON.stringify(await measureSize(plan), undefined, 2)}\n`);
}
