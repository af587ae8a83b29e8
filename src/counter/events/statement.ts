/** Reads the statement of a counter. The time that a page takes does not depend on the number of events. */

import { defined } from "../../base/index.ts";
import { type CounterRow, type EventRecord, NO_AMOUNTS, type Sum } from "../types.ts";
import type { WorkingSet } from "../working-set/working-set.ts";
import { idSetName } from "./id-sets.ts";

export interface StatementQuery {
  readonly kind: "statement";
  readonly key: string;
  /** Selects one event instead of a page. */
  readonly id?: string | undefined;
  /** The position of the last event of the previous page. */
  readonly after?: number | undefined;
  readonly isNewestFirst: boolean;
  readonly limit: number;
}

export interface ListedEvent extends EventRecord {
  readonly id: string;
  readonly at: number;
}

export interface Statement {
  readonly kind: "statement";
  readonly row: CounterRow | undefined;
  /** Covers the events of all pages. */
  readonly recorded: Sum;
  readonly events: readonly ListedEvent[];
  readonly more: boolean;
  /** The state of the query's `id`. An ID that `once` has recorded is not in `events`. */
  readonly state?: "free" | "held" | "recorded";
}

export function readStatement(workingSet: WorkingSet, query: StatementQuery): Statement {
  const { kind, key, id, isNewestFirst, limit } = query;
  const { eventRows, expiryRows, idRows, sumRows } = workingSet;
  const row = workingSet.read(key);
  const set = idSetName(key, expiryRows.generation(key));
  const recorded = row === undefined ? NO_AMOUNTS : sumRows.sum("events", key);
  const find = (name: string): ListedEvent | undefined => {
    const event = eventRows.event(set, name);
    return event?.record && { id: name, at: event.at, ...event.record };
  };
  if (id !== undefined) {
    const isFree = row === undefined || !idRows.has(set, id);
    const event = isFree ? undefined : find(id);
    const state = isFree ? "free" : expiryRows.hold(set, id) === undefined ? "recorded" : "held";
    return { kind, row, recorded, events: event === undefined ? [] : [event], more: false, state };
  }
  const step = isNewestFirst ? -1 : 1;
  const exists = (position: number): boolean => position >= 1 && position <= recorded.count;
  const events: ListedEvent[] = [];
  let position = (query.after ?? (isNewestFirst ? recorded.count + 1 : 0)) + step;
  for (; exists(position) && events.length < limit; position += step)
    events.push(defined(find(eventRows.idAt(set, position)), "statement: each position has an event"));
  return { kind, row, recorded, events, more: exists(position) };
}
