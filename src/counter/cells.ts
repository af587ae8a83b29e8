/** The state while one entry is applied: log time, totals, and the counters that the entry has changed so far. */

import { assert, digestAdd, digestRemove } from "../base/index.ts";
import { counterRowHash, endRowHash, memberRowHash } from "./digest.ts";
import type {
  CounterRow,
  EndRow,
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

export interface EntryWork {
  readonly table: Table;
  readonly limits: Limits;
  readonly format: Payload["format"];
  readonly periods: Payload["periods"];
  /** Log time of the entry, ms. */
  readonly now: number;
  readonly totals: OpenTotals;
  readonly cells: Cells;
  readonly sessions: Map<number, OpenSessionRow>;
}

export function beginWork(
  table: Table,
  { format, elapsed, time = 0, periods }: Omit<Payload, "items">,
  limits: Limits,
): EntryWork {
  assert(Number.isSafeInteger(elapsed) && elapsed >= 0, "apply: log time does not run backwards");
  const before = table.totals();
  const now = before.logTime + elapsed;
  const totals = { ...before, logTime: now, time: Math.max(before.time, time) };
  const cells = new Cells(
    table,
    totals,
    format === undefined ? Number.POSITIVE_INFINITY : limits.membersRemoved,
  );
  return { table, limits, format, periods, now, totals, cells, sessions: new Map() };
}

export type OpenTotals = { -readonly [Field in keyof Totals]: Totals[Field] };

export interface OpenSessionRow {
  readonly id: number;
  /** The row in the table. */
  stored: SessionRow | undefined;
  usedAt: number;
  firstUnanswered: number;
  readonly outcomes: Map<number, SessionResponse>;
  /** Whether the row must be written. */
  changed: boolean;
}

/** Between a key and the revision of its generation. No key has control characters. */
const SEPARATOR = "\u0001";
const REVISION_DIGITS = 16;

/** The time of a generation of which no earlier members are left. While there are some, it is due at once, behind all that is. */
const NOTHING_LEFT = Number.MAX_SAFE_INTEGER;

/** Where the table has the members of a counter. Sets of later generations come after those of earlier ones. */
export function setOfMembers(key: string, row: EndRow | undefined): string {
  const since = row?.generation?.since;
  return since === undefined ? key : `${key}${SEPARATOR}${String(since).padStart(REVISION_DIGITS, "0")}`;
}

/** The key of the counter with this set of members. */
export function ownerOf(set: string): string {
  const end = set.indexOf(SEPARATOR);
  return end === -1 ? set : set.slice(0, end);
}

function endRow(key: string, at: number | undefined): EndRow | undefined {
  return at === undefined ? undefined : { key, at };
}

/** A `once` member after the commands so far, and as the table has it. */
interface MemberState {
  readonly isPresent: boolean;
  /** Set if what it added is taken back at a time. */
  readonly hold: EndRow | undefined;
  readonly isStored: boolean;
  readonly storedHold: EndRow | undefined;
}

/** One counter after the commands so far. Only {@link Cells} changes it. */
export interface CounterCell {
  readonly key: string;
  /** The row in the table. */
  readonly stored: CounterRow | undefined;
  exists: boolean;
  /** 0 if the counter does not exist. */
  value: bigint;
  /** The revision of the latest change, deletions included; 0 if there was none. */
  revision: number;
  /** Whether the members in the table were deleted. */
  cleared: boolean;
  /** Members that have changed since then. */
  members: Map<string, MemberState> | undefined;
  /** Whether it was removed because it has ended. */
  expired: boolean;
  /** Its end in the table. */
  readonly storedEnd: number | undefined;
  /** When it ends; undefined if it does not. */
  end: number | undefined;
  /** The set of its members in the table, once it was looked up. */
  set: string | undefined;
}

type Undo =
  | { readonly kind: "row"; readonly cell: CounterCell; readonly before: CounterCell }
  | {
      readonly kind: "member";
      readonly cell: CounterCell;
      readonly name: string;
      readonly before: MemberState | undefined;
    };

/**
 * The counters of one entry. Each is read and written once, however many commands change it. Batches can be undone.
 */
export class Cells {
  readonly #table: Table;
  readonly #totals: OpenTotals;
  readonly #cells: Map<string, CounterCell> = new Map();
  /** Set while a batch is applied. */
  #journal: Undo[] | undefined;
  /** Members of deleted counters that may still be removed with this entry. */
  #membersRemovable: number;
  #haveEndsMoved = false;

  /**
   * @param totals of the entry: its time says which counters have ended.
   * @param membersRemovable infinity for entries of the first format.
   */
  constructor(table: Table, totals: OpenTotals, membersRemovable: number) {
    this.#table = table;
    this.#totals = totals;
    this.#membersRemovable = membersRemovable;
  }

  /**
   * The counter need not exist. One that has ended is removed here, which is a change with a revision: look at all counters of a
   * batch before it begins, because what it changes may be undone.
   */
  at(key: string): CounterCell {
    const known = this.#cells.get(key);
    if (known !== undefined) return known;
    const stored = this.#table.counter(key);
    const end = stored === undefined || this.#totals.ends === 0 ? undefined : this.#table.end(key);
    const cell: CounterCell = {
      key,
      stored,
      exists: stored !== undefined,
      value: stored?.value ?? 0n,
      revision: stored?.revision ?? 0,
      cleared: false,
      members: undefined,
      expired: false,
      storedEnd: end,
      end,
      set: undefined,
    };
    this.#cells.set(key, cell);
    if (end !== undefined && end <= this.#totals.time) {
      assert(this.#journal === undefined, "counter: what has ended is removed before a batch");
      this.#totals.revision++;
      this.expire(cell, this.#totals.revision);
    }
    return cell;
  }

  /** Removes a counter because it has ended. */
  expire(cell: CounterCell, revision: number): void {
    this.remove(cell, revision);
    cell.expired = true;
  }

  /** Creates the counter if it does not exist. */
  write(cell: CounterCell, value: bigint, revision: number): void {
    assert(revision > 0, "counter: a change has a revision");
    this.#journal?.push({ kind: "row", cell, before: { ...cell } });
    cell.exists = true;
    cell.value = value;
    cell.revision = revision;
  }

  /** Removes the counter and all its members. */
  remove(cell: CounterCell, revision: number): void {
    assert(cell.exists, "counter: only what exists is removed");
    this.#journal?.push({ kind: "row", cell, before: { ...cell } });
    cell.exists = false;
    cell.value = 0n;
    cell.revision = revision;
    cell.end = undefined;
    cell.expired = false;
    cell.cleared = true;
    // A new map, not an emptied one: the journal holds the old.
    cell.members = undefined;
  }

  /** With a change of the counter, which gives it a revision. */
  setEnd(cell: CounterCell, end: number | undefined): void {
    assert(cell.exists, "counter: only what exists ends");
    this.#journal?.push({ kind: "row", cell, before: { ...cell } });
    cell.end = end;
  }

  member(cell: CounterCell, name: string): MemberState {
    const known = cell.members?.get(name);
    if (known !== undefined) return known;
    const { cleared, stored } = cell;
    const isStored = !cleared && stored !== undefined && this.#table.hasMember(this.#setOf(cell), name);
    const storedHold =
      isStored && this.#totals.ends > 0 ? this.#table.hold(this.#setOf(cell), name) : undefined;
    return { isPresent: isStored, hold: storedHold, isStored, storedHold };
  }

  /** With a change of the counter, unless only the end of a hold moves. */
  putMember(
    cell: CounterCell,
    name: string,
    { isPresent, hold }: Pick<MemberState, "isPresent" | "hold">,
  ): void {
    assert(cell.exists, "counter: a member belongs to a counter that exists");
    const before = cell.members?.get(name);
    const { isStored, storedHold } = this.member(cell, name);
    this.#journal?.push({ kind: "member", cell, name, before });
    if (cell.members === undefined) cell.members = new Map();
    cell.members.set(name, { isPresent, hold, isStored, storedHold });
  }

  /** Undoes all changes of `act` if it returns false. */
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
   * Removes some of the members that a deleted counter has left.
   * @param row of its generation.
   */
  removeEarlierMembers(row: EndRow): void {
    const { key } = row;
    const limit = this.#removable();
    if (this.#removeMembers(key, setOfMembers(key, row), limit) === limit) {
      if (row.at !== this.#dueNow) this.#moveEnd(row, { ...row, at: this.#dueNow });
      return;
    }
    const cell = this.at(key);
    // If the counter exists, its own members stay in the later set. Otherwise those to come have the first one again.
    cell.set = undefined;
    this.#moveEnd(row, cell.stored === undefined ? undefined : { ...row, at: NOTHING_LEFT });
  }

  /** The hold in a row of the table; undefined if the counter has been deleted since. */
  heldBy(cell: CounterCell, { key, hold }: EndRow): EndRow | undefined {
    const { member = "" } = hold ?? {};
    if (key === this.#setOf(cell)) return this.member(cell, member).hold;
    // Unless its member was removed a moment ago.
    this.#moveEnd(this.#table.hold(key, member), undefined);
    return undefined;
  }

  /** Writes all changes to the table, and updates the digest and the numbers of rows. */
  flush(): void {
    const totals = this.#totals;
    for (const cell of this.#cells.values()) {
      const { key, end, storedEnd, stored, cleared, members } = cell;
      if (cleared && stored !== undefined) this.#clear(cell);
      for (const [name, state] of members ?? []) this.#flushMember(this.#setOf(cell), name, state);
      this.#flushRow(cell, totals);
      if (end !== storedEnd) this.#moveEnd(endRow(key, storedEnd), endRow(key, end));
    }
    if (this.#haveEndsMoved) totals.nextEnd = this.#table.firstEnd() ?? 0;
  }

  /** Removes the members of a deleted counter. Of very many, some stay, and those that it gets later are apart from them. */
  #clear(cell: CounterCell): void {
    const { key } = cell;
    const generation = this.#generationOf(key);
    const set = setOfMembers(key, generation);
    const limit = this.#removable();
    cell.set = undefined;
    if (this.#removeMembers(set, `${set}${SEPARATOR}`, limit) === limit) {
      const since = this.#totals.revision;
      this.#moveEnd(generation, { key, at: this.#dueNow, generation: { since } });
    } else if (generation?.at === NOTHING_LEFT) this.#moveEnd(generation, undefined);
  }

  /** 0 would say that nothing ends. */
  get #dueNow(): number {
    return Math.max(1, this.#totals.time);
  }

  /** How many members may be removed at once: at least one, which shows whether there are more. */
  #removable(): number {
    return Math.max(1, this.#membersRemovable);
  }

  /** Returns their number. */
  #removeMembers(from: string, to: string, limit: number): number {
    const totals = this.#totals;
    const { members, holds, hash } = this.#table.deleteMembers(from, to, limit);
    totals.digest = digestRemove(totals.digest, hash);
    totals.ends -= holds;
    if (holds > 0) this.#haveEndsMoved = true;
    this.#membersRemovable -= members;
    return members;
  }

  #generationOf(key: string): EndRow | undefined {
    return this.#totals.ends === 0 ? undefined : this.#table.generation(key);
  }

  /** Where the table has the members of the counter. */
  #setOf(cell: CounterCell): string {
    cell.set ??= setOfMembers(cell.key, this.#generationOf(cell.key));
    return cell.set;
  }

  #flushMember(set: string, name: string, { isPresent, hold, isStored, storedHold }: MemberState): void {
    const totals = this.#totals;
    if (isPresent && !isStored) {
      this.#table.addMember(set, name);
      totals.digest = digestAdd(totals.digest, memberRowHash(set, name));
    } else if (!isPresent && isStored) {
      this.#table.deleteMember(set, name);
      totals.digest = digestRemove(totals.digest, memberRowHash(set, name));
    }
    if (hold !== storedHold)
      this.#moveEnd(storedHold, hold === undefined ? undefined : { ...hold, key: set });
  }

  /** Replaces a row of the ends. */
  #moveEnd(before: EndRow | undefined, after: EndRow | undefined): void {
    const totals = this.#totals;
    this.#haveEndsMoved = true;
    if (before !== undefined) {
      if (after === undefined) this.#table.deleteEnd(before);
      totals.digest = digestRemove(totals.digest, endRowHash(before));
      totals.ends--;
    }
    if (after === undefined) return;
    this.#table.putEnd(after);
    totals.digest = digestAdd(totals.digest, endRowHash(after));
    totals.ends++;
  }

  #flushRow({ key, stored, exists, value, revision, expired }: CounterCell, totals: OpenTotals): void {
    // Every change has a new revision, so this counter did not change.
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
  if (step.kind === "row") Object.assign(step.cell, step.before);
  else if (step.before === undefined) step.cell.members?.delete(step.name);
  else step.cell.members?.set(step.name, step.before);
}

export interface CommandRefusal {
  readonly code: RefusalCode;
  /** A sentence for people. It is remembered with the outcome, and so part of the replicated state. */
  readonly detail: string;
  readonly limit?: MetLimit;
}

export function refused({ code, detail, limit }: CommandRefusal, position: number = 0): Outcome {
  const refusal = { kind: "refused", code, detail, position, replayed: false } as const;
  return limit === undefined ? refusal : { ...refusal, limit };
}
