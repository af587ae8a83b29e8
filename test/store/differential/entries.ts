/** Generates log entries that are dense in the cases that a cache or a write-back could get wrong. */

import type { Prng } from "../../../src/base/index.ts";
import { BATCH_MAX, INT64_MAX, INT64_MIN } from "../../../src/base/index.ts";
import {
  type Add,
  type Change,
  type Command,
  EXPIRY_MS_MAX,
  type ExpectedRevision,
  type Expiry,
  type IdempotencyToken,
  type Item,
  type Limits,
  type ListedOperation,
  type Operation,
  type Payload,
  type Period,
} from "../../../src/state-machine/index.ts";
import {
  add,
  batch,
  item,
  keyed,
  OPEN,
  place,
  remove,
  saidOnce,
  setting,
} from "../../state-machine/generators/commands.ts";
import { fitsFirstFormat } from "../../state-machine/generators/old-formats.ts";
import { COLLIDING_KEYS } from "./current.ts";
import type { Queries } from "./queries.ts";

/** U+FF5E sorts before U+1F600 in UTF-8, and after it in UTF-16. Some stems are prefixes of others. */
export const STEMS: readonly string[] = [
  "a",
  "\u{1F600}",
  "\uFF5E",
  "ab",
  "a\u{10000}",
  "a\uE000",
  "é",
  "a b",
];

/** The key or ID with this number. */
function nameOf(number: number): string {
  const round = Math.floor(number / STEMS.length);
  return `${STEMS[number % STEMS.length]}${round === 0 ? "" : round}`;
}

const EXTREMES = [INT64_MAX, INT64_MIN, INT64_MAX - 1n, INT64_MIN + 1n, 2n ** 62n, 2n ** 53n, -(2n ** 53n)];
/** Values around the limits of 32-bit integers and of doubles, where a faster representation would change. */
const BOUNDARIES = [2n ** 53n - 2n, 2n - 2n ** 53n, 2n ** 31n - 1n, -(2n ** 31n), 2n ** 32n - 1n];
/** Times are multiples of this, so that many expiries are equal. */
const TICK_MS = 10;
const PERIOD_MS: Readonly<Record<string, number>> = { "hour utc": 70, "day asia/tokyo": 400 };
/** Bursts and scripted cases use only the first few keys, so that they meet each other. */
const HOT_KEYS = 3;

type Weighted<T> = readonly (readonly [weight: number, make: () => T])[];

export class EntryMaker {
  readonly #random: Prng;
  readonly #limits: Limits;
  readonly #state: Queries;
  readonly #keys: number;
  readonly #ids: number;
  /** The number of entries in payload format 1 that come next. */
  #oldEntries: number;
  #time: number;
  #tokens = 0;
  /** Recent commands with an idempotency token, to be retried. */
  readonly #sent: Command[] = [];
  /** Recent holds, to be confirmed, released or repeated. */
  readonly #held: { readonly key: string; readonly id: string }[] = [];
  /** Groups of items that the next entries begin with, one group in each entry. */
  readonly #planned: (readonly Item[])[] = [];
  /** The highest request number of each session. */
  readonly #seqs = new Map<number, number>();
  /** The cases that are too large to draw at random in every entry, by the number of the entry that has them. */
  readonly #large = new Map<number, () => readonly Item[]>();
  #entries = 0;
  readonly #changes: Weighted<Change>;
  readonly #groups: Weighted<readonly Item[]>;

  /** @param state - the state after the entries so far, from which conditions take revisions that match. */
  constructor(random: Prng, limits: Limits, state: Queries) {
    this.#random = random;
    this.#limits = limits;
    this.#state = state;
    this.#keys = random.pick([3, 8, 40, 2_000]);
    this.#ids = random.pick([4, 16, 100]);
    this.#oldEntries = random.pick([0, 0, 10, 40]);
    this.#time = random.pick([0, 1_800_000_000_000]);
    this.#large.set(random.between(50, 120), () => this.#manyExpiries());
    if (random.chance(0.35)) this.#large.set(random.between(1, 120), () => this.#deleteInFirstFormat());
    this.#changes = this.#skewed<Change>([
      [4, () => this.#plainAdd()],
      [4, () => this.#addWithOptions()],
      [3, () => add(this.#key(), this.#amount(), { once: this.#id() })],
      [3, () => this.#hold(this.#key(), this.#id())],
      [3, () => this.#followHold()],
      [2, () => this.#set()],
      [2, () => this.#expire()],
      [1.5, () => this.#conditional(remove(this.#key()))],
    ]);
    this.#groups = this.#skewed<readonly Item[]>([
      [20, () => [item(this.#operation())]],
      [5, () => [this.#run()]],
      [6, () => [this.#send(this.#operation(), this.#idempotencyKey())]],
      [5, () => [this.#send(this.#operation(), this.#sessionToken())]],
      [4, () => this.#retry()],
      [1, () => this.#some(3, () => item(OPEN))],
      [1, () => this.#rateLimited()],
      [1, () => this.#addDeleteAdd(this.#hotKey())],
      [0.7, () => [item(remove(this.#hotKey()))]],
      [0.5, () => this.#holdAtLimit()],
      [0.5, () => this.#manyIds()],
      [limits.expiredRemoved > 100 ? 0 : 0.15, () => this.#manyExpiries()],
      [0.1, () => this.#some(40, () => this.#send(this.#plainAdd(), keyed(nameOf(this.#tokens++))))],
    ]);
  }

  next(): Payload {
    const random = this.#random;
    const { windowMs, floorMs } = this.#limits;
    const elapsed = random.chance(0.06)
      ? random.pick([floorMs, floorMs + 1, windowMs / 2, windowMs, windowMs + 1])
      : random.pick([0, 0, 1, floorMs / 10]);
    const isOld = this.#oldEntries-- > 0 || random.chance(0.02);
    if (!isOld) this.#time += TICK_MS * (random.chance(0.03) ? 50 : random.pick([0, 0, 1, 1, 2]));
    const items = [...((random.chance(0.8) ? this.#planned.shift() : undefined) ?? [])];
    if (random.chance(0.9)) items.push(...this.#some(8, () => this.#choose(this.#groups)).flat());
    items.push(...(this.#large.get(this.#entries++)?.() ?? []));
    if (isOld) return { elapsed, items: items.filter(fitsFirstFormat) };
    // The clock of a new leader may be behind.
    const time = random.chance(0.03) ? Math.max(0, this.#time - 5 * TICK_MS) : this.#time;
    return { format: 2, elapsed, time, periods: periodsAt(time), items };
  }

  #key(): string {
    if (this.#random.chance(0.3)) return this.#hotKey();
    if (this.#random.chance(0.06)) return this.#random.pick(COLLIDING_KEYS);
    if (this.#random.chance(0.01)) return "\uFF5E".repeat(160);
    return nameOf(this.#random.between(0, this.#keys - 1));
  }

  #hotKey(): string {
    return nameOf(this.#random.between(0, HOT_KEYS - 1));
  }

  #id(): string {
    return nameOf(this.#random.between(0, this.#ids - 1));
  }

  /** Scales each weight by a random factor, so that each log has its own mix and lacks some features entirely. */
  #skewed<T>(choices: Weighted<T>): Weighted<T> {
    const factor = (at: number): number => (at === 0 ? 1 : this.#random.pick([0, 0.3, 1, 1, 1, 3]));
    return choices.map(([weight, make], at) => [weight * factor(at), make]);
  }

  #choose<T>(choices: Weighted<T>): T {
    let left = this.#random.real() * choices.reduce((sum, [weight]) => sum + weight, 0);
    for (const [weight, make] of choices) {
      left -= weight;
      if (left < 0) return make();
    }
    return this.#choose(choices);
  }

  #some<T>(most: number, make: () => T): T[] {
    return Array.from({ length: this.#random.between(1, most) }, make);
  }

  #maybe<T extends object>(probability: number, fields: T): T | undefined {
    return this.#random.chance(probability) ? fields : undefined;
  }

  #amount(): bigint {
    const random = this.#random;
    return random.chance(0.06) ? random.pick([...EXTREMES, ...BOUNDARIES]) : BigInt(random.between(-2, 4));
  }

  #expiry(): Expiry {
    const random = this.#random;
    if (random.chance(0.02))
      return random.pick([{ at: 0 }, { at: EXPIRY_MS_MAX }, { afterMs: EXPIRY_MS_MAX }]);
    const afterMs = TICK_MS * random.pick([0, 1, 1, 2, 3, 5, 10, 30, 100]);
    return random.chance(0.7) ? { afterMs } : { at: Math.max(0, this.#time + afterMs - TICK_MS) };
  }

  #revision(key: string): number {
    return (this.#state.get(key)?.revision ?? 0) + (this.#random.chance(0.2) ? 1 : 0);
  }

  #conditional<T extends Change>(change: T): T {
    if (this.#random.chance(0.8)) return change;
    const ifRevision: ExpectedRevision = this.#random.chance(0.3) ? "any" : this.#revision(change.key);
    return { ...change, ifRevision };
  }

  #plainAdd(): Add {
    return add(this.#key(), this.#amount() || 1n);
  }

  #run(): Item {
    const { key, by } = this.#plainAdd();
    return { kind: "run", key, by, count: this.#random.between(1, 5) };
  }

  #addWithOptions(): Add {
    const limits = {
      ...this.#maybe(0.2, { min: -this.#amount() / 2n }),
      ...this.#maybe(0.5, { max: this.#amount() }),
    };
    return add(this.#key(), this.#amount(), {
      ...limits,
      ...this.#maybe(Object.keys(limits).length > 0 ? 0.3 : 0, { saturate: true } as const),
      ...this.#maybe(0.6, { expiry: { ...this.#expiry(), ...this.#maybe(0.4, { renews: true } as const) } }),
      ...this.#maybe(0.2, { per: this.#random.pick(Object.keys(PERIOD_MS)) }),
      ...(this.#maybe(0.15, { strict: true } as const) ?? this.#maybe(0.2, { once: this.#id() })),
    });
  }

  #hold(key: string, once: string): Add {
    const expiry = {
      ...this.#expiry(),
      holds: true,
      ...this.#maybe(0.5, { renews: true } as const),
    } as const;
    if (this.#held.push({ key, id: once }) > 8) this.#held.shift();
    return add(key, this.#amount(), { once, expiry });
  }

  #followHold(): Change {
    const random = this.#random;
    const { key, id } =
      this.#held.length > 0 ? random.pick(this.#held) : { key: this.#key(), id: this.#id() };
    if (random.chance(0.6)) return { kind: "resolveHold", key, id, confirms: random.chance(0.5) };
    return random.chance(0.7) ? this.#hold(key, id) : add(key, 1n, { once: id });
  }

  #set(): Change {
    const expiry =
      this.#maybe(0.3, { expiry: this.#expiry() }) ?? this.#maybe(0.3, { keepExpiry: true } as const);
    return this.#conditional({ kind: "set", key: this.#key(), value: this.#amount(), ...expiry });
  }

  #expire(): Change {
    const ifExpiry = this.#random.pick(["none", "some", "later", "earlier", "sooner"] as const);
    const expiry = this.#maybe(0.6, this.#expiry());
    return this.#conditional({ kind: "expire", key: this.#key(), expiry, ...this.#maybe(0.3, { ifExpiry }) });
  }

  #listed(): ListedOperation {
    const change = (): Change => this.#choose(this.#changes);
    const refused: Change = { kind: "delete", key: this.#key(), ifRevision: Number.MAX_SAFE_INTEGER };
    return this.#choose<ListedOperation>([
      [12, change],
      [2, () => saidOnce(this.#some(6, change))],
      [1, () => saidOnce([...this.#some(6, change), refused])],
      [1, () => saidOnce(this.#some(12, () => this.#plainAdd()))],
      [0.5, () => ({ kind: "read", key: this.#key() })],
    ]);
  }

  #operation(): Operation {
    const random = this.#random;
    if (random.chance(0.88)) return this.#listed();
    if (random.chance(0.1)) return OPEN;
    if (random.chance(0.4)) {
      const value = random.pick([undefined, undefined, "", "1", "\u{1F600}", "v".repeat(4_097)]);
      return setting(random.pick(STEMS), value, this.#maybe(0.2, { ifAbsent: true } as const));
    }
    const key = this.#key();
    const watched = this.#maybe(0.3, { watched: [{ key, revision: this.#revision(key) }] });
    return { kind: "list", operations: this.#some(5, () => this.#listed()), ...watched };
  }

  /** Mostly a new key. A recent key comes with another operation than before, which is a reuse. */
  #idempotencyKey(): IdempotencyToken {
    if (this.#random.chance(0.06)) return keyed(this.#random.pick(COLLIDING_KEYS));
    const isNew = this.#random.chance(0.85);
    return keyed(nameOf(isNew ? this.#tokens++ : Math.max(0, this.#tokens - this.#random.between(1, 20))));
  }

  #sessionToken(): IdempotencyToken {
    const random = this.#random;
    const { sessions, sessionsOpened } = this.#state.totals();
    const session = Math.max(1, sessionsOpened + 1 - random.between(0, Math.min(sessions + 1, 8)));
    const seq = (this.#seqs.get(session) ?? 0) + random.pick([0, 1, 1, 1, 2]);
    this.#seqs.set(session, seq);
    return place(session, seq, Math.max(0, seq - random.pick([0, 1, 2, 2, 6])));
  }

  #send(operation: Operation, idempotency: IdempotencyToken): Item {
    if (this.#sent.push({ operation, idempotency }) > 60) this.#sent.shift();
    return item(operation, idempotency);
  }

  #retry(): readonly Item[] {
    const command = this.#sent.at(-this.#random.between(1, this.#random.pick([4, 60])));
    return command === undefined ? [] : [{ kind: "command", command }];
  }

  /** Fills a counter that expires soon, and sends an add that it refuses until then. */
  #rateLimited(): readonly Item[] {
    const key = this.#key();
    const token = this.#random.chance(0.5) ? this.#idempotencyKey() : this.#sessionToken();
    const filled = item({ kind: "set", key, value: 5n, expiry: { afterMs: TICK_MS } });
    return [filled, this.#send(add(key, 1n, { max: 5n }), token)];
  }

  /** Adds an ID, deletes the counter and adds the same ID again: as three commands, a batch, or a list. */
  #addDeleteAdd(key: string): readonly Item[] {
    const random = this.#random;
    const once = random.chance(0.5) ? this.#id() : nameOf(random.between(0, 600));
    const one = (): Add => (random.chance(0.3) ? this.#hold(key, once) : add(key, 1n, { once }));
    const changes = [one(), remove(key), one()];
    if (random.chance(0.6)) return changes.map((change) => item(change));
    return [item(random.chance(0.5) ? batch(...changes) : { kind: "list", operations: changes })];
  }

  /** Gives one counter about as many IDs as one entry may remove, or several times as many. */
  #manyIds(): readonly Item[] {
    const random = this.#random;
    const { idsRemoved } = this.#limits;
    const [key, from, holds] = [this.#hotKey(), random.pick([0, 0, 5, 300]), random.pick([0, 0.1, 0.5])];
    const length =
      idsRemoved * random.pick(idsRemoved > 100 ? [1, 1, 2, 3] : [1, 3, 8, 20]) + random.between(-1, 1);
    const changes = Array.from({ length }, (_, at) => {
      const once = nameOf(from + at);
      return { ...(random.chance(holds) ? this.#hold(key, once) : add(key, 1n, { once })), by: 1n };
    });
    // Delete the counter soon, before another command does so in a less interesting way.
    if (random.chance(0.5)) this.#planned.push(this.#addDeleteAdd(key));
    // New IDs and a second deletion then meet the cleanup of the first.
    const again = inBatches(changes.slice(-random.pick([1, 3, 30])));
    if (random.chance(0.5)) this.#planned.push([item(remove(key)), ...again], [item(remove(key))]);
    return inBatches(changes);
  }

  /** Gives a counter more IDs than are deleted in one page. An entry in payload format 1 then deletes them all. */
  #deleteInFirstFormat(): readonly Item[] {
    const key = this.#hotKey();
    this.#oldEntries = Math.max(this.#oldEntries, 2);
    this.#planned.unshift([item(remove(key))]);
    return inBatches(Array.from({ length: 1_100 }, (_, at) => add(key, 0n, { once: nameOf(at) })));
  }

  /** Makes a hold whose release would leave the 64-bit range. */
  #holdAtLimit(): readonly Item[] {
    const key = this.#key();
    const [by, value] = this.#random.pick([
      [1n, INT64_MIN],
      [-1n, INT64_MAX],
    ] as const);
    return [item({ ...this.#hold(key, this.#id()), by }), item({ kind: "set", key, value })];
  }

  /** Gives more counters the same expiry than one entry may remove. */
  #manyExpiries(): readonly Item[] {
    const random = this.#random;
    const { expiredRemoved } = this.#limits;
    const expiry = { afterMs: TICK_MS * random.between(1, 6), renews: true } as const;
    const length = expiredRemoved + random.between(20, 120);
    return inBatches(Array.from({ length }, (_, at) => add(nameOf(at), 1n, { expiry })));
  }
}

function inBatches(changes: readonly Change[]): readonly Item[] {
  const items: Item[] = [];
  for (let at = 0; at < changes.length; at += BATCH_MAX)
    items.push(item(batch(...changes.slice(at, at + BATCH_MAX))));
  return items;
}

function periodsAt(time: number): ReadonlyMap<string, Period> {
  return new Map(
    Object.entries(PERIOD_MS).map(([per, ms]) => {
      const number = Math.floor(time / ms);
      return [per, { name: `${number}`, until: (number + 1) * ms }];
    }),
  );
}
