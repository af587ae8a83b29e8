import type { Term } from "../../raft/index.ts";
import type { TelemetryEvent } from "./events.ts";

/** A node that goes on without a leader says so this often, ms. */
const REPEAT_MS = 60_000;

/**
 * Passes over the repeated pre-votes of a node that finds no leader. It asks several times a second; that would be some
 * ten thousand equal lines an hour, and push all earlier events off the list within a minute.
 */
export class TraceFilter {
  #last: { readonly term: Term; readonly atMs: number } | undefined;

  /** False for a repeated attempt. @param nowMs of a monotonic clock. */
  accepts(event: TelemetryEvent, nowMs: number): boolean {
    if (event.kind === "leader" && event.leader !== undefined) this.#last = undefined;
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
