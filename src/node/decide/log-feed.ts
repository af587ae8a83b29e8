/**
 * Serves the applied entries to backup schedules. No write ever waits for a schedule, and the node stores no schedule's
 * position, so several schedules are independent.
 */

import {
  chainHash,
  type Entry,
  entryBytes,
  type Index,
  index,
  minIndex,
  type Raft,
} from "../../raft/index.ts";
import type { Totals } from "../../state-machine/index.ts";
import type { LogCoverage, LogHead, LogRequest } from "../service/index.ts";

const PAGE_BYTES = 2_097_152;
/** For this long after a request, the node retains up to `RETAINED_BYTES` of compacted segments. */
const LEASE_MS = 86_400_000;
const RETAINED_BYTES = 268_435_456;

export interface LogEntries {
  readonly head: LogHead;
  readonly entries: readonly Entry[];
}

/** The entries are only on the disk. `finish` takes the result of `NodeStore.loadEntries`. */
export interface LogLoad {
  readonly from: Index;
  readonly through: Index;
  finish(entries: readonly Entry[]): LogEntries;
}

export interface AppliedState extends Pick<Totals, "digest" | "time"> {
  /** The cluster time at which this node last knew that its state was current; undefined if that is unknown. */
  readonly currentAt: number | undefined;
}

export class LogFeed {
  readonly #raft: Raft;
  #leaseEndMs: number | undefined;
  #coverage: LogCoverage | undefined;

  constructor(raft: Raft) {
    this.#raft = raft;
  }

  /** How many bytes of compacted segments the node retains for schedules. */
  get retainedBytes(): number {
    return this.#leaseEndMs === undefined ? 0 : RETAINED_BYTES;
  }

  /** The latest report of a schedule whose archive this node's log continues. */
  get coverage(): LogCoverage | undefined {
    return this.#coverage;
  }

  tick(nowMs: number): void {
    if (this.#leaseEndMs !== undefined && nowMs >= this.#leaseEndMs) this.#leaseEndMs = undefined;
  }

  read({ after, coverage }: LogRequest, state: AppliedState, nowMs: number): LogEntries | LogLoad {
    this.#leaseEndMs = nowMs + LEASE_MS;
    const { applied } = this.#raft;
    // The position is unknown while a snapshot is being installed.
    const chain = this.#raft.chainAt(applied);
    const own = {
      index: applied,
      applied,
      chain: chain ?? 0,
      digest: state.digest,
      time: this.#markTime(state),
    };
    const refuse = (status: LogHead["status"]): LogEntries => ({ head: { ...own, status }, entries: [] });
    if (chain === undefined || (after?.index ?? 0) > applied) return refuse("behind");
    const start = after ?? own;
    const finish = (entries: readonly Entry[]): LogEntries => {
      const first = entries[0];
      if (first === undefined && start.index < applied) return refuse("gone");
      const continues = first ? first.chain === chainHash(start.chain, first, first) : start.chain === chain;
      if (!continues) return refuse("differs");
      this.#coverage = coverage ?? this.#coverage;
      const last = entries.at(-1) ?? own;
      const partial = last.index < applied && { index: last.index, chain: last.chain, digest: 0, time: 0 };
      return { head: { ...own, ...partial, status: "ok" }, entries };
    };
    const from = index(start.index + 1);
    if (from > applied || this.#raft.entry(from) !== undefined) return finish(this.#readMemory(from));
    // A page is the whole rest of a segment, so that a schedule that catches up reads each segment once.
    return { from, through: minIndex(applied, this.#raft.status().durable), finish };
  }

  #readMemory(from: Index): Entry[] {
    const entries: Entry[] = [];
    for (let at = from, bytes = 0; at <= this.#raft.applied && bytes < PAGE_BYTES; at = index(at + 1)) {
      const entry = this.#raft.entry(at);
      if (entry === undefined) break;
      entries.push(entry);
      bytes += entryBytes(entry);
    }
    return entries;
  }

  /** Until a node has applied an entry of its term, it may lack writes that the previous leader has acknowledged. */
  #markTime({ currentAt, time }: AppliedState): number {
    const isOpen = this.#raft.termAt(this.#raft.applied) === this.#raft.term;
    return isOpen && currentAt !== undefined ? Math.floor(Math.max(time, currentAt)) : 0;
  }
}
