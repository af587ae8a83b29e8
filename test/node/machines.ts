/** Complete nodes in this process, with real disks, sockets and the HTTP API. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePortRange } from "../../chaos/index.ts";
import { type ApiServer, createApi, serveApi } from "../../src/api/index.ts";
import {
  LocalService,
  type MemberAddress,
  type NodeNotice,
  type NodeOptions,
  type NodeTrace,
  type RunningNode,
  startNode,
} from "../../src/node/index.ts";
import type { MembershipRequest, MembershipResult, WriteResult } from "../../src/node/service/index.ts";
import type { Operation } from "../../src/state-machine/index.ts";
import { until } from "../support/until.ts";

/** The timeout for tests of whole clusters, ms. They take much longer when other tests run at the same time. */
export const PATIENT_MS = 180_000;
/** A node from its start on, whether or not it is a member yet. */
export class Machine {
  readonly id: string;
  readonly url: string;
  readonly notices: NodeNotice[] = [];
  readonly trace: NodeTrace[] = [];
  /** The errors passed to `onFatal`. */
  readonly fatal: Error[] = [];
  /** Rejects if `startNode` does. */
  readonly started: Promise<RunningNode>;
  readonly service: LocalService;
  readonly #api: ApiServer;
  readonly #stop = new AbortController();

  private constructor(
    options: Omit<NodeOptions, "onNotice" | "onFatal">,
    url: string,
    api: ApiServer,
    service: LocalService,
  ) {
    this.id = options.id;
    this.url = url;
    this.service = service;
    this.#api = api;
    this.started = startNode({
      ...options,
      onNotice: (notice) => this.notices.push(notice),
      onTrace: (trace) => this.trace.push(trace),
      onFatal: (error) => this.fatal.push(error),
      service,
      signal: this.#stop.signal,
    });
    // Tests that need the result await `started` themselves.
    this.started.catch(() => undefined);
  }

  static async start(options: Omit<NodeOptions, "onNotice" | "onFatal">, url: string): Promise<Machine> {
    const service = new LocalService(options);
    const port = Number(new URL(url).port);
    const api = await serveApi(createApi(service, { onFatal: () => undefined }), { host: "127.0.0.1", port });
    return new Machine(options, url, api, service);
  }

  /** Hands over leadership, finishes open requests and closes, as the program does on SIGTERM. */
  async stop(): Promise<void> {
    const node = await this.started;
    await node.drain(3_000);
    await this.#api.close(1_000);
    await node.close();
  }

  /**
   * Closes everything at once without a handover. This is as close to a killed process as is possible within one
   * process.
   */
  async crash(): Promise<void> {
    this.#stop.abort();
    const node = await this.started.catch(() => undefined);
    await node?.close();
    await this.#api.close(0);
  }

  /** The detail of the first matching notice. */
  async noticed(event: string, detail: RegExp): Promise<string> {
    const found = await until(
      () => this.notices.find((notice) => notice.event === event && detail.test(notice.detail)),
      `${this.id} says ${event}: ${detail}`,
    );
    return found.detail;
  }

  traces<K extends NodeTrace["kind"]>(kind: K): readonly Extract<NodeTrace, { kind: K }>[] {
    return this.trace.filter((trace): trace is Extract<NodeTrace, { kind: K }> => trace.kind === kind);
  }

  /** Adds 1 through this node only. */
  increment(key: string): Promise<WriteResult> {
    return this.service.write({ operation: { kind: "add", key, by: 1n } });
  }

  /** A linearizable read through this node. */
  async value(key: string): Promise<bigint | undefined> {
    const result = await this.service.read({ kind: "get", key }, "linearizable");
    if (result.kind === "failed") throw new Error(`${this.id}: ${result.code}: ${result.detail}`);
    return result.answer.kind === "get" ? result.answer.row?.value : undefined;
  }
}

/** Refusals that disappear by themselves after a moment. */
const PASSING: ReadonlySet<string> = new Set(["ALREADY_CHANGING", "NO_LEADER"]);

export interface Site {
  readonly member: MemberAddress;
  readonly directory: string;
}

/** The number of initial nodes, and the settings for all nodes. */
export interface Plan {
  readonly settings?: NodeOptions["settings"];
  readonly initial: number;
  /** The number of places for nodes that join later. */
  readonly spare: number;
}

/** Reserves ports and directories for nodes. Nodes run only after they are started. */
export class InProcessCluster {
  readonly directory: string;
  readonly sites: readonly Site[];
  readonly #initial: number;
  readonly #settings: NodeOptions["settings"];
  readonly #running = new Map<string, Machine>();
  readonly #listenPorts = new Map<string, number>();

  private constructor(directory: string, sites: readonly Site[], plan: Plan) {
    this.directory = directory;
    this.sites = sites;
    this.#initial = plan.initial;
    this.#settings = plan.settings;
  }

  static lay(settings?: NodeOptions["settings"], nodes: number = 3): Promise<InProcessCluster> {
    return InProcessCluster.plan({
      ...(settings === undefined ? {} : { settings }),
      initial: nodes,
      spare: 0,
    });
  }

  static async plan(plan: Plan): Promise<InProcessCluster> {
    const nodes = plan.initial + plan.spare;
    const directory = mkdtempSync(join(tmpdir(), "raftally-node-"));
    const port = await freePortRange(nodes);
    const sites = Array.from({ length: nodes }, (_, at) => ({
      member: {
        id: `n${at + 1}`,
        peer: `127.0.0.1:${port + 100 + at}`,
        api: `http://127.0.0.1:${port + at}`,
      },
      directory: join(directory, `n${at + 1}`),
    }));
    return new InProcessCluster(directory, sites, plan);
  }

  /** A new cluster with a leader. */
  static async formed(settings?: NodeOptions["settings"], nodes: number = 3): Promise<InProcessCluster> {
    const cluster = await InProcessCluster.lay(settings, nodes);
    await cluster.startAll();
    return cluster;
  }

  site(id: string): Site {
    const found = this.sites.find(({ member }) => member.id === id);
    if (found === undefined) throw new Error(`there is no node ${id}`);
    return found;
  }

  options(id: string): Omit<NodeOptions, "onNotice" | "onFatal"> {
    const { member, directory } = this.site(id);
    const [host = "", port = ""] = member.peer.split(":");
    return {
      id,
      clusterId: "counters",
      members: this.sites.slice(0, this.#initial).map((site) => site.member),
      directory,
      listenPeer: { host, port: this.#listenPorts.get(id) ?? Number(port) },
      secret: "",
      version: "test",
      ...(this.#settings === undefined ? {} : { settings: this.#settings }),
    };
  }

  /** Sets the port on which a node listens for its peers, if it differs from the one that they use. */
  listensAt(id: string, port: number): void {
    this.#listenPorts.set(id, port);
  }

  /** Starts a node. Its `started` resolves when it is a member. */
  async start(id: string, differing: Partial<NodeOptions> = {}): Promise<Machine> {
    const machine = await Machine.start({ ...this.options(id), ...differing }, this.site(id).member.api);
    this.#running.set(id, machine);
    return machine;
  }

  /** Starts a new node that joins the running ones. Its `started` resolves when it is a member. */
  join(id: string, as: "wait" | "learner" | "voter", differing: Partial<NodeOptions> = {}): Promise<Machine> {
    const seeds = this.machines.map((machine) => this.site(machine.id).member.peer);
    const join = { seeds: () => Promise.resolve(seeds), as };
    return this.start(id, { clusterId: undefined, members: [this.site(id).member], join, ...differing });
  }

  /** Requests a membership change from the current leader. Retries if the refusal is temporary. */
  async change(request: MembershipRequest): Promise<MembershipResult> {
    for (;;) {
      const result = await (await this.leader()).service.changeMembership(request);
      const later = result.kind === "failed" && PASSING.has(result.code);
      if (result.kind !== "redirect" && !later) return result;
    }
  }

  /** Waits until all running nodes have exactly these voters and no joint configuration. The ids must be sorted. */
  async voters(...ids: readonly string[]): Promise<void> {
    await until(
      () =>
        this.machines.every(({ service }) => {
          const { voters, outgoing } = service.status().configuration;
          return outgoing.length === 0 && voters.join() === ids.join();
        }),
      `the voters are ${ids.join(", ")}`,
    );
  }

  /** Removes a machine that has ended by itself from the cluster. */
  async forget(id: string): Promise<void> {
    await this.crash(id);
  }

  async startAll(): Promise<void> {
    const initial = this.sites.slice(0, this.#initial);
    const missing = initial.map(({ member }) => member.id).filter((id) => !this.#running.has(id));
    const machines = await Promise.all(missing.map((id) => this.start(id)));
    await Promise.all(machines.map(({ started }) => started));
    await this.leader();
  }

  machine(id: string): Machine {
    const found = this.#running.get(id);
    if (found === undefined) throw new Error(`${id} is not running`);
    return found;
  }

  get machines(): readonly Machine[] {
    return [...this.#running.values()];
  }

  /** The leader that all running nodes follow. */
  leader(): Promise<Machine> {
    return until(() => {
      const leader = this.machines.find(({ service }) => service.status().role === "leader");
      return this.machines.every(({ service }) => service.status().leader?.id === leader?.id) && leader;
    }, "all follow one leader");
  }

  async followers(): Promise<readonly [Machine, Machine]> {
    const leader = await this.leader();
    const [first, second] = this.machines.filter((machine) => machine !== leader);
    if (first === undefined || second === undefined) throw new Error("there are no two followers");
    return [first, second];
  }

  /** Writes at the current leader, and follows changes of leader. It never retries after an unknown outcome. */
  async write(operation: Operation): Promise<WriteResult & { kind: "applied" }> {
    for (;;) {
      const result = await (await this.leader()).service.write({ operation });
      if (result.kind === "applied") return result;
      if (result.kind === "failed" && result.code === "OUTCOME_UNKNOWN") throw new Error(result.detail);
    }
  }

  async crash(id: string): Promise<void> {
    const machine = this.machine(id);
    this.#running.delete(id);
    await machine.crash();
  }

  async stop(id: string): Promise<void> {
    const machine = this.machine(id);
    this.#running.delete(id);
    await machine.stop();
  }

  async crashAll(): Promise<void> {
    await Promise.all(this.machines.map(({ id }) => this.crash(id)));
  }

  /** Stops all nodes and removes their files. */
  async end(): Promise<void> {
    await this.crashAll();
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }

  /** Waits until all running nodes have applied the same entries, and returns their digests. */
  async digests(): Promise<readonly number[]> {
    await until(() => {
      const all = this.machines.map(({ service }) => service.status());
      return all.every(({ applied, last }) => applied === all[0]?.last && last === applied);
    }, "all nodes have applied the same log");
    return this.machines.map(({ service }) => service.status().digest);
  }
}

/** A complete HTTP response. */
export interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly body: {
    readonly value?: number;
    readonly code?: string;
    readonly outcome?: string;
    readonly detail?: string;
    readonly ageMs?: number;
    readonly session?: number;
    readonly results?: readonly { readonly key: string; readonly value: number }[];
  };
}

export interface Ask {
  readonly method?: "GET" | "POST";
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: unknown;
  readonly redirect?: "follow" | "manual";
}

/** Sends a request without the retries of the client. */
export async function ask(
  url: string,
  { method = "POST", headers = {}, body, redirect = "manual" }: Ask = {},
): Promise<Answer> {
  const typed = body === undefined ? {} : { "Content-Type": "application/json" };
  const response = await fetch(url, {
    method,
    redirect,
    headers: { ...typed, ...headers },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  return {
    status: response.status,
    headers: response.headers,
    body: (await response.json()) as Answer["body"],
  };
}

/** The body and status of a probe. */
export async function probe(
  url: string,
  name: "livez" | "readyz",
): Promise<{ status: number; text: string }> {
  const response = await fetch(`${url}/${name}`);
  return { status: response.status, text: await response.text() };
}
