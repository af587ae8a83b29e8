/** The arguments and results of `client.usage`. */

import type { Labels } from "../budgets/labels.ts";
import type { Int64 } from "../encoding/checks.ts";
import type * as wire from "../encoding/wire.ts";
import type { CallOptions } from "../types.ts";

export interface UsageEvent {
  /** The name of a policy with `per`. An event only replaces its hold in a fixed window, and frees its slot in a concurrency limit. */
  readonly policy: string;
  readonly subject: string;
  /**
   * The amount that was used, 1 by default. For the measure `peak`, this is the reading. A negative amount is a refund, and needs
   * `at`. Give it the `label` and the `labels` of its event.
   */
  readonly by?: Int64;
  /** For a rate limit: `by` replaces the ID's estimate. */
  readonly settle?: boolean;
  /** Instead of `by`: ends the ID's estimate, its hold in a quota or its slot, and leaves the ID free for a retry. */
  readonly cancel?: boolean;
  /** For a sliding window or a bucket: the reserved `cost`, above which `by` counts. An earlier event of the list must settle the ID. */
  readonly reserved?: Int64;
  /**
   * The ID under which the event counts once. It settles the reservation that has the same ID. For the measure `distinct`, this is
   * the ID to count in each period, such as a user's.
   */
  readonly event: string;
  /** At most 64 bytes, such as a model's name. The default is the label of the reservation. */
  readonly label?: string | undefined;
  /**
   * The event counts in the budgets of these labels, which never refuse it. It must give each name that its policy has listed
   * before `at`. A settlement also keeps the other labels of its hold.
   */
  readonly labels?: Labels | undefined;
  /** When the event happened; now by default. To settle a reservation, pass the `at` of its result, or `limits[i].at` for a list. */
  readonly at?: string | Date | undefined;
  /** With `current`, an event whose period is closed, but has not expired, counts in the running period. A `measure` ignores this. */
  readonly ifClosed?: "current" | undefined;
}

/** Give `period` and `at`, or `closedFrom` and `closedTo`. Selecting by closing time needs a policy with `lateEvents`. */
export interface UsageQuery extends CallOptions {
  readonly policy: string;
  /** Selects one subject. The `read` permission for the prefix `POLICY:SUBJECT:` is then enough. */
  readonly subject?: string | undefined;
  /**
   * Divides each row into `parts`. A part without a `label` or `day` has the rest of `used`. The parts of a peak are its rises.
   * `labels.NAME` divides by a named label, whose value becomes the part's `label`.
   */
  readonly groupBy?: "label" | "day" | `labels.${string}` | undefined;
  /** Reads the further parts of one row: pass its `nextParts`, with the same `policy` and `groupBy`. */
  readonly partsAfter?: string | undefined;
  /** Each subject's current period (the default), or the period before it. */
  readonly period?: "current" | "previous";
  /** Takes this time as the current time. */
  readonly at?: string | Date | undefined;
  /** Instead of `period`: selects the periods that end after this time, up to the current one. */
  readonly since?: string | Date | undefined;
  /** Selects the periods that closed at this time or later. Pass the `closedTo` of the previous run. */
  readonly closedFrom?: string | Date | undefined;
  /** Selects the periods that closed before this time. With `closedFrom`, the default is now. */
  readonly closedTo?: string | Date | undefined;
  /** The page size: 1 to 1,000. The default is 100 for `page`, and 1,000 for `list`. */
  readonly limit?: number;
  /** The `cursor` of the previous page. The other fields must be the same as for that page. */
  readonly cursor?: string | undefined;
}

export interface UsageListQuery extends Omit<UsageQuery, "partsAfter"> {
  /** Receives each warning once, before the rows of its page. Throw to stop. It replaces `console.warn` and `PeriodsExpired`. */
  readonly onWarning?: (warning: wire.Warning) => void;
  /** Receives each counter whose usage is on no invoice. It replaces `console.warn`. Store the checkpoint before you fail the run. */
  readonly onLeftOut?: (counter: LeftOutCounter) => void;
}

export type LeftOutCounter = wire.LeftOutCounter;

export interface UsageResult extends wire.UsageResult {
  /** Marks a `duplicate` after a lost response: this call's own earlier attempt may have recorded the event. */
  readonly retried?: true;
}

export type UsageRow = wire.UsageRow;

export interface UsagePage extends Omit<wire.UsagePage, "next"> {
  /** Pass this as `cursor` to get the next page. Undefined on the last page. An earlier page can be empty. */
  readonly cursor: string | undefined;
}
