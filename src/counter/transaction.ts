/** The working state while one log entry is applied: its time, the totals, and the counters changed so far. */

import { assert, digestAdd, digestRemove } from "../base/index.ts";
import { counterRowHash, expiryRowHash, idRowHash } from "./digest.ts";
import type {
  CounterRow,
  ExpiryRow,
  Limits,
  MetLimit,
  Outcome,
  Payload,
  RefusalCode,
  SessionResponse,
  SessionRow,
  Table,
  Totals,
} from "./types.ts";

export interface Transaction {
  readonly table: Table;
  readonly limits: Limits;
  readonly format: Payload["format"];
  readonly periods: Payload["periods"];
  /** The log time of this entry: the sum of `Payload.elapsed` over all entries up to and including this one, ms. */
  readonly now: number;
  readonly totals: OpenTotals;
  readonly writeSet: WriteSet;
  readonly sessions: Map<number, OpenSessionRow>;
}

export function beginTransaction(
  table: Table,
  { format, elapsed, time = 0, periods }: Omit<Payload, "items">,
  limits: Limits,
): Transaction {
  assert(Number.isSafeInteger(elapsed) && elapsed >= 0, "apply: log time does not run backwards");
  const before = table.totals();
  const now = before.logTime + elapsed;
  const totals = { ...before, logTime: now, time: Math.max(before.time, time) };
  const writeSet = new WriteSet(
    table,
    totals,
    format === undefined ? Number.POSITIVE_INFINITY : limits.idsRemoved,
  );
  return { table, limits, format, periods, now, totals, writeSet, sessions: new Map() };
}

export type OpenTotals = { -readonly [Field in keyof Totals]: Totals[Field] };

export interface OpenSessionRow {
  readonly id: number;
  /** The session as the table has it; undefined for a new session. */
  stored: SessionRow | undefined;
  usedAt: number;
  firstUnanswered: number;
  readonly outcomes: Map<number, SessionResponse>;
  /** Whether the row must be written. */
  changed: boolean;
}

/**
 * Separates the counter's key from the generation number in the name of an ID set (see {@link idSetName}). Keys cannot
 * contain control characters.
 */
const SEPARATOR = "\u0001";
const REVISION_DIGITS = 16;

/**
 * An expiry time that is never reached. It marks the cleanup of a deleted counter's `once` IDs as finished (see
 * `Generation` in types.ts). While IDs remain, the cleanup's row has the current time instead, so that it is due but
 * sorts after rows that expired earlier.
 */
const NOTHING_LEFT = Number.MAX_SAFE_INTEGER;

/**
 * The name under which the table stores a counter's deduplication (`once`) IDs. This is normally the counter's key. If
 * `row` has a `Generation` (see types.ts), the generation's number is appended, so that later generations sort after
 * earlier ones.
 */
export function idSetName(key: string, row: ExpiryRow | undefined): string {
  const since = row?.generation?.since;
  return since === undefined ? key : `${key}${SEPARATOR}${String(since).padStart(REVISION_DIGITS, "0")}`;
}

/** The key of the counter that owns this set of IDs. */
export function ownerOf(set: string): string {
  const separator = set.indexOf(SEPARATOR);
  return separator === -1 ? set : set.slice(0, separator);
}

function expiryRow(key: string, at: number | undefined): ExpiryRow | undefined {
  return at === undefined ? undefined : { key, at };
}

/**
 * The state of a `once` ID. `isPresent` and `hold` include the commands applied so far. `isStored` and `storedHold` are
 * what the table contains.
 */
interface IdState {
  readonly isPresent: boolean;
  /** Set if the add with this ID is temporary (a hold): its amount is subtracted again when the hold expires. */
  readonly hold: ExpiryRow | undefined;
  readonly isStored: boolean;
  readonly storedHold: ExpiryRow | undefined;
}

/** A counter as changed by the commands of the current log entry so far. Only {@link WriteSet} changes it. */
export interface OpenCounter {
  readonly key: string;
  /** The counter as the table has it; undefined if the table does not have it. */
  readonly stored: CounterRow | undefined;
  exists: boolean;
  /** 0 if the counter does not exist. */
  value: bigint;
  /** The revision of the latest change, deletions included; 0 if there was none. */
  revision: number;
  /** Whether the counter was deleted during this log entry. If so, its `once` IDs in the table no longer count. */
  cleared: boolean;
  /** The `once` IDs that this log entry has changed. Reset when the counter is deleted. */
  ids: Map<string, IdState> | undefined;
  /** Whether the counter was removed because it expired. */
  expired: boolean;
  /** The counter's expiry in the table. */
  readonly storedExpiry: number | undefined;
  /** When the counter expires, ms since 1970; undefined if it has no expiry. */
  expiry: number | undefined;
  /** The name of the counter's ID set in the table, cached after the first lookup. */
  set: string | undefined;
}

type Undo =
  | { readonly kind: "row"; readonly counter: OpenCounter; readonly before: OpenCounter }
  | {
      readonly kind: "member";
      readonly counter: OpenCounter;
      readonly name: string;
      readonly before: IdState | undefined;
    };

/**
 * Buffers the counters that one log entry uses. Each counter is read from the table once and written once, however many
 * commands change it. The changes of a batch can be undone.
 */
export class WriteSet {
  readonly #table: Table;
  readonly #totals: OpenTotals;
  readonly #counters: Map<string, OpenCounter> = new Map();
  /** The undo log of the batch that is being applied; undefined outside a batch. */
  #journal: Undo[] | undefined;
  /** How many more deduplication (`once`) IDs of deleted counters this log entry may remove. */
  #idsRemovable: number;
  #haveExpiriesChanged = false;

  /**
   * @param totals - the totals of the log entry. `totals.time` decides which counters have expired.
   * @param idsRemovable - how many `once` IDs of deleted counters the entry may remove; infinity in payload format 1.
   */
  constructor(table: Table, totals: OpenTotals, idsRemovable: number) {
    this.#table = table;
    this.#totals = totals;
    this.#idsRemovable = idsRemovable;
  }

  /**
   * Loads a counter, which need not exist. If the counter has expired, this removes it and advances the revision.
   * Undoing a refused batch must not undo that removal, so load all counters of a batch before the batch begins.
   */
  at(key: string): OpenCounter {
    const known = this.#counters.get(key);
    if (known !== undefined) return known;
    const stored = this.#table.counter(key);
    const expiry = stored === undefined || this.#totals.ends === 0 ? undefined : this.#table.expiry(key);
    const counter: OpenCounter = {
      key,
      stored,
      exists: stored !== undefined,
      value: stored?.value ?? 0n,
      revision: stored?.revision ?? 0,
      cleared: false,
      ids: undefined,
      expired: false,
      storedExpiry: expiry,
      expiry,
      set: undefined,
    };
    this.#counters.set(key, counter);
    if (expiry !== undefined && expiry <= this.#totals.time) {
      assert(this.#journal === undefined, "counter: expired counters are removed before a batch begins");
      this.#totals.revision++;
      this.expire(counter, this.#totals.revision);
    }
    return counter;
  }

  /** Removes a counter that has expired. */
  expire(counter: OpenCounter, revision: number): void {
    this.remove(counter, revision);
    counter.expired = true;
  }

  /** Sets the value and revision of a counter, and creates the counter if it does not exist. */
  write(counter: OpenCounter, value: bigint, revision: number): void {
    assert(revision > 0, "counter: a change has a revision");
    this.#journal?.push({ kind: "row", counter, before: { ...counter } });
    counter.exists = true;
    counter.value = value;
    counter.revision = revision;
  }

  /** Removes the counter and all its `once` IDs. */
  remove(counter: OpenCounter, revision: number): void {
    assert(counter.exists, "counter: only an existing counter is removed");
    this.#journal?.push({ kind: "row", counter, before: { ...counter } });
    counter.exists = false;
    counter.value = 0n;
    counter.revision = revision;
    counter.expiry = undefined;
    counter.expired = false;
    counter.cleared = true;
    // Drop the map of IDs instead of emptying it, because undoing a refused batch restores the same map object.
    counter.ids = undefined;
  }

  /** Sets or removes the counter's expiry. The caller must also call `write`, so that the change gets a revision. */
  setExpiry(counter: OpenCounter, expiry: number | undefined): void {
    assert(counter.exists, "counter: only an existing counter gets an expiry");
    this.#journal?.push({ kind: "row", counter, before: { ...counter } });
    counter.expiry = expiry;
  }

  id(counter: OpenCounter, name: string): IdState {
    const known = counter.ids?.get(name);
    if (known !== undefined) return known;
    const { cleared, stored } = counter;
    const isStored = !cleared && stored !== undefined && this.#table.hasId(this.#setOf(counter), name);
    const storedHold =
      isStored && this.#totals.ends > 0 ? this.#table.hold(this.#setOf(counter), name) : undefined;
    return { isPresent: isStored, hold: storedHold, isStored, storedHold };
  }

  /**
   * Records or removes a deduplication (`once`) ID. The caller must also call `write` for the counter, unless the only
   * change is the expiry of a hold (a temporary add).
   */
  putId(counter: OpenCounter, name: string, { isPresent, hold }: Pick<IdState, "isPresent" | "hold">): void {
    assert(counter.exists, "counter: an ID belongs to a counter that exists");
    const before = counter.ids?.get(name);
    const { isStored, storedHold } = this.id(counter, name);
    this.#journal?.push({ kind: "member", counter, name, before });
    if (counter.ids === undefined) counter.ids = new Map();
    counter.ids.set(name, { isPresent, hold, isStored, storedHold });
  }

  /** Runs `act`, and undoes all its changes if it returns false. */
  atomically(act: () => boolean): boolean {
    assert(this.#journal === undefined, "counter: batches do not nest");
    const journal: Undo[] = [];
    this.#journal = journal;
    const kept = act();
    this.#journal = undefined;
    if (!kept) for (let at = journal.length - 1; at >= 0; at--) undo(journal[at] as Undo);
    return kept;
  }

  /**
   * Removes some of the `once` IDs that were left in the table when a counter was deleted.
   * @param row - the expiry row that tracks this cleanup (see `Generation` in types.ts).
   */
  removeEarlierIds(row: ExpiryRow): void {
    const { key } = row;
    const limit = this.#removable();
    if (this.#removeIds(key, idSetName(key, row), limit) === limit) {
      if (row.at !== this.#dueNow) this.#replaceExpiry(row, { ...row, at: this.#dueNow });
      return;
    }
    const counter = this.at(key);
    // All IDs from before the counter's deletion are gone. If the counter exists again, keep `row`, because it names
    // the counter's current ID set. Otherwise delete `row`, so that future IDs are stored under the plain key again.
    counter.set = undefined;
    this.#replaceExpiry(row, counter.stored === undefined ? undefined : { ...row, at: NOTHING_LEFT });
  }

  /**
   * Takes an expiry row that the table has for a held ID, and returns that ID's hold after this entry's commands so far.
   * Returns undefined if the ID is not held any more, for example because its counter was deleted.
   */
  heldBy(counter: OpenCounter, { key, hold }: ExpiryRow): ExpiryRow | undefined {
    const { id = "" } = hold ?? {};
    if (key === this.#setOf(counter)) return this.id(counter, id).hold;
    // The hold (a temporary add) dates from before the counter was deleted, so there is nothing to undo. Delete its
    // expiry row, if the cleanup of old IDs has not already done so.
    this.#replaceExpiry(this.#table.hold(key, id), undefined);
    return undefined;
  }

  /** Writes all changes to the table, and updates the digest and the numbers of rows. */
  flush(): void {
    const totals = this.#totals;
    for (const counter of this.#counters.values()) {
      const { key, expiry, storedExpiry, stored, cleared, ids } = counter;
      if (cleared && stored !== undefined) this.#clear(counter);
      for (const [name, state] of ids ?? []) this.#flushId(this.#setOf(counter), name, state);
      this.#flushRow(counter, totals);
      if (expiry !== storedExpiry) this.#replaceExpiry(expiryRow(key, storedExpiry), expiryRow(key, expiry));
    }
    if (this.#haveExpiriesChanged) totals.nextEnd = this.#table.firstExpiry() ?? 0;
  }

  /**
   * Removes the `once` IDs of a deleted counter. If there are too many for this log entry, later entries remove the
   * rest, and new IDs go into a new set (see `Generation` in types.ts).
   */
  #clear(counter: OpenCounter): void {
    const { key } = counter;
    const generation = this.#generationOf(key);
    const set = idSetName(key, generation);
    const limit = this.#removable();
    counter.set = undefined;
    if (this.#removeIds(set, `${set}${SEPARATOR}`, limit) === limit) {
      const since = this.#totals.revision;
      this.#replaceExpiry(generation, { key, at: this.#dueNow, generation: { since } });
    } else if (generation?.at === NOTHING_LEFT) this.#replaceExpiry(generation, undefined);
  }

  /**
   * The expiry time for a row that is due now. It is at least 1, because `Totals.nextEnd` uses 0 to mean that nothing
   * expires.
   */
  get #dueNow(): number {
    return Math.max(1, this.#totals.time);
  }

  /**
   * How many IDs of a deleted counter may be removed now. The result is at least 1 even if the log entry's budget is
   * used up, because the caller learns whether IDs are left only by trying to remove one.
   */
  #removable(): number {
    return Math.max(1, this.#idsRemovable);
  }

  /** Removes at most `limit` IDs from the sets whose names are in [`from`, `to`). Returns the number removed. */
  #removeIds(from: string, to: string, limit: number): number {
    const totals = this.#totals;
    const { ids, holds, hash } = this.#table.deleteIds(from, to, limit);
    totals.digest = digestRemove(totals.digest, hash);
    totals.ends -= holds;
    if (holds > 0) this.#haveExpiriesChanged = true;
    this.#idsRemovable -= ids;
    return ids;
  }

  #generationOf(key: string): ExpiryRow | undefined {
    return this.#totals.ends === 0 ? undefined : this.#table.generation(key);
  }

  /** The name of the counter's ID set in the table. */
  #setOf(counter: OpenCounter): string {
    counter.set ??= idSetName(counter.key, this.#generationOf(counter.key));
    return counter.set;
  }

  #flushId(set: string, name: string, { isPresent, hold, isStored, storedHold }: IdState): void {
    const totals = this.#totals;
    if (isPresent && !isStored) {
      this.#table.addId(set, name);
      totals.digest = digestAdd(totals.digest, idRowHash(set, name));
    } else if (!isPresent && isStored) {
      this.#table.deleteId(set, name);
      totals.digest = digestRemove(totals.digest, idRowHash(set, name));
    }
    if (hold !== storedHold)
      this.#replaceExpiry(storedHold, hold === undefined ? undefined : { ...hold, key: set });
  }

  /** Inserts, replaces or deletes a row in the table of expiries, and updates the totals. */
  #replaceExpiry(before: ExpiryRow | undefined, after: ExpiryRow | undefined): void {
    const totals = this.#totals;
    this.#haveExpiriesChanged = true;
    if (before !== undefined) {
      if (after === undefined) this.#table.deleteExpiry(before);
      totals.digest = digestRemove(totals.digest, expiryRowHash(before));
      totals.ends--;
    }
    if (after === undefined) return;
    this.#table.putExpiry(after);
    totals.digest = digestAdd(totals.digest, expiryRowHash(after));
    totals.ends++;
  }

  #flushRow({ key, stored, exists, value, revision, expired }: OpenCounter, totals: OpenTotals): void {
    // Every change takes a new revision, so an equal revision means that the counter did not change.
    if ((stored?.revision ?? 0) === revision) return;
    if (stored !== undefined) {
      totals.digest = digestRemove(totals.digest, counterRowHash(stored));
      totals.counters--;
    }
    if (!exists) {
      this.#table.deleteCounter(key, revision, expired);
      return;
    }
    const row: CounterRow = { key, value, revision };
    this.#table.putCounter(row);
    totals.digest = digestAdd(totals.digest, counterRowHash(row));
    totals.counters++;
  }
}

function undo(step: Undo): void {
  if (step.kind === "row") Object.assign(step.counter, step.before);
  else if (step.before === undefined) step.counter.ids?.delete(step.name);
  else step.counter.ids?.set(step.name, step.before);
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

export function refused({ code, detail, limit }: CommandRefusal, position: number = 0): Outcome {
  const refusal = { kind: "refused", code, detail, position, replayed: false } as const;
  return limit === undefined ? refusal : { ...refusal, limit };
}
