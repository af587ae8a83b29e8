/** The state machine of a release, on its own SQLite database. It never crashes, and writes after every entry. */

import type { Database } from "better-sqlite3";
import type { Limits } from "../../../src/state-machine/index.ts";
import type { INITIAL } from "../state-log.ts";
import type { Dump, Queries } from "./queries.ts";

export interface Released extends Queries {
  /** Returns the outcome of each item. */
  apply(entry: Uint8Array): readonly object[];
  dump(): Dump;
  close(): void;
}

/** A row of the table of expiries. */
export interface ObservedExpiry {
  readonly key: string;
  readonly at: number;
  readonly hold?: object;
  readonly generation?: { readonly since: number };
}

/** Is notified of the changes that a release makes to its rows. Times of outcomes and sessions are log times. */
export interface RowObserver {
  /** @param before - the row that `row` replaces. */
  putExpiry(row: ObservedExpiry, before: Omit<ObservedExpiry, "key"> | undefined): void;
  /** @param rows - the rows that are due, including the first one beyond the work limit. */
  foundDue(rows: readonly ObservedExpiry[], rowsMax: number): void;
  /** @param generation - looks up the generation row of a counter. */
  addId(set: string, generation: (key: string) => ObservedExpiry | undefined): void;
  deletedIds(ids: number, holds: number): void;
  deleteOutcome(at: number): void;
  deleteSession(usedAt: number): void;
}

export type OpenRelease = (limits: Limits, observer: RowObserver) => Released;

export type CreateState = (database: Database, clusterId: string, initial: typeof INITIAL) => void;

/** The time of an expiry row that is never due. */
export const NEVER_DUE: number = Number.MAX_SAFE_INTEGER;
