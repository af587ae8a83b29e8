/**
 * Clients that behave like a pipelined Redis connection. Each sends several writes to one node without waiting for the
 * responses, and asks for forwarding. The writes have no idempotency keys and are never retried. Each write adds a
 * different amount, so the checkers can recognize it in the log.
 */

import type { Prng } from "../../../src/base/index.ts";
import type { WriteResult } from "../../../src/node/service/index.ts";
import type { Command } from "../../../src/state-machine/index.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Forwarding } from "../engine/hooks.ts";
import type { Profile } from "../engine/profile.ts";
import type { Roster } from "../engine/roster.ts";
import type { SimNode } from "../engine/sim-node.ts";

export const PIPELINED_KEY = "pipelined";

const DEPTH_MAX = 6;
/** The maximum time between two writes of one pipeline, ms. Most are far enough apart to get a bundle of their own. */
const GAP_MS = 4;
/** A pipeline pauses this much longer than other clients, because it does not wait for responses, ms. */
const PAUSE_MS = 80;
const CHANCE_OF_FAIL_FAST = 0.3;

/** Returns the number that identifies a pipelined write, or undefined for any other command. */
export function pipelinedNumber({ operation }: Command): number | undefined {
  return operation.kind === "add" && operation.key === PIPELINED_KEY ? Number(operation.by) : undefined;
}

export function drawForwarding(prng: Prng): Forwarding {
  return prng.chance(CHANCE_OF_FAIL_FAST) ? "failFast" : "wait";
}

interface PipelinesOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly profile: Profile;
  readonly roster: Roster;
}

export class Pipelines {
  readonly #options: PipelinesOptions;
  #writes = 0;
  #isStopped = false;

  constructor(options: PipelinesOptions) {
    this.#options = options;
  }

  start(): void {
    for (let left = this.#options.profile.pipelines; left > 0; left--) this.#pause();
  }

  stop(): void {
    this.#isStopped = true;
  }

  write(
    node: SimNode,
    forwarding: Forwarding,
    respond: (result: WriteResult) => void = () => undefined,
  ): void {
    const command: Command = { operation: { kind: "add", key: PIPELINED_KEY, by: BigInt(++this.#writes) } };
    node.request(
      (id) => ({ kind: "write", id, command, forwarding }),
      (result) => respond(result as WriteResult),
    );
  }

  #pause(): void {
    const { queue, prng, profile, roster } = this.#options;
    queue.after(prng.real() * (PAUSE_MS + 2 * profile.thinkMs), () => {
      const nodes = roster.members.length > 0 && prng.chance(0.95) ? roster.members : roster.nodes;
      this.#send(prng.pick(nodes), drawForwarding(prng), prng.between(1, DEPTH_MAX));
    });
  }

  #send(node: SimNode, forwarding: Forwarding, left: number): void {
    if (this.#isStopped) return;
    if (left === 0 || !node.isUp) return this.#pause();
    const { queue, prng } = this.#options;
    this.write(node, forwarding);
    queue.after(prng.real() * GAP_MS, () => this.#send(node, forwarding, left - 1));
  }
}
