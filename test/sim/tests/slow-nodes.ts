/** Measures a cluster in which parts of some nodes become slow, while a client checks a limit as the middleware does. */

import { defined, type HealthPart, hash52, NEWEST_VERSION, Prng } from "../../../src/base/index.ts";
import { TICK_MS } from "../../../src/node/index.ts";
import type { ReadResult, WriteResult } from "../../../src/node/service/index.ts";
import type { NodeId } from "../../../src/raft/index.ts";
import type { Command } from "../../../src/state-machine/index.ts";
import { EventQueue } from "../engine/event-queue.ts";
import type { Forwarding } from "../engine/hooks.ts";
import { all } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Standing } from "../engine/standing.ts";
import { underVirtualClocks } from "../engine/wall-clock.ts";
import { createHealthyCluster } from "./healthy-cluster.ts";

/** `leader` and `follower` are the roles when the fault begins. `whoever leads` moves with the leadership, as its clients do. */
type Victim = "leader" | "follower" | "other follower" | "followers" | "all" | "whoever leads";

export interface Slowdown {
  /** `query`: the state thread also serves slow reads. `cpu`: a quota stops the process for `ms` of every 100. */
  readonly part: HealthPart | "query" | "cpu";
  /** The additional duration of each task. */
  readonly ms: number;
  readonly of: Victim;
  /** The share of the tasks that are slow; 1 by default. */
  readonly share?: number;
  /** The part makes no progress until `untilMs`, however long `ms` is. */
  readonly isPause?: boolean;
  /** When the fault begins and ends; by default it lasts for the whole run. */
  readonly fromMs?: number;
  readonly untilMs?: number;
}

export interface SlowRun {
  readonly seed: number;
  readonly faults: readonly Slowdown[];
  readonly size?: number;
  readonly roundTripMs?: number;
  /** The additional delay in each direction on the first leader's links. */
  readonly leaderDelayMs?: number;
  /** The mean time between two checks; 20 ms by default. */
  readonly checkMs?: number;
  /** The leader is asked to hand over to the first follower this long after the faults have begun. */
  readonly transferAtMs?: number;
  /** Each node also has callers that know only that node, and never retry. */
  readonly hasPlainCallers?: boolean;
}

export interface SlowResult {
  /** From the start of the faults until the last check that failed, or took `CHECK_TIMEOUT_MS`. */
  readonly recoveryMs: number;
  readonly elections: number;
  /** The original roles of the nodes that were ever sick, and of those that are at the end. */
  readonly everSick: readonly string[];
  readonly stillSick: readonly string[];
  /** The parts that the first leader judges slow at the end. */
  readonly slowParts: readonly HealthPart[];
  /** The failures of the plain callers, such as "read at follower: READ_TIMEOUT". */
  readonly failures: readonly string[];
  /** How much more their counter has than they were acknowledged. */
  readonly surplus: number;
}

const CHECK_TIMEOUT_MS = 250;
const FAULT_MS = 3_000;
/** A run is shorter than the time for which a former leader remembers its delay. */
export const RUN_MS = 30_000;
/** A delay builds up over this time, because a sudden one can cause an election. */
const ONSET_MS = 2_000;
const POLL_MS = 100;
const PLAIN_MS = 100;
/** The plain callers stop this long before the end of a run, so that all get their responses. */
const QUIET_MS = 6_000;
const PLAIN: Command = { operation: { kind: "add", key: "plain", by: 1n } };
const CHECK: Command = { operation: { kind: "add", key: "checks", by: 1n } };

export function simulateSlowNodes(run: SlowRun): SlowResult {
  return underVirtualClocks(() => new SlowNodes(run).measure());
}

class SlowNodes {
  readonly #run: SlowRun;
  readonly #prng: Prng;
  readonly #queue = new EventQueue();
  readonly #standing = new Standing();
  readonly #nodes: readonly SimNode[];
  readonly #everSick: Set<SimNode> = new Set();
  /** The current task of each polled thread. */
  readonly #tasks: Map<string, { readonly id: number; readonly endMs: number }> = new Map();
  /** The first leader, and then its followers. */
  #roles: readonly SimNode[] = [];
  readonly #failures = new Set<string>();
  #acknowledged = 0;
  #counted = 0;
  #preferred = 0;
  #lastFailedMs = FAULT_MS;

  constructor(run: SlowRun) {
    const { seed, size = 3, roundTripMs = 0 } = run;
    this.#run = run;
    this.#prng = new Prng(hash52([seed, "slow nodes"]));
    this.#nodes = createHealthyCluster({
      seed,
      size,
      syncMs: 1,
      queue: this.#queue,
      prng: this.#prng,
      observer: all([this.#standing.observer]),
      extraMs: (id, task) => this.#extraMs(id, task === "sync" ? "log" : task),
      delayMs: (from, to) => roundTripMs / 2 + this.#leaderDelayMs(from, to),
    });
  }

  measure(): SlowResult {
    for (const node of this.#nodes)
      this.#queue.after(this.#prng.real() * TICK_MS, () => {
        node.start();
        for (const { id: peer } of this.#nodes)
          if (peer !== node.id) {
            node.feed({ kind: "linked", peer, version: NEWEST_VERSION });
            node.feed({ kind: "requestConnection", peer, isUp: true });
          }
        this.#poll(node);
      });
    this.#queue.run(FAULT_MS);
    const leader = defined(this.#standing.leader, "slow nodes: the cluster has a leader");
    this.#roles = [leader, ...this.#nodes.filter((node) => node !== leader)];
    this.#preferred = this.#nodes.indexOf(leader);
    this.#planEvents(leader);
    const termBefore = this.#term;
    this.#check();
    for (const node of this.#run.hasPlainCallers ? this.#nodes : []) this.#callPlainly(node);
    this.#queue.run(FAULT_MS + RUN_MS);
    const name = (node: SimNode): string => this.#name(node);
    return {
      recoveryMs: this.#lastFailedMs - FAULT_MS,
      elections: this.#term - termBefore,
      everSick: [...this.#everSick].map(name),
      stillSick: this.#roles.filter(isSick).map(name),
      slowParts: leader.reducer?.health.verdict.slowParts.map(({ part }) => part) ?? [],
      failures: [...this.#failures].sort(),
      surplus: this.#counted - this.#acknowledged,
    };
  }

  #name(node: SimNode): string {
    return node === this.#roles[0] ? "leader" : "follower";
  }

  /** Sends a read and a write of each kind on a schedule. The write with `failOver` is that of a Sentinel client. */
  #callPlainly(node: SimNode): void {
    if (this.#queue.now < FAULT_MS + RUN_MS - QUIET_MS)
      this.#queue.after(2 * PLAIN_MS * this.#prng.real(), () => this.#callPlainly(node));
    else this.#queue.after(QUIET_MS / 2, () => this.#readPlainly(node));
    for (const forwarding of [undefined, "wait", "failOver"] as const) this.#writePlainly(node, forwarding);
    this.#readPlainly(node);
  }

  #writePlainly(node: SimNode, forwarding: Forwarding | undefined): void {
    const kind = forwarding === "failOver" ? "Sentinel write" : "write";
    node.request(
      (id) => ({ kind: "write", id, command: PLAIN, forwarding }),
      (response) => {
        const result = response as WriteResult;
        if (result.kind === "applied") this.#acknowledged += 1;
        else if (result.kind === "failed")
          this.#failures.add(`${kind} at ${this.#name(node)}: ${result.code}`);
        else for (const to of this.#nodes) if (to.id === result.leader) this.#writePlainly(to, forwarding);
      },
    );
  }

  #readPlainly(node: SimNode): void {
    node.request(
      (id) => ({ kind: "read", id, query: { kind: "get", key: "plain" }, consistency: "linearizable" }),
      (response) => {
        const result = response as ReadResult;
        if (result.kind === "failed") this.#failures.add(`read at ${this.#name(node)}: ${result.code}`);
        else if (result.answer.kind === "get")
          this.#counted = Math.max(this.#counted, Number(result.answer.row?.value ?? 0));
      },
    );
  }

  #planEvents(leader: SimNode): void {
    const { transferAtMs } = this.#run;
    const followers = this.#roles.slice(1).map(({ id }) => id);
    if (transferAtMs !== undefined)
      this.#queue.after(transferAtMs, () => leader.feed({ kind: "transfer", to: followers[0] }));
  }

  get #term(): number {
    return Math.max(...this.#nodes.map(({ reducer }) => reducer?.status().term ?? 0));
  }

  #leaderDelayMs(from: NodeId, to: NodeId): number {
    const leader = this.#roles[0]?.id;
    if (from !== leader && to !== leader) return 0;
    return (this.#run.leaderDelayMs ?? 0) * Math.min(1, (this.#queue.now - FAULT_MS) / ONSET_MS);
  }

  #extraMs(id: NodeId, part: Slowdown["part"]): number {
    const position = this.#roles.findIndex((node) => node.id === id);
    const victims: Record<Victim, boolean> = {
      leader: position === 0,
      follower: position === 1,
      "other follower": position === 2,
      followers: position > 0,
      all: position >= 0,
      "whoever leads": position >= 0 && this.#standing.leader?.id === id,
    };
    const fault = this.#run.faults.find((one) => one.part === part && victims[one.of]);
    const { ms = 0, share = 1, fromMs = 0, untilMs = RUN_MS, isPause } = fault ?? {};
    const atMs = this.#queue.now - FAULT_MS;
    if (ms === 0 || atMs < fromMs || atMs >= untilMs || !this.#prng.chance(share)) return 0;
    return isPause ? untilMs - atMs : ms;
  }

  /** Plays the driver, the polled threads, the reads and the CPU quota of one node. */
  #poll(node: SimNode): void {
    this.#queue.after(POLL_MS, () => this.#poll(node));
    const flush = this.#pollTask(node, "flush", 1_000);
    node.feed({ kind: "threads", flush, frontEnd: this.#pollTask(node, "frontEnd", 100), isCopying: false });
    if (isSick(node)) this.#everSick.add(node);
    if (this.#queue.now % 200 < POLL_MS && this.#extraMs(node.id, "query") > 0)
      node.request(
        (id) => ({ kind: "read", id, query: { kind: "get", key: "checks" }, consistency: "stale" }),
        () => undefined,
      );
    const stoppedMs = this.#extraMs(node.id, "cpu");
    if (stoppedMs === 0) return;
    node.pause();
    this.#queue.after(stoppedMs, () => node.resume());
  }

  #pollTask(node: SimNode, part: "flush" | "frontEnd", allowanceMs: number) {
    const { now } = this.#queue;
    let task = this.#tasks.get(node.id + part) ?? { id: 0, endMs: 0 };
    if (now >= task.endMs) task = { id: task.id + 1, endMs: now + this.#extraMs(node.id, part) };
    this.#tasks.set(node.id + part, task);
    return { id: task.id, allowanceMs, isDone: now >= task.endMs };
  }

  /** A check does not wait for the previous one. After a timeout, the client prefers the next node. */
  #check(): void {
    this.#queue.after(2 * (this.#run.checkMs ?? 20) * this.#prng.real(), () => this.#check());
    const sentMs = this.#queue.now;
    let [at, isServed] = [this.#preferred, false];
    const send = (): void => {
      const node = defined(this.#nodes[at], "slow nodes: the client knows the node");
      const stuckMs = Math.max(0, (this.#tasks.get(`${node.id}frontEnd`)?.endMs ?? 0) - this.#queue.now);
      this.#queue.after(stuckMs, () =>
        node.request((id) => ({ kind: "write", id, command: CHECK }), receive),
      );
    };
    const receive = (response: unknown): void => {
      const result = response as WriteResult;
      isServed = result.kind === "applied";
      if (result.kind !== "redirect" || this.#queue.now - sentMs >= CHECK_TIMEOUT_MS) return;
      at = this.#nodes.findIndex(({ id }) => id === result.leader);
      this.#preferred = at;
      send();
    };
    send();
    this.#queue.after(CHECK_TIMEOUT_MS, () => {
      if (isServed) return;
      this.#lastFailedMs = sentMs;
      if (this.#preferred === at) this.#preferred = (at + 1) % this.#nodes.length;
    });
  }
}

function isSick({ reducer }: SimNode): boolean {
  return (reducer?.health.verdict.sickParts.length ?? 0) > 0;
}
