/** Random operations of payload format 6 for the quotas of plan-commands.ts: `maxOverage`, `notifyBelow`, and direct changes of holds. */

import type { Prng } from "../../../src/base/index.ts";
import { changesOf, type Operation, type Outcome } from "../../../src/state-machine/index.ts";
import { add, batch } from "./commands.ts";
import { putOverride, putPolicy } from "./limiter-commands.ts";

const QUOTA_KEY = /^(?:tokens|brief|spend):(?:[xy]?|z\d+):/;

export function changesQuota(operation: Operation): boolean {
  return changesOf(operation).some((change) => QUOTA_KEY.test(change.key));
}

export class CreditDrawer {
  readonly #prng: Prng;
  readonly #holds: { readonly key: string; readonly id: string }[] = [];

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** Only an outcome names the counter of a hold. */
  observe(operation: Operation, outcome: Outcome): void {
    if (operation.kind !== "limit" || outcome.kind !== "done") return;
    for (const [at, { counter: key = "", event }] of outcome.verdicts?.entries() ?? [])
      if (event?.isHeld && QUOTA_KEY.test(key))
        this.#holds.push({ key, id: operation.limits[at]?.event ?? "" });
  }

  draw(): Operation {
    const prng = this.#prng;
    if (this.#holds.length > 0 && prng.chance(0.6)) return this.#changeHold();
    const [policy, maxOverage] = [prng.pick(["tokens", "tokens", "brief"]), prng.pick([null, 0n, 2n, 6n])];
    if (prng.chance(0.25)) return { ...putOverride(policy, "x", {}), patch: { maxOverage } };
    return {
      ...putPolicy(policy, undefined),
      patch: { maxOverage, notifyBelow: prng.pick([2n, 5n, 5n, null]) },
    };
  }

  /** Each operation needs the hold, so that none is a plain write to a closed period. */
  #changeHold(): Operation {
    const prng = this.#prng;
    const [first, second] = [prng.pick(this.#holds.slice(-2)), prng.pick(this.#holds.slice(-3))];
    const confirm = (hold: typeof first) => ({ kind: "resolveHold", ...hold, confirms: true }) as const;
    const resize = { kind: "resizeHold", ...first, by: prng.pick([1n, 4n, 9n]) } as const;
    return prng.pick([
      confirm(first),
      { ...confirm(first), by: 1n },
      resize,
      resize,
      batch(confirm(first), confirm(second)),
      batch(confirm(first), { ...confirm(second), id: "unknown" }),
      batch(resize, add(first.key, resize.by, { once: first.id })),
      batch(resize, add(first.key, prng.pick([0n, 2n, 6n, -2n]), { once: first.id, event: {} })),
    ]);
  }
}
