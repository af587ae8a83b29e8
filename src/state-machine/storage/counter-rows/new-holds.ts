/**
 * The holds that have no rows yet. A hold has a row in the tables of IDs, events and expiries, but most holds end before the next
 * flush. Each is therefore one record until a flush, its expiry or a read of its whole set needs the rows. The totals count the rows
 * from the start, so no result depends on when they are made.
 */

import { digestAdd, digestRemove, type Hash52 } from "../../../base/index.ts";
import type { EventState, ExpiryRow, OpenTotals } from "../../types.ts";
import { Heap, type HeapNode } from "../tables/heap.ts";
import { ownerOf } from "../tables/id-sets.ts";
import type { KeyedRows } from "../tables/keyed-rows.ts";
import { ShortLivedMap } from "../tables/short-lived-map.ts";
import { SmallMap } from "../tables/small-map.ts";
import type { CounterRows } from "./counter-rows.ts";
import type { EventRows } from "./event-rows.ts";
import { type ExpiryRows, expiryRowHash } from "./expiry-rows.ts";
import { idRowHash } from "./id-rows.ts";

/** Making the rows of this many holds takes about 10 ms. */
export const NEW_HOLDS_MAX = 1_024;

interface Tables {
  readonly counterRows: CounterRows;
  readonly idRows: KeyedRows<[]>;
  readonly eventRows: EventRows;
  readonly expiryRows: ExpiryRows;
}

interface NewHold extends HeapNode {
  readonly id: string;
  /** Its key is the name of the set of IDs. */
  readonly hold: ExpiryRow;
  readonly event: EventState | undefined;
  /** The sum of the hashes of its rows. */
  readonly hash: Hash52;
}

export class NewHolds {
  readonly #tables: Tables;
  readonly #sets = new ShortLivedMap<SmallMap<NewHold>>();
  readonly #byTime = new Heap<NewHold>((a, b) => a.hold.at < b.hold.at);
  #size = 0;

  constructor(tables: Tables) {
    this.#tables = tables;
  }

  get size(): number {
    return this.#size;
  }

  get nextExpiry(): number | undefined {
    return this.#byTime.first?.hold.at;
  }

  get(set: string, id: string): NewHold | undefined {
    return this.#size === 0 ? undefined : this.#sets.get(set)?.get(id);
  }

  /** The ID must be free. */
  add(totals: OpenTotals, id: string, hold: ExpiryRow, event: EventState | undefined): void {
    const set = hold.key;
    const eventHash = event === undefined ? 0 : this.#tables.eventRows.hashReservation(set, id, event);
    const hash = digestAdd(digestAdd(idRowHash(set, id), expiryRowHash(hold)), eventHash);
    const record = { id, hold, event, hash, position: -1 };
    this.#sets.set(set, (this.#sets.get(set) ?? new SmallMap<NewHold>()).set(id, record));
    this.#byTime.add(record);
    totals.digest = digestAdd(totals.digest, hash);
    totals.ends++;
    if (++this.#size > NEW_HOLDS_MAX) this.#store(this.#byTime.first ?? record);
    this.storeDue(totals.time);
  }

  /** Frees the ID. Returns false if it has no new hold. */
  remove(totals: OpenTotals, set: string, id: string): boolean {
    const record = this.get(set, id);
    if (record === undefined) return false;
    this.#forget(record);
    totals.digest = digestRemove(totals.digest, record.hash);
    totals.ends--;
    return true;
  }

  storeSet(set: string): void {
    for (const record of this.#sets.get(set)?.values() ?? []) this.#store(record);
  }

  storeDue(time: number): void {
    while (this.#byTime.first !== undefined && this.#byTime.first.hold.at <= time)
      this.#store(this.#byTime.first);
  }

  storeAll(): void {
    this.storeDue(Number.POSITIVE_INFINITY);
  }

  #store(record: NewHold): void {
    const { counterRows, idRows, eventRows, expiryRows } = this.#tables;
    const { id, hold, event } = record;
    this.#forget(record);
    idRows.add(hold.key, id);
    expiryRows.put(hold);
    if (event !== undefined) eventRows.put({ digest: 0 }, hold.key, id, { event });
    const slot = counterRows.find(ownerOf(hold.key));
    if (slot >= 0) counterRows.setIdRows(slot, "likely");
  }

  #forget(record: NewHold): void {
    const records = this.#sets.get(record.hold.key);
    if (records?.size === 1) this.#sets.delete(record.hold.key);
    else records?.delete(record.id);
    this.#byTime.remove(record);
    this.#size--;
  }
}
