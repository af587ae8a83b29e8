/**
 * Moves the clients of a sick follower to other nodes. Redis clients resend their unanswered commands after a Sentinel's switch, so
 * the node first refuses new writes, and responds to the pending ones. It is then *drained*, and Sentinels may switch.
 *
 * Some clients know only this node, so the refusals end after a while. A front end that was stuck may still hold commands that its
 * clients have sent again elsewhere, so the refusals last for as long as the front end is sick.
 */

import type { SlowPart } from "../../base/index.ts";

export class Evacuation {
  readonly #drainedMsMax: number;
  #phase: "none" | "draining" | "drained" | "over" = "none";
  #drainedMs = 0;

  /** @param drainedMsMax - how long the node stays drained. */
  constructor(drainedMsMax: number) {
    this.#drainedMsMax = drainedMsMax;
  }

  get refusesWrites(): boolean {
    return this.#phase === "draining" || this.isDrained;
  }

  get isDrained(): boolean {
    return this.#phase === "drained";
  }

  advance(
    node: {
      readonly sickParts: readonly SlowPart[];
      readonly isLeader: boolean;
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
  }
}

/** Applies do not wait for a slow flush until their memory is full, and then they are slow themselves. */
function delaysClients(parts: readonly SlowPart[]): boolean {
  return parts.some(({ part }) => part !== "flush");
}
