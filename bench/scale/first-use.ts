/**
 * Measures how long increments wait while a node serves its first request for the manual, a backup or the metrics.
 *
 *     node bench/scale/first-use.ts --baseline 51af0cf4
 */

import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { request } from "undici";
import { ProcessCluster } from "../../chaos/index.ts";
import { checkOut, installMissingPackages, installProgram, nodeFlags } from "../contenders/installed.ts";
import { numberText } from "../report/format.ts";
import { stopAll, timedStart } from "../rows/nodes.ts";
import { median } from "../rows/numbers.ts";

const { values } = parseArgs({
  options: {
    baseline: { type: "string" },
    rounds: { type: "string", default: "3" },
    only: { type: "string", default: "" },
    unpacked: { type: "boolean", default: false },
  },
});

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const INTERVAL_MS = 5;
const WARMUP_MS = 600;
/** The increments continue for this long after the response, to include the work that it leaves behind. */
const TAIL_MS = 100;
const WAIT_MS_MAX = values.unpacked ? 250 : 100;
const [START, MEMORY] = ["start until ready, ms", "memory when ready, MiB"];

/** @throws {Error} unless the status is 200 */
async function send(url: string, options: Parameters<typeof request>[1] = {}): Promise<Buffer> {
  const { statusCode, body } = await request(url, options);
  const bytes = Buffer.from(await body.arrayBuffer());
  if (statusCode !== 200) throw new Error(`${url} responded with ${statusCode}: ${bytes}`);
  return bytes;
}

/** Loads a page with its scripts and style sheets, as a browser does. */
async function openPage(url: string): Promise<void> {
  const html = await send(url, { headers: { accept: "text/html" } });
  const paths = html.toString().match(/(?<=(?:src|href)=")[^"]+\.(?:js|css)(?=")/g);
  if (paths === null) throw new Error(`${url} is not a web page`);
  const headers = { "accept-encoding": "br, gzip" };
  await Promise.all(paths.map((path) => send(new URL(path, url).href, { headers })));
}

const PAGES = ["/", "/docs", "/docs/reference/api"];
const FILES = ["/docs/search.json", "/openapi.json", "/v1/backup", "/metrics"];
const USES: Readonly<Record<string, (url: string) => Promise<unknown>>> = {
  nothing: () => sleep(500),
  ...Object.fromEntries(PAGES.map((path) => [path, (url: string) => openPage(url + path)])),
  ...Object.fromEntries(FILES.map((path) => [path, (url: string) => send(url + path)])),
};

/** Increments on a schedule until `work` has ended, and returns the longest wait, ms. */
async function longestWait(url: string, work: () => Promise<unknown>): Promise<number> {
  const waits: Promise<number>[] = [];
  const timer = setInterval(() => {
    const beganMs = performance.now();
    const sent = send(`${url}/v1/counters/visits/increment`, { method: "POST" });
    const wait = sent.then(() => performance.now() - beganMs);
    // `Promise.all` below reports the failure.
    wait.catch(() => undefined);
    waits.push(wait);
  }, INTERVAL_MS);
  await work().finally(() => clearInterval(timer));
  return Math.max(...(await Promise.all(waits)));
}

function residentMb(pid: number | undefined): number {
  return Number(/^VmRSS:\s*(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1_024;
}

interface Build {
  readonly name: string;
  readonly cluster: ProcessCluster;
  readonly figures: Map<string, number[]>;
}

/** Leaves the node stopped. Its first start has created the cluster, and filled the compile cache as far as a start does. */
async function prepare(directory: string, commit: string | undefined): Promise<Build> {
  mkdirSync(directory);
  const source = commit === undefined ? ROOT : join(directory, "source");
  if (commit !== undefined) {
    checkOut(commit, source);
    installMissingPackages(source, directory);
  }
  const place = values.unpacked ? source : join(directory, "program");
  const program = values.unpacked ? join(place, "bin/raftally.js") : installProgram(source, place);
  // Every build serves the dashboard of the working tree.
  const page = join(place, "dist/dashboard");
  if (!existsSync(page)) cpSync(join(ROOT, "dist/dashboard"), page, { recursive: true });
  const env = { NODE_COMPILE_CACHE: join(directory, "cache") };
  const launch = () => ({ program, env, node: nodeFlags(program), flags: ["--new-cluster"] });
  const cluster = await ProcessCluster.start({ size: 1, launch });
  await stopAll(cluster, "killed");
  return { name: commit ?? "working tree", cluster, figures: new Map() };
}

async function measure({ cluster, figures }: Build, name: string, signal: AbortSignal): Promise<void> {
  const record = (row: string, value: number): unknown =>
    figures.set(row, [...(figures.get(row) ?? []), value]);
  record(START, Math.max(...(await timedStart(cluster, signal))));
  const { id, url } = cluster.node(await cluster.leader());
  record(MEMORY, residentMb(cluster.pid(id)));
  await longestWait(url, () => sleep(WARMUP_MS));
  const waitMs = await longestWait(url, async () => {
    await USES[name]?.(url);
    await sleep(TAIL_MS);
  });
  record(name, waitMs);
  // A node that exits by itself saves its compile cache, which would speed up the next first use.
  await stopAll(cluster, "killed");
}

function formatFigures(figures: readonly number[] = []): string {
  const [middle, least, most] = [median(figures), Math.min(...figures), Math.max(...figures)].map(numberText);
  return `${middle} (${least} to ${most})`;
}

const print = (cells: readonly string[]): void => void process.stdout.write(`| ${cells.join(" | ")} |\n`);

const root = mkdtempSync(join(tmpdir(), "raftally-first-use-"));
const interrupted = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => interrupted.abort());
const names = Object.keys(USES).filter((name) => new RegExp(values.only).test(name));
const builds: Build[] = [];
try {
  execFileSync("npm", ["run", "build:dashboard"], { cwd: ROOT, stdio: "pipe" });
  if (values.baseline !== undefined) builds.push(await prepare(join(root, "baseline"), values.baseline));
  const tree = await prepare(join(root, "tree"), undefined);
  builds.push(tree);
  for (let round = 0; round < Number(values.rounds); round++)
    for (const name of names) for (const build of builds) await measure(build, name, interrupted.signal);
  print(["longest wait during, ms", ...builds.map(({ name }) => name)]);
  print(["---", ...builds.map(() => "---:")]);
  for (const row of [...names, START, MEMORY])
    print([row, ...builds.map(({ figures }) => formatFigures(figures.get(row)))]);
  if (names.some((name) => median(tree.figures.get(name) ?? []) >= WAIT_MS_MAX)) process.exitCode = 1;
} finally {
  for (const { cluster } of builds) await cluster.stop();
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
}
