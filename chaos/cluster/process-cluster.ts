/** A local cluster of real processes, started from the command line, for tests that inject faults. */

import { readFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type ClientOptions, type NodeView, RaftallyClient } from "../../src/client/index.ts";
import { DirectNetwork } from "../network/direct.ts";
import type { Network, NodeAddresses } from "../network/types.ts";
import { WaitTimeout } from "../wait.ts";
import { type Exit, type Launch, mergedLaunch, NodeProcess } from "./node-process.ts";
import { freePorts } from "./ports.ts";
import { runProgram } from "./program.ts";
import type { Node, Target } from "./target.ts";

/** Maximum time until a node is ready, ms. It only detects hangs: on a busy machine, a start can take half a minute. */
const READY_MS = 90_000;
/** Maximum time for a graceful stop, ms. After that the process is killed. */
const STOP_MS = 10_000;
const LAST_LINES = 4;

export interface ClusterOptions {
  /** The initial number of nodes; 3 by default. */
  readonly size?: number;
  /** Needed to open the data of an earlier run. By default, the ID is unique to this process. */
  readonly clusterId?: string;
  /** Flags of `raftally serve` for every node. */
  readonly flags?: readonly string[];
  /** The network between the nodes; a direct one by default. Closed with the cluster. */
  readonly network?: Network;
  /**
   * Launch options of a single node, requested at each start of its process.
   * @param directory the directory of the cluster.
   */
  readonly launch?: (id: string, directory: string) => Launch;
}

/** A node of another cluster. */
interface ForeignNode {
  readonly clusterId: string;
  readonly data: string;
}

/** Every node of this cluster has a Redis port. */
type RedisNode = Node & Required<Pick<Node, "redisPort">>;

export class ProcessCluster implements Target {
  /** The data and logs of all nodes. Removed by {@link stop}. */
  readonly directory: string;
  readonly #nodes: RedisNode[] = [];
  /** The initial members. Each of them is started with the full list. */
  readonly #initialMembers: RedisNode[] = [];
  readonly #addresses: Map<string, NodeAddresses> = new Map();
  readonly #redisPorts: Map<string, number> = new Map();
  readonly #flags: readonly string[];
  readonly #network: Network;
  readonly #launch: (id: string, directory: string) => Launch;
  readonly #joinAs: Map<string, "learner" | "voter"> = new Map();
  readonly #foreignNodes: Map<string, ForeignNode> = new Map();
  /** Nodes that were removed from the cluster. */
  readonly #removed: RedisNode[] = [];
  #clusterId: string;
  readonly #processes: Map<string, NodeProcess> = new Map();
  /** Every process that was started. */
  readonly #started: { readonly id: string; readonly process: NodeProcess }[] = [];
  /** Processes that were stopped on purpose, or whose end was awaited. */
  readonly #expectedExits: Set<NodeProcess> = new Set();

  #isHalted = false;

  private constructor(directory: string, options: ClusterOptions) {
    this.directory = directory;
    this.#flags = options.flags ?? [];
    this.#network = options.network ?? new DirectNetwork();
    this.#launch = options.launch ?? (() => ({}));
    this.#clusterId = options.clusterId ?? `chaos-${process.pid}`;
  }

  /** Starts a new cluster in a temporary directory on free ports, and waits until every node is ready. */
  static async start(options: ClusterOptions = {}): Promise<ProcessCluster> {
    const directory = await mkdtemp(join(tmpdir(), "raftally-"));
    const cluster = new ProcessCluster(directory, options);
    try {
      for (let at = 1; at <= (options.size ?? 3); at++)
        cluster.#initialMembers.push(await cluster.#allocate(`n${at}`));
      cluster.#nodes.push(...cluster.#initialMembers);
      await cluster.startAll();
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  /** The current nodes, without removed ones. */
  get nodes(): readonly RedisNode[] {
    return this.#nodes;
  }

  get urls(): readonly string[] {
    return this.nodes.map(({ url }) => url);
  }

  /** A client that tries the node at position `first` first, and then the others. */
  client(first = 0, options: Partial<ClientOptions> = {}): RaftallyClient {
    const at = first % this.nodes.length;
    return new RaftallyClient({ urls: [...this.urls.slice(at), ...this.urls.slice(0, at)], ...options });
  }

  /** A client that uses one node only. */
  clientOf(id: string, options: Partial<ClientOptions> = {}): RaftallyClient {
    return new RaftallyClient({ urls: [this.node(id).url], timeoutMs: 30_000, discoverMs: 0, ...options });
  }

  node(id: string): RedisNode {
    const addresses = this.#addresses.get(id);
    if (addresses === undefined) throw new Error(`there is no node ${id}`);
    return {
      id,
      url: `http://${addresses.listen}`,
      peer: addresses.peer,
      redisPort: this.#redisPorts.get(id) ?? 0,
    };
  }

  async #allocate(id: string): Promise<RedisNode> {
    const [redisPort = 0] = await freePorts(1);
    this.#redisPorts.set(id, redisPort);
    this.#addresses.set(id, await this.#network.allocate(id));
    return this.node(id);
  }

  /** Starts every node that is not running, and waits until all are ready. */
  async startAll(): Promise<void> {
    for (const { id } of this.nodes) if (!this.isRunning(id)) this.spawn(id);
    await Promise.all(this.nodes.map(({ id }) => this.ready(id)));
  }

  /** Starts a stopped node, and waits until it is ready. */
  async startNode(id: string): Promise<void> {
    this.spawn(id);
    await this.ready(id);
  }

  /** Adds a new node to the running cluster, and waits until it is ready. */
  async addNode(id: string, joinAs: "learner" | "voter" = "voter"): Promise<Node> {
    const node = await this.#allocate(id);
    this.#joinAs.set(id, joinAs);
    this.#nodes.push(node);
    await this.startNode(id);
    return node;
  }

  /** Drops a node that was removed from the cluster and does not run. */
  forget(id: string): void {
    const at = this.#nodes.findIndex((node) => node.id === id);
    if (at < 0) throw new Error(`there is no node ${id}`);
    this.#removed.push(...this.#nodes.splice(at, 1));
    this.#processes.delete(id);
  }

  /** Waits until a removed node exits by itself, and drops it. */
  async waitForRemoval(id: string): Promise<number | undefined> {
    const process = this.#process(id);
    this.#expectedExits.add(process);
    const late = setTimeout(() => process.signal("SIGKILL"), STOP_MS);
    const { exitCode } = await process.ended;
    clearTimeout(late);
    this.forget(id);
    return exitCode;
  }

  /** Restarts a removed node on its old data. Resolves with its exit code when it exits. */
  async restartRemoved(id: string): Promise<number | undefined> {
    const node = this.#removed.find((one) => one.id === id);
    if (node === undefined) throw new Error(`${id} is not gone`);
    this.#nodes.push(node);
    this.spawn(id);
    return await this.waitForRemoval(id);
  }

  /** The data directory of a node. */
  data(id: string): string {
    return (
      this.#foreignNodes.get(id)?.data ?? this.#launch(id, this.directory).data ?? join(this.directory, id)
    );
  }

  /** The file with the output of a node. */
  log(id: string): string {
    return join(this.directory, `${id}.log`);
  }

  /** The command line of a node, without the program. */
  args(id: string): readonly string[] {
    const addresses = this.#addresses.get(id);
    if (addresses === undefined) throw new Error(`there is no node ${id}`);
    const own = ["--id", id, "--data", this.data(id)];
    const listens = ["--listen", addresses.listen, "--listen-peer", addresses.listenPeer];
    const foreign = this.#foreignNodes.get(id);
    if (foreign !== undefined) return ["serve", ...own, "--cluster-id", foreign.clusterId, ...listens];
    const isInitialMember = this.#initialMembers.some((node) => node.id === id);
    const members = this.#initialMembers.map((node) => `${node.id}=${node.peer}@${node.url}`).join(",");
    const seeds = this.nodes.flatMap((node) => (node.id === id ? [] : [node.peer])).join(",");
    const joins = [
      "--join",
      seeds,
      "--join-as",
      this.#joinAs.get(id) ?? "voter",
      "--advertise-peer",
      addresses.peer,
    ];
    const flags = [...this.#flags, ...this.#fullLaunch(id).flags];
    // The cluster id is new, so there is no older cluster to look for.
    const discovery = isInitialMember ? ["--members", members, "--founding-wait", "0s"] : joins;
    return ["serve", ...own, "--cluster-id", this.#clusterId, ...listens, ...discovery, ...flags];
  }

  #fullLaunch(id: string): Launch & Required<Pick<Launch, "flags">> {
    const listen = this.#addresses.get(id)?.listen.replace(/\d+$/, String(this.#redisPorts.get(id)));
    // Not flags: older versions would refuse them. Most callers send no token, even to nodes with a secret.
    const env = { RAFTALLY_LISTEN_REDIS: listen ?? "off", RAFTALLY_ANONYMOUS_FROM: "loopback" };
    const base = mergedLaunch({ env }, this.#network.launch(id));
    return { flags: [], ...mergedLaunch(base, this.#launch(id, this.directory)) };
  }

  /** Starts the process of a node without waiting for it. */
  spawn(id: string): void {
    if (this.#isHalted) throw new Error("the cluster has been stopped");
    const process = new NodeProcess(this.args(id), this.#fullLaunch(id), this.log(id));
    this.#processes.set(id, process);
    this.#started.push({ id, process });
    if (process.pid !== undefined) this.#network.started(id, process.pid);
  }

  /**
   * Waits until a node is ready.
   * @throws {Error} if the process exits first, or the node takes too long.
   */
  async ready(id: string): Promise<void> {
    const until = performance.now() + READY_MS;
    while (performance.now() < until) {
      if (!this.isRunning(id)) throw new Error(`${id} ended while starting: ${lastLines(this.log(id))}`);
      const answer = await fetch(`${this.node(id).url}/readyz`).catch(() => undefined);
      await answer?.body?.cancel();
      if (answer?.status === 200) return;
      await sleep(20);
    }
    const checks = await fetch(`${this.node(id).url}/readyz?verbose`).then((answer) => answer.text(), String);
    throw new WaitTimeout(`${id} was not ready within ${READY_MS} ms: ${checks}\n${lastLines(this.log(id))}`);
  }

  #process(id: string): NodeProcess {
    const process = this.#processes.get(id);
    if (process === undefined) throw new Error(`${id} is not running`);
    return process;
  }

  /** The process of a node, marked as stopped on purpose. */
  #expectExit(id: string): NodeProcess {
    const process = this.#process(id);
    if (process.isRunning) this.#expectedExits.add(process);
    return process;
  }

  /** One sentence for each process that exited unexpectedly. */
  get crashes(): readonly string[] {
    return this.#started.flatMap(({ id, process: { exit }, process }) => {
      if (exit === undefined || this.#expectedExits.has(process)) return [];
      return [`${id} ended by itself, with ${exit.signal ?? `exit code ${exit.exitCode}`}`];
    });
  }

  isRunning(id: string): boolean {
    return this.#processes.get(id)?.isRunning === true;
  }

  /** Waits until the process of a node has exited for any reason. {@link spawn} starts another. */
  async ended(id: string): Promise<Exit> {
    const process = this.#process(id);
    this.#expectedExits.add(process);
    return await process.ended;
  }

  /** The process id of a node that was started. */
  pid(id: string): number | undefined {
    return this.#process(id).pid;
  }

  /** Kills processes with SIGKILL, and waits until they are gone. */
  async kill(...ids: readonly string[]): Promise<void> {
    const processes = ids.map((id) => this.#expectExit(id));
    for (const process of processes) process.signal("SIGKILL");
    await Promise.all(processes.map((process) => process.ended));
  }

  /** Stops a process with SIGTERM. Resolves with its exit code, or undefined if a signal ended it. */
  async terminate(id: string): Promise<number | undefined> {
    const process = this.#expectExit(id);
    process.signal("SIGTERM");
    return (await process.ended).exitCode;
  }

  /** Pauses a process (SIGSTOP) until {@link resume}. */
  pause(id: string): void {
    this.#process(id).signal("SIGSTOP");
  }

  resume(id: string): void {
    this.#process(id).signal("SIGCONT");
  }

  /**
   * Runs a command of the program and returns its output, parsed as JSON.
   * @throws {Error} if the exit code is not 0.
   */
  async run(...args: readonly string[]): Promise<unknown> {
    return await runProgram(args);
  }

  /** Starts a node of another cluster on an existing data directory. */
  async startForeignNode(id: string, clusterId: string, data: string): Promise<Node> {
    this.#foreignNodes.set(id, { clusterId, data });
    const node = await this.#allocate(id);
    await this.startNode(id);
    return node;
  }

  /** Replaces the nodes, none of which may run, by the node `id` of a new cluster that is restored from `source`. */
  async restore(source: string, id: string): Promise<void> {
    for (const old of [...this.#nodes]) this.forget(old.id);
    this.#clusterId += "-restored";
    this.#foreignNodes.set(id, { clusterId: this.#clusterId, data: join(this.directory, id) });
    const node = await this.#allocate(id);
    // The nodes have no secret, and so no operator who could end a pause.
    await this.run("restore", source, ...this.args(id).slice(1), "--resume");
    this.#nodes.push(node);
    await this.startNode(id);
  }

  /** The status of every node that answers. */
  async views(): Promise<readonly NodeView[]> {
    const asked = this.nodes.map(({ url }) =>
      new RaftallyClient({ urls: [url], discoverMs: 0 }).status({ timeoutMs: 1_000 }).catch(() => undefined),
    );
    return (await Promise.all(asked)).filter((view) => view !== undefined);
  }

  /** The id of the leader with the highest known term. Waits until there is one. */
  async leader(): Promise<string> {
    for (;;) {
      const views = [...(await this.views())].sort((a, b) => b.term - a.term);
      const leader = views.find((view) => view.role === "leader" && view.term === views[0]?.term);
      if (leader !== undefined) return leader.id;
      await sleep(20);
    }
  }

  /** Stops all processes, gracefully if possible, and keeps their files. */
  async halt(): Promise<void> {
    this.#isHalted = true;
    const running = [...this.#processes.values()].filter((process) => process.isRunning);
    for (const process of running) this.#expectedExits.add(process);
    await Promise.all(running.map((process) => process.stop(STOP_MS)));
    this.#processes.clear();
    await this.#network.close();
  }

  /** Stops all processes and removes the directory. */
  async stop(): Promise<void> {
    await this.halt();
    await rm(this.directory, { recursive: true, force: true });
  }
}

/** The last lines of a node's output. */
function lastLines(file: string): string {
  try {
    return readFileSync(file, "utf8").trimEnd().split("\n").slice(-LAST_LINES).join(" | ");
  } catch {
    return "it has said nothing";
  }
}
