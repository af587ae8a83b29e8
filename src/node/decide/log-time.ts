import type { Term } from "../../raft/index.ts";

/**
 * Measures how many ms have passed on the leader's clock since that leader's previous entry. Each entry records this
 * interval, and the state machine adds the intervals up to get a deterministic clock, called log time.
 */
export class LogTime {
  /** The timestamp, in ms, up to which elapsed time has already been recorded in the entries of `term`. */
  #stamped: { readonly term: Term; readonly atMs: number } | undefined;
  #skippedMs = 0;

  skip(ms: number): void {
    this.#skippedMs += ms;
  }

  /**
   * Returns the whole ms since this leader's previous entry, or 0 for the first entry of a term. The remaining fraction
   * of a ms is added to the next result.
   */
  elapsed(term: Term, nowMs: number): number {
    const since = this.#stamped?.term === term ? this.#stamped.atMs : nowMs;
    const elapsed = Math.floor(nowMs - since);
    this.#stamped = { term, atMs: since + elapsed };
    const skippedMs = this.#skippedMs;
    this.#skippedMs = 0;
    return elapsed + skippedMs;
  }
}
