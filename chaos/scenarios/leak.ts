/** An application leaks connections to nodes that may open few files. The nodes must keep running, and the other port must stay usable. */

import { readdirSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ProcessCluster } from "../cluster/process-cluster.ts";
import { startProgram } from "../cluster/program.ts";
import { TOO_MANY_CLIENTS } from "../workload/redis-caller.ts";
import { RedisConnection } from "../workload/redis-connection.ts";
import { type Scenario, waitForWrites } from "./scenario.ts";
import { onNodes, type ScenarioContext } from "./setup.ts";

const FILES = 256;
/** A loopback address that the load does not use. */
const LEAKER = "127.0.0.2";
/** After its first `FILES` connections, the application opens another one to each node at this interval. */
const LEAK_MS = 50;
/** These batches of 0.5 MB fill more than a segment of the log. */
const BATCHES = 20;
/** Only detects hangs. */
const TIMEOUT_MS = 120_000;

type Port = "http" | "redis";

class Leak {
  /** The nodes that have refused a connection with the proper text. */
  readonly refusing: Set<string> = new Set();
  /** The most files that a node had open. */
  peak = 0;
  readonly #sockets = new Set<Socket>();
  readonly #timer: NodeJS.Timeout;

  constructor(cluster: ProcessCluster, port: Port) {
    const leak = (): void => {
      for (const { id, url, redisPort } of cluster.nodes)
        this.#open(id, port, port === "http" ? Number(new URL(url).port) : redisPort);
    };
    for (let count = 0; count < FILES; count++) leak();
    this.#timer = setInterval(() => {
      leak();
      this.peak = Math.max(this.peak, ...cluster.nodes.map(({ id }) => countFiles(cluster.pid(id))));
    }, LEAK_MS);
  }

  #open(id: string, port: Port, number: number): void {
    const socket = connect({ host: "127.0.0.1", port: number, localAddress: LEAKER });
    // A node closes a silent HTTP connection after 10 s, but keeps a used one for a minute.
    if (port === "http") socket.write("GET /v1/counters/leak HTTP/1.1\r\nHost: localhost\r\n\r\n");
    socket.setEncoding("latin1").on("data", (text: string) => {
      if (text === TOO_MANY_CLIENTS || text.includes("too many open connections")) this.refusing.add(id);
    });
    socket.on("error", () => undefined).on("close", () => this.#sockets.delete(socket));
    this.#sockets.add(socket);
  }

  stop(): void {
    clearInterval(this.#timer);
    for (const socket of this.#sockets) socket.destroy();
  }
}

function countFiles(pid: number | undefined): number {
  try {
    return readdirSync(`/proc/${pid}/fd`).length;
  } catch {
    // The node is down.
    return 0;
  }
}

/** Makes every node open files: a log segment, the connections of scans, and a snapshot. All requests need new connections. */
async function useHttp(cluster: ProcessCluster): Promise<void> {
  const client = cluster.client(0, { timeoutMs: TIMEOUT_MS });
  const prefix = `leak:${"x".repeat(480)}:`;
  for (let batch = 0; batch < BATCHES; batch++)
    await client.batch(Array.from({ length: 1_000 }, (_, at) => ({ key: `${prefix}${at}` })));
  const use = async ({ id, url }: ProcessCluster["nodes"][number]): Promise<void> => {
    const [{ sum }] = await Promise.all([
      cluster.clientOf(id).sum({ prefix }),
      cluster.run("backup", join(cluster.directory, `${id}.backup`), "--url", url),
    ]);
    if (sum !== BigInt(BATCHES * 1_000)) throw new Error(`${id} has the sum ${sum} after ${BATCHES} batches`);
  };
  await Promise.all(cluster.nodes.map(use));
}

async function useRedis(cluster: ProcessCluster): Promise<void> {
  for (const { id, redisPort } of cluster.nodes) {
    const connection = new RedisConnection(redisPort);
    const reply = await connection.ask("PING");
    connection.socket.destroy();
    if (reply !== "+PONG\r\n") throw new Error(`the Redis port of ${id} is locked out: ${reply.trim()}`);
  }
}

async function expectDiagnosis(cluster: ProcessCluster): Promise<void> {
  const argv = ["doctor", "--url", cluster.urls.join(","), "--timeout", "30s", "--json"];
  const { out, error } = await startProgram(argv).ended;
  const { findings } = JSON.parse(out) as { findings: readonly { about: string; what: string }[] };
  for (const { id } of cluster.nodes) {
    if (!findings.some(({ about, what }) => about === id && what.includes(LEAKER)))
      throw new Error(`the doctor does not name the address that leaks at ${id}: ${out}${error}`);
  }
}

async function leakOn(
  port: Port,
  { cluster, nemesis, harness: { load, faults, log } }: ScenarioContext,
): Promise<void> {
  await waitForWrites(load, 200);
  const fault = faults.begin("leak", nemesis.ids, { detail: port, hitsLeader: true });
  const leak = new Leak(cluster, port);
  try {
    const until = performance.now() + TIMEOUT_MS;
    while (leak.refusing.size < nemesis.ids.length && performance.now() < until) await sleep(LEAK_MS);
    await (port === "redis" ? useHttp(cluster) : useRedis(cluster));
    await expectDiagnosis(cluster);
    // The other nodes must elect a leader, and accept new peer connections.
    const leader = await cluster.leader();
    await nemesis.kill("kill", leader);
    await waitForWrites(load, 200);
    await nemesis.start(leader);
    await waitForWrites(load, 200);
  } finally {
    leak.stop();
  }
  const detail = `${port}: ${leak.refusing.size} nodes refused connections, with at most ${leak.peak} of ${FILES} files open`;
  fault.end({ effective: leak.refusing.size === nemesis.ids.length, detail });
  log(detail);
}

export const LEAK_SCENARIO: Scenario = {
  name: "leak",
  about: `leaks Redis and then HTTP connections to nodes that may open ${FILES} files, and kills the leader meanwhile`,
  requiredFaults: { leak: 2, kill: 2 },
  ...onNodes(
    async (context) => {
      await leakOn("redis", context);
      await leakOn("http", context);
      await waitForWrites(context.harness.load, 300);
    },
    { launch: () => ({ under: ["sh", "-c", `ulimit -n ${FILES}; exec "$0" "$@"`] }) },
  ),
  skipReason: async () =>
    process.platform === "linux" ? undefined : "needs Linux, for /proc and a second loopback address",
};
