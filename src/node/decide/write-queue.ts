/**
 * Tracks batches of writes, called bundles, from request to response. A bundle is in one of three states:
 *
 * - waiting: it is in no log, so it has had no effect and can still be refused or redirected.
 * - proposed: it is in an entry of this node's log that is not committed yet.
 * - committed: its entry will be applied on this node, and the outcome becomes the response.
 *
 * Each bundle gets exactly one response.
 */

import { crc32c, defined } from "../../base/index.ts";
import {
  type Bundle,
  joinBundles,
  type PackedOutcomes,
  type Payload,
  payloadFormat,
  splitOutcomes,
} from "../../counter/index.ts";
import type { EntryId, ProposalId, ProposalOutcome } from "../../raft/index.ts";
import type { BundleResult, NodeRefusal, PeriodAt } from "../../service/index.ts";
import type { RequestId, Response } from "./events.ts";
import { noLeader, overloaded, stopping } from "./refusals.ts";

interface PendingWrite {
  readonly id: RequestId;
  readonly bundle: Bundle;
  readonly arrivedMs: number;
  hasResponse: boolean;
}

interface EntryParameters {
  /** The ms that have passed on the leader's clock since its previous entry. */
  readonly elapsedMs: number;
  readonly bytesMax: number;
  /** The cluster time; undefined while the cluster version is too old for entries to carry it. */
  readonly time: number | undefined;
  readonly clusterVersion: number;
}

/** The batches of writes (bundles) that share one log entry, in the order of their items. */
type Group = readonly PendingWrite[];

interface NewBundle {
  readonly id: RequestId;
  readonly bundle: Bundle;
  readonly nowMs: number;
}

interface ProposedEntry {
  readonly id: ProposalId;
  readonly data: Uint8Array;
  readonly crc: number;
  readonly commands: number;
}

export class WriteQueue {
  #waiting: PendingWrite[] = [];
  readonly #proposed: Map<ProposalId, Group> = new Map();
  /** The committed entries whose writes are waiting for results, by log index. */
  readonly #committed: Map<number, { readonly group: Group; readonly at: EntryId }> = new Map();
  /** Proposals dropped by {@link abandon}. Raft keeps running briefly and may still report their outcomes. */
  readonly #abandoned: Set<ProposalId> = new Set();
  #responses: Response[] = [];
  #bytes = 0;
  #proposals = 0;
  readonly #periodAt: PeriodAt;

  constructor(periodAt: PeriodAt) {
    this.#periodAt = periodAt;
  }

  /** The estimated memory, in bytes, of the commands that have no response yet. */
  get bytes(): number {
    return this.#bytes;
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /**
   * Whether a waiting write changes an hourly, daily or monthly counter. The write's entry then needs the cluster time,
   * which determines the current hour, day or month.
   */
  get needsTime(): boolean {
    return this.#waiting.some(({ bundle }) => bundle.periods !== undefined);
  }

  /** Whether no write is pending. */
  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#proposed.size === 0 && this.#committed.size === 0;
  }

  /** Whether a write in this queue is waiting for the outcome of the entry at `index`. */
  awaits(index: number): boolean {
    return this.#committed.has(index);
  }

  takeResponses(): readonly Response[] {
    const responses = this.#responses;
    this.#responses = [];
    return responses;
  }

  add({ id, bundle, nowMs }: NewBundle): void {
    this.#bytes += estimateMemory(bundle);
    this.#waiting.push({ id, bundle, arrivedMs: nowMs, hasResponse: false });
  }

  /** Responds to a batch of writes without adding it to the queue. */
  refuse(id: RequestId, { commands }: Bundle, result: BundleResult): void {
    this.#responses.push({ kind: "write", id, commands, result });
  }

  /**
   * Builds the next log entry from the waiting batches of writes, in order. The entry takes as many batches as fit in
   * `bytesMax`, but at least one. If no batch is waiting, the entry carries only the time.
   */
  propose({ elapsedMs, bytesMax, time, clusterVersion }: EntryParameters): ProposedEntry {
    let [count, bytes, commands] = [0, 0, 0];
    for (const { bundle } of this.#waiting) {
      if (count > 0 && bytes + bundle.bytes > bytesMax) break;
      count++;
      bytes += bundle.bytes;
      commands += bundle.commands;
    }
    const group = this.#waiting.splice(0, count);
    const bundles = group.map(({ bundle }) => bundle);
    const later = time === undefined ? {} : { time, ...this.#periodsAt(time, bundles) };
    const data = joinBundles(
      { ...later, format: payloadFormat(clusterVersion), elapsed: elapsedMs },
      bundles,
    );
    const id = ++this.#proposals;
    this.#proposed.set(id, group);
    return { id, data, crc: crc32c(data), commands };
  }

  #periodsAt(time: number, bundles: readonly Bundle[]): Pick<Payload, "periods"> {
    const all = bundles.flatMap(({ periods = [] }) => periods);
    return all.length === 0 ? {} : { periods: new Map(all.map((per) => [per, this.#periodAt(per, time)])) };
  }

  /** Handles the outcome that Raft reports for a proposal. */
  settle(outcome: ProposalOutcome): void {
    if (this.#abandoned.delete(outcome.id)) return;
    const group = defined(this.#proposed.get(outcome.id), "writes: each proposal ends exactly once");
    this.#proposed.delete(outcome.id);
    switch (outcome.kind) {
      case "committed":
        this.#committed.set(outcome.at.index, { group, at: outcome.at });
        return;
      case "unknown":
        return this.#respondToGroup(group, unknown("the entry is hidden behind a snapshot"));
      case "rejected":
        if (outcome.reason === "overloaded") return this.#respondToGroup(group, overloaded("writes"));
        // The entry will never be applied, so its writes wait for a leader again, ahead of later writes.
        this.#waiting = [...group.filter(isOpen), ...this.#waiting];
    }
  }

  /** Responds to the writes of the committed entry at `index` with the outcomes from the state machine. */
  gave(index: number, outcomes: PackedOutcomes): void {
    const found = this.#committed.get(index);
    if (found === undefined) return;
    this.#committed.delete(index);
    const { at, group } = found;
    const parts = splitOutcomes(
      outcomes,
      group.map(({ bundle }) => bundle.items),
    );
    for (const [position, write] of group.entries()) {
      const own = defined(parts[position], "writes: each bundle has its outcomes");
      this.#respond(write, { kind: "applied", outcomes: own, index: at.index, term: at.term });
    }
  }

  /**
   * Reports `OUTCOME_UNKNOWN` for the writes of the entry at `index`, because that entry was applied to a diverged
   * state.
   */
  diverged(index: number): void {
    const found = this.#committed.get(index);
    this.#committed.delete(index);
    if (found !== undefined) this.#respondToGroup(found.group, unknown("the state of this node is wrong"));
  }

  /**
   * Reports an unknown outcome for the writes up to `index`, because a restored snapshot covers their entries and this
   * node will not apply them.
   */
  restored(index: number): void {
    for (const [at, { group }] of this.#committed) {
      if (at > index) continue;
      this.#committed.delete(at);
      this.#respondToGroup(
        group,
        unknown("a snapshot replaced this node's state before it had applied the write"),
      );
    }
  }

  /** Responds to the waiting writes that have `failFast` set, which means that they must not wait for a leader. */
  refuseFailFast(result: BundleResult): void {
    if (!this.#waiting.some(({ bundle }) => bundle.failFast === true)) return;
    const waiting = this.#waiting;
    this.#waiting = waiting.filter(({ bundle }) => bundle.failFast !== true);
    for (const write of waiting) if (write.bundle.failFast === true) this.#respond(write, result);
  }

  /** Responds to all writes that have not been proposed. */
  respondToWaiting(result: BundleResult): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const write of waiting) this.#respond(write, result);
  }

  /** Times out old writes. A write that has not been proposed is refused. A proposed write gets `OUTCOME_UNKNOWN`. */
  expire(nowMs: number, limits: { readonly holdMs: number; readonly writeMs: number }): void {
    const late = (write: PendingWrite, ms: number): boolean => nowMs - write.arrivedMs >= ms;
    if (this.#waiting.some((write) => late(write, limits.holdMs))) {
      const waiting = this.#waiting;
      this.#waiting = waiting.filter((write) => !late(write, limits.holdMs));
      for (const write of waiting)
        if (late(write, limits.holdMs)) this.#respond(write, noLeader(limits.holdMs));
    }
    const groups = [...this.#proposed.values(), ...[...this.#committed.values()].map(({ group }) => group)];
    for (const group of groups) {
      for (const write of group) {
        // The timeout only ends the caller's wait. The entry may still be applied, so the outcome is reported as
        // unknown.
        if (late(write, limits.writeMs))
          this.#respond(write, unknown("no majority has confirmed the write in time"));
      }
    }
  }

  /** Responds to all writes, because the node is stopping. */
  abandon(): void {
    this.respondToWaiting(stopping());
    for (const group of this.#proposed.values()) this.#respondToGroup(group, unknown("the node stopped"));
    for (const { group } of this.#committed.values())
      this.#respondToGroup(group, unknown("the node stopped"));
    for (const id of this.#proposed.keys()) this.#abandoned.add(id);
    this.#proposed.clear();
    this.#committed.clear();
  }

  #respondToGroup(group: Group, result: BundleResult): void {
    for (const write of group) this.#respond(write, result);
  }

  #respond(write: PendingWrite, result: BundleResult): void {
    if (write.hasResponse) return;
    write.hasResponse = true;
    const { id, bundle } = write;
    this.#bytes -= estimateMemory(bundle);
    this.#responses.push({ kind: "write", id, commands: bundle.commands, result });
  }
}

function isOpen(write: PendingWrite): boolean {
  return !write.hasResponse;
}

/**
 * Estimates the memory that a batch of writes uses, in bytes. The 200 bytes per command account for the waiting caller.
 */
function estimateMemory({ commands, bytes }: Bundle): number {
  return 200 * commands + bytes;
}

function unknown(why: string): NodeRefusal {
  return {
    kind: "failed",
    code: "OUTCOME_UNKNOWN",
    detail: `The write may or may not have been applied: ${why}. Retry with the same Idempotency-Key.`,
    retryAfterMs: 500,
  };
}
