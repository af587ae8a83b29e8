/**
 * Reads from their arrival to their response. A linearizable read first gets a read index from the leader. It is answered
 * from this node's own state once that has applied the read index, and the entry that the read itself asks for. Every
 * attempt to get a read index has an id of its own (T30).
 */

import { assert } from "../../base/index.ts";
import { keyInPeriod } from "../../counter/index.ts";
import {
  type Configuration,
  isQuorum,
  type NodeId,
  type Raft,
  type ReadId,
  type Ready,
} from "../../raft/index.ts";
import type { NodeRefusal, PeriodAt, ReadResult } from "../../service/index.ts";
import type { Query, QueryAnswers } from "../../store/index.ts";
import type { RequestId, Response } from "./events.ts";

interface WaitingRead {
  readonly id: RequestId;
  query: Query;
  /** The cluster's time that came with the read index. */
  time?: number | undefined;
  /** The counter that a read of the current period is for. */
  counter?: string;
  readonly arrivedMs: number;
  /** The state that answers must have applied this entry. */
  readonly minIndex: number;
  /** Age of the state that answers; 0 for a linearizable read. */
  ageMs: number | undefined;
  readonly isStale: boolean;
  hasResponse: boolean;
}

interface NewRead {
  readonly id: RequestId;
  readonly query: Query;
  readonly nowMs: number;
  /** 0 for any state. */
  readonly minIndex: number;
}

/** Queries that may run now; their answers come back under the same ticket. */
interface QueryTicket {
  readonly ticket: number;
  readonly queries: readonly Query[];
}

/** What reads need to know of the node when they are answered. */
interface NodeState {
  /** Maximum age of its state. */
  readonly ageMs: () => number | undefined;
  /** The cluster's time as it knows it. */
  readonly time: () => number | undefined;
}

const TIME_UNKNOWN: NodeRefusal = {
  kind: "failed",
  code: "UPGRADE_PENDING",
  detail: "the current period is known once every member runs this version and a majority has told its time",
  retryAfterMs: 250,
};

/** How far this node is. */
type LogPosition = Pick<Raft, "applied" | "committed">;

export class ReadQueue {
  /** Waiting for an attempt to get a read index. */
  #waiting: WaitingRead[] = [];
  /** Waiting for their read index, by attempt. */
  readonly #awaitingIndex: Map<ReadId, readonly WaitingRead[]> = new Map();
  /** Waiting until `index` is applied: the read index or the read's own `minIndex`, whichever is later. */
  #confirmed: { readonly index: number; readonly reads: readonly WaitingRead[] }[] = [];
  /** May be answered from the current state. */
  #ready: WaitingRead[] = [];
  /** Handed to the state machine, by ticket. */
  readonly #querying: Map<number, readonly WaitingRead[]> = new Map();
  #responses: Response[] = [];
  #attempts = 0;
  #tickets = 0;
  #size = 0;
  readonly #periodAt: PeriodAt;

  constructor(periodAt: PeriodAt) {
    this.#periodAt = periodAt;
  }

  /** Reads that take up memory here, including those that timed out while the state machine is late. */
  get size(): number {
    return this.#size;
  }

  get isEmpty(): boolean {
    return (
      this.#waiting.length === 0 &&
      this.#awaitingIndex.size === 0 &&
      this.#confirmed.length === 0 &&
      this.#ready.length === 0 &&
      this.#querying.size === 0
    );
  }

  takeResponses(): readonly Response[] {
    const responses = this.#responses;
    this.#responses = [];
    return responses;
  }

  addLinearizable({ id, query, nowMs, minIndex }: NewRead): void {
    this.#size += requestCount(query);
    this.#waiting.push({
      id,
      query,
      arrivedMs: nowMs,
      minIndex,
      ageMs: 0,
      isStale: false,
      hasResponse: false,
    });
  }

  /** Needs no read index. Its age is that of the state when the query is handed out. */
  addStale({ id, query, nowMs, minIndex }: NewRead): void {
    this.#size += requestCount(query);
    const ageMs = undefined;
    const read = { id, query, arrivedMs: nowMs, minIndex, ageMs, isStale: true, hasResponse: false };
    if (minIndex === 0) this.#ready.push(read);
    else this.#confirmed.push({ index: minIndex, reads: [read] });
  }

  /** Ends a read that was never added. */
  refuse(id: RequestId, query: Query, result: ReadResult): void {
    this.#responses.push({ kind: "read", id, reads: requestCount(query), result });
  }

  /** Begins one attempt for all reads that wait for a read index; undefined if none does. */
  beginAttempt(): ReadId | undefined {
    const open = this.#stillOpen(this.#waiting);
    this.#waiting = [];
    if (open.length === 0) return undefined;
    const id = ++this.#attempts;
    this.#awaitingIndex.set(id, open);
    return id;
  }

  /** An attempt got its read index. @param time the leader's; undefined if this node leads. */
  confirm({ id, index, time }: Ready["reads"][number]): void {
    const reads = this.#awaitingIndex.get(id);
    assert(reads !== undefined, "reads: each attempt ends exactly once");
    this.#awaitingIndex.delete(id);
    for (const read of reads) read.time = time;
    const later = reads.filter(({ minIndex }) => minIndex > index);
    const now = later.length === 0 ? reads : reads.filter(({ minIndex }) => minIndex <= index);
    this.#confirmed.push({ index, reads: now });
    for (const read of later) this.#confirmed.push({ index: read.minIndex, reads: [read] });
  }

  /** An attempt failed: its reads wait for the next one. */
  fail(id: ReadId): void {
    const reads = this.#awaitingIndex.get(id);
    assert(reads !== undefined, "reads: each attempt ends exactly once");
    this.#awaitingIndex.delete(id);
    this.#waiting.push(...reads);
  }

  /**
   * Takes the queries that may run once everything up to `handedOut` is applied. They share one ticket, except for scans,
   * which take long and get one each.
   */
  takeQueries(handedOut: number, node: NodeState): readonly QueryTicket[] {
    if (this.#confirmed.length > 0) {
      for (const { index, reads } of this.#confirmed) if (index <= handedOut) this.#ready.push(...reads);
      this.#confirmed = this.#confirmed.filter(({ index }) => index > handedOut);
    }
    for (const read of this.#ready) this.#findPeriod(read, node);
    const open = this.#stillOpen(this.#ready);
    this.#ready = [];
    if (open.length === 0) return NO_TICKETS;
    for (const read of open) if (read.isStale) read.ageMs = node.ageMs();
    const scans = open.filter(({ query }) => IS_SCAN[query.kind]).map((read) => this.#ticket([read]));
    if (scans.length === open.length) return scans;
    const quick = scans.length === 0 ? open : open.filter(({ query }) => !IS_SCAN[query.kind]);
    return [this.#ticket(quick), ...scans];
  }

  /** Finds the counter of the current period, if the read is for that, or refuses the read. */
  #findPeriod(read: WaitingRead, node: NodeState): void {
    const { query } = read;
    if (query.kind !== "get" || query.per === undefined) return;
    const time = read.time ?? node.time();
    if (time === undefined) return this.#respond(read, TIME_UNKNOWN);
    read.counter = keyInPeriod(query.key, this.#periodAt(query.per, time));
    read.query = { kind: "get", key: read.counter };
  }

  #ticket(reads: readonly WaitingRead[]): QueryTicket {
    const ticket = ++this.#tickets;
    this.#querying.set(ticket, reads);
    return { ticket, queries: reads.map((read) => read.query) };
  }

  /** The state machine has answered. */
  queried(ticket: number, { answers, index, term }: QueryAnswers): void {
    const reads = this.#querying.get(ticket);
    assert(reads !== undefined, "reads: each ticket is answered once");
    assert(reads.length === answers.length, "reads: each query has one answer");
    this.#querying.delete(ticket);
    this.#size -= totalRequestCount(reads);
    for (const [at, read] of reads.entries()) {
      const given = answers[at] as QueryAnswers["answers"][number];
      const { counter, ageMs } = read;
      const answer = given.kind === "get" && counter !== undefined ? { ...given, key: counter } : given;
      this.#respond(read, { kind: "answer", answer, index, term, ageMs });
    }
  }

  /** Refuses the reads that have waited too long, for whatever reason. */
  expire(nowMs: number, readMs: number, position: LogPosition): void {
    for (const reads of this.#all()) {
      for (const read of reads) {
        if (nowMs - read.arrivedMs < readMs) continue;
        const isBehind = read.minIndex > position.applied;
        this.#respond(read, isBehind ? behind(read.minIndex, readMs, position) : timedOut(readMs));
      }
    }
    this.#waiting = this.#stillOpen(this.#waiting);
    // An index that never comes must not keep these in memory.
    this.#confirmed = this.#confirmed
      .map(({ index, reads }) => ({ index, reads: this.#stillOpen(reads) }))
      .filter(({ reads }) => reads.length > 0);
  }

  /** Refuses all reads. Answers that the state machine still gives are ignored. */
  refuseAll(refusal: NodeRefusal): void {
    for (const reads of this.#all()) for (const read of reads) this.#respond(read, refusal);
  }

  #all(): readonly (readonly WaitingRead[])[] {
    const confirmed = this.#confirmed.map(({ reads }) => reads);
    return [
      this.#waiting,
      ...this.#awaitingIndex.values(),
      ...confirmed,
      this.#ready,
      ...this.#querying.values(),
    ];
  }

  /** The reads without a response; the others are forgotten. */
  #stillOpen(reads: readonly WaitingRead[]): WaitingRead[] {
    const open = reads.filter((read) => !read.hasResponse);
    this.#size -= totalRequestCount(reads) - totalRequestCount(open);
    return open;
  }

  #respond(read: WaitingRead, result: ReadResult): void {
    if (read.hasResponse) return;
    read.hasResponse = true;
    this.#responses.push({ kind: "read", id: read.id, reads: requestCount(read.query), result });
  }
}

function totalRequestCount(reads: readonly WaitingRead[]): number {
  return reads.reduce((sum, { query }) => sum + requestCount(query), 0);
}

/** How many requests of clients a read stands for. */
function requestCount(query: Query): number {
  return query.kind === "getMany" ? query.keys.length : 1;
}

/** Queries that may have to look at every counter; they run in a thread of their own. */
const IS_SCAN: Readonly<Record<Query["kind"], boolean>> = {
  get: false,
  getMany: false,
  list: false,
  changes: false,
  settings: false,
  scan: true,
  sum: true,
  select: true,
};

const NO_TICKETS: readonly QueryTicket[] = [];

function behind(minIndex: number, readMs: number, { applied, committed }: LogPosition): NodeRefusal {
  return {
    kind: "failed",
    code: "READ_TIMEOUT",
    detail: `The read asks for a state that has applied entry ${minIndex}; within ${readMs} ms this node has applied up to ${applied} and knows that ${committed} is committed. Retry, or ask another node.`,
    retryAfterMs: 500,
  };
}

function timedOut(readMs: number): NodeRefusal {
  return {
    kind: "failed",
    code: "READ_TIMEOUT",
    detail: `The read could not be confirmed and answered within ${readMs} ms. Retry, or read with consistency=stale.`,
    retryAfterMs: 500,
  };
}

/** Commit indexes of the leader that are remembered until they are applied; more would only add precision. */
const AWAITED_MAX = 64;

/** How old this node's state may be: the age of a stale read. */
export class Contact {
  readonly #contactMs: Map<NodeId, number> = new Map();
  /** Commit indexes that the leader reported and that are not applied here yet, oldest first. */
  #awaited: { readonly commit: number; readonly atMs: number }[] = [];
  /** Everything that was committed at this moment is applied here. */
  #freshMs: number | undefined;
  #leaderCommit = 0;

  /** The highest commit index that a leader has reported. */
  get leaderCommit(): number {
    return this.#leaderCommit;
  }

  recordContact(peer: NodeId, nowMs: number): void {
    this.#contactMs.set(peer, nowMs);
  }

  /** The leader has committed up to `commit`; this node has applied up to `applied`. */
  leaderCommitted(commit: number, nowMs: number, applied: number): void {
    this.#leaderCommit = Math.max(this.#leaderCommit, commit);
    if (commit <= applied) {
      this.#freshMs = nowMs;
      this.#awaited = [];
      return;
    }
    // The oldest will be applied first, so the newest gives way.
    if (this.#awaited.length === AWAITED_MAX) this.#awaited.pop();
    this.#awaited.push({ commit, atMs: nowMs });
  }

  applied(applied: number): void {
    while (this.#awaited[0] !== undefined && this.#awaited[0].commit <= applied) {
      this.#freshMs = this.#awaited.shift()?.atMs;
    }
  }

  /**
   * Maximum age of this node's state, ms: it has everything that was committed that long ago. On the leader, the time
   * since it last heard from a quorum. Undefined before the first contact.
   */
  ageMs(
    nowMs: number,
    state: { leads: boolean; self: NodeId; configuration: Configuration },
  ): number | undefined {
    if (!state.leads) return this.#freshMs === undefined ? undefined : nowMs - this.#freshMs;
    const timestamps = [...this.#contactMs.values(), nowMs].sort((a, b) => b - a);
    for (const timestamp of timestamps) {
      const inContactSince = (id: NodeId): boolean =>
        id === state.self || (this.#contactMs.get(id) ?? Number.NEGATIVE_INFINITY) >= timestamp;
      if (isQuorum(state.configuration, inContactSince)) return nowMs - timestamp;
    }
    return undefined;
  }
}
