/** Random voids with `clawsBack`, beside the operations of plan-commands.ts. */

import { Prng } from "../../../src/base/index.ts";
import type { Operation, PutGrant } from "../../../src/state-machine/index.ts";
import { item } from "./commands.ts";
import { planHistory, putGrant } from "./plan-commands.ts";

export class ClawbackDrawer {
  readonly #prng: Prng;
  readonly #grants: PutGrant[] = [];

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** Returns the voids that follow this operation. The audit expects no overage in the policy `prepaid`. */
  follow(operation: Operation): PutGrant[] {
    if (operation.kind === "grant" && operation.policy !== "prepaid") this.#grants.push(operation);
    if (this.#grants.length === 0 || !this.#prng.chance(0.06)) return [];
    const { policy, subject, id } = this.#prng.pick(this.#grants.slice(-4));
    return [{ ...putGrant(policy, subject, id), clawsBack: true }];
  }
}

export function clawbackHistory(seed: number, entries: number): ReturnType<typeof planHistory> {
  const drawer = new ClawbackDrawer(new Prng(seed));
  return planHistory(seed, entries, 0, 7).map((payload) => ({
    ...payload,
    items: payload.items.flatMap((one) => {
      const voids = one.kind === "command" ? drawer.follow(one.command.operation) : [];
      return [one, ...voids.map((operation) => item(operation))];
    }),
  }));
}
