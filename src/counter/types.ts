/** Commands, outcomes, and the rows that the state machine stores. */

import { assert, type ErrorCode, type Hash52 } from "../base/index.ts";

/**
 * When a counter ends, by the cluster's time: at a moment (ms since 1970), or so long after the entry that says so. From then on
 * there is no such counter, and the next change begins a new one.
 */
export type Expiry = { readonly at: number } | { readonly afterMs: number };

/** Add `by` to a counter; an absent counter counts as 0. */
export interface Add {
  readonly kind: "add";
  readonly key: string;
  readonly by: bigint;
  /** LIMIT_REACHED if the result would be lower. */
  readonly min?: bigint;
  /** LIMIT_REACHED if the result would be higher. */
  readonly max?: bigint;
  /**
   * Adds as much as the bounds allow, possibly nothing, instead of refusing. Needs a bound. A counter outside its
   * bounds only changes if the add brings it back inside. COUNTER_OVERFLOW is still possible if no bound comes first.
   */
  readonly saturate?: true;
  /**
   * Counts only the first time that this member is seen for the key. 1 to 512 bytes of UTF-8. A new member is a change
   * even if `by` is 0, so that members never exist without their counter. If a saturating add adds nothing, the member
   * is not recorded and may count later.
   */
  readonly once?: string;
  /**
   * The counter gets this end with the change, if it has none yet. With `renews` it gets it even then. With `holds` it is the end
   * of the `once` member instead: then the member goes, and what it added is taken back. If the member exists, `renews` moves
   * that end.
   */
  readonly expiry?: Expiry & { readonly renews?: true; readonly holds?: true };
  /**
   * Adds to the counter of the current hour, day or month (`perOf`), whose key is longer by the name of the period. An end
   * after a duration then counts from the end of the period.
   */
  readonly per?: string;
  /**
   * As Redis' INCREX does it: the result lies within both bounds, wherever the counter was before, and adding 0 makes a counter
   * that does not exist. With `saturate` the counter goes to the bound that it would pass, or has passed. Not with `once`.
   */
  readonly strict?: true;
}

/** An hour, day or month of a time zone. */
export interface Period {
  /** Such as "2026-12-24". */
  readonly name: string;
  /** The first moment after it, ms since 1970. */
  readonly until: number;
}

/** Takes the end of the counter away, unless told otherwise. */
export interface SetValue {
  readonly kind: "set";
  readonly key: string;
  readonly value: bigint;
  /** The new end. */
  readonly expiry?: Expiry;
  /** Keeps the end that there is. */
  readonly keepExpiry?: true;
  /** REVISION_MISMATCH if the counter has another revision. */
  readonly ifRevision?: ExpectedRevision;
}

/** Removes a counter and its `once` members. Succeeds without a change if there is none. */
export interface Delete {
  readonly kind: "delete";
  readonly key: string;
  readonly ifRevision?: ExpectedRevision;
}

/** Changes when a counter ends, and not its value. COUNTER_NOT_FOUND if there is none. */
export interface SetExpiry {
  readonly kind: "expire";
  readonly key: string;
  /** Undefined: never. */
  readonly expiry: Expiry | undefined;
  readonly ifRevision?: ExpectedRevision;
  /**
   * REVISION_MISMATCH unless the counter has no end, or any; or unless the new end is later or earlier than the one that it has,
   * where no end is later than all others. `sooner`: it has an end, and a later one.
   */
  readonly ifExpiry?: "none" | "some" | "later" | "earlier" | "sooner";
}

/** Ends the hold of a member before its time: what it added stays, or is taken back. HOLD_NOT_FOUND if there is none. */
export interface ResolveHold {
  readonly kind: "resolveHold";
  readonly key: string;
  readonly id: string;
  readonly confirms: boolean;
}

/** 0: the counter must not exist. "any": it must exist. */
export type ExpectedRevision = number | "any";

export type Change = Add | SetValue | Delete | SetExpiry | ResolveHold;

/** 1 to 1,000 changes that are applied in order, all or none. `changesOf` lists them one by one. */
export interface Batch {
  readonly kind: "batch";
  /** The changes in order. With `places`, the distinct changes in the order of their first use. */
  readonly changes: readonly Change[];
  /** For each change in order, its index in `changes`. Only if a change repeats. */
  readonly order?: Uint16Array<ArrayBuffer>;
}

/** Opens a client session. The outcome has its id, or IDEMPOTENCY_CAPACITY if there are too many. */
export interface OpenSession {
  readonly kind: "openSession";
}

/** Reads a counter between the other operations of a list. */
export interface Read {
  readonly kind: "read";
  readonly key: string;
}

/** Operations that are carried out in order, each by itself: a refused one does not undo the others. */
export interface List {
  readonly kind: "list";
  readonly operations: readonly ListedOperation[];
  /** The revisions that counters must have, or nothing is done: REVISION_MISMATCH. 0: the counter must not exist. */
  readonly watched?: readonly Watched[];
}

export type ListedOperation = Change | Batch | Read;

export interface Watched {
  readonly key: string;
  readonly revision: number;
}

/**
 * Changes a setting of the cluster: a text that other parts of the program read, and the state machine does not. It is no counter
 * and has no revision. `settingProblem` says which names and values are possible.
 */
export interface SetSetting {
  readonly kind: "setting";
  readonly name: string;
  /** Undefined removes it. */
  readonly value: string | undefined;
  /** REVISION_MISMATCH if there is one of this name. */
  readonly ifAbsent?: true;
}

export type Operation = ListedOperation | List | OpenSession | SetSetting;

/** Makes retries safe: the outcome is remembered for a window of log time, and returned again. */
export type IdempotencyToken =
  /** Chosen by the client: 1 to 255 characters. */
  | { readonly kind: "key"; readonly key: string }
  /**
   * A request number in a client session. The client never repeats numbers below `firstUnanswered`, so their outcomes
   * are forgotten.
   */
  | {
      readonly kind: "session";
      readonly session: number;
      readonly seq: number;
      readonly firstUnanswered: number;
    };

export interface Command {
  readonly operation: Operation;
  readonly idempotency?: IdempotencyToken;
}

/**
 * The contents of one log entry: a group of commands in order. Plain adds of the same `by` to one key are combined into
 * a run, with the same results as one by one.
 */
export interface Payload {
  /**
   * The rules by which the commands are applied, from `payloadFormat`. Format 1 is left out: there a limit also refuses adds that
   * move towards it. Format 3 enforces `Limits.sessionBytesMax`.
   */
  readonly format?: 2 | 3 | undefined;
  /** Milliseconds on the leader's monotonic clock since its previous entry; 0 for the first of a term. */
  readonly elapsed: number;
  /** The cluster's time, ms since 1970; from format 2 on. An earlier one than that of the entry before has no effect. */
  readonly time?: number;
  /** The period at that time, for each `per` of the items. */
  readonly periods?: ReadonlyMap<string, Period>;
  readonly items: readonly Item[];
}

/** A payload as it is read from the log. */
export interface DecodedPayload extends Omit<Payload, "items"> {
  readonly items: readonly (Item | InvalidItem)[];
}

/** A known operation with an out-of-range field, which an earlier release let into the log. Every node refuses it. */
export interface InvalidItem {
  readonly kind: "invalid";
  readonly reason: string;
}

export type Item = Run | { readonly kind: "command"; readonly command: Command };

export interface Run {
  readonly kind: "run";
  readonly key: string;
  readonly by: bigint;
  readonly count: number;
}

/** A command as the bytes of its item, for whoever passes it on without reading it. */
export interface PackedCommand {
  readonly kind: "packed";
  readonly bytes: Uint8Array;
}

/**
 * The requests that arrive within a moment, on their way to the leader's log. Groups are made of one or more bundles.
 */
export interface Bundle {
  readonly items: readonly (Item | PackedCommand)[];
  /** The number of commands. Each add of a run counts. */
  readonly commands: number;
  /** An upper bound for the bytes of the items. */
  readonly bytes: number;
  /** Every `per` in the items; absent if there is none. */
  readonly periods?: readonly string[];
  /** Whether it is refused while no leader is known, in place of being held. */
  readonly failFast?: true;
}

export interface Changed {
  readonly key: string;
  /** The value after the change; 0 for a deleted counter. */
  readonly value: bigint;
  /** The revision after the change. For a deleted counter that of the deletion; 0 if it never existed. */
  readonly revision: number;
  /** False if nothing changed, as for a known `once` member or a set to the current value. */
  readonly changed: boolean;
  /** For saturating adds: how much was added. */
  readonly applied?: bigint;
  /** When the counter ends, ms since 1970; absent if it does not. */
  readonly expiresAt?: number;
}

/**
 * Why a command was refused when it was applied. Refusals are remembered like other outcomes, except for the codes that
 * begin with IDEMPOTENCY, SESSION and INVALID.
 */
export type RefusalCode = Extract<
  ErrorCode,
  | "COUNTER_OVERFLOW"
  | "LIMIT_REACHED"
  | "REVISION_MISMATCH"
  | "COUNTER_NOT_FOUND"
  | "HOLD_NOT_FOUND"
  | "SETTINGS_LIMIT"
  | "IDEMPOTENCY_KEY_REUSED"
  | "IDEMPOTENCY_CAPACITY"
  | "SESSION_EXPIRED"
  | "INVALID_BODY"
>;

/** The counter that would have passed its bound. */
export interface MetLimit {
  readonly value: bigint;
  /**
   * When it ends, or its period does. The refusal is remembered only until then, so that a retry may succeed.
   */
  readonly expiry?: CounterExpiry;
}

/** A moment, ms since 1970, and how long that is after the entry with this outcome. */
export interface CounterExpiry {
  readonly at: number;
  readonly inMs: number;
}

export type Outcome =
  | {
      readonly kind: "done";
      /** One per change, in order; empty for openSession and settings. */
      readonly results: readonly Changed[];
      /** Set for a successful batch of plain adds: `results` are computed from it on access. */
      readonly series?: Series;
      /** The id of a new session. */
      readonly session?: number;
      /** What became of each operation of a list, which has no results of its own. */
      readonly parts?: readonly Outcome[];
      /** Of a list: the cluster's time when it was carried out, ms since 1970. */
      readonly time?: number;
      /** Whether this is the remembered outcome of an earlier attempt. */
      readonly replayed: boolean;
    }
  | {
      readonly kind: "refused";
      readonly code: RefusalCode;
      /** A sentence for people. */
      readonly detail: string;
      /** Which change of a batch was refused, from 0. */
      readonly position: number;
      /** With LIMIT_REACHED, from payload format 2 on. */
      readonly limit?: MetLimit;
      readonly replayed: boolean;
    };

export type ItemOutcome =
  | { readonly kind: "command"; readonly outcome: Outcome }
  | SeriesOutcome
  | {
      readonly kind: "run";
      /** The result of the first add. The i-th has value + i × by and revision + i. Meaningless if `applied` is 0. */
      readonly first: Changed;
      readonly by: bigint;
      /** How many adds succeeded. The others were refused. */
      readonly applied: number;
      readonly refusal: { readonly code: RefusalCode; readonly detail: string } | undefined;
    };

/** A successful batch of plain adds. */
export interface SeriesOutcome {
  readonly kind: "series";
  /**
   * For each of the batch's `changes`: the counter's value before the batch, and its revision after it. In columns,
   * because a thousand objects take threads longer to exchange than the batch takes to apply.
   */
  readonly values: BigInt64Array<ArrayBuffer>;
  readonly revisions: Float64Array<ArrayBuffer>;
  /** How many changes the batch has. One that repeats counts each time. */
  readonly changes: number;
}

/** From which `eachResult` computes the result of each change. */
export interface Series {
  readonly outcome: SeriesOutcome;
  readonly batch: Batch;
}

export interface CounterRow {
  readonly key: string;
  readonly value: bigint;
  /** The revision of its latest change. */
  readonly revision: number;
  /** When it ends, ms since 1970. Only in answers to readers: a table has ends apart. */
  readonly expiresAt?: number;
}

/** When a counter ends, or one of its members; or a {@link Generation}. */
export interface ExpiryRow {
  /** For a hold, the set of members that it is in: see {@link Generation}. */
  readonly key: string;
  /** Cluster time, ms since 1970. */
  readonly at: number;
  readonly hold?: Hold;
  readonly generation?: Generation;
}

/**
 * The members of a counter that was deleted while it had very many, and may exist again. They are in a set of their own
 * (`setOfMembers`), and each entry removes some of the earlier ones.
 */
export interface Generation {
  /** The revision at which this set of members began. */
  readonly since: number;
}

/** A member that ends. */
export interface Hold {
  readonly id: string;
  /** What it added, which is taken back. */
  readonly by: bigint;
}

export interface SettingRow {
  readonly name: string;
  readonly value: string;
}

export interface RememberedOutcome {
  readonly key: string;
  /** Hash of the first operation with this key. */
  readonly fingerprint: Hash52;
  /** Log time when it was applied, ms. */
  readonly at: number;
  /** Rises with each remembered outcome. */
  readonly serial: number;
  /** The encoded outcome. */
  readonly outcome: Uint8Array;
}

/** A client session, with the outcomes that its client may still request again. */
export interface SessionRow {
  readonly id: number;
  /** Log time of the latest use, ms. */
  readonly usedAt: number;
  readonly firstUnanswered: number;
  /** Encoded outcomes from `firstUnanswered` on, by request number. */
  readonly outcomes: ReadonlyMap<number, SessionResponse>;
}

export interface SessionResponse extends Pick<RememberedOutcome, "fingerprint" | "outcome"> {
  /** CRC32C of `outcome`. It is computed once, so that hashing a session does not read its responses again. */
  readonly crc: number;
}

export interface Totals {
  /** The latest revision of any counter; 0 before the first change. */
  readonly revision: number;
  /** The sum of `elapsed` of all entries, ms. */
  readonly logTime: number;
  /** The sum of the hashes of all rows, see digestAdd. */
  readonly digest: Hash52;
  readonly counters: number;
  readonly rememberedKeys: number;
  /** The serial of the latest remembered outcome; 0 before the first. */
  readonly outcomeSerial: number;
  readonly sessions: number;
  /** The id of the latest session. Ids are never reused. */
  readonly sessionsOpened: number;
  /** The minimum time for which idempotency keys are remembered, ms of log time: see effectiveWindow. */
  readonly idempotencyWindowMs: number;
  /** The cluster's time as of the last entry, ms since 1970; 0 before it is known. */
  readonly time: number;
  /** Counters and members that have an end. */
  readonly ends: number;
  /** Members whose additions were taken back. Their counters have changed without a command. */
  readonly holdsEnded: number;
  /** When the next of them ends; 0 if there is none. */
  readonly nextEnd: number;
  readonly settings: number;
  /** How often a setting has changed, so that readers know whether to read them again. */
  readonly settingsChanged: number;
}

export interface DeletedIds {
  readonly ids: number;
  readonly holds: number;
  /** The sum of the hashes of all these rows, for the digest. */
  readonly hash: Hash52;
}

/**
 * The rows of the state machine: SQLite in production, memory in the simulator. All writes for one entry are applied,
 * or none. `put` replaces the row with the same key or id. `delete` of an absent row does nothing. Rows are never
 * mutated.
 */
export interface Table {
  counter(key: string): CounterRow | undefined;
  putCounter(row: CounterRow): void;
  /**
   * For watchers, `revision` is that of the deletion, and `expired` says whether the counter has ended. One entry may create and
   * delete a counter.
   */
  deleteCounter(key: string, revision: number, expired: boolean): void;
  /** @param set of members: see `setOfMembers`. */
  hasId(set: string, id: string): boolean;
  /** Only called for a new member. */
  addId(set: string, id: string): void;
  /** Only called for a member that exists. */
  deleteId(set: string, id: string): void;
  /**
   * Removes the members in the sets from `from` on and before `to`, and their holds: at most `limit`, the lowest first, in the
   * order of their bytes. There may be millions of them.
   */
  deleteIds(from: string, to: string, limit: number): DeletedIds;
  /** When a counter ends; undefined if it does not. */
  expiry(key: string): number | undefined;
  /** The end of a member; undefined if it has none. */
  hold(set: string, id: string): ExpiryRow | undefined;
  /** Undefined if the counter was never deleted with very many members. */
  generation(key: string): ExpiryRow | undefined;
  /** Replaces the row of the same kind. */
  putExpiry(row: ExpiryRow): void;
  deleteExpiry(row: ExpiryRow): void;
  /** The ends up to `time`, at most `limit`, in the order of their moments and then of their hashes ({@link endRowHash}). */
  expiriesUpTo(time: number, limit: number): readonly ExpiryRow[];
  /** The first end; undefined if there is none. */
  firstExpiry(): number | undefined;
  outcome(key: string): RememberedOutcome | undefined;
  putOutcome(row: RememberedOutcome): void;
  /** The remembered outcome with the lowest serial. */
  oldestOutcome(): RememberedOutcome | undefined;
  /** @param row as the table returned it. */
  deleteOutcome(row: RememberedOutcome): void;
  session(id: number): SessionRow | undefined;
  putSession(row: SessionRow): void;
  deleteSession(id: number): void;
  /** The least recently used session. Of several the one with the lowest id, so that all replicas agree. */
  oldestSession(): SessionRow | undefined;
  /**
   * A lower bound for `usedAt` of all sessions, ms of log time. It need not be exact, so that it is cheaper than
   * {@link oldestSession}.
   */
  sessionsUsedSince(): number;
  setting(name: string): SettingRow | undefined;
  putSetting(row: SettingRow): void;
  deleteSetting(name: string): void;
  /** EMPTY_TOTALS before the first put. */
  totals(): Totals;
  putTotals(totals: Totals): void;
}

/** How much is remembered for retries. Times are in ms of log time. */
export interface Limits {
  /** How long an outcome is remembered by its key, and a session after its last use. */
  readonly windowMs: number;
  /** Younger outcomes and sessions are kept even if the memory is full. */
  readonly floorMs: number;
  /** Maximum number of outcomes remembered by key. */
  readonly capacity: number;
  readonly sessionsMax: number;
  /** Maximum distance of a session's `seq` from its `firstUnanswered`. */
  readonly sessionPendingMax: number;
  /**
   * A session that remembers this many bytes of responses takes only its first unanswered request. The limit is checked before a
   * request runs, so a response of any size fits. The largest, for a forwarded Redis transaction, has less than 2 MiB.
   */
  readonly sessionBytesMax: number;
  /** Members of deleted counters that one entry removes. Those that are left have no effect. */
  readonly idsRemoved: number;
  /**
   * Expired rows of each kind that one entry removes, so that the first entry after a long pause does not remove a million rows
   * while everyone waits. Larger entries remove twice their number of items, so that removal keeps up.
   */
  readonly expiredRemoved: number;
}

/**
 * The limits in production. They are part of the replicated state and so not configurable: nodes with different limits
 * would answer the same retry differently. A change needs a new payload format, which old nodes refuse.
 */
export const LIMITS: Limits = {
  windowMs: 600_000,
  floorMs: 60_000,
  capacity: 1_000_000,
  sessionsMax: 100_000,
  sessionPendingMax: 256,
  sessionBytesMax: 4_194_304,
  idsRemoved: 250,
  expiredRemoved: 1_000,
};

export const EMPTY_TOTALS: Totals = {
  revision: 0,
  logTime: 0,
  digest: 0,
  counters: 0,
  rememberedKeys: 0,
  outcomeSerial: 0,
  sessions: 0,
  sessionsOpened: 0,
  idempotencyWindowMs: LIMITS.windowMs,
  time: 0,
  ends: 0,
  nextEnd: 0,
  holdsEnded: 0,
  settings: 0,
  settingsChanged: 0,
};

assert(LIMITS.floorMs < LIMITS.windowMs, "limits: the floor lies below the window");
