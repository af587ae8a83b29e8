import type { HttpResponse } from "../connection/attempt.ts";
import { BODY, withAge } from "../encoding/decode.ts";
import { object } from "../encoding/readers.ts";
import * as wire from "../encoding/wire.ts";
import type { Age, GetOptions } from "../types.ts";

export interface EventsOptions extends GetOptions {
  /** Reads only the event with this ID. The result's `state` says whether the ID is free, held or recorded, or unknown if events were dropped. */
  readonly event?: string;
  /** Lists only the events with this label. A page can then be short or empty, and still have a `cursor`. */
  readonly label?: string;
  /** Which events come first, by the time at which they were recorded; `oldest` by default. */
  readonly order?: "oldest" | "newest";
  /** The maximum number of events in the page, from 0 to 1,000; 100 by default. The totals always cover all events. */
  readonly limit?: number;
  /** The `cursor` of the previous page. */
  readonly cursor?: string | undefined;
}

export type RecordedEvent = wire.RecordedEvent;

/** A counter and one page of its events, from a consistent snapshot. `value` is `recorded + held + unexplained`. */
export interface Statement extends Omit<wire.Statement, "next" | "ageMs">, Age {
  /** Pass this as the option `cursor` to get the next page. Undefined on the last page. */
  readonly cursor: string | undefined;
}

const readStatement = object(wire.Statement);

export function decodeStatement(response: HttpResponse): Statement {
  const { next, ...rest } = readStatement(response.json, BODY);
  return withAge({ ...rest, cursor: next }, response);
}
