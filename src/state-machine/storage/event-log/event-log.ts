/**
 * The events that are recorded from cluster version 6 on. Each is one appended row, so that a flush writes few pages. Chains
 * find events by their position in a statement, and the index finds them by ID.
 */

import { assert, defined, digestAdd, digestRemove } from "../../../base/index.ts";
import type { Behavior } from "../../behavior.ts";
import type { Labels } from "../../labels.ts";
import { NO_AMOUNTS, type OpenTotals, type Sum, type Totals } from "../../types.ts";
import { SUMS, type SumRows } from "../counter-rows/sum-rows.ts";
import type { MapRows } from "../tables/map-rows.ts";
import type { OpenRows, StoredRows, WorkingSetOptions } from "../tables/table.ts";
import { addAmount, CHAINS, type Chain, countLevels, searchChain, startChain } from "./chains.ts";
import { DEAD_CHAINS, type DeadChain, type DeadChainRows, withoutEvents } from "./dead-chains.ts";
import { IdIndex } from "./id-index.ts";
import { type LoggedLabels, resolveLabels, type ShareLabel, toLoggedLabels } from "./label-references.ts";
import { decodeEvent, EVENT_LOG, type LoggedEvent, type LogRows } from "./log-rows.ts";
import { type Grouping, SUBTOTALS, type SubtotalRows, type Subtotals } from "./subtotals.ts";

export interface RecordedEvent extends Pick<LoggedEvent, "id" | "at" | "label" | "record"> {
  readonly labels?: Labels | undefined;
}

export class EventLog {
  readonly #log: LogRows;
  readonly #chains: MapRows<Chain>;
  readonly #dead: DeadChainRows["queue"];
  readonly #sums: SumRows;
  readonly #subtotals: SubtotalRows;
  readonly #index: IdIndex;
  readonly #stored: StoredRows;
  /** False in a cluster without events, which saves a lookup for each deleted counter. */
  #mayHaveChains: boolean;

  constructor(rows: OpenRows, stored: StoredRows, totals: Totals, options: WorkingSetOptions) {
    this.#log = rows(EVENT_LOG);
    this.#chains = rows(CHAINS);
    this.#dead = rows(DEAD_CHAINS).queue;
    this.#sums = rows(SUMS);
    this.#subtotals = rows(SUBTOTALS);
    this.#index = new IdIndex(rows, stored, totals, options);
    this.#stored = stored;
    this.#mayHaveChains = Boolean(totals.eventChains);
  }

  /** The memory beyond that of the tables' rows. */
  get bytes(): number {
    return this.#mayHaveChains ? this.#index.bytes : 0;
  }

  chain(key: string): Chain | undefined {
    return this.#mayHaveChains ? this.#chains.get(key) : undefined;
  }

  /** Includes the events from before cluster version 6. */
  sum(key: string): Sum {
    const chain = this.chain(key);
    return chain ? { count: chain.count, amount: BigInt(chain.amount) } : this.#sums.sum("events", key);
  }

  /** The number of events at the start of the statement that {@link drop} has removed. */
  dropped(key: string): number {
    const chain = this.chain(key);
    if (chain === undefined || chain.count === chain.length) return 0;
    return Number(this.#sums.sum("chains", key).amount);
  }

  subtotals(key: string, grouping: Grouping): Subtotals {
    const chain = this.chain(key);
    return chain === undefined ? new Map() : this.#subtotals.list(chain, grouping);
  }

  find(key: string, id: string): RecordedEvent | undefined {
    const chain = this.chain(key);
    if (chain === undefined || chain.length === 0) return undefined;
    const found = this.#index.find(chain, id, (serial) => {
      const row = this.#log.get(serial);
      const event = row && decodeEvent(row);
      // After a clock reset, a chain can have new events while its dropped events wait for their removal.
      if (event?.chain === chain.first && event.id === id)
        return event.record.position > chain.count - chain.length ? event : undefined;
      // A missing row should belong to a deleted counter. If it belongs to this chain, the search reports the damage.
      if (row === undefined) this.#search(chain, (other) => other >= serial);
      return undefined;
    });
    // Duplicates are frequent in a policy with the measure `distinct`, so an event without labels is not copied.
    return found?.labels === undefined
      ? (found as RecordedEvent | undefined)
      : this.#withLabels(chain, [found])[0];
  }

  /** Returns the chain's events from position `high` of the statement down to `low`, or to the start of the chain. */
  read(chain: Chain, high: number, low: number): RecordedEvent[] {
    const last = high - (chain.count - chain.length);
    const serial = last < 1 ? undefined : this.#search(chain, (_, ordinal) => ordinal >= last);
    return this.#withLabels(chain, this.readFrom(serial, high - low + 1));
  }

  /** Returns at most `count` events of a chain, from the serial `newest` backwards. The last event's first link continues them. */
  readFrom(newest: number | undefined, count: number): LoggedEvent[] {
    const events: LoggedEvent[] = [];
    let serial = newest;
    while (serial !== undefined && events.length < count) {
      const event = decodeEvent(this.#log.existing(serial));
      events.push(event);
      [serial] = event.links;
    }
    return events;
  }

  /**
   * The last of several calls must be followed by {@link endAppends}.
   * @param events - continue the counter's statement.
   * @param share - needed if any event has labels.
   */
  append(
    totals: OpenTotals,
    key: string,
    events: readonly RecordedEvent[],
    behavior: Behavior,
    share?: ShareLabel,
  ): void {
    let serial = totals.eventSerial ?? 0;
    const known = this.chain(key);
    if (known !== undefined) countChain(totals, known, -1);
    else if (this.#sums.sum("chains", key).count > 0) this.#stored.damaged(CHAINS);
    else this.#sums.put(totals, "chains", key, { count: 1, amount: 0n });
    const chain = known ?? startChain(key, serial, this.#sums.sum("events", key));
    const { first, links } = chain;
    for (const { id, at, label, labels: texts, record } of events) {
      assert(record.position === ++chain.count, "events: a statement has no gaps");
      const levels = countLevels(++chain.length);
      const labels =
        texts && toLoggedLabels(chain, serial, texts, defined(share, "events: labels have sums"));
      const event = { chain: first, id, at, label, labels, record, links: links.slice(0, levels) };
      totals.digest = digestAdd(totals.digest, this.#log.append(event));
      for (let level = 0; level < levels; level++) links[level] = serial;
      this.#index.add(totals, serial++, first, id);
      this.#subtotals.count(totals, chain, event, behavior);
      chain.amount = addAmount(chain.amount, record.by);
    }
    totals.eventSerial = serial;
    this.#mayHaveChains = true;
    this.#chains.put(key, chain);
    countChain(totals, chain, 1);
  }

  /** Adds the appended events to the row of their segment, which would otherwise be hashed for each event. */
  endAppends(totals: OpenTotals): void {
    this.#index.countAdded(totals);
  }

  /** Frees the IDs of a deleted counter at once. Its rows stay until {@link removeDead} reaches them. */
  clear(totals: OpenTotals, key: string): void {
    const chain = this.chain(key);
    if (chain === undefined) return;
    this.#chains.put(key, undefined);
    this.#sums.put(totals, "chains", key, NO_AMOUNTS);
    countChain(totals, chain, -1);
    const { first, links } = chain;
    this.#addDead(totals, { first, last: links[0] ?? withoutEvents(first) });
  }

  /** Like {@link clear}, but the counter keeps the number, the sum and the subtotals of its events. */
  drop(totals: OpenTotals, key: string): void {
    const chain = this.chain(key);
    const newest = chain?.links[0];
    if (chain === undefined || newest === undefined) return;
    countChain(totals, chain, -1);
    chain.length = 0;
    chain.links.length = 0;
    this.#chains.put(key, chain);
    countChain(totals, chain, 1);
    this.#sums.put(totals, "chains", key, { count: 1, amount: BigInt(chain.count) });
    // The dead chain is named after a serial that begins no chain, so that it takes no subtotals along.
    const last = this.#removeEvent(totals, newest);
    if (last !== undefined) this.#addDead(totals, { first: newest, last });
  }

  /**
   * Removes at most `rowsMax` events that are deleted or dropped, newest first. Counters that expire together then free whole pages,
   * whereas one counter after the other would rewrite a page for each event.
   * @returns the number of rows removed.
   */
  removeDead(totals: OpenTotals, rowsMax: number): number {
    let left = rowsMax;
    for (; left > 0 && totals.deadChains; left--) {
      const dead = this.#dead.first() ?? this.#stored.damaged(DEAD_CHAINS);
      const last = dead.last === withoutEvents(dead.first) ? undefined : this.#removeEvent(totals, dead.last);
      totals.digest = digestRemove(totals.digest, DEAD_CHAINS.hash(dead));
      totals.deadChains--;
      if (last === undefined) {
        this.#dead.delete(dead);
        left -= this.#subtotals.removeChain(totals, dead.first);
      } else this.#addDead(totals, { first: dead.first, last });
    }
    return rowsMax - left;
  }

  /** Returns the serial of the chain's previous event. */
  #removeEvent(totals: OpenTotals, serial: number): number | undefined {
    const row = this.#log.existing(serial);
    const [previous] = decodeEvent(row).links;
    this.#log.delete(serial);
    this.#index.remove(totals, serial);
    totals.digest = digestRemove(totals.digest, EVENT_LOG.hash(row));
    return previous;
  }

  #withLabels(chain: Chain, events: readonly LoggedEvent[]): RecordedEvent[] {
    const known = new Map<number, LoggedLabels | undefined>();
    const read = (serial: number) =>
      known.getOrInsertComputed(serial, () => decodeEvent(this.#log.existing(serial)).labels);
    return events.map((event) => ({
      ...event,
      labels: event.labels && resolveLabels(chain, event.labels, read),
    }));
  }

  #addDead(totals: OpenTotals, dead: DeadChain): void {
    this.#dead.put(dead);
    totals.digest = digestAdd(totals.digest, DEAD_CHAINS.hash(dead));
    totals.deadChains = (totals.deadChains ?? 0) + 1;
  }

  #search(chain: Chain, matches: (serial: number, ordinal: number) => boolean): number | undefined {
    return searchChain(chain, (serial) => decodeEvent(this.#log.existing(serial)).links, matches);
  }
}

function countChain(totals: OpenTotals, chain: Chain, change: 1 | -1): void {
  const hash = CHAINS.hash(chain);
  totals.digest = change > 0 ? digestAdd(totals.digest, hash) : digestRemove(totals.digest, hash);
  chain.hash = change > 0 ? hash : 0;
  totals.eventChains = (totals.eventChains ?? 0) + change;
}
