/**
 * Measures how long a cluster with slow disks accepts no writes after its leader has died. A sync may take up to a
 * second. It runs the real reducers and one client that keeps writing. There are no other faults.
 */

import { hash52, Prng } from "../../../src/base/index.ts";
import { type NodeReducer, TICK_MS } from "../../../src/node/index.ts";
import type { WriteResult } from "../../../src/node/service/index.ts";
import { nodeId } from "../../../src/raft/index.ts";
import type { Command } from "../../../src/state-machine/index.ts";
import { EventQueue } from "../engine/event-queue.ts";
import { all } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Standing } from "../engine/standing.ts";
import { underVirtualClocks } from "../engine/wall-clock.ts";
import { createHealthyCluster } from "./healthy-cluster.ts";

export interface Death {
  readonly seed: number;
  /** The mean duration of a sync, ms. It varies by a fifth. */
  readonly syncMs: number;
  /** The number of nodes; 3 by default. */
  readonly size?: number;
  /** Whether the links to the dead leader stay open, as after a power failure. */
  readonly silent?: boolean;
  /** Other versions of the core, by node id. */
  readonly cores?: Readonly<Record<string, typeof NodeReducer>>;
  /** The leader to kill; by default the one that is elected first. */
  readonly victim?: string;
}

export interface Outage {
  /** The time from the death to the next acknowledged write, ms. Infinite if there is none in time. */
  readonly ms: number;
  /** The number of terms until a new leader was elected. */
  readonly terms: number;
}

const SIZE = 3;
const INCREMENT: Command = { operation: { kind: "add", key: "a", by: 1n } };
/** All survivors notice a closed link within this time, ms. */
const CLOSING_MS = 2;
/** The mean delay before a client retries after a broken connection or a redirect, ms. */
const CLIENT_MS = 2;
const PATIENCE_MS = 60_000;

/** Simulates one death at a random moment. */
export function outage(death: Death): Outage {
  return underVirtualClocks(() => new Failover(death).run());
}

class Failover {
  readonly #death: Death;
  readonly #prng: Prng;
  readonly #queue = new EventQueue();
  readonly #standing = new Standing();
  readonly #nodes: readonly SimNode[];
  #acknowledged = 0;

  constructor(death: Death) {
    this.#death = death;
    this.#prng = new Prng(hash52([death.seed, "failover"]));
    const observer = all([this.#standing.observer]);
    this.#nodes = createHealthyCluster({
      size: SIZE,
      ...death,
      queue: this.#queue,
      prng: this.#prng,
      observer,
    });
  }

  run(): Outage {
    const queue = this.#queue;
    // The ticks of the nodes are not synchronised.
    for (const node of this.#nodes) queue.after(this.#prng.real() * TICK_MS, () => node.start());
    const { syncMs, silent = false } = this.#death;
    queue.run(PATIENCE_MS, () => this.#leader !== undefined);
    this.#handOver();
    this.#write(this.#leader);
    queue.run(PATIENCE_MS, () => this.#acknowledged >= 1);
    queue.run(queue.now + this.#prng.real() * 2 * (syncMs + 10));
    queue.run(PATIENCE_MS, () => this.#leader !== undefined);
    const dead = this.#leader;
    if (dead === undefined) return { ms: Number.POSITIVE_INFINITY, terms: Number.POSITIVE_INFINITY };
    const term = dead.reducer?.status().term ?? 0;
    const diedMs = queue.now;
    const before = this.#acknowledged;
    dead.crash(this.#prng);
    for (const node of this.#nodes) {
      if (node === dead || silent) continue;
      queue.after(this.#prng.real() * CLOSING_MS, () => node.feed({ kind: "unreachable", peer: dead.id }));
    }
    let elected = Number.POSITIVE_INFINITY;
    queue.run(diedMs + PATIENCE_MS, () => {
      if (elected === Number.POSITIVE_INFINITY && this.#leader !== undefined)
        elected = (this.#leader.reducer?.status().term ?? 0) - term;
      return this.#acknowledged > before;
    });
    const served = this.#acknowledged > before;
    return { ms: served ? queue.now - diedMs : Number.POSITIVE_INFINITY, terms: elected };
  }

  /** Transfers leadership until the chosen victim leads. */
  #handOver(): void {
    const { victim } = this.#death;
    if (victim === undefined) return;
    const isDone = (): boolean => this.#leader?.id === victim;
    while (!isDone() && this.#queue.now < PATIENCE_MS) {
      this.#leader?.feed({ kind: "transfer", to: nodeId(victim) });
      this.#queue.run(this.#queue.now + 10 * this.#death.syncMs + 1_000, isDone);
    }
  }

  get #leader(): SimNode | undefined {
    return this.#standing.leader;
  }

  /** Writes one value after the other, at the node that served the last one or that the client was redirected to. */
  #write(at: SimNode | undefined): void {
    const node = at?.isUp === true ? at : this.#prng.pick(this.#nodes.filter(({ isUp }) => isUp));
    const { boot } = node;
    let open = true;
    const again = (next: SimNode | undefined, afterMs: number): void => {
      if (!open) return;
      open = false;
      this.#queue.after(afterMs + this.#prng.real() * CLIENT_MS, () => this.#write(next));
    };
    const look = (): void => {
      if (!open) return;
      // The connection is broken.
      if (!node.isUp || node.boot !== boot) again(undefined, 0);
      else this.#queue.after(CLIENT_MS, look);
    };
    look();
    node.request(
      (id) => ({ kind: "write", id, command: INCREMENT }),
      (result) => {
        const answer = result as WriteResult;
        if (answer.kind === "applied") {
          this.#acknowledged++;
          again(node, 0);
        } else if (answer.kind === "redirect")
          again(
            this.#nodes.find(({ id }) => id === answer.leader),
            0,
          );
        else again(undefined, answer.kind === "failed" ? answer.retryAfterMs : 0);
      },
    );
  }
}

/** Statistics of many deaths. */
export interface Summary {
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
  readonly max: number;
  /** The share of elections that needed only one term. */
  readonly atOnce: number;
}

export function summary(outages: readonly Outage[]): Summary {
  const sorted = outages.map(({ ms }) => ms).sort((a, b) => a - b);
  const at = (share: number): number => sorted[Math.ceil(share * sorted.length) - 1] ?? Number.NaN;
  const atOnce = outages.filter(({ terms }) => terms === 1).length / outages.length;
  return { p50: at(0.5), p90: at(0.9), p99: at(0.99), max: at(1), atOnce };
}
