/**
 * Makes the leader sick, and measures for each kind of client the time until 99% of its checks take under 250 ms again.
 *
 *     node bench/scale/sick-node.ts --python .venv/bin/python --redis-python /usr/bin/python3
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { Redis } from "ioredis";
import { createSentinel } from "redis";
import { DEGRADATIONS, DegradableMachines, type Degradation } from "../../chaos/index.ts";
import { fetchRateLimit, RaftallyClient } from "../../src/client/index.ts";

const { values } = parseArgs({
  options: {
    only: { type: "string" },
    python: { type: "string" },
    "redis-python": { type: "string" },
    seconds: { type: "string", default: "15" },
    timeline: { type: "boolean", default: false },
  },
});

const INTERVAL_MS = 50;
const SLOW_MS = 250;
const REQUIRED_MS = 10_000;
const WARMUP_MS = 2_000;

interface Caller {
  readonly name: string;
  /** Resolves with true if the cluster has decided the check. */
  readonly check: () => Promise<boolean>;
  readonly close: () => unknown;
}

function openMiddleware(urls: readonly string[]): Caller {
  const client = new RaftallyClient({ urls });
  const options = { policy: "api", subject: () => "typescript", onError: () => undefined };
  const handle = fetchRateLimit(client, options, () => new Response());
  // The middleware fails open, and then sets no header.
  const check = async (): Promise<boolean> =>
    (await handle(new Request("http://127.0.0.1/"))).headers.has("RateLimit");
  return { name: "TypeScript", check, close: () => undefined };
}

function openHttp(url: string): Caller {
  const check = async (): Promise<boolean> => {
    const response = await fetch(`${url}/v1/limit`, {
      method: "POST",
      headers: { "Content-Type": "application/json" },
      body: JSON.stringify({ policy: "api", subject: "http" }),
      signal: AbortSignal.timeout(1_000),
    });
    await response.arrayBuffer();
    return response.ok;
  };
  return { name: "HTTP", check, close: () => undefined };
}

/** The settings are those of docs/reference/redis.md. */
async function openSentinels(ports: readonly number[]): Promise<Caller[]> {
  const sentinels = ports.map((port) => ({ host: "127.0.0.1", port }));
  const ioredis = new Redis({
    sentinels,
    name: "raftally",
    failoverDetector: true,
    sentinelCommandTimeout: 2_000,
    socketTimeout: 10_000,
    autoResendUnfulfilledCommands: false,
  }).on("error", () => undefined);
  const nodeRedis = createSentinel({
    name: "raftally",
    sentinelRootNodes: sentinels,
    maxCommandRediscovers: 0,
    sentinelClientOptions: { socket: { socketTimeout: 2_000 }, pingInterval: 1_000 },
    nodeClientOptions: { socket: { socketTimeout: 5_000 }, pingInterval: 1_000 },
  }).on("error", () => undefined);
  await nodeRedis.connect();
  return [
    {
      name: "ioredis",
      check: () => ioredis.incr("ioredis").then(Boolean),
      close: () => ioredis.disconnect(),
    },
    {
      name: "node-redis",
      check: () => nodeRedis.incr("node-redis").then(Boolean),
      close: () => nodeRedis.destroy(),
    },
  ];
}

function openPython(name: string, python: string | undefined, args: readonly string[]): Caller[] {
  if (python === undefined) return [];
  const child = spawn(python, ["-B", join(import.meta.dirname, "sick-node.py"), ...args], {
    env: { ...process.env, PYTHONPATH: join(import.meta.dirname, "../../clients/python/src") },
    stdio: ["pipe", "pipe", "inherit"],
  });
  const exited = once(child, "exit").then(() => Promise.reject(new Error(`${name} has exited`)));
  exited.catch(() => undefined);
  const pending: ((isOk: boolean) => void)[] = [];
  createInterface({ input: child.stdout }).on("line", (line) => {
    const [number, result] = line.split(" ");
    pending[Number(number)]?.(result === "ok");
  });
  const check = (): Promise<boolean> =>
    Promise.race([
      exited,
      new Promise<boolean>((resolve) => child.stdin.write(`${pending.push(resolve) - 1}\n`)),
    ]);
  return [{ name, check, close: () => child.kill() }];
}

interface Check {
  readonly atMs: number;
  isFast: boolean;
}

/** Starts checks on a schedule, without waiting for earlier ones. */
async function runChecks({ check }: Caller, durationMs: number): Promise<readonly Check[]> {
  const checks: Check[] = [];
  for (
    const startMs = performance.now();
    performance.now() - startMs < durationMs;
    await sleep(INTERVAL_MS)
  ) {
    const sentMs = performance.now();
    const sent = { atMs: sentMs, isFast: false };
    checks.push(sent);
    const record = (isOk: boolean): void => {
      sent.isFast = isOk && performance.now() - sentMs < SLOW_MS;
    };
    check().then(record, () => undefined);
  }
  await sleep(SLOW_MS);
  return checks;
}

/** The start of the first fast check from which on 99% of all checks are fast. */
function findRecoveryMs(checks: readonly Check[]): number {
  const isRecovered = ({ isFast }: Check, at: number): boolean =>
    isFast && checks.slice(at).filter((later) => !later.isFast).length <= (checks.length - at) / 100;
  return checks.find(isRecovered)?.atMs ?? Number.POSITIVE_INFINITY;
}

function formatRecovery(checks: readonly Check[]): string {
  const ms = findRecoveryMs(checks);
  const text = Number.isFinite(ms) ? `${(ms / 1_000).toFixed(1)} s` : "never";
  if (!values.timeline) return text;
  const countMissed = (_: unknown, second: number): number =>
    checks.filter(({ atMs, isFast }) => !isFast && Math.floor(atMs / 1_000) === second).length;
  return `${text} (${Array.from({ length: Number(values.seconds) }, countMissed).join(" ")})`;
}

function print(...cells: readonly string[]): void {
  process.stdout.write(`| ${cells.join(" | ")} |\n`);
}

async function measure(sickness: Degradation, isFirst: boolean): Promise<void> {
  const machines = await DegradableMachines.start();
  const { cluster } = machines;
  const callers: Caller[] = [];
  try {
    await cluster.client().policies.put("api", { max: 1_000_000, window: "1h" });
    const leader = await cluster.leader();
    // Each client tries the leader first, which is the worst case.
    const nodes = cluster.nodes.toSorted((a, b) => Number(b.id === leader) - Number(a.id === leader));
    const [urls, ports] = [nodes.map(({ url }) => url), nodes.map(({ redisPort }) => redisPort)];
    callers.push(openMiddleware(urls), ...openPython("Python", values.python, ["middleware", ...urls]));
    callers.push(openHttp(urls[1] ?? ""), ...(await openSentinels(ports)));
    callers.push(...openPython("redis-py", values["redis-python"], ["sentinel", ...ports.map(String)]));
    if (isFirst) {
      print("fault of the leader", ...callers.map(({ name }) => name));
      print("---", ...callers.map(() => "---:"));
    }
    await Promise.all(callers.map(({ check }) => check()));
    // The checks must not pause at the fault. An idle leader can count the ticks that it has slept against its next write, and
    // then hands over at once.
    const running = callers.map((caller) => runChecks(caller, WARMUP_MS + 1_000 * Number(values.seconds)));
    await sleep(WARMUP_MS);
    if ((await cluster.leader()) !== leader) throw new Error("the leader has changed before the fault");
    machines.inject(sickness, leader);
    const faultMs = performance.now();
    const results = (await Promise.all(running)).map((checks) =>
      checks.flatMap(({ atMs, isFast }) => (atMs < faultMs ? [] : { atMs: atMs - faultMs, isFast })),
    );
    print(sickness, ...results.map(formatRecovery));
    if (results.some((checks) => findRecoveryMs(checks) > REQUIRED_MS)) process.exitCode = 1;
  } finally {
    machines.heal();
    await Promise.allSettled(callers.map(({ close }) => close()));
    await machines.scenarioCluster.stop();
  }
}

const selected = DEGRADATIONS.filter(({ name }) => values.only?.split(",").includes(name) ?? true);
for (const [at, { name }] of selected.entries()) await measure(name, at === 0);
// A Sentinel client that was closed while it reconnected keeps its timers.
process.exit();
