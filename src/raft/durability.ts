/**
 * Tracks which log entries, term and vote are on disk, and holds back the messages that depend on unfinished writes.
 * DESIGN.md defines the persistence rules P1 to P15.
 */

import { assert } from "../base/index.ts";
import type { LogWrite } from "./events.ts";
import type { RaftLog } from "./log.ts";
import {
  before,
  type Entry,
  type HardState,
  type Index,
  type Message,
  minIndex,
  type NodeId,
  next,
  type SnapshotMeta,
  type Term,
} from "./types.ts";

interface Outstanding {
  readonly seq: number;
  /** The last index that this write makes durable. A later truncation lowers it. */
  through: Index | undefined;
  readonly term: Term | undefined;
  readonly install: SnapshotMeta | undefined;
  ticks: number;
}

/**
 * Turns changes in memory into numbered disk writes, and tracks which writes are durable. Writes become durable in
 * order (rule P1 in DESIGN.md).
 *
 * An index counts as durable only when the write that contains its current entry has completed. An older write proves
 * nothing if its entries have since been truncated and replaced (known bug T20 in test/raft/bugs.ts).
 */
export class DurabilityTracker {
  #seq = 0;
  #persisted = 0;
  /**
   * The value of `#persisted` when {@link giveUp} declared the disk stalled. The disk counts as stalled until
   * `#persisted` advances.
   */
  #givenUp: number | undefined;
  #outstanding: Outstanding[] = [];
  /** The term, vote and commit index that were most recently put into a write. */
  #written: HardState;
  #durableTerm: Term;
  /** The sequence number of the last write that changed the term or vote. */
  #hardStateSeq = 0;
  #durable: Index;
  /** The last index that was put into a write. */
  #emitted: Index;
  #truncateFrom: Index | undefined;
  #install: SnapshotMeta | undefined;
  #compact: SnapshotMeta | undefined;
  #installed: SnapshotMeta | undefined;

  constructor(hardState: HardState, last: Index) {
    this.#written = hardState;
    this.#durableTerm = hardState.term;
    this.#durable = last;
    this.#emitted = last;
  }

  /** The log on disk matches the log in memory up to this index. */
  get durable(): Index {
    return this.#durable;
  }

  get durableTerm(): Term {
    return this.#durableTerm;
  }

  /** The sequence number of the latest write; 0 before the first. */
  get latestSeq(): number {
    return this.#seq;
  }

  get hardStateSeq(): number {
    return this.#hardStateSeq;
  }

  hasRecorded({ term, vote }: Pick<HardState, "term" | "vote">): boolean {
    const { term: written, vote: given } = this.#written;
    return term === written && vote === given && this.#hardStateSeq <= this.#persisted;
  }

  /** All writes up to this number are durable. */
  get persistedSeq(): number {
    return this.#persisted;
  }

  /** Whether the log write that installs a leader's snapshot is still pending. */
  get installing(): boolean {
    return this.#install !== undefined || this.#outstanding.some((write) => write.install !== undefined);
  }

  /** The age in ticks of the oldest write that is not durable yet. */
  get waitingTicks(): number {
    return this.#outstanding[0]?.ticks ?? 0;
  }

  /** Treats the disk as stalled until its next write completes. */
  giveUp(): void {
    this.#givenUp = this.#persisted;
  }

  get isGivenUp(): boolean {
    return this.#givenUp === this.#persisted;
  }

  tick(): void {
    for (const write of this.#outstanding) write.ticks++;
  }

  /** Records that the log was truncated from index `from` on. */
  truncated(from: Index): void {
    const keep = before(from);
    if (this.#emitted >= from) {
      const pending = this.#truncateFrom;
      this.#truncateFrom = pending === undefined ? from : minIndex(pending, from);
      this.#emitted = keep;
    }
    this.#durable = minIndex(this.#durable, keep);
    for (const write of this.#outstanding) {
      if (write.through !== undefined) write.through = minIndex(write.through, keep);
    }
  }

  /** Records that the log was replaced by a snapshot. */
  installed(meta: SnapshotMeta): void {
    this.#install = meta;
    this.#truncateFrom = undefined;
    this.#compact = undefined;
    this.#emitted = meta.index;
    // No part of the new log is durable until the write that installs the snapshot completes. This is true even of
    // indexes that were durable in the old log.
    this.#durable = minIndex(this.#durable, before(meta.index));
    for (const write of this.#outstanding) write.through = undefined;
  }

  compacted(meta: SnapshotMeta): void {
    this.#compact = meta;
  }

  /** Returns all changes since the last call as one batch; undefined if there are none. */
  take(state: {
    readonly term: Term;
    readonly vote: NodeId | undefined;
    readonly log: RaftLog;
  }): LogWrite | undefined {
    const { log } = state;
    const append: readonly Entry[] =
      log.last.index > this.#emitted ? log.slice(next(this.#emitted), Number.POSITIVE_INFINITY) : [];
    const voteChanged = state.term !== this.#written.term || state.vote !== this.#written.vote;
    const other = append.length > 0 || this.#truncateFrom !== undefined || this.#install !== undefined;
    if (!voteChanged && !other && this.#compact === undefined) return undefined;
    // A new commit index alone never triggers a write. The commit index is stored only along with other changes (rule
    // P8 in DESIGN.md).
    const hardState = { term: state.term, vote: state.vote, commit: log.committed };
    const withHardState = voteChanged || hardState.commit !== this.#written.commit;
    const write: { -readonly [Field in keyof LogWrite]: LogWrite[Field] } = { seq: ++this.#seq, append };
    if (withHardState) write.hardState = hardState;
    if (this.#truncateFrom !== undefined) write.truncateFrom = this.#truncateFrom;
    if (this.#install !== undefined) write.install = this.#install;
    if (this.#compact !== undefined) write.compact = this.#compact;
    if (withHardState) this.#written = hardState;
    if (voteChanged) this.#hardStateSeq = write.seq;
    this.#recordIssued(write, voteChanged ? state.term : undefined, log.last.index);
    return write;
  }

  #recordIssued(write: LogWrite, term: Term | undefined, last: Index): void {
    const moved = write.append.length > 0 || write.install !== undefined;
    this.#outstanding.push({
      seq: write.seq,
      through: moved ? last : undefined,
      term,
      install: write.install,
      ticks: 0,
    });
    this.#emitted = last;
    this.#truncateFrom = undefined;
    this.#install = undefined;
    this.#compact = undefined;
  }

  /**
   * All writes up to `seq` are durable. Duplicate and delayed calls are ignored (known bug T19 in test/raft/bugs.ts).
   */
  persisted(seq: number): void {
    assert(seq <= this.#seq, "durability: only a write that was issued can be durable");
    if (seq <= this.#persisted) return;
    this.#persisted = seq;
    while (this.#outstanding[0] !== undefined && this.#outstanding[0].seq <= seq) {
      const write = this.#outstanding.shift() as Outstanding;
      if (write.through !== undefined && write.through > this.#durable) this.#durable = write.through;
      if (write.term !== undefined) this.#durableTerm = write.term;
      if (write.install !== undefined) this.#installed = write.install;
    }
  }

  /**
   * Returns the snapshot whose installation became durable since the last call, if any. The state machine may now be
   * restored from that snapshot.
   */
  takeInstalled(): SnapshotMeta | undefined {
    const meta = this.#installed;
    this.#installed = undefined;
    return meta;
  }
}

/**
 * Holds each outgoing message until the state that it reports is durable (rules P2 to P5 in DESIGN.md):
 *
 * | message                        | is sent when                                                 |
 * |--------------------------------|--------------------------------------------------------------|
 * | pre-vote request and its grant | immediately, because no node has entered their term yet      |
 * | vote request                   | this node's term, vote and whole log are durable (P3)        |
 * | granted vote                   | the vote is durable (P4)                                     |
 * | accepted append                | the entries up to `match` and the term are durable (P5)      |
 * | all others                     | the term is durable (P2); the leader's entries need not be   |
 */
export class Outbox {
  #messages: Message[] = [];
  /** Messages that wait for a write, oldest first. */
  #held: { readonly seq: number; readonly message: Message }[] = [];

  push(message: Message): void {
    this.#messages.push(message);
  }

  /**
   * Returns the messages that can be sent now. Call this after {@link DurabilityTracker.take}, so
   * that every change is part of a write.
   */
  take(durability: DurabilityTracker): readonly Message[] {
    const all = this.#held;
    for (const message of this.#messages) all.push({ seq: requiredSeq(message, durability), message });
    const sendable: Message[] = [];
    if (all.length === 0) return sendable;
    this.#messages = [];
    this.#held = [];
    for (const held of all) {
      if (held.seq > durability.persistedSeq) this.#held.push(held);
      else sendable.push(held.message);
    }
    return sendable;
  }
}

/**
 * Returns the sequence number of the write that must be durable before `message` is sent, or 0 if
 * there is none.
 */
function requiredSeq(message: Message, durability: DurabilityTracker): number {
  switch (message.kind) {
    case "requestPreVote":
      return 0;
    case "preVoteResponse":
      return message.granted ? 0 : durability.hardStateSeq;
    case "requestVote":
      return durability.latestSeq;
    case "appendResponse":
      if (message.ok && message.match > durability.durable) return durability.latestSeq;
      return durability.hardStateSeq;
    default:
      // This case includes a granted vote, because the write numbered `hardStateSeq` stores both term and vote.
      return durability.hardStateSeq;
  }
}
