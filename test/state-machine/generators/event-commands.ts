/** Seeded histories of increments with events. Each begins with entries of payload format 3, which leave holds behind. */

import { INT64_MAX, INT64_MIN, Prng } from "../../../src/base/index.ts";
import type {
  Add,
  Change,
  Item,
  Operation,
  Payload,
  Period,
  PeriodChoice,
} from "../../../src/state-machine/index.ts";
import { add, item, keyed, remove, saidOnce, set } from "./commands.ts";

const PERIOD_MS = 60;
export const EVENT_IDS: readonly string[] = ["m", "n", "o", "p"];

function periodAround(time: number): Period {
  const number = Math.floor(time / PERIOD_MS);
  return { name: `${number}`, until: (number + 1) * PERIOD_MS };
}

class EventMaker {
  readonly #prng: Prng;
  /** Most changes of a history choose their period in the same way, so that they meet at one counter. */
  readonly #usualChoice: number;
  readonly #sent: Item[] = [];
  #time = 5 * PERIOD_MS;
  #hasEvents = false;
  #repeatsKeys = false;
  #takesStock = false;

  constructor(seed: number) {
    this.#prng = new Prng(seed);
    this.#usualChoice = seed % 4;
  }

  entry(format: 3 | 4 | 6 | 13): Payload & { items: Item[] } {
    const prng = this.#prng;
    const elapsed = prng.pick([0, 10, 10, 20]);
    this.#time += elapsed;
    this.#hasEvents = format >= 4;
    this.#repeatsKeys = format >= 6;
    this.#takesStock = format >= 13;
    const time = this.#time;
    const periods = new Map([
      ["day utc", periodAround(time)],
      ["previous day utc", periodAround(time - PERIOD_MS)],
    ]);
    const items = Array.from({ length: prng.between(0, 5) }, () => this.#item());
    return { format, elapsed, time, periods, items };
  }

  #item(): Item {
    const prng = this.#prng;
    if (this.#sent.length > 0 && prng.chance(0.2)) return prng.pick(this.#sent.slice(-8));
    if (prng.chance(0.03)) return { kind: "run", key: "a", by: 1n, count: 2 };
    const made = item(this.#operation(), prng.chance(0.3) ? keyed(`k${this.#sent.length}`) : undefined);
    this.#sent.push(made);
    return made;
  }

  #operation(): Operation {
    const prng = this.#prng;
    const id = prng.pick(EVENT_IDS);
    if (prng.chance(0.75)) return this.#change(prng.pick(["a", "a", "a", "b"]), id);
    const changes = (this.#repeatsKeys && prng.chance(0.7) ? ["a", "a", "a"] : ["a", "b", "c"])
      .slice(prng.between(0, 1))
      .map((key) => this.#change(key, prng.chance(0.7) ? id : prng.pick(EVENT_IDS)));
    return prng.chance(0.8) ? saidOnce(changes) : { kind: "list", operations: changes };
  }

  #change(key: string, id: string): Change {
    const prng = this.#prng;
    const amounts = this.#takesStock ? [2n, 1n, 4n, 0n, -2n, -2n, -4n] : [2n, 2n, 2n, 1n, 4n, 0n, -2n];
    const by = prng.pick(prng.chance(0.03) ? [INT64_MAX, INT64_MIN] : amounts);
    if (this.#takesStock && prng.chance(0.2)) return this.#changeHold(key, id, by);
    const dice = prng.real();
    if (dice < 0.06) return remove(key);
    if (dice < 0.08) return set(key, prng.pick([0n, INT64_MAX, INT64_MIN]));
    if (dice < 0.16) return { kind: "resolveHold", key, id, confirms: prng.chance(0.6), ...this.#period() };
    if (dice < 0.19) return { kind: "resolveHold", key, id, confirms: true, by: 1n, ...this.#period() };
    if (dice < 0.23) return { kind: "resizeHold", key, id, by, ...this.#period() };
    const isEvent = this.#hasEvents && prng.chance(this.#repeatsKeys ? 0.5 : 0.85);
    const period = this.#period(isEvent);
    const isHold = prng.chance(this.#hasEvents ? 0.4 : 0.8);
    const options = { once: id, ...period, ...this.#limits(), ...this.#expiries(isHold) };
    if (!isEvent) return add(key, by, options);
    const at = period.per === undefined && prng.chance(0.3) && { at: this.#time - prng.between(0, 50) };
    return add(key, by, {
      ...options,
      event: { ...at, ...(!isHold && prng.chance(0.15) && { allocates: true }) },
    });
  }

  #changeHold(key: string, id: string, by: bigint): Change {
    const prng = this.#prng;
    if (prng.chance(0.6))
      return { kind: "resizeHold", key, id, by, ...(prng.chance(0.3) && { min: -5n }), ...this.#period() };
    const expiry = { afterMs: 100, holds: true, renews: true } as const;
    return add(key, 1n, { once: id, event: { lacksAmount: true }, expiry, ...this.#period(true) });
  }

  #limits(): Pick<Add, "min" | "max" | "saturate"> {
    const prng = this.#prng;
    if (prng.chance(0.6)) return {};
    return { min: -1n, max: prng.pick([3n, 6n]), ...(prng.chance(0.35) && { saturate: true }) };
  }

  #expiries(isHold: boolean): Pick<Add, "expiry" | "counterExpiry"> {
    const prng = this.#prng;
    const afterMs = prng.pick([0, 30, 100, 100, 400]);
    const expiry = {
      ...(prng.chance(0.8) ? { afterMs } : { at: this.#time + afterMs }),
      ...(prng.chance(0.2) && { renews: true as const }),
    };
    if (!isHold) return prng.chance(0.15) ? { expiry } : {};
    const counterExpiry = this.#hasEvents && prng.chance(0.1) && { counterExpiry: { afterMs: 100 } };
    return { expiry: { ...expiry, holds: true }, ...counterExpiry };
  }

  #period(isEvent: boolean = false): PeriodChoice {
    const prng = this.#prng;
    const choice = prng.chance(0.85) ? this.#usualChoice : prng.between(0, 3);
    if (choice === 0) return {};
    if (choice === 1) return { per: "day utc" };
    if (choice === 2) {
      const at = this.#time - prng.pick([0, 0, 30, 2 * PERIOD_MS]);
      return { per: "day utc", at, resolved: (isEvent ? [at, at - PERIOD_MS] : [at]).map(periodAround) };
    }
    const clock = this.#time + (prng.chance(0.05) ? PERIOD_MS : 0);
    return {
      per: "month utc 31T000000",
      resolved: [-1, 0, 1].map((at) => periodAround(clock + at * PERIOD_MS)),
    };
  }
}

export function eventHistory(
  seed: number,
  entries: number = 40,
  format: 4 | 6 | 13 = 4,
): readonly (Payload & { items: Item[] })[] {
  const maker = new EventMaker(seed);
  const upgradeAt = (seed % 3) * 5;
  return Array.from({ length: entries }, (_, at) => maker.entry(at < upgradeAt ? 3 : format));
}
