import type { NodeId, Term } from "../../raft/index.ts";
import type { TelemetryEvent } from "./events.ts";

/** A node that stays without a leader keeps starting pre-votes. At most one of them is reported in this many ms. */
const REPEAT_MS = 60_000;

/**
 * Suppresses the repeated pre-votes of a node that finds no leader. Such a node tries several times a second, which
 * would log about ten thousand identical lines an hour and push all earlier events out of the history within a minute.
 */
export class TraceFilter {
  #last: { readonly term: Term; readonly atMs: number } | undefined;
  /** The term of each peer's last reported pre-vote since this node lost its leader. */
  readonly #preVotes: Map<NodeId, number> = new Map();

  /** Returns false for a repeated pre-vote. @param nowMs - the time on a monotonic clock. */
  accepts(event: TelemetryEvent, nowMs: number): boolean {
    if (event.kind === "leader" && event.leader !== undefined) {
      this.#last = undefined;
      this.#preVotes.clear();
    }
    if (event.kind === "preVote") {
      if (this.#preVotes.get(event.peer) === event.term) return false;
      this.#preVotes.set(event.peer, event.term);
    }
    if (event.kind !== "role") return true;
    const last = this.#last;
    if (event.role !== "preCandidate") {
      this.#last = undefined;
      return true;
    }
    if (last !== undefined && last.term === event.term && nowMs - last.atMs < REPEAT_MS) return false;
    this.#last = { term: event.term, atMs: nowMs };
    return true;
  }
}
