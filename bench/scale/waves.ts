/**
 * Many connections that each send one increment at the same moment, again and again. Every one must be answered, and the
 * leader must stay.
 *
 *     node bench/scale/waves.ts --connections 19000 --waves 6
 *
 * The client and the leader each need a file for every connection: see `ulimit -Hn`.
 */

import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { LocalCluster } from "../../chaos/index.ts";
import { boundBetween, type Metrics, sampleOf, scrape } from "../rows/metrics.ts";

interface Plan {
  readonly connections: number;
  readonly waves: number;
}

interface Report {
  /** How long each wave took until its last answer, ms. */
  readonly wavesMs: readonly number[];
  /** How many answers had each status; 0 for a connection that closed. */
  readonly statuses: Readonly<Record<string, number>>;
  /** The value of the counter at the end. */
  readonly counted: number;
  /** The number of elections. */
  readonly elections: number;
  /** How late a timer of the leader's core was at most, ms: the upper end of a bucket. */
  readonly coreDelayMs: number;
  /** Memory of the leader for each idle connection, KB. */
  readonly connectionKilobytes: number;
}

/** Connections that are opened at a time. */
const OPENING = 200;
const HEAD = "Host: waves\r\nContent-Length: 0\r\n\r\n";
const INCREMENT = `POST /v1/counters/wave/increment HTTP/1.1\r\n${HEAD}`;
const READ = `GET /v1/counters/nobody HTTP/1.1\r\n${HEAD}`;

/** A client that has one request at a time on its connection. */
class Client {
  readonly #socket: Socket;
  #text = "";
  #answer: (status: number) => void = () => undefined;

  constructor(port: number) {
    this.#socket = connect({ host: "127.0.0.1", port, noDelay: true });
    this.#socket.setEncoding("latin1").on("data", (text: string) => this.#read(text));
    this.#socket.on("error", () => this.#answer(0)).on("close", () => this.#answer(0));
  }

  /** Resolves with the status of the answer. */
  ask(request: string): Promise<number> {
    if (this.#socket.destroyed) return Promise.resolve(0);
    return new Promise((resolve) => {
      this.#answer = resolve;
      this.#socket.write(request);
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #read(text: string): void {
    this.#text += text;
    const [head = "", body] = this.#text.split("\r\n\r\n");
    const length = Number(/^content-length: (\d+)/im.exec(head)?.[1]);
    if (body === undefined || body.length < length) return;
    this.#text = "";
    this.#answer(Number(head.slice(9, 12)));
  }
}

export async function playWaves({ connections, waves }: Plan): Promise<Report> {
  const cluster = await LocalCluster.start();
  const clients: Client[] = [];
  try {
    const [first = ""] = cluster.urls;
    const { term, leader } = await waitForLeader(first);
    const before = await scrape(leader);
    while (clients.length < connections) {
      const some = Math.min(OPENING, connections - clients.length);
      const opened = Array.from({ length: some }, () => new Client(Number(new URL(leader).port)));
      // A connection that says nothing for 10 s is closed.
      await Promise.all(opened.map((client) => client.ask(READ)));
      clients.push(...opened);
    }
    const idle = await scrape(leader);
    const wavesMs: number[] = [];
    const statuses: Record<string, number> = {};
    for (let wave = 0; wave < waves; wave++) {
      const beganMs = performance.now();
      for (const status of await Promise.all(clients.map((client) => client.ask(INCREMENT))))
        statuses[status] = (statuses[status] ?? 0) + 1;
      wavesMs.push(Math.round(performance.now() - beganMs));
    }
    const after = await scrape(leader);
    const counter = (await (await fetch(`${leader}/v1/counters/wave`)).json()) as { readonly value: number };
    return {
      wavesMs,
      statuses,
      counted: counter.value,
      elections: (await clusterOf(leader)).term - term,
      coreDelayMs: 1_000 * boundBetween(idle, after, "raftally_event_loop_delay_seconds", 1),
      connectionKilobytes: Math.round((memoryOf(idle) - memoryOf(before)) / connections / 102.4) / 10,
    };
  } finally {
    for (const client of clients) client.close();
    await cluster.stop();
  }
}

function memoryOf(metrics: Metrics): number {
  return sampleOf(metrics, "process_resident_memory_bytes");
}

interface Cluster {
  readonly term: number;
  readonly leader?: { readonly url: string };
}

async function waitForLeader(url: string): Promise<{ readonly term: number; readonly leader: string }> {
  for (const deadline = performance.now() + 60_000; performance.now() < deadline; await sleep(20)) {
    const { term, leader } = await clusterOf(url);
    if (leader !== undefined) return { term, leader: leader.url };
  }
  throw new Error("no leader was elected");
}

async function clusterOf(url: string): Promise<Cluster> {
  return (await (await fetch(`${url}/v1/cluster`)).json()) as Cluster;
}

if (import.meta.main) {
  const { values } = parseArgs({
    options: {
      connections: { type: "string", default: "19000" },
      waves: { type: "string", default: "6" },
    },
  });
  const plan = { connections: Number(values.connections), waves: Number(values.waves) };
  process.stdout.write(`${JSON.stringify(await playWaves(plan), undefined, 2)}\n`);
}
