import type { NodeId } from "../../raft/index.ts";

/** A gap between two ticks counts as at most this many ms. A longer gap means that this process was paused. */
const GAP_MS_MAX = 100;

/** Records when each peer last sent a message, by a clock that stops while this process is paused. */
export class LastContact {
  readonly #reachableTicks: number;
  readonly #at: Map<NodeId, { readonly tick: number; readonly ms: number }> = new Map();
  #ticks = 0;
  #ms = 0;
  #tickedMs: number | undefined;

  constructor(reachableTicks: number) {
    this.#reachableTicks = reachableTicks;
  }

  tick(nowMs: number): void {
    this.#ticks++;
    this.#ms += Math.min(GAP_MS_MAX, nowMs - (this.#tickedMs ?? nowMs));
    this.#tickedMs = nowMs;
  }

  record(peer: NodeId): void {
    this.#at.set(peer, { tick: this.#ticks, ms: this.#ms });
  }

  /** Whether a message from `peer` arrived within the last `withinTicks` ticks. */
  isReachable(peer: NodeId, withinTicks: number = this.#reachableTicks): boolean {
    const at = this.#at.get(peer);
    return at !== undefined && this.#ticks - at.tick <= withinTicks;
  }

  /** The current time in ms, not counting pauses of this process. */
  get nowMs(): number {
    return this.#ms;
  }

  /** Returns when the last message from `peer` arrived, on the scale of {@link nowMs}; undefined if none has. */
  lastContactMs(peer: NodeId): number | undefined {
    return this.#at.get(peer)?.ms;
  }
}
