/**
 * The subtotals of a chain's events by label and by day, in one set for each chain. The latest day's events are added up in the
 * chain itself. From cluster version 7 on, so are those of its first labels, and most events change no row here.
 *
 *     l:LABEL, d:DAY   [amount]   DAY counts the days in UTC since 1970, and the amount is text
 *     o:               [amount]   the other labels, beyond `LABELS_MAX`
 */

import { DAY_MS } from "../../../base/index.ts";
import type { Behavior } from "../../behavior.ts";
import { decodeString, unpackArray } from "../encoding/wire.ts";
import { type Digest, PackedRows, type PackedTable, packedTable } from "../tables/packed-rows.ts";
import { addAmount, type Chain } from "./chains.ts";
import type { LoggedEvent } from "./log-rows.ts";

export const SUBTOTALS: PackedTable<SubtotalRows> = packedTable(
  "event_subtotals",
  "subtotal",
  (table, stored) => new SubtotalRows(table, stored),
  5,
);

/* These limits must be the same on all nodes. Further labels share one subtotal, and further days have none. */
export const LABELS_MAX = 1_000;
/** The limit before cluster version 12. Further labels had no subtotal. */
const OLD_LABELS_MAX = 100;
const DAYS_MAX = 500;
export const LABEL_BYTES_MAX = 64;
const FIRST_LABELS_MAX = 8;
const OTHER_LABELS_ID = "o:";

export type Grouping = "label" | "day";
/** By label, or by the start of the day in ms since 1970. The key null stands for the labels beyond `LABELS_MAX`. */
export type Subtotals = ReadonlyMap<string | number | null, bigint>;

export class SubtotalRows extends PackedRows {
  count(
    totals: Digest,
    chain: Chain,
    { at, label, record: { by } }: Pick<LoggedEvent, "at" | "label" | "record">,
    behavior: Behavior,
  ): void {
    if (label !== undefined) {
      const { firstLabels, labels } = chain;
      const known = firstLabels.find(([name]) => name === label);
      if (known !== undefined) known[1] += by;
      // Once a chain has rows of labels, this label may be among them.
      else if (behavior.keepsLabelsInChain && labels === 0 && firstLabels.length < FIRST_LABELS_MAX)
        firstLabels.push([label, by]);
      else this.#countInRow(totals, chain, [label, by], behavior);
    }
    const day = Math.floor(at / DAY_MS);
    if (day !== chain.day && chain.dayAmount !== 0) {
      chain.days += this.#add(
        totals,
        [`${chain.first}`, `d:${chain.day}`],
        BigInt(chain.dayAmount),
        chain.days < DAYS_MAX,
      );
      chain.dayAmount = 0;
    }
    chain.day = day;
    chain.dayAmount = addAmount(chain.dayAmount, by);
  }

  list({ first, day, dayAmount, days, labels, firstLabels }: Chain, grouping: Grouping): Subtotals {
    const [mark, count] = grouping === "day" ? ["d:", days] : ["l:", labels];
    const subtotals = new Map<string | number | null, bigint>(grouping === "day" ? [] : firstLabels);
    for (const {
      id,
      values: [bytes],
    } of count === 0 ? [] : this.page(`${first}`, mark, count)) {
      const name = id.slice(mark.length);
      subtotals.set(
        grouping === "day" ? Number(name) * DAY_MS : name,
        BigInt(decodeString(unpackArray(bytes)[0])),
      );
    }
    if (grouping === "day" && dayAmount !== 0)
      subtotals.set(day * DAY_MS, (subtotals.get(day * DAY_MS) ?? 0n) + BigInt(dayAmount));
    const isFull = grouping === "label" && firstLabels.length + labels === LABELS_MAX;
    const others = isFull ? BigInt(decodeString(this.fields(`${first}`, OTHER_LABELS_ID)?.[0] ?? "0")) : 0n;
    return others === 0n ? subtotals : subtotals.set(null, others);
  }

  /** Returns the number of rows removed. */
  removeChain(totals: Digest, first: number): number {
    return this.removeLowest(totals, `${first}`, LABELS_MAX + 1 + DAYS_MAX);
  }

  /**
   * A chain that had 100 labels before cluster version 12 may have left labels out, and a subtotal that began now would lack
   * their earlier usage. It therefore keeps the old limit. Any other chain gets the row of other labels with its 100th label.
   */
  #countInRow(
    totals: Digest,
    chain: Chain,
    [label, by]: readonly [string, bigint],
    behavior: Behavior,
  ): void {
    const set = `${chain.first}`;
    const row = [set, `l:${label}`] as const;
    const others = [set, OTHER_LABELS_ID] as const;
    const count = chain.firstLabels.length + chain.labels;
    const isNewNearLimit = count >= OLD_LABELS_MAX - 1 && this.fields(...row) === undefined;
    if (isNewNearLimit && count === LABELS_MAX) return void this.#add(totals, others, by, false);
    if (isNewNearLimit && count === OLD_LABELS_MAX && this.fields(...others) === undefined) return;
    if (isNewNearLimit && count === OLD_LABELS_MAX - 1 && behavior.countsMoreLabels)
      this.#add(totals, others, 0n, true);
    chain.labels += this.#add(totals, row, by, true);
  }

  /** Returns the number of rows created. */
  #add(totals: Digest, [set, id]: readonly [string, string], by: bigint, mayCreate: boolean): number {
    const before = this.fields(set, id);
    if (before === undefined && !mayCreate) return 0;
    this.replace(totals, set, id, [`${BigInt(decodeString(before?.[0] ?? "0")) + by}`]);
    return Number(before === undefined);
  }
}
