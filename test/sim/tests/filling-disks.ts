/**
 * Runs a seed on disks that fill up. Each entry takes space, and another program takes or frees space just before a
 * measurement. The model has a random stream of its own, and is not part of the seeds that `World` runs by default.
 */

import { hash52, Prng } from "../../../src/base/index.ts";
import { entryBytes } from "../../../src/raft/index.ts";
import { disksKeepTheirReserve, FLOOR_BYTES } from "../checkers/disks-keep-their-reserve.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { World } from "../engine/world.ts";

const RESERVE_BYTES = 4 * FLOOR_BYTES;
const PLENTY_BYTES = 1e12;
/** The space that one byte of an entry takes in the log and the state. */
const COST = 6;
/** A disk begins this far above a threshold at most, so that it crosses the threshold between two polls. */
const MARGIN_BYTES = 12_000;
const POLL_MS_MAX = 800;
const CHANCE_OF_CHANGE = 0.4;
/** The chance that the disks of all nodes get the same free space, as they do when the data fills them. */
const CHANCE_OF_ALL = 0.5;

export interface DiskCoverage {
  refusals: number;
  /** Writes that a leader applied while it was below the reserve. */
  appliedWhenLow: number;
  handovers: number;
  /** Appends that arrived at a full follower. */
  appendsWhenFull: number;
}

/** @throws {Violation | InvariantViolation} */
export function simulateFillingDisks(seed: number, coverage: DiskCoverage): void {
  const disks = new FillingDisks(new Prng(hash52([seed, "filling disks"])));
  const checker = disksKeepTheirReserve({
    reserveBytes: RESERVE_BYTES,
    freeBytes: (node) => disks.free(node),
  });
  const poll = (node: SimNode): void => disks.pollIfDue(node, world.now, world.now < world.profile.faultyMs);
  const polling: Partial<Observer> = {
    started: (node) => {
      disks.started(node);
      poll(node);
    },
    acted: poll,
    idled: poll,
  };
  const node = { ...new World(seed).profile.node, diskReserveBytes: RESERVE_BYTES };
  const world: World = new World(seed, {
    observers: [disks.charging, checker, counting(coverage), polling],
    profile: { node },
  });
  world.run();
}

class FillingDisks {
  readonly #prng: Prng;
  readonly #free: Map<SimNode, number> = new Map();
  /** The free space that the other program leaves from a node's next poll on. */
  readonly #planned: Map<SimNode, number> = new Map();
  readonly #dueMs: Map<SimNode, number> = new Map();

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  readonly charging: Partial<Observer> = {
    acted: (node, { write }) => {
      const bytes = write?.append.reduce((sum, entry) => sum + entryBytes(entry), 0) ?? 0;
      this.#free.set(node, this.free(node) - COST * bytes);
    },
  };

  free(node: SimNode): number {
    return this.#free.get(node) ?? PLENTY_BYTES;
  }

  started(node: SimNode): void {
    this.#dueMs.set(node, 0);
  }

  pollIfDue(node: SimNode, nowMs: number, isFaulty: boolean): void {
    const hasRecovered = !isFaulty && this.free(node) < PLENTY_BYTES / 2;
    if (nowMs < (this.#dueMs.get(node) ?? 0) && !hasRecovered) return;
    this.#dueMs.set(node, nowMs + this.#prng.real() * POLL_MS_MAX);
    if (this.#prng.chance(CHANCE_OF_CHANGE)) this.#plan(node);
    this.#free.set(node, isFaulty ? (this.#planned.get(node) ?? this.free(node)) : PLENTY_BYTES);
    this.#planned.delete(node);
    const sizes = {
      totalBytes: PLENTY_BYTES,
      databaseBytes: 0,
      freePageBytes: 0,
      reusableBytes: 0,
      pendingCheckpointBytes: 0,
      snapshotBytes: 0,
    };
    const storedIndex = node.disk.state.position.index;
    node.feed({ kind: "diskSpace", space: { ...sizes, freeBytes: this.free(node), storedIndex } });
    const level = node.reducer?.diskSpace?.level ?? "ok";
    for (const peer of this.#dueMs.keys())
      if (peer.id !== node.id) peer.feed({ kind: "diskLevel", from: node.id, level });
  }

  #plan(node: SimNode): void {
    const prng = this.#prng;
    const threshold = prng.pick([
      PLENTY_BYTES,
      RESERVE_BYTES,
      RESERVE_BYTES / 2,
      FLOOR_BYTES,
      FLOOR_BYTES / 2,
    ]);
    const freeBytes = threshold + prng.between(0, MARGIN_BYTES);
    for (const one of prng.chance(CHANCE_OF_ALL) ? this.#dueMs.keys() : [node])
      this.#planned.set(one, freeBytes);
  }
}

function counting(coverage: DiskCoverage): Partial<Observer> {
  const levelOf = (node: SimNode): string => node.reducer?.diskSpace?.level ?? "ok";
  return {
    acted(node, { responses, trace }) {
      for (const { kind, result } of responses) {
        if (result.kind === "failed" && result.code === "DISK_FULL") coverage.refusals++;
        if (kind === "write" && result.kind === "applied" && levelOf(node) === "low")
          coverage.appliedWhenLow++;
      }
      if (levelOf(node) !== "ok" && trace.some(({ kind }) => kind === "transfer")) coverage.handovers++;
    },
    received(node, { kind }) {
      if (kind === "append" && levelOf(node) === "full") coverage.appendsWhenFull++;
    },
  };
}
