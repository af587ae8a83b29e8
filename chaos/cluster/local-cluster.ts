/** A cluster as users run it on their own machine: the nodes are children of one `raftally cluster`. */

import { existsSync, readFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { type ClientOptions, RaftallyClient } from "../../src/client/index.ts";
import { freePortRange, PEER_PORT_OFFSET, REDIS_PORT_OFFSET } from "./ports.ts";
import { isAlive, type Running, type StartOptions, startProgram } from "./program.ts";
import type { Node, Target } from "./target.ts";

/** Maximum time for any step on a busy machine, ms. */
const TIMEOUT_MS = 60_000;

export interface LocalOptions {
  /** The number of nodes; 3 by default. */
  readonly size?: number;
  /** The number of ports to reserve for nodes that join later. */
  readonly spare?: number;
  /** Environment variables of the launcher. */
  readonly env?: Readonly<Record<string, string>>;
  /** The path of `bin/raftally.js`, to run another checkout. */
  readonly executable?: string;
}

/** The launcher's view of its nodes. */
interface View {
  readonly nodes: readonly { readonly id: string; readonly state: string }[];
}

export class LocalCluster implements Target {
  /** The directory for everything that the cluster writes. Removed by {@link stop}. */
  readonly directory: string;
  /** The launcher's data directory, `./data` by default. */
  readonly data: string;
  /** The port of the first node. The other nodes use the next ones. */
  readonly port: number;
  readonly nodes: readonly Node[];
  readonly #program: StartOptions;
  readonly #launchers: Running[] = [];

  private constructor(directory: string, port: number, { size = 3, spare: _, ...program }: LocalOptions) {
    this.directory = directory;
    this.data = join(directory, "data");
    this.port = port;
    this.#program = { ...program, cwd: directory };
    this.nodes = Array.from({ length: size }, (_, at) => ({
      id: `n${at + 1}`,
      url: `http://127.0.0.1:${port + at}`,
      peer: `127.0.0.1:${port + PEER_PORT_OFFSET + at}`,
      redisPort: port + REDIS_PORT_OFFSET + at,
    }));
  }

  /** Creates a temporary directory and reserves ports without starting anything. */
  static async make(options: LocalOptions = {}): Promise<LocalCluster> {
    const { size = 3, spare = 0 } = options;
    const directory = await mkdtemp(join(tmpdir(), "raftally-local-"));
    return new LocalCluster(directory, await freePortRange(size + spare), options);
  }

  /** Starts a new cluster. @param flags of `raftally cluster`. */
  static async start(options: LocalOptions = {}, ...flags: readonly string[]): Promise<LocalCluster> {
    const cluster = await LocalCluster.make(options);
    try {
      await cluster.launch("--nodes", String(cluster.nodes.length), ...flags);
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  /** Starts the launcher, and waits until it reports that the cluster runs. @param flags of `raftally cluster`. */
  async launch(...flags: readonly string[]): Promise<Running> {
    // After the first start the ports are in cluster.json.
    const port = existsSync(join(this.data, "cluster.json")) ? [] : ["--port", String(this.port)];
    const launcher = startProgram(["cluster", ...port, ...flags], this.#program);
    this.#launchers.push(launcher);
    await launcher.until(/^Stop: {2}Ctrl-C/m);
    return launcher;
  }

  /** The URL of the first node. */
  get home(): string {
    return this.urls[0] ?? "";
  }

  get urls(): readonly string[] {
    return this.nodes.map(({ url }) => url);
  }

  client(first = 0, options: Partial<ClientOptions> = {}): RaftallyClient {
    const at = first % this.nodes.length;
    return new RaftallyClient({ urls: [...this.urls.slice(at), ...this.urls.slice(0, at)], ...options });
  }

  clientOf(id: string, options: Partial<ClientOptions> = {}): RaftallyClient {
    const node = this.nodes.find((each) => each.id === id);
    if (node === undefined) throw new Error(`there is no node ${id}`);
    return new RaftallyClient({ urls: [node.url], timeoutMs: 30_000, discoverMs: 0, ...options });
  }

  /** The id of the leader. Waits until there is one. */
  async leader(): Promise<string> {
    for (const until = performance.now() + TIMEOUT_MS; performance.now() < until; await sleep(20)) {
      const { leader } = await this.client().status({ timeoutMs: TIMEOUT_MS });
      if (leader !== undefined) return leader.id;
    }
    throw new Error("no node leads");
  }

  /** The value of a counter; 0 if it does not exist. */
  async value(key: string): Promise<number> {
    return Number((await this.client().get(key, { timeoutMs: TIMEOUT_MS }))?.value ?? 0);
  }

  /** The content of `cluster.json`, which a new node needs to join. */
  plan(): { readonly secret: string; readonly members: readonly { readonly peer: string }[] } {
    return this.#read("cluster.json");
  }

  /** The address and the token for controlling a cluster with `--chaos`. */
  controlEndpoint(): { readonly url: string; readonly token: string } {
    return this.#read<{ readonly local: { readonly url: string; readonly token: string } }>("control.json")
      .local;
  }

  #read<T>(file: string): T {
    return JSON.parse(readFileSync(join(this.data, file), "utf8")) as T;
  }

  /**
   * Sends a request to the launcher of a cluster with `--chaos`. src/cli/local/control-server.ts lists the requests.
   * @throws {Error} with its answer if it refuses.
   */
  async control<T = View>(method: string, path: string, body?: unknown): Promise<T> {
    const { url, token } = this.controlEndpoint();
    const answer = await fetch(`${url}${path}`, {
      method,
      headers: { Authorization: `Bearer ${token}` },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${await answer.text()}`);
    return (await answer.json()) as T;
  }

  /** Restores every link, starts every node, and waits until all are ready. */
  async heal(): Promise<void> {
    await this.control("PUT", "/v1/local/links", { groups: [] });
    for (const { id, state } of (await this.control("GET", "/v1/local")).nodes) {
      if (state === "paused") await this.control("POST", `/v1/local/nodes/${id}/resume`);
      if (state === "stopped") await this.control("POST", `/v1/local/nodes/${id}/start`);
    }
    const isReady = (url: string): Promise<boolean> =>
      fetch(`${url}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      );
    for (const until = performance.now() + TIMEOUT_MS; performance.now() < until; await sleep(50)) {
      if ((await Promise.all(this.urls.map(isReady))).every(Boolean)) return;
    }
    throw new Error("not every node is ready again");
  }

  /** All process ids that the nodes have had, according to their logs. */
  pids(): readonly number[] {
    const logs = Array.from({ length: 9 }, (_, at) => join(this.data, `n${at + 1}.log`)).filter(existsSync);
    return logs.flatMap((log) =>
      [...readFileSync(log, "utf8").matchAll(/ready .*pid=(\d+)/g)].map(([, pid]) => Number(pid)),
    );
  }

  /**
   * Runs `raftally rolling-restart` to its end, and passes on every line of its output.
   * @throws {Error} if the exit code is not 0.
   */
  async rollingRestart(log: (line: string) => void): Promise<void> {
    const { child, ended } = startProgram(["rolling-restart", "--data", this.data]);
    for await (const line of createInterface({ input: child.stdout })) log(line);
    const { exitCode, error } = await ended;
    if (exitCode !== 0)
      throw new Error(`raftally rolling-restart ended with exit code ${exitCode}: ${error}`);
  }

  /** Stops the launcher and all nodes, and keeps their files. */
  async halt(): Promise<void> {
    for (const { child } of this.#launchers) child.kill("SIGTERM");
    await Promise.all(this.#launchers.map(({ ended }) => ended));
    // If the launcher was killed, its nodes exit a moment later.
    while (this.pids().some(isAlive)) await sleep(20);
  }

  /** Stops the launcher and all nodes, and removes the directory. */
  async stop(): Promise<void> {
    await this.halt();
    await rm(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }
}
