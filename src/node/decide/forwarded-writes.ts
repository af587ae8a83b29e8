/**
 * The bundles that a follower has sent to the leader, until their fate is known.
 *
 * A forwarded bundle is valid in one term only. The leader of that term accepts each sequence number at most once, and
 * records it in the log entry. So the follower can always find out what happened, even if the leader dies: either the tag
 * appears in the committed log, or an entry of a later term is committed first and the bundle never took effect.
 */

import type { Entry, NodeId, SnapshotMeta, Term } from "../../raft/index.ts";
import { type Bundle, readTags } from "../../state-machine/index.ts";
import type { BundleResult } from "../service/index.ts";
import type { Forward } from "./events.ts";

/** A write that is in a committed entry. Its items begin at the entry's item `firstItem`. */
export interface Located<Write> {
  readonly write: Write;
  readonly firstItem: number;
  /** The response to a script. */
  readonly note?: string;
}

interface Attempt<Write> extends Forward {
  readonly write: Write;
  /** Whether the bundle was sent more than once. A refusal of one copy then says nothing about the others. */
  isResent: boolean;
  /** Whether the log cannot supply the result, for example because an installed snapshot may include the bundle. */
  isHidden: boolean;
}

/** What the leader's response means for a forwarded write. */
type Reaction<Write> = { readonly write: Write; readonly action: "respond" | "retry" } | undefined;

/** The refusals of a node that no longer leads, or is about to stop leading. The next leader may accept the write. */
const LEADER_GONE: ReadonlySet<string> = new Set(["NO_LEADER", "SHUTTING_DOWN", "STATE_DIVERGED"]);

export class ForwardedWrites<Write extends { readonly bundle: Bundle }> {
  readonly #sender: number;
  /** The attempts by sequence number, oldest first. They all belong to the same term. */
  readonly #attempts: Map<number, Attempt<Write>> = new Map();
  readonly #connected: Set<NodeId> = new Set();
  #outbox: Forward[] = [];
  #seq = 0;
  #bytes = 0;
  /** Set after a refusal, so that the write is retried at the next tick instead of immediately. */
  #isPaused = false;

  /** @param sender - identifies this process in the log. Sequence numbers restart with each process. */
  constructor(sender: number) {
    this.#sender = sender;
  }

  get isEmpty(): boolean {
    return this.#attempts.size === 0;
  }

  get term(): Term | undefined {
    return this.#attempts.values().next().value?.origin.term;
  }

  takeOutbox(): readonly Forward[] {
    const outbox = this.#outbox;
    this.#outbox = [];
    return outbox;
  }

  tick(): void {
    this.#isPaused = false;
  }

  isConnected(peer: NodeId): boolean {
    return this.#connected.has(peer);
  }

  /** A new connection resends the peer's pending bundles, because the old one may have lost them. */
  connection(peer: NodeId, isUp: boolean): void {
    this.#outbox = this.#outbox.filter(({ to }) => to !== peer);
    if (!isUp) return void this.#connected.delete(peer);
    this.#connected.add(peer);
    for (const attempt of this.#attempts.values()) {
      if (attempt.to !== peer) continue;
      attempt.isResent = true;
      this.#outbox.push({ to: peer, origin: attempt.origin, bundle: attempt.bundle });
    }
  }

  /** Forwards a write, unless that is not possible now. One bundle may exceed `bytesMax` if no other is in flight. */
  trySend(write: Write, to: NodeId, term: Term, bytesMax: number): boolean {
    const { bundle } = write;
    if (this.#isPaused || !this.#connected.has(to)) return false;
    if (!this.isEmpty && this.#bytes + bundle.bytes > bytesMax) return false;
    const origin = { term, sender: this.#sender, seq: ++this.#seq };
    this.#attempts.set(origin.seq, { to, origin, bundle, write, isResent: false, isHidden: false });
    this.#bytes += bundle.bytes;
    this.#outbox.push({ to, origin, bundle });
    return true;
  }

  /** Handles the leader's response. Returns undefined if it decides nothing, and the log has to decide. */
  onResult(seq: number, result: BundleResult): Reaction<Write> {
    const attempt = this.#attempts.get(seq);
    if (attempt === undefined) return undefined;
    if (result.kind === "applied") return { write: this.#remove(attempt), action: "respond" };
    if (attempt.isResent || (result.kind === "failed" && result.code === "OUTCOME_UNKNOWN")) return undefined;
    const isLeaderGone = result.kind === "redirect" || LEADER_GONE.has(result.code);
    if (isLeaderGone) this.#isPaused = true;
    return { write: this.#remove(attempt), action: isLeaderGone ? "retry" : "respond" };
  }

  /**
   * Removes the writes that a committed entry decides. The entry contains the `found` writes, in this order. The
   * `skipped` writes are older than a bundle in the entry but are not in the log, so the leader has refused them. They
   * must not be sent to the next leader, which would apply them out of order.
   */
  takeContained(entry: Entry): {
    readonly found: readonly Located<Write>[];
    readonly skipped: readonly Write[];
  } {
    const found: Located<Write>[] = [];
    const skipped: Write[] = [];
    const tags = entry.kind === "command" && entry.term === this.term ? readTags(entry.data) : [];
    for (const { sender, seq, ...place } of tags) {
      if (sender !== this.#sender) continue;
      // The leader runs scripts in an order of its own, so they neither skip other bundles nor count as skipped.
      if (place.note === undefined) skipped.push(...this.#takeOlder(seq));
      const attempt = this.#attempts.get(seq);
      if (attempt === undefined) continue;
      // The response to this script was too long for the log, so only the leader can supply it.
      if (place.note === "") attempt.isHidden = true;
      else found.push({ write: this.#remove(attempt), ...place });
    }
    return { found, skipped };
  }

  #takeOlder(seq: number): readonly Write[] {
    const older: Write[] = [];
    for (const attempt of this.#attempts.values()) {
      if (attempt.origin.seq >= seq) break;
      if (!attempt.isHidden && attempt.bundle.isScript !== true) older.push(this.#remove(attempt));
    }
    return older;
  }

  /**
   * Removes the writes of terms before `term`, of which an entry is now committed. The caller must first have passed all
   * earlier entries to {@link takeContained}. The `lost` writes never took effect, and the `hidden` ones may have.
   */
  takeOutdated(term: Term): { readonly lost: readonly Write[]; readonly hidden: readonly Write[] } {
    const lost: Write[] = [];
    const hidden: Write[] = [];
    for (const attempt of this.#attempts.values()) {
      if (attempt.origin.term >= term) break;
      (attempt.isHidden ? hidden : lost).push(this.#remove(attempt));
    }
    return { lost, hidden };
  }

  /** Records that a snapshot has replaced entries that this node never saw. */
  restored({ term }: SnapshotMeta): void {
    for (const attempt of this.#attempts.values()) if (term >= attempt.origin.term) attempt.isHidden = true;
  }

  /** Stops tracking the writes that match, and returns them. They may still take effect. */
  giveUp(matches: (write: Write) => boolean): readonly Write[] {
    return [...this.#attempts.values()].filter(({ write }) => matches(write)).map((one) => this.#remove(one));
  }

  #remove({ origin, bundle, write }: Attempt<Write>): Write {
    this.#attempts.delete(origin.seq);
    this.#bytes -= bundle.bytes;
    return write;
  }
}
