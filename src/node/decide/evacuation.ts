/**
 * Moves clients from a sick follower to other nodes, if they can fail over. For all other callers a refusal would be a lost
 * count, so the node keeps serving them, however slowly.
 *
 * Redis clients resend their unanswered commands after a Sentinel's switch. The node therefore first refuses their new writes
 * (`Bundle.canFailOver`), and responds to their pending ones. It is then *drained*: Sentinels may switch, and the HTTP port
 * refuses the callers that retry. This ends after a while, because a caller that seems able to fail over may know only this node.
 *
 * A front end that was stuck may still hold requests that any caller has given up and sent again elsewhere. The node then
 * refuses every write, for as long as the front end is sick.
 */

import type { SlowPart } from "../../base/index.ts";
import type { Bundle } from "../../state-machine/index.ts";

export class Evacuation {
  readonly #drainedMsMax: number;
  #phase: "none" | "draining" | "drained" | "over" = "none";
  #drainedMs = 0;
  /** Whether the front end has been sick during this evacuation. */
  #wasStuck = false;

  /** @param drainedMsMax - how long the node stays drained. */
  constructor(drainedMsMax: number) {
    this.#drainedMsMax = drainedMsMax;
  }

  /** A redirect is never refused, because it leads away from this node. */
  refuses({ forward, canFailOver }: Bundle): boolean {
    return this.#isActive && forward === true && (canFailOver === true || this.#wasStuck);
  }

  get isDrained(): boolean {
    return this.#phase === "drained";
  }

  get #isActive(): boolean {
    return this.#phase === "draining" || this.isDrained;
  }

  advance(
    node: {
      readonly sickParts: readonly SlowPart[];
      readonly isLeader: boolean;
      /** Whether a caller that may fail over is waiting for a write. */
      readonly hasWrites: boolean;
    },
    nowMs: number,
  ): void {
    const isStuck = node.sickParts.some(({ part }) => part === "frontEnd");
    if (node.isLeader) this.#phase = "none";
    else if (this.isDrained) {
      if (!isStuck && nowMs - this.#drainedMs >= this.#drainedMsMax) this.#phase = "over";
    } else if (!delaysClients(node.sickParts)) this.#phase = "none";
    else if (this.#phase !== "over" || isStuck) {
      this.#phase = node.hasWrites ? "draining" : "drained";
      this.#drainedMs = nowMs;
    }
    this.#wasStuck = this.#isActive && (this.#wasStuck || isStuck);
  }
}

/** Applies do not wait for a slow flush until their memory is full, and then they are slow themselves. */
function delaysClients(parts: readonly SlowPart[]): boolean {
  return parts.some(({ part }) => part !== "flush");
}
