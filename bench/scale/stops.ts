/**
 * Counts the requests that fail behind the example load balancers while nodes stop gracefully. The callers never retry.
 *
 *     node bench/scale/stops.ts --baseline 863b2522
 *     node bench/scale/stops.ts --baseline a6e4d072 --round-trip 60 --reads 150
 */

import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { Balancer, type HttpCall, HttpSender, ProcessCluster } from "../../chaos/index.ts";
import { checkOut, installMissingPackages, installProgram, nodeFlags } from "../contenders/installed.ts";
import { numberText } from "../report/format.ts";
import { median } from "../rows/numbers.ts";
import { FarNetwork } from "../slow/far-network.ts";

const { values } = parseArgs({
  options: {
    baseline: { type: "string" },
    stops: { type: "string", default: "30" },
    rate: { type: "string", default: "200" },
    reads: { type: "string", default: "0" },
    "round-trip": { type: "string", default: "0" },
    "http-threads": { type: "string", default: "1" },
  },
});

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const EXAMPLES = [
  { file: "nginx.conf", program: "nginx" },
  { file: "haproxy.cfg", program: "haproxy" },
] as const;
/** Longer than the 1 s for which nginx avoids a failed node, which it counts in whole seconds. */
const SETTLE_MS = 2_000;
const STOPS_PER_FAILURE_MIN = 30;
const CALL: HttpCall = {
  method: "POST",
  headers: {},
  waitMs: 10_000,
  keepsAlive: true,
  followsRedirects: false,
};

interface Requests {
  readonly waitsMs: number[];
  readonly failures: string[];
}

const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => interrupted.abort());

/** Starts `rate` requests a second at random intervals, until `until` aborts. */
async function request(
  url: string,
  rate: number,
  createCall: (number: number) => HttpCall,
  until: AbortSignal,
): Promise<Requests> {
  const requests: Requests = { waitsMs: [], failures: [] };
  const sender = new HttpSender();
  const send = async (number: number): Promise<void> => {
    const beganMs = performance.now();
    const { failure } = await sender.send(url, createCall(number));
    requests.waitsMs.push(performance.now() - beganMs);
    if (failure !== undefined) requests.failures.push(failure.code);
  };
  const sent: Promise<void>[] = [];
  let dueMs = performance.now();
  while (rate > 0 && !until.aborted) {
    dueMs -= (Math.log(1 - Math.random()) * 1_000) / rate;
    const waitMs = dueMs - performance.now();
    if (waitMs > 0) await sleep(waitMs);
    sent.push(send(sent.length));
  }
  await Promise.all(sent);
  sender.close();
  return requests;
}

/** Every second write has an idempotency key. */
function createWrite(number: number): HttpCall {
  return { ...CALL, headers: number % 2 === 0 ? {} : { "Idempotency-Key": `write-${number}` } };
}

/** Restarts the leader and a follower in turn, and returns how many ms each stop took. */
async function restartNodes(cluster: ProcessCluster): Promise<number[]> {
  const stopsMs: number[] = [];
  for (let stop = 0; stop < Number(values.stops); stop++) {
    await sleep(SETTLE_MS, undefined, { signal: interrupted.signal });
    const leader = await cluster.leader();
    const id = cluster.nodes.find((node) => (node.id === leader) === (stop % 2 === 0))?.id ?? leader;
    const beganMs = performance.now();
    if ((await cluster.terminate(id)) !== 0) throw new Error(`${id} did not stop gracefully`);
    stopsMs.push(performance.now() - beganMs);
    await cluster.startNode(id);
  }
  return stopsMs;
}

async function measure(
  program: string,
  example: (typeof EXAMPLES)[number],
): Promise<{ writes: Requests; reads: Requests; stopsMs: number[] }> {
  const flags = ["--writes", "forward", "--http-threads", values["http-threads"]];
  const roundTripMs = Number(values["round-trip"]);
  const cluster = await ProcessCluster.start({
    launch: () => ({ program, node: nodeFlags(program), flags }),
    ...(roundTripMs > 0 && { network: await FarNetwork.open(roundTripMs) }),
  });
  let balancer: Balancer | undefined;
  try {
    balancer = await Balancer.start(
      example,
      cluster.urls.map((url) => new URL(url).host),
    );
    const done = new AbortController();
    const counters = `${balancer.url}/v1/counters`;
    await cluster.client().increment("reads");
    const [writes, reads, stopsMs] = await Promise.all([
      request(`${counters}/visits/increment`, Number(values.rate), createWrite, done.signal),
      request(`${counters}/reads`, Number(values.reads), () => ({ ...CALL, method: "GET" }), done.signal),
      restartNodes(cluster).finally(() => done.abort()),
    ]);
    const missing = writes.waitsMs.length - Number((await cluster.client().get("visits"))?.value ?? 0);
    if (missing < 0 || missing > writes.failures.length) throw new Error(`the count is off by ${-missing}`);
    return { writes, reads, stopsMs };
  } finally {
    await balancer?.stop();
    await cluster.stop();
  }
}

function install(directory: string, commit: string | undefined): string {
  mkdirSync(directory);
  const source = commit === undefined ? ROOT : join(directory, "source");
  if (commit !== undefined) {
    checkOut(commit, source);
    installMissingPackages(source, directory);
  }
  return installProgram(source, join(directory, "program"));
}

const print = (cells: readonly unknown[]): void => void process.stdout.write(`| ${cells.join(" | ")} |\n`);

const root = mkdtempSync(join(tmpdir(), "raftally-stops-"));
try {
  const commits = values.baseline === undefined ? [undefined] : [values.baseline, undefined];
  const builds = commits.map((commit, at) => ({ commit, program: install(join(root, String(at)), commit) }));
  print([
    "load balancer",
    "nodes",
    "writes",
    "reads",
    "failed",
    "longest wait, ms",
    "median stop, ms",
    "errors",
  ]);
  print(["---", "---", "---:", "---:", "---:", "---:", "---:", "---"]);
  for (const example of EXAMPLES)
    for (const { commit, program } of builds) {
      const { writes, reads, stopsMs } = await measure(program, example);
      const waitsMs = writes.waitsMs.concat(reads.waitsMs);
      const failures = writes.failures.concat(reads.failures);
      const counts = [writes.waitsMs.length, reads.waitsMs.length, failures.length];
      const times = [waitsMs.reduce((a, b) => Math.max(a, b)), median(stopsMs)].map(numberText);
      const errors = [...new Set(failures)].join(", ");
      print([example.file, commit ?? "working tree", ...counts, ...times, errors]);
      if (commit === undefined && failures.length * STOPS_PER_FAILURE_MIN > stopsMs.length)
        process.exitCode = 1;
    }
} finally {
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
}
