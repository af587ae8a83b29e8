/** Seeded histories of all operations: a history of one feature, with holds, Redis values, scripts, settings and retries mixed in. */

import { defined, NEWEST_FORMATS, Prng } from "../../../src/base/index.ts";
import {
  type Change,
  type Command,
  INCREMENT_TENANT,
  type Item,
  LIMIT_TENANT,
  type Limits,
  type ListedOperation,
  type Operation,
  type Payload,
  type WorkingSet,
  withTenant,
} from "../../../src/state-machine/index.ts";
import { sample } from "../../support/sample.ts";
import { clawbackHistory } from "./clawback-commands.ts";
import {
  add,
  asRetry,
  batch,
  command,
  expire,
  item,
  keyed,
  OPEN,
  place,
  remove,
  set,
  setting,
  WIDE,
} from "./commands.ts";
import { eventHistory } from "./event-commands.ts";
import { addressHistory, limiterHistory, usageHistory } from "./limiter-commands.ts";
import { anyPeriodHistory } from "./period-commands.ts";
import { planHistory } from "./plan-commands.ts";
import { SMALL_KEYS, smallOperation } from "./small-commands.ts";

export const NEWEST_FORMAT: Payload["format"] = NEWEST_FORMATS.payload as Payload["format"];
const ENTRIES = 30;
export const MIXED_KEYS: readonly string[] = ["a", "stock", ...SMALL_KEYS];
export const MIXED_IDS: readonly string[] = ["m", "n", "h1", "h2", "h3"];

/** Has only the operations that are mixed in, which then meet more often. */
function emptyHistory(): Payload[] {
  return Array.from({ length: 2 * ENTRIES }, (_, at) => ({
    format: 6,
    elapsed: 0,
    time: 100 + 10 * at,
    items: [],
  }));
}

const FEATURES: readonly ((seed: number) => readonly Payload[])[] = [
  (seed) => eventHistory(seed, ENTRIES, 6),
  (seed) => planHistory(seed, ENTRIES, 0, 7),
  emptyHistory,
  (seed) => defined(sample(anyPeriodHistory, { seed, numRuns: 1 })[0], "test: one sample"),
  (seed) => usageHistory(seed, ENTRIES, 0, 6),
  (seed) => limiterHistory(seed, ENTRIES, 0, 6),
  (seed) => clawbackHistory(seed, ENTRIES),
  emptyHistory,
  (seed) => addressHistory(seed, ENTRIES),
];

const TENANTS = [undefined, INCREMENT_TENANT, undefined, LIMIT_TENANT, "acme"];

/** Outcomes and sessions expire after a few entries. With the second limits, they are also evicted. */
export function drawLimits(prng: Prng): Limits {
  const brief = { ...WIDE, windowMs: 30, floorMs: 2, expiredRemoved: prng.pick([0, 1, WIDE.expiredRemoved]) };
  return prng.pick([brief, { ...brief, capacity: 6, sessionsMax: 2, sessionPendingMax: 3 }]);
}

export interface MixedEntry extends Payload {
  /** The commands of a script, whose effect precedes the items. */
  readonly script?: readonly ListedOperation[] | undefined;
}

class Mixer {
  readonly #prng: Prng;
  readonly #table: WorkingSet;
  readonly #sent: Command[] = [];
  readonly #nextSeqs = new Map<number, number>();
  /** The counters whose holds expire together, by the time of that expiry. */
  readonly #deadlines = new Map<number, string>();
  /** The times from this entry to the next few, ms. */
  #gaps: readonly number[] = [];

  constructor(seed: number, table: WorkingSet) {
    this.#prng = new Prng(seed);
    this.#table = table;
  }

  mix(payload: Payload, later: readonly Payload[]): MixedEntry {
    const prng = this.#prng;
    const time = payload.time ?? 0;
    this.#gaps = [0, ...later.map((next) => Math.max(0, (next.time ?? 0) - time))];
    const expired = this.#deadlines.get(time);
    this.#deadlines.delete(time);
    const drawn = Array.from({ length: prng.between(0, 5) }, () => this.#item());
    const items = [
      ...(expired === undefined ? [] : [item(this.#overwrite(expired))]),
      ...(prng.chance(0.5) ? [...drawn, ...payload.items] : [...payload.items, ...drawn]),
      ...(prng.chance(0.2) ? this.#holdsWithOneDeadline(time) : []),
    ];
    const resetTo = payload.resetTo ?? (prng.chance(0.03) ? Math.max(1, time - 5) : undefined);
    return {
      ...payload,
      format: NEWEST_FORMAT,
      time,
      elapsed: prng.pick([0, 1, 1, 3, 3, 10, 10, 21]),
      workLimit: prng.pick([0, 0, 1, 100, 10_000]),
      resetTo,
      items: resetTo === undefined ? items : [...items, item({ kind: "resetClock" })],
      script: prng.chance(0.2) ? this.#script(expired ?? this.#key()) : undefined,
    };
  }

  #key(): string {
    return this.#prng.pick(["a", "stock", "stock", "v1"]);
  }

  #expiry(): { readonly afterMs: number } {
    return { afterMs: this.#prng.pick(this.#gaps) + this.#prng.pick([0, 0, 0, 1]) };
  }

  #holdsWithOneDeadline(time: number): Item[] {
    const [key, { afterMs }] = [this.#key(), this.#expiry()];
    this.#deadlines.set(time + afterMs, key);
    return MIXED_IDS.slice(this.#prng.between(0, 3)).map((once) =>
      item(add(key, -1n, { once, expiry: { afterMs, holds: true } })),
    );
  }

  #overwrite(key: string): Operation {
    const prng = this.#prng;
    const value = BigInt(prng.between(0, 3));
    const change = prng.pick<Change>([
      set(key, value),
      { kind: "set", key, value, keepExpiry: true },
      { kind: "set", key, value, expiry: this.#expiry(), accepts: "all" },
      { kind: "set", key, value, withoutHolds: true },
      { kind: "setSmall", key, small: "stext", accepts: "all" },
      remove(key),
    ]);
    return prng.pick<Operation>([
      change,
      change,
      batch(add(key), change, add(key)),
      { kind: "list", operations: [change, { kind: "read", key }] },
    ]);
  }

  #script(key: string): ListedOperation[] {
    const prng = this.#prng;
    return prng.pick([[add(key)], [set(key, 7n), add(key)], [remove(key), add(key)], [add(key), add("v2")]]);
  }

  #operation(): Operation {
    const prng = this.#prng;
    if (prng.chance(0.25)) return smallOperation(prng);
    const [key, id, by] = [this.#key(), prng.pick(MIXED_IDS), prng.pick([1n, 2n, -1n])];
    const expiry = this.#expiry();
    const options = { once: id, ...(prng.chance(0.5) && { event: {} }) };
    const hold = add(key, by, { ...options, expiry: { ...expiry, holds: true } });
    return prng.pick<Operation>([
      hold,
      hold,
      add(key, by, { once: id, expiry: { ...expiry, holds: true, renews: true } }),
      add(key, by, options),
      add(key, by, { max: 2n, expiry }),
      add(key, by),
      { kind: "resolveHold", key, id, confirms: prng.chance(0.5) },
      { kind: "resizeHold", key, id, by, expiry },
      expire(key, prng.chance(0.8) ? expiry : undefined),
      batch(hold, add("a", 1n, { max: 3n })),
      { kind: "read", key },
      this.#overwrite(key),
      setting(prng.pick(["s", "t"]), prng.pick(["1", "2", undefined])),
    ]);
  }

  #item(): Item {
    const prng = this.#prng;
    if (prng.chance(0.05)) return { kind: "run", key: this.#key(), by: 1n, count: 2 };
    const drawn = this.#sent.length > 0 && prng.chance(0.35) ? this.#retry() : this.#command();
    if (drawn.idempotency !== undefined) this.#sent.push(drawn);
    return { kind: "command", command: drawn };
  }

  /** A retry may arrive after a change of access, or reuse its key for another operation. */
  #retry(): Command {
    const prng = this.#prng;
    const { tenant, ...first } = prng.pick(this.#sent.slice(-prng.pick([3, 12])));
    const retry = prng.chance(0.1) ? { ...first, operation: this.#operation() } : first;
    return withTenant(
      prng.chance(0.5) ? asRetry(retry) : retry,
      prng.chance(0.7) ? tenant : prng.pick(TENANTS),
    );
  }

  #command(): Command {
    const prng = this.#prng;
    const { sessionsOpened } = this.#table.totals();
    const findOwner = (session: number): string | undefined => TENANTS[session % TENANTS.length];
    if (prng.chance(0.12)) return withTenant(command(OPEN), findOwner(sessionsOpened + 1));
    if (prng.chance(0.3)) return command(this.#operation());
    if (prng.chance(0.6))
      return withTenant(command(this.#operation(), keyed(`m${this.#sent.length}`)), prng.pick(TENANTS));
    const session = Math.max(1, sessionsOpened - prng.between(0, 2));
    const seq = this.#nextSeqs.get(session) ?? 0;
    this.#nextSeqs.set(session, seq + 1);
    const token = place(session, seq, Math.max(0, seq - prng.between(0, 4)));
    return withTenant(command(this.#operation(), token), findOwner(session));
  }
}

/**
 * @param table - the caller applies each entry to it before taking the next.
 * @param oldEntries - how many entries at the start keep their older format, and have only the feature's operations.
 */
export function* mixedHistory(
  seed: number,
  table: WorkingSet,
  oldEntries: number = 0,
): Generator<MixedEntry> {
  const history = defined(FEATURES[seed % FEATURES.length], "test: a feature")(seed);
  const mixer = new Mixer(seed, table);
  for (const [at, payload] of history.entries())
    yield at < oldEntries ? payload : mixer.mix(payload, history.slice(at + 1, at + 5));
}
