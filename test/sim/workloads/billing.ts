/** The requests of clients that bill and sell: quotas, events with their own timestamps, and reservations. */

import type { Prng } from "../../../src/base/index.ts";
import {
  type Add,
  type Change,
  type Expiry,
  type Operation,
  type Period,
  perOf,
} from "../../../src/state-machine/index.ts";
import type { Query } from "../../../src/store/index.ts";
import { saidOnce } from "../../state-machine/generators/commands.ts";

type PeriodChoice = Pick<Add, "per" | "at" | "resolved">;

/** The leader names these periods. A simulated minute is much shorter than a real one (see periods.ts). */
const MINUTE = perOf("minute", "UTC");
const HOUR = perOf("hour", "UTC");
/** The front end resolves these periods, so the state machine never parses the anchor. */
const ANCHORED = `${perOf("month", "UTC")} 31T00:00`;
/** The length of the periods that the front end resolves, ms. */
const RESOLVED_MS = 500;

/** The counter that has the holds. */
export const SEATS = "seats";

export class Billing {
  readonly #prng: Prng;
  readonly #now: () => number;
  readonly #countsStock: boolean;
  /** Recent holds, to be confirmed, released, resized or repeated. */
  readonly #holds: (Add & { readonly once: string })[] = [];
  #ids = 0;
  #changes = 0;

  /** @param now - the cluster's time as the clients know it, ms since 1970. */
  constructor(prng: Prng, now: () => number, countsStock: boolean) {
    this.#countsStock = countsStock;
    this.#prng = prng;
    this.#now = now;
  }

  /** Returns an operation with the given probability. */
  operation(probability: number): Operation | undefined {
    const prng = this.#prng;
    if (!prng.chance(probability)) return undefined;
    if (prng.chance(0.85)) return this.#change();
    const make = (): Change => (prng.chance(0.7) ? this.#quota() : this.#change());
    return saidOnce(Array.from({ length: prng.between(2, 4) }, make));
  }

  /** Returns a read of holds with the given probability. */
  query(probability: number): Query | undefined {
    const prng = this.#prng;
    if (!prng.chance(probability)) return undefined;
    const after = prng.chance(0.3) ? `h${this.#ids - prng.between(0, 8)}` : undefined;
    return { kind: "holds", key: SEATS, after, limit: prng.between(1, 3) };
  }

  /** The options of payload format 4 are counted and not drawn, so that earlier seeds still draw the same. */
  #change(): Change {
    const change = this.#drawChange();
    const turn = ++this.#changes % 24;
    if (change.kind === "resolveHold" && change.by !== undefined && turn % 4 === 1) {
      const { kind: _kind, id: once, confirms: _confirms, by = 0n, ...rest } = change;
      return asEvent({ ...rest, kind: "add", by, once, max: 6n });
    }
    if (change.kind !== "add") return change;
    if (change.once !== undefined && turn % 6 === 1) return asEvent(change, change.key === "sale");
    if (change.expiry?.holds === true)
      return turn % 3 === 0 ? { ...change, max: 6n, counterExpiry: { afterMs: 1_500 } } : change;
    const { key, per, at, resolved, expiry = { afterMs: 200 } } = change;
    const period = { ...(per && { per }), ...(at !== undefined && { at }), ...(resolved && { resolved }) };
    const plain = "at" in expiry ? { at: expiry.at } : { afterMs: expiry.afterMs };
    if (turn === 0) return { kind: "delete", key, ...period };
    if (turn === 8) return { kind: "expire", key, expiry: plain, ...period };
    return turn % 12 === 4
      ? { kind: "set", key, value: 2n, expiry: plain, refusesPast: true, ...period }
      : change;
  }

  #stockCount(): Change {
    const per = this.#prng.pick([undefined, MINUTE, ANCHORED]);
    const value = BigInt(this.#prng.between(-2, 6));
    return { kind: "set", key: SEATS, value, withoutHolds: true, ...(per && this.#period(per)) };
  }

  #drawChange(): Change {
    if (this.#countsStock && this.#prng.chance(0.1)) return this.#stockCount();
    const dice = this.#prng.real();
    if (dice < 0.15) return this.#quota();
    if (dice < 0.35) return this.#event();
    if (dice < 0.45) return this.#deadline();
    return dice < 0.58 || this.#holds.length === 0 ? this.#hold() : this.#followHold();
  }

  #quota(): Add {
    const per = this.#prng.pick([MINUTE, HOUR, ANCHORED]);
    return { kind: "add", key: "quota", by: 1n, max: 3n, expiry: { afterMs: 200 }, ...this.#period(per) };
  }

  /** There are few IDs, so events are often redelivered. */
  #event(): Add {
    const prng = this.#prng;
    const [at, once] = [this.#now() - prng.between(0, 1_500), `e${prng.between(1, 5)}`];
    const expiry = { afterMs: prng.pick([100, 1_000]) };
    const by = BigInt(prng.between(-1, 3));
    return { kind: "add", key: "usage", by, max: 4n, once, expiry, ...this.#period(ANCHORED, at) };
  }

  /** An add whose counter expires at a timestamp, which may have passed. */
  #deadline(): Add {
    const prng = this.#prng;
    const expiry = { ...this.#timestamp(), ...(prng.chance(0.2) ? { renews: true as const } : {}) };
    return { kind: "add", key: "sale", by: 1n, expiry, ...(prng.chance(0.5) ? { once: "s" } : {}) };
  }

  #hold(): Add {
    const prng = this.#prng;
    const sign = prng.pick([1n, 1n, -1n]);
    const per = prng.pick([undefined, MINUTE, MINUTE, ANCHORED]);
    const hold = {
      kind: "add",
      key: SEATS,
      by: sign * BigInt(prng.between(1, 4)),
      once: `h${++this.#ids}`,
      expiry: { ...this.#holdExpiry(), holds: true },
      ...(per === undefined ? {} : this.#period(per, prng.chance(0.1) ? this.#now() : undefined)),
    } as const;
    if (this.#holds.push(hold) > 8) this.#holds.shift();
    return hold;
  }

  #followHold(): Change {
    const prng = this.#prng;
    const hold = prng.pick(this.#holds);
    const { key, once: id, per, at } = hold;
    const period = per === undefined ? {} : this.#period(per, at);
    const by = (hold.by < 0n ? -1n : 1n) * BigInt(prng.between(-1, 5));
    const dice = prng.real();
    if (dice < 0.03) {
      const expiry = { ...this.#holdExpiry(), holds: true, renews: true } as const;
      return { ...asEvent({ ...hold, by: 1n, expiry, ...period }), event: { lacksAmount: true } };
    }
    if (dice < 0.07) return { ...hold, by, ...period };
    if (dice < 0.15)
      return { ...hold, expiry: { ...this.#timestamp(), holds: true, renews: true }, ...period };
    if (dice < 0.3) return { kind: "resolveHold", key, id, confirms: false, ...period };
    if (dice < 0.4) return { kind: "resolveHold", key, id, confirms: true, ...period };
    if (dice < 0.6) return { kind: "resolveHold", key, id, confirms: true, by, ...period };
    const limits = prng.chance(0.5) ? { min: -2n, max: 2n } : {};
    const expiry = prng.chance(0.5)
      ? { expiry: prng.chance(0.6) ? this.#timestamp() : this.#holdExpiry() }
      : {};
    return { kind: "resizeHold", key, id, by, ...limits, ...expiry, ...period };
  }

  #holdExpiry(): Expiry {
    return this.#prng.chance(0.7) ? { afterMs: this.#prng.between(300, 3_000) } : this.#timestamp();
  }

  #timestamp(): Expiry {
    return { at: this.#now() + this.#prng.between(-1_000, 1_500) };
  }

  /** Resolves periods as a front end does. The clock of the front end is sometimes wrong. */
  #period(per: string, at?: number): PeriodChoice {
    if (at !== undefined) return { per, at, resolved: [periodAround(at)] };
    if (per !== ANCHORED) return { per };
    const now = this.#now() + (this.#prng.chance(0.1) ? this.#prng.between(-2_000, 2_000) : 0);
    return { per, resolved: [-2, -1, 0, 1].map((offset) => periodAround(now + offset * RESOLVED_MS)) };
  }
}

function asEvent(add: Add, allocates: boolean = false): Add {
  const { at } = add;
  const periods = at !== undefined && { resolved: [at, at - RESOLVED_MS].map(periodAround) };
  return { ...add, ...periods, event: allocates ? { allocates } : {} };
}

function periodAround(time: number): Period {
  const number = Math.floor(time / RESOLVED_MS);
  return { name: `p${number}`, until: (number + 1) * RESOLVED_MS };
}
