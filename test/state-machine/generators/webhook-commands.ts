/** Sign-ups and top-ups that arrive again or late, for the policies and plans of plan-commands.ts, and windows that change. */

import { Prng } from "../../../src/base/index.ts";
import {
  type Assign,
  applyPayload,
  type Item,
  type Operation,
  type Payload,
} from "../../../src/state-machine/index.ts";
import { MemoryTable } from "../kits/memory-table.ts";
import { withWorkLimits } from "../model/expiry-trace.ts";
import { item, WIDE } from "./commands.ts";
import { resolveOperation } from "./erasure-commands.ts";
import { check, DAY_MS, HOUR_MS, putOverride } from "./limiter-commands.ts";
import { assign, planHistory, putGrant, startPeriod } from "./plan-commands.ts";

const TRIAL_MS = 14 * DAY_MS;
const LIMIT = { policy: "tokens", subject: "x" } as const;

const formatAnchor = (time: number): string => new Date(time).toISOString();

export class WebhookDrawer {
  readonly #prng: Prng;
  #ids = 0;
  /** When the latest `newPeriod` request was drawn. */
  #endedAt: number | undefined;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  draw(time: number): Operation[] {
    if (this.#prng.chance(0.1)) return this.#endPeriod(time);
    if (this.#endedAt !== undefined && this.#prng.chance(0.15)) return [this.#followEnd(this.#endedAt)];
    const dice = this.#prng.real();
    if (dice < 0.25) return this.#signUpTwice(time - (time % 1_000));
    if (dice < 0.55) return [this.#record(time), this.#record(time)];
    if (dice < 0.6) return [{ ...check({ ...LIMIT, cost: 0n }), resets: true }];
    return dice < 0.7 ? [this.#checkWindow(), this.#checkWindow()] : [this.#topUp(time)];
  }

  /** An event that is dated ahead delays the end. */
  #endPeriod(time: number): Operation[] {
    const prng = this.#prng;
    const at = time + prng.pick([0, 900, 4_000, 299_999, 300_000]);
    this.#endedAt = time;
    return [
      { ...check({ ...LIMIT, event: `w${++this.#ids}`, cost: 30n, at }), isUsage: true },
      startPeriod("x", prng.pick(["free", "pro"]), time),
      this.#followEnd(time),
    ];
  }

  #followEnd(endedAt: number): Operation {
    const prng = this.#prng;
    if (prng.chance(0.25))
      return putOverride(LIMIT.policy, "x", prng.pick([undefined, { max: 25n }, { max: 70n }]));
    const asOf = prng.chance(0.4) ? undefined : endedAt + prng.pick([-500, 0, 500, 2_000]);
    return { ...assign("x", { plan: prng.pick(["free", "pro"]), next: null }), asOf };
  }

  #checkWindow(): Operation {
    const prng = this.#prng;
    const rule = {
      algorithm: "fixed",
      max: prng.pick([2n, 50n]),
      windowMs: prng.pick([500, HOUR_MS, 40 * DAY_MS]),
    } as const;
    return check({ key: "deployed", rule, cost: prng.pick([0n, 1n, 2n]) });
  }

  #signUpTwice(now: number): Assign[] {
    const prng = this.#prng;
    const plan = prng.pick(["free", "pro"]);
    const first = now - prng.pick([1_000, 1_000, HOUR_MS, 3 * DAY_MS - 1_000, 3 * DAY_MS]);
    const nextPlan = prng.pick([null, null, "pro", "pro", "free"]);
    const dating = prng.pick(["none", "none", "event", "events", "anchor"] as const);
    return [first, now].map((start) => {
      const from = start + TRIAL_MS;
      const later = prng.chance(0.7) ? nextPlan : prng.pick([null, "pro"]);
      const next = later === null ? null : { plan: later, from, anchor: formatAnchor(from) };
      const events = first - prng.pick([300, 700]);
      return {
        ...assign("x", { plan, anchor: formatAnchor(start), next }),
        anchors: [],
        impliedPeriod: start,
        asOf: { none: undefined, event: first - 500, events, anchor: start }[dating],
        ...(next && { impliesNextPeriod: true }),
      };
    });
  }

  #record(time: number): Operation {
    const prng = this.#prng;
    const at = time - prng.pick([0, 400, 1_500, HOUR_MS]);
    return {
      ...check({ ...LIMIT, event: `w${++this.#ids}`, cost: prng.pick([4n, 12n, 30n]), at }),
      isUsage: true,
    };
  }

  #topUp(time: number): Operation {
    const prng = this.#prng;
    const expiresAt = time - prng.pick([0, 300, 1_000, HOUR_MS, 2 * DAY_MS]);
    const asOf = expiresAt - prng.pick([0, 500, HOUR_MS, 20 * DAY_MS]);
    const expiry = asOf < expiresAt && prng.chance(0.5) ? { afterMs: expiresAt - asOf } : { at: expiresAt };
    return {
      ...putGrant(LIMIT.policy, LIMIT.subject, `w${++this.#ids}`, prng.pick([1n, 3n, 20n])),
      asOf,
      expiry,
    };
  }
}

/** A log of cluster version 11 that continues in version 12, and for an odd seed in version 13. */
export function webhookHistory(seed: number, entries: number): (Payload & { items: Item[] })[] {
  const prng = new Prng(seed + 3_000_000);
  const table = new MemoryTable();
  const drawer = new WebhookDrawer(prng);
  const upgradeAt = prng.pick([1, 10, 25]);
  return withWorkLimits(planHistory(seed, entries, 0, 7), seed).map((entry, at) => {
    const time = entry.time ?? 0;
    const drawn = at === 0 ? [] : drawer.draw(time).map((one) => item(one));
    const items = [...entry.items, ...drawn].map((one) => {
      if (one.kind === "run") return one;
      const operation = resolveOperation(table, one.command.operation, time, () => table.subjectKeys());
      return { ...one, command: { ...one.command, operation } };
    });
    const upgraded = seed % 2 === 1 && at >= entries / 2 ? 12 : 11;
    const payload = { ...entry, format: at < upgradeAt ? 10 : upgraded, items } as const;
    applyPayload(table, payload, WIDE);
    return payload;
  });
}
