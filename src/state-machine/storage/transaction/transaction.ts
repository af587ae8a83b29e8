/** The working state while one log entry is applied: its time, the totals, and the counters changed so far. */

import type { Behavior } from "../../behavior.ts";
import type {
  Author,
  Changed,
  Limits,
  MetLimit,
  OpenTotals,
  Outcome,
  PayloadHead,
  RefusalCode,
  SessionResponse,
  SessionRow,
} from "../../types.ts";
import type { WorkingSet } from "../working-set/working-set.ts";
import type { IdState, OpenCounter, OpenCounters } from "./open-counters.ts";
import type { WriteSet } from "./write-set.ts";

/** A change of a counter without a check of its policy. `count` is an increment, or the confirmation of a hold. */
export type DirectWrite = "count" | "set" | "expire" | "delete";

/** A count needs `exists`, and a deletion `small`. */
export type WrittenCounter = Pick<OpenCounter, "key"> & Partial<Pick<OpenCounter, "exists" | "small">>;

/** All that an operation on counters may use. Both a log entry and a script's `ScratchView` provide it. */
export interface CounterTransaction {
  readonly behavior: Behavior;
  readonly periods: PayloadHead["periods"];
  readonly totals: Pick<OpenTotals, "time" | "revision" | "ends" | "holdsEnded" | "heldCounters">;
  readonly writeSet: OpenCounters;
  /** See `refuseDirectWrite`. */
  refuseWrite(counter: WrittenCounter, write: DirectWrite): CommandRefusal | undefined;
  /** See `namesPeriod`. */
  isPeriod(key: string): boolean;
  /** Whether `keepEvents` has dropped events of the counter, so that an unknown ID may be a duplicate. */
  hasDroppedEvents(counter: OpenCounter): boolean;
  /** Follows an increment that has created the counter of a period, and gives it the policy's expiry. See also new-periods.ts. */
  beginPeriod(counter: OpenCounter): void;
  /** Why a hold may not grow by this amount. A counter that is no period of a policy has no such limit. */
  refuseGrowth(counter: OpenCounter, held: IdState, by: bigint): CommandRefusal | undefined;
}

export interface Transaction extends CounterTransaction {
  readonly workingSet: WorkingSet;
  readonly limits: Limits;
  /** The log time of this entry: the sum of `PayloadHead.elapsed` over all entries up to and including this one, ms. */
  readonly now: number;
  readonly totals: OpenTotals;
  readonly writeSet: WriteSet;
  readonly sessions: Map<number, OpenSessionRow>;
  /** The author of the command that is being applied. */
  author: Author | undefined;
}

export interface OpenSessionRow {
  readonly id: number;
  readonly tenant: string | undefined;
  /** The session as it is stored; undefined for a new session. */
  stored: SessionRow | undefined;
  usedAt: number;
  firstUnanswered: number;
  readonly outcomes: Map<number, SessionResponse>;
  /** Caches `sessionBytes`, which each call of a shared request needs. */
  bytes?: number | undefined;
  changed: boolean;
}

export interface CommandRefusal {
  readonly code: RefusalCode;
  /**
   * A human-readable explanation. It is remembered with the outcome, so it is part of the replicated state and must not
   * change.
   */
  readonly detail: string;
  readonly limit?: MetLimit;
}

export function done(results: readonly Changed[]): Outcome {
  return { kind: "done", results, replayed: false };
}

export function refused({ code, detail, limit }: CommandRefusal, position: number = 0): Outcome {
  const refusal = { kind: "refused", code, detail, position, replayed: false } as const;
  return limit === undefined ? refusal : { ...refusal, limit };
}
