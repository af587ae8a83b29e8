/**
 * Bundles of writes from their arrival to their response.
 *
 *   waiting    in no log: it has changed nothing, and can still be refused or redirected
 *   proposed   in an entry of this node's log that is not committed yet
 *   committed  the entry will be applied here, and its outcome is the response
 *
 * Each bundle gets exactly one response.
 */

import { crc32c, defined } from "../../base/index.ts";
import {
  type Bundle,
  Combiner,
  encodePayload,
  type ItemOutcome,
  type Payload,
  partOf,
  payloadFormat,
  type Ticket,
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

/** What holds for the next entry. */
interface EntryParameters {
  /** Log time since the entry before, ms. */
  readonly elapsedMs: number;
  readonly bytesMax: number;
  /** The cluster's time; undefined while an older version would not understand the entry. */
  readonly time: number | undefined;
  readonly clusterVersion: number;
}

/** The bundles that share one entry, each with the places of its items. */
interface Group {
  readonly proposal: ProposalId;
  readonly items: Bundle["items"];
  /** The cluster's time in the entry; 0 if it has none. */
  readonly time: number;
  readonly writes: readonly { readonly write: PendingWrite; readonly tickets: readonly Ticket[] }[];
}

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
  readonly items: Bundle["items"];
}

export class WriteQueue {
  #waiting: PendingWrite[] = [];
  readonly #proposed: Map<ProposalId, Group> = new Map();
  /** By the index of the entry. */
  readonly #committed: Map<number, { readonly group: Group; readonly at: EntryId }> = new Map();
  /** Ended by {@link abandon}. The core goes on for a moment and still reports their fate. */
  readonly #abandoned: Set<ProposalId> = new Set();
  #responses: Response[] = [];
  #bytes = 0;
  #proposals = 0;
  readonly #periodAt: PeriodAt;

  constructor(periodAt: PeriodAt) {
    this.#periodAt = periodAt;
  }

  /** Bytes of the commands without a response. */
  get bytes(): number {
    return this.#bytes;
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /** Whether a waiting write is for the counter of a period, which depends on the time of its entry. */
  get needsTime(): boolean {
    return this.#waiting.some(({ bundle }) => bundle.periods !== undefined);
  }

  /** Whether every write has its response. */
  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#proposed.size === 0 && this.#committed.size === 0;
  }

  /** Whether a write here waits for the outcome of the entry at `index`. */
  awaits(index: number): boolean {
    return this.#committed.has(index);
  }

  /** The items of the entry at `index`; undefined if no write here waits for it. */
  entryAt(index: number): Pick<Group, "items" | "time"> | undefined {
    return this.#committed.get(index)?.group;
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

  /** Ends a bundle that was never added. */
  refuse(id: RequestId, { commands }: Bundle, result: BundleResult): void {
    this.#responses.push({ kind: "write", id, commands, result });
  }

  /**
   * Makes a group of the waiting bundles, in order: at least one, and as many as fit into an entry. If none waits, the entry holds
   * only the time.
   */
  propose({ elapsedMs, bytesMax, time, clusterVersion }: EntryParameters): ProposedEntry {
    const combiner = new Combiner();
    const writes: Group["writes"][number][] = [];
    for (const write of this.#waiting) {
      if (writes.length > 0 && combiner.bytes + write.bundle.bytes > bytesMax) break;
      writes.push({ write, tickets: combiner.join(write.bundle) });
    }
    this.#waiting = this.#waiting.slice(writes.length);
    const { items, commands, periods } = combiner.take();
    const later = time === undefined ? {} : { time, ...this.#periodsAt(time, periods) };
    const data = encodePayload({
      ...later,
      format: payloadFormat(clusterVersion),
      elapsed: elapsedMs,
      items,
    });
    const id = ++this.#proposals;
    this.#proposed.set(id, { proposal: id, items, time: time ?? 0, writes });
    return { id, data, crc: crc32c(data), commands, items };
  }

  #periodsAt(time: number, all: Bundle["periods"]): Pick<Payload, "periods"> {
    return all === undefined ? {} : { periods: new Map(all.map((per) => [per, this.#periodAt(per, time)])) };
  }

  /** A proposal's fate is known. */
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
        // Nothing was applied, nor will be: these writes wait for a leader again, ahead of later ones.
        this.#waiting = [...group.writes.map(({ write }) => write).filter(isOpen), ...this.#waiting];
    }
  }

  /** The outcomes of the committed entry at `index`, from the state machine or predicted. */
  gave(index: number, outcomes: readonly ItemOutcome[]): void {
    const found = this.#committed.get(index);
    if (found === undefined) return;
    this.#committed.delete(index);
    const { at, group } = found;
    for (const { write, tickets } of group.writes) {
      const own = write.bundle.items.map((item, position) => {
        const ticket = defined(tickets[position], "writes: each item has a place in its entry");
        return partOf(outcomes, ticket, item.kind === "run" ? item.count : 1);
      });
      this.#respond(write, { kind: "applied", outcomes: own, index: at.index, term: at.term });
    }
  }

  /** The entry at `index` was applied to a state that is known to be wrong. */
  diverged(index: number): void {
    const found = this.#committed.get(index);
    this.#committed.delete(index);
    if (found !== undefined) this.#respondToGroup(found.group, unknown("the state of this node is wrong"));
  }

  /** A snapshot replaced the state up to `index`. The entries that it covers are not applied here. */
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

  /** Ends the writes that are in no log and do not want to be held. */
  refuseFailFast(result: BundleResult): void {
    if (!this.#waiting.some(({ bundle }) => bundle.failFast === true)) return;
    const waiting = this.#waiting;
    this.#waiting = waiting.filter(({ bundle }) => bundle.failFast !== true);
    for (const write of waiting) if (write.bundle.failFast === true) this.#respond(write, result);
  }

  /** Ends the writes that are in no log. */
  respondToWaiting(result: BundleResult): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const write of waiting) this.#respond(write, result);
  }

  /** Ends the writes that have waited too long: as refused if they are in no log, else as unknown. */
  expire(nowMs: number, limits: { readonly holdMs: number; readonly writeMs: number }): void {
    const late = (write: PendingWrite, ms: number): boolean => nowMs - write.arrivedMs >= ms;
    if (this.#waiting.some((write) => late(write, limits.holdMs))) {
      const waiting = this.#waiting;
      this.#waiting = waiting.filter((write) => !late(write, limits.holdMs));
      for (const write of waiting)
        if (late(write, limits.holdMs)) this.#respond(write, noLeader(limits.holdMs));
    }
    const groups = [...this.#proposed.values(), ...[...this.#committed.values()].map(({ group }) => group)];
    for (const { writes } of groups) {
      for (const { write } of writes) {
        // Only the caller stops waiting: the entry may still be applied.
        if (late(write, limits.writeMs))
          this.#respond(write, unknown("no majority has confirmed the write in time"));
      }
    }
  }

  /** Ends all writes: the node stops. */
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
    for (const { write } of group.writes) this.#respond(write, result);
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

/** Approximate memory of a bundle, with what its callers take up while they wait. */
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
