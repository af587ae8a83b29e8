/** Measures a healthy cluster while thousands of rows fall due together. Applies take time by the rows that they touch. */

import { assert, defined, hash52, NEWEST_VERSION, Prng } from "../../../src/base/index.ts";
import { TICK_MS } from "../../../src/node/index.ts";
import type { ReadResult, WriteResult } from "../../../src/node/service/index.ts";
import type { NodeId } from "../../../src/raft/index.ts";
import { COUNTERS, type Command, LIMITS, type Totals } from "../../../src/state-machine/index.ts";
import { EventQueue } from "../engine/event-queue.ts";
import { all } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Standing } from "../engine/standing.ts";
import { START_MS, underVirtualClocks } from "../engine/wall-clock.ts";
import { HELD_KEY, type MassKind, massCommand, massRules } from "../workloads/mass-deadlines.ts";
import { createHealthyCluster } from "./healthy-cluster.ts";

export interface Night {
  readonly seed: number;
  readonly due: Readonly<Partial<Record<MassKind, number>>>;
  /** The time that the leader takes for a row, ms. */
  readonly rowMs: number;
  /** How many times longer one follower takes; 1 by default. */
  readonly slowFactor?: number;
  /** From the deadline on, that follower is dead, or its state thread hangs. */
  readonly follower?: "dead" | "hung";
  /** The distance between any two nodes, ms; 0 by default. */
  readonly roundTripMs?: number;
  /** The mean time between two requests, ms. Without it, there is no traffic. */
  readonly probeMs?: number | undefined;
  readonly size?: number;
  /** The counter with the holds is set to this value 5 ms after their deadline. */
  readonly setTo?: bigint;
  /** During the backlog the leader dies or the network stalls twice in a row, or all nodes are down at the deadline. */
  readonly fault?: "failover" | "stall" | "restart" | undefined;
}

/** All times are virtual ms, and infinite for something that has failed or never happened. */
export interface Morning {
  /** Of each request to a leader that has stayed alive, sorted. */
  readonly waitsMs: readonly number[];
  /** From the deadline until the leader had no hold, and until no node had a due row. */
  readonly holdsMs: number;
  readonly drainMs: number;
  /** The longest time between the first and the last apply of an entry. */
  readonly lagMs: number;
  /** The number of entries after the deadline. */
  readonly entries: number;
  /** The nodes that were ever sick. */
  readonly sick: readonly NodeId[];
  /** The final value of the counter with the holds, at each working node. */
  readonly values: readonly (bigint | undefined)[];
}

/** No request to a healthy cluster may take this long. */
export const WAIT_MS_MAX = 75;

/** A stall of the network is shorter than an election timeout. */
export const STALL_MS = 150;

const FILL_MS = 3_000;
const MIDNIGHT_MS = 5_000;
const PATIENCE_MS = 20_000;
/** The time between the deadline and a fault. */
const FAULT_MS = 100;
const PROBE: Command = { operation: { kind: "add", key: "probe", by: 1n } };

export function simulateMidnight(night: Night): Morning {
  return underVirtualClocks(() => new Midnight(night).run());
}

class Midnight {
  readonly #night: Night;
  readonly #prng: Prng;
  readonly #queue = new EventQueue();
  readonly #standing = new Standing();
  readonly #nodes: readonly SimNode[];
  readonly #firstApplies: Map<number, { readonly atMs: number; readonly digest: number }> = new Map();
  readonly #probes: { readonly node: SimNode; readonly boot: number; waitMs: number }[] = [];
  readonly #sick: Set<NodeId> = new Set();
  #slowNode: SimNode | undefined;
  #phase: "filling" | "measuring" | "over" = "filling";
  #lagMs = 0;
  #stallEndMs = 0;

  constructor(night: Night) {
    const { seed, roundTripMs = 0, size = 3 } = night;
    this.#night = night;
    this.#prng = new Prng(hash52([seed, "midnight"]));
    this.#nodes = createHealthyCluster({
      seed,
      size,
      syncMs: 1,
      queue: this.#queue,
      prng: this.#prng,
      observer: all([
        this.#standing.observer,
        { applied: (_, { index }, digest) => this.#applied(index, digest) },
      ]),
      // Only entries advance the log time, so the keys must have expired by the first entry after the deadline.
      limits: { ...LIMITS, windowMs: MIDNIGHT_MS - FILL_MS - FAULT_MS },
      rowMs: (id) => this.#rowMs(id),
      delayMs: () => roundTripMs / 2 + Math.max(0, this.#stallEndMs - this.#queue.now),
    });
  }

  #rowMs(id: NodeId): number {
    const { rowMs, slowFactor = 1, follower } = this.#night;
    if (this.#phase === "filling") return 0;
    if (id !== this.#slowNode?.id) return rowMs;
    return follower === "hung" && this.#queue.now >= MIDNIGHT_MS ? PATIENCE_MS : rowMs * slowFactor;
  }

  run(): Morning {
    this.#start();
    this.#queue.run(FILL_MS);
    this.#fill();
    this.#slowNode = this.#nodes.find((node) => node !== this.#standing.leader);
    this.#phase = "measuring";
    this.#planFault();
    this.#planSet();
    this.#probe();
    this.#queue.run(MIDNIGHT_MS);
    const holdsMs = this.#waitUntil(() => this.#totals.some(({ heldCounters }) => !heldCounters));
    const drainMs = this.#waitUntil(() => this.#totals.length > 0 && this.#totals.every(isDrained));
    this.#phase = "over";
    const waitsMs = (): number[] =>
      this.#probes.filter(({ node, boot }) => node.isUp && node.boot === boot).map(({ waitMs }) => waitMs);
    this.#waitUntil(() => waitsMs().every(Number.isFinite));
    const entries = [...this.#firstApplies.values()].filter(({ atMs }) => atMs >= MIDNIGHT_MS).length;
    const values = this.#working.map(({ disk }) => disk.state.rows.stored.get(COUNTERS, HELD_KEY)?.value);
    return {
      waitsMs: waitsMs().sort((a, b) => a - b),
      holdsMs,
      drainMs,
      lagMs: this.#lagMs,
      entries,
      sick: [...this.#sick],
      values,
    };
  }

  #start(): void {
    for (const node of this.#nodes)
      this.#queue.after(this.#prng.real() * TICK_MS, () => {
        node.start();
        for (const { id: peer } of this.#nodes)
          if (peer !== node.id) node.feed({ kind: "linked", peer, version: NEWEST_VERSION });
      });
  }

  #fill(): void {
    const leader = defined(this.#standing.leader, "midnight: the cluster has a leader");
    const commands: Command[] = massRules(MIDNIGHT_MS - FILL_MS).map((operation) => ({ operation }));
    for (const [kind, rows] of Object.entries(this.#night.due))
      for (let number = 0; number < rows; number++)
        commands.push(massCommand(kind as MassKind, number, START_MS + MIDNIGHT_MS));
    let done = 0;
    const count = (answer: unknown): void => {
      const result = answer as WriteResult;
      if (result.kind === "applied" && result.outcome.kind === "done") done++;
    };
    for (const command of commands) leader.request((id) => ({ kind: "write", id, command }), count);
    this.#queue.run(MIDNIGHT_MS - FAULT_MS);
    assert(done === commands.length, "midnight: all rows are created before the deadline");
  }

  #planFault(): void {
    const { fault, follower } = this.#night;
    if (follower === "dead") this.#queue.after(FAULT_MS, () => this.#slowNode?.crash(this.#prng));
    for (const startMs of fault === "stall" ? [0, STALL_MS + TICK_MS] : [])
      this.#queue.after(5 * FAULT_MS + startMs, () => {
        this.#stallEndMs = this.#queue.now + STALL_MS;
      });
    if (fault === "failover") this.#queue.after(2 * FAULT_MS, () => this.#standing.leader?.crash(this.#prng));
    if (fault !== "restart") return;
    for (const node of this.#nodes) node.stop(0, this.#prng, () => undefined);
    this.#queue.after(2 * FAULT_MS, () => this.#start());
  }

  #planSet(): void {
    const { setTo: value } = this.#night;
    if (value === undefined) return;
    const command: Command = { operation: { kind: "set", key: HELD_KEY, value } };
    this.#queue.after(FAULT_MS + 6, () =>
      this.#standing.leader?.request(
        (id) => ({ kind: "write", id, command }),
        () => undefined,
      ),
    );
  }

  /** A request does not wait for the previous response, so a stall delays many. */
  #probe(): void {
    const { probeMs } = this.#night;
    if (probeMs === undefined || this.#phase === "over") return;
    this.#queue.after(2 * probeMs * this.#prng.real(), () => this.#probe());
    const [node, askedMs] = [this.#standing.leader, this.#queue.now];
    if (node === undefined) return;
    const probe = { node, boot: node.boot, waitMs: Number.POSITIVE_INFINITY };
    this.#probes.push(probe);
    node.request(
      (id) =>
        this.#prng.chance(0.7)
          ? { kind: "write", id, command: PROBE }
          : { kind: "read", id, query: { kind: "get", key: "probe" }, consistency: "linearizable" },
      (result) => {
        const { kind } = result as ReadResult | WriteResult;
        if (kind === "applied" || kind === "answer") probe.waitMs = this.#queue.now - askedMs;
      },
    );
  }

  #applied(index: number, digest: number): void {
    for (const { id, reducer } of this.#nodes) if (reducer?.health.verdict.sickParts[0]) this.#sick.add(id);
    const first = this.#firstApplies.get(index) ?? { atMs: this.#queue.now, digest };
    this.#firstApplies.set(index, first);
    assert(digest === first.digest, "midnight: all nodes do the same work in an entry");
    if (first.atMs >= MIDNIGHT_MS) this.#lagMs = Math.max(this.#lagMs, this.#queue.now - first.atMs);
  }

  get #working(): readonly SimNode[] {
    const hung = this.#night.follower === "hung" ? this.#slowNode : undefined;
    return this.#nodes.filter((node) => node.isUp && node !== hung);
  }

  /** Read from the disks, so that the product's idea of a backlog does not matter. */
  get #totals(): readonly Totals[] {
    return this.#working.map(({ disk }) => disk.state.totals);
  }

  /** Returns the time since the deadline. */
  #waitUntil(isDone: () => boolean): number {
    if (!isDone()) this.#queue.run(MIDNIGHT_MS + PATIENCE_MS, isDone);
    return isDone() ? this.#queue.now - MIDNIGHT_MS : Number.POSITIVE_INFINITY;
  }
}

/** The IDs of a deleted counter have a row in `ends` until the last is removed. */
function isDrained({ ends, limitStates, eventRows, rememberedKeys }: Totals): boolean {
  return !ends && !limitStates && !eventRows && !rememberedKeys;
}
