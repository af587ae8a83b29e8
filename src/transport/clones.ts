/** Detects two processes that run under one node ID. Each redials when the other replaces its link, so they take turns. */

import type { NodeId } from "../raft/index.ts";

/** A node that moves after a power cut replaces its half-open link once, and again if it moves back. */
const TAKEOVERS_MIN = 3;
/** Takeovers that are further apart are unrelated. A process that has lost its link redials within a second. */
const TAKEOVER_GAP_MS = 5_000;

export class CloneDetector {
  readonly #takeovers = new Map<NodeId, { count: number; atMs: number; origins: readonly string[] }>();

  /**
   * Records a new link of `peer`. An origin describes where a link comes from.
   * @param replaced - the origin of the peer's previous link, if that is still open.
   * @returns both origins, once for each series of takeovers that reveals a clone.
   */
  record(
    peer: NodeId,
    origin: string,
    replaced: string | undefined,
    nowMs: number,
  ): readonly string[] | undefined {
    if (replaced === undefined || replaced === origin) return undefined;
    const last = this.#takeovers.get(peer);
    const count = last !== undefined && nowMs - last.atMs < TAKEOVER_GAP_MS ? last.count + 1 : 1;
    const origins = [origin, replaced].sort();
    this.#takeovers.set(peer, { count, atMs: nowMs, origins });
    return count === TAKEOVERS_MIN ? origins : undefined;
  }

  /** Returns both origins of `peer` while a clone of it runs. */
  origins(peer: NodeId, nowMs: number): readonly string[] | undefined {
    const last = this.#takeovers.get(peer);
    const isCloned = last !== undefined && last.count >= TAKEOVERS_MIN && nowMs - last.atMs < TAKEOVER_GAP_MS;
    return isCloned ? last.origins : undefined;
  }
}
