/** Reads the statement of a counter. The time that a page takes grows only with the logarithm of the number of events. */

import { defined } from "../../../base/index.ts";
import type { Labels } from "../../labels.ts";
import { idSetName } from "../../storage/tables/id-sets.ts";
import type { WorkingSet } from "../../storage/working-set/working-set.ts";
import {
  type CounterRow,
  type EventRecord,
  type EventState,
  type Measure,
  NO_AMOUNTS,
  type Sum,
} from "../../types.ts";
import { findMeasure } from "../direct-writes/guards.ts";

export interface StatementQuery {
  readonly kind: "statement";
  readonly key: string;
  /** Selects one event instead of a page. */
  readonly id?: string | undefined;
  /** Selects the events with this label among the next `LABEL_SCAN_MAX`, so a page can be empty before the end. */
  readonly label?: string | undefined;
  /** The position of the last event that the previous page has examined. */
  readonly after?: number | undefined;
  readonly isNewestFirst: boolean;
  readonly limit: number;
}

export interface ListedEvent extends EventRecord {
  readonly id: string;
  readonly at: number;
  readonly label?: string | undefined;
  readonly labels?: Labels | undefined;
}

export interface Statement {
  readonly kind: "statement";
  readonly row: CounterRow | undefined;
  /** Covers the events of all pages. */
  readonly recorded: Sum;
  /** The number of events at the start that `keepEvents` has dropped, if any. `recorded` includes them. */
  readonly dropped?: number;
  readonly events: readonly ListedEvent[];
  readonly more: boolean;
  /** Set if the counter is a period of a live policy with a measure. */
  readonly measure?: Measure;
  /** With `label`: the position of the last event that the page has examined. Otherwise that is the last of `events`. */
  readonly examinedTo?: number | undefined;
  /** The state of the query's `id`. An ID that `once` has recorded is not in `events`. */
  readonly state?: "free" | "held" | "recorded" | "unknown";
}

/** Writes wait while a page is read. */
const LABEL_SCAN_MAX = 2_000;

export function readStatement(workingSet: WorkingSet, query: StatementQuery): Statement {
  const row = workingSet.read(query.key);
  const dropped = row === undefined ? 0 : workingSet.droppedEvents(query.key, workingSet.totals().time);
  const page = readPage(workingSet, query, row, dropped);
  const measure = findMeasure(workingSet, query.key);
  return {
    ...page,
    ...(measure !== undefined && { measure }),
    ...(dropped > 0 && { dropped }),
    ...(dropped > 0 && page.state === "free" && { state: "unknown" }),
  };
}

function readPage(
  workingSet: WorkingSet,
  query: StatementQuery,
  row: CounterRow | undefined,
  dropped: number,
): Statement {
  const { kind, key, id, label, isNewestFirst, limit } = query;
  const { count, amount } = row === undefined ? NO_AMOUNTS : workingSet.eventLog.sum(key);
  const recorded = { count, amount };
  if (id !== undefined) {
    const found = row && workingSet.findId(key, id, workingSet.totals().time);
    const events = found?.event?.record === undefined ? [] : [toListed(id, found.event)];
    const state = found === undefined ? "free" : found.hold === undefined ? "recorded" : "held";
    return { kind, row, recorded, events, more: false, state };
  }
  const first = isNewestFirst ? (query.after ?? count + 1) - 1 : Math.max(query.after ?? 0, dropped) + 1;
  if (first <= dropped || first > count) return { kind, row, recorded, events: [], more: false };
  const span = label === undefined || limit === 0 ? limit : LABEL_SCAN_MAX;
  const high = isNewestFirst ? first : Math.min(count, first + span - 1);
  const low = isNewestFirst ? Math.max(dropped + 1, first - span + 1) : first;
  const examined = readDownwards(workingSet, key, high, low);
  if (!isNewestFirst) examined.reverse();
  const more = isNewestFirst ? low > dropped + 1 : high < count;
  if (label === undefined) return { kind, row, recorded, events: examined, more };
  const events = examined.filter((event) => event.label === label);
  const isCut = events.length > limit;
  const examinedTo = (isCut ? events[limit - 1] : examined.at(-1))?.position;
  return { kind, row, recorded, events: events.slice(0, limit), more: more || isCut, examinedTo };
}

function readDownwards(
  { eventLog, eventRows, expiryRows }: WorkingSet,
  key: string,
  high: number,
  low: number,
): ListedEvent[] {
  const chain = eventLog.chain(key);
  const events =
    chain === undefined ? [] : eventLog.read(chain, high, low).map((event) => toListed(event.id, event));
  const set = idSetName(key, expiryRows.generation(key));
  for (let position = high - events.length; position >= low; position--) {
    const id = eventRows.idAt(set, position);
    events.push(toListed(id, defined(eventRows.event(set, id), "statement: each position has an event")));
  }
  return events;
}

function toListed(id: string, { at, label, labels, record }: EventState): ListedEvent {
  return {
    id,
    at,
    label,
    ...(labels && { labels }),
    ...defined(record, "statement: a listed event is recorded"),
  };
}
