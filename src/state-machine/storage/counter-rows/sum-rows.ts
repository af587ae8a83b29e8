/** The number and the total amount of each counter's holds, and of its recorded events, so that no request adds them up. */

import { digestAdd, digestRemove, type Hash52, hash52 } from "../../../base/index.ts";
import { NO_AMOUNTS, type OpenTotals, type Sum, type Totals } from "../../types.ts";
import { wireInt64 } from "../encoding/wire.ts";
import { type KeyedChanges, KeyedRows, type KeyedTable, keyedTable } from "../tables/keyed-rows.ts";
import { ShortLivedMap } from "../tables/short-lived-map.ts";
import { decodeInteger, type StoredRows } from "../tables/table.ts";

/** The amount is text, because it can exceed 64 bits. */
type Values = [count: number, amount: string];

/** The sums of one kind form a set, in which the IDs are the keys of the counters. */
export type SumKind = "holds" | "events";
/**
 * A row of `chains` says that the counter has a chain in the event log, so that the loss of the chain is noticed. Its amount is
 * the number of dropped events. A row of `sets` has the time of a set that has overridden expired holds, and the number of
 * clock resets before that set.
 */
type StoredKind = SumKind | "chains" | "sets";

/** The memory of a row's values. */
const VALUE_BYTES = 80;

const ROWS: KeyedTable<Values> = keyedTable<Values>({
  name: "sums",
  format: 4,
  schema: `CREATE TABLE sums (
    kind TEXT NOT NULL, key TEXT NOT NULL, number INTEGER NOT NULL, amount TEXT NOT NULL, hash INTEGER NOT NULL,
    PRIMARY KEY (kind, key)
  ) STRICT, WITHOUT ROWID;`,
  columns: ["kind", "key", "number", "amount"],
  decodeValues([number, amount]) {
    const count = decodeInteger(number);
    return count !== undefined && typeof amount === "string" ? [count, amount] : undefined;
  },
  valueBytes: () => VALUE_BYTES,
  hash: ({ set, id, values }) => hash52(["sums", set, id, values[0], values[1]]),
});

export const SUMS: Omit<KeyedTable<Values>, "open"> & { open(stored: StoredRows, totals: Totals): SumRows } =
  {
    ...ROWS,
    open: (stored, totals) => new SumRows(stored, totals),
  };

const RECENT_MAX = 1_024;
export const HELD_MAX = 4_096;

interface HeldSum extends Sum {
  readonly hash: Hash52;
  /** A new sum gets its row when a flush begins, because most are gone by then. */
  hasRow: boolean;
}

export class SumRows extends KeyedRows<Values> {
  /** Recent reads from the disk, because an entry reads a sum for each command, and again when it stores the sum. */
  readonly #recent: Readonly<Record<StoredKind, Map<string, Values | false>>> = {
    holds: new Map(),
    events: new Map(),
    chains: new Map(),
    sets: new Map(),
  };

  /** The latest sums of holds. Usually these are all that exist, so that any other counter needs no read. */
  readonly #held = new ShortLivedMap<HeldSum>();
  #heldCounters: number;

  constructor(stored: StoredRows, totals: Totals) {
    super(SUMS, stored);
    this.#heldCounters = totals.heldCounters ?? 0;
  }

  override beginFlush(): KeyedChanges {
    for (const [key, held] of this.#held.entries()) {
      if (!held.hasRow) this.#putRow("holds", key, held);
      held.hasRow = true;
    }
    return super.beginFlush();
  }

  protected override read(kind: StoredKind, key: string): Values | undefined {
    const recent = this.#recent[kind];
    const known = recent.get(key);
    if (known !== undefined) return known || undefined;
    if (recent.size >= RECENT_MAX) recent.clear();
    const values = super.read(kind, key);
    recent.set(key, values ?? false);
    return values;
  }

  override endFlush(): void {
    for (const recent of Object.values(this.#recent)) recent.clear();
    super.endFlush();
  }

  sum(kind: StoredKind, key: string): Sum {
    if (kind === "holds") {
      const held = this.#held.get(key);
      if (held !== undefined || this.#held.size === this.#heldCounters) return held ?? NO_AMOUNTS;
    }
    const values = this.get(kind, key);
    return values === undefined ? NO_AMOUNTS : { count: values[0], amount: BigInt(values[1]) };
  }

  /** Updates the digest and `heldCounters`. A sum of nothing has no row. */
  put(totals: OpenTotals, kind: StoredKind, key: string, sum: Sum): void {
    const { count, amount } = sum;
    const held = kind === "holds" ? this.#held.get(key) : undefined;
    const before = held ?? this.sum(kind, key);
    if (before.count === 0 && count === 0) return;
    const hash = hashSum(kind, key, sum);
    totals.digest = digestAdd(digestRemove(totals.digest, held?.hash ?? hashSum(kind, key, before)), hash);
    const isCached = kind === "holds" && (held !== undefined || this.#held.size < HELD_MAX);
    const hasRow = held?.hasRow ?? before.count > 0;
    if (hasRow || !isCached) this.#putRow(kind, key, sum);
    if (kind !== "holds") return;
    this.#heldCounters += Number(count > 0) - Number(before.count > 0);
    totals.heldCounters = this.#heldCounters;
    if (count === 0) this.#held.delete(key);
    else if (isCached) this.#held.set(key, { count, amount, hash, hasRow });
  }

  /** The counter's holds that had expired by this time are overridden. 0 if no set has overridden any. */
  overriddenUntil({ overriddenCounters, clockResets = 0 }: Totals, key: string): number {
    const { count: time, amount: resets } = overriddenCounters ? this.sum("sets", key) : NO_AMOUNTS;
    // After a clock reset, new holds can expire before the time of the set.
    return resets === BigInt(clockResets) ? time : 0;
  }

  /** @param time - 0 deletes the row. */
  putOverriddenUntil(totals: OpenTotals, key: string, time: number): void {
    const { overriddenCounters = 0, clockResets = 0 } = totals;
    if (overriddenCounters === 0 && time === 0) return;
    const hadRow = this.sum("sets", key).count > 0;
    totals.overriddenCounters = overriddenCounters + Number(time > 0) - Number(hadRow);
    this.put(totals, "sets", key, { count: time, amount: BigInt(clockResets) });
  }

  #putRow(kind: StoredKind, key: string, { count, amount }: Sum): void {
    if (count === 0) this.delete(kind, key);
    else this.add(kind, key, count, `${amount}`);
  }
}

function hashSum(kind: StoredKind, key: string, { count, amount }: Sum): Hash52 {
  return count === 0 ? 0 : ROWS.hash({ set: kind, id: key, values: [count, `${wireInt64(amount)}`] });
}
