import type { HttpResponse } from "../connection/attempt.ts";
import { BODY, withAge } from "../encoding/decode.ts";
import { object } from "../encoding/readers.ts";
import * as wire from "../encoding/wire.ts";
import type { Age, GetOptions } from "../types.ts";

export interface HoldsOptions extends GetOptions {
  /** The maximum number of holds in the page, from 0 to 1,000; 100 by default. The totals always cover all holds. */
  readonly limit?: number;
  /** The `cursor` of the previous page. */
  readonly cursor?: string;
}

export type ListedHold = wire.ListedHold;

/** A counter, the total of its holds and one page of them, from a consistent snapshot. */
export interface Holds extends Omit<wire.Holds, "next" | "ageMs">, Age {
  /** Pass this as the option `cursor` to get the next page. Undefined on the last page. */
  readonly cursor: string | undefined;
}

const readHolds = object(wire.Holds);

export function decodeHolds(response: HttpResponse): Holds {
  const { next, ...rest } = readHolds(response.json, BODY);
  return withAge({ ...rest, cursor: next }, response);
}
