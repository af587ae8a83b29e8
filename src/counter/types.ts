/** Commands, outcomes, and the rows that the state machine stores. */

import {
  assert,
  type ErrorCode,
  type Hash52,
  IDEMPOTENCY_WINDOW_MS,
  type PayloadFormat,
} from "../base/index.ts";

/**
 * When a counter or a hold (a temporary add) expires, on the cluster's clock (`Totals.time`): at a timestamp (ms since
 * 1970), or after a TTL that starts at the log entry's time. An expired counter does not exist, and the next change
 * creates a new counter.
 */
export type Expiry = { readonly at: number } | { readonly afterMs: number };

/** Selects the counter of a period, such as a day. Its key has a suffix such as ":2026-12-24". */
export interface PeriodChoice {
  /** The unit and the time zone (see `perOf`). Without `at`, the entry's time selects the period. */
  readonly per?: string;
  /** The timestamp of the event, ms since 1970, which selects the period instead of the entry's time. */
  readonly at?: number;
  /**
   * The periods, if the front end has resolved them instead of the leader. With `at`, this is the one period that
   * contains `at`. Otherwise these are 2 to 4 consecutive periods: every period that the entry's time may be in, and
   * the period before them. They are not part of the fingerprint, because they may differ when a request is retried.
   */
  readonly resolved?: readonly Period[];
}

/** Add `by` to a counter; an absent counter counts as 0. With `per`, a TTL starts at the end of the period. */
export interface Add extends PeriodChoice {
  readonly kind: "add";
  readonly key: string;
  readonly by: bigint;
  /** The add is refused with LIMIT_REACHED if the result would be lower than this. */
  readonly min?: bigint;
  /** The add is refused with LIMIT_REACHED if the result would be higher than this. */
  readonly max?: bigint;
  /**
   * Adds as much as `min` and `max` allow, possibly nothing, instead of refusing. At least one of these limits must be
   * set. A counter outside the limits changes only if the add brings it back inside. The add can still overflow if no
   * limit is set in the direction that it moves.
   */
  readonly saturate?: true;
  /**
   * A deduplication ID of 1 to 512 bytes of UTF-8: the counter applies only the first add with this ID. An add with a
   * new ID creates the counter even if `by` is 0, so that an ID never exists without its counter. If a saturating add
   * adds nothing, the ID is not recorded and may count later.
   */
  readonly once?: string;
  /**
   * Sets the counter's expiry if the counter has none. With `renews`, replaces an existing expiry too.
   *
   * With `holds`, the add itself expires instead of the counter, and is called a hold. On expiry, its amount is
   * subtracted again and its `once` ID is forgotten. If a hold with this ID exists, `renews` moves that hold's expiry.
   */
  readonly expiry?: Expiry & { readonly renews?: true; readonly holds?: true };
  /**
   * Follows Redis's INCREX. An ordinary add checks only the limit that it moves towards; a strict add checks both. Adding 0
   * creates the counter. With `saturate`, the counter is set to the limit that the result would exceed. `once` is ignored.
   */
  readonly strict?: true;
}

/** A span of time that has its own counter, such as a day in a time zone. */
export interface Period {
  /** The name that is appended to keys, such as "2026-12-24". */
  readonly name: string;
  /** The start of the next period, ms since 1970. */
  readonly until: number;
}

/** Sets the value of a counter. This removes its expiry, unless `expiry` or `keepExpiry` is given. */
export interface SetValue {
  readonly kind: "set";
  readonly key: string;
  readonly value: bigint;
  readonly expiry?: Expiry;
  readonly keepExpiry?: true;
  /** The change is refused with REVISION_MISMATCH if the counter has a different revision. */
  readonly ifRevision?: ExpectedRevision;
}

/**
 * Removes a counter and its deduplication (`once`) IDs. Deleting a counter that does not exist succeeds and changes
 * nothing.
 */
export interface Delete {
  readonly kind: "delete";
  readonly key: string;
  readonly ifRevision?: ExpectedRevision;
}

/** Changes the expiry of a counter, but not its value. Refused with COUNTER_NOT_FOUND if the counter does not exist. */
export interface SetExpiry {
  readonly kind: "expire";
  readonly key: string;
  /** Undefined removes the expiry. */
  readonly expiry: Expiry | undefined;
  readonly ifRevision?: ExpectedRevision;
  /**
   * A condition like those of Redis's EXPIRE, refused with REVISION_MISMATCH if it fails. `none`: the counter has no
   * expiry. `some`: it has one. `later` and `earlier` compare the new expiry with the current one, where no expiry
   * counts as infinitely late. `sooner` is `some` and `earlier` together.
   */
  readonly ifExpiry?: "none" | "some" | "later" | "earlier" | "sooner";
}

/**
 * Confirms or releases a hold, which is a temporary add. Confirming makes the add permanent, and releasing undoes it.
 * Refused with HOLD_NOT_FOUND if there is no such hold. With `per`, the hold may be in the current or the previous period.
 */
export interface ResolveHold extends PeriodChoice {
  readonly kind: "resolveHold";
  readonly key: string;
  readonly id: string;
  readonly confirms: boolean;
  /** Only for a confirmation: the part of the held amount that stays. The rest is released. */
  readonly by?: bigint;
}

/** Changes the amount of a hold. The difference is added to the counter, within `min` and `max`. */
export interface ResizeHold extends PeriodChoice {
  readonly kind: "resizeHold";
  readonly key: string;
  readonly id: string;
  /** The new amount of the hold. */
  readonly by: bigint;
  readonly min?: bigint;
  readonly max?: bigint;
  /** The new expiry of the hold. By default the expiry does not change. */
  readonly expiry?: Expiry;
}

/** The revision that a counter must have. 0 means that the counter must not exist, and "any" that it must exist. */
export type ExpectedRevision = number | "any";

export type Change = Add | SetValue | Delete | SetExpiry | ResolveHold | ResizeHold;

/** 1 to 1,000 changes that are applied in order, all or none. `changesOf` lists them one by one. */
export interface Batch {
  readonly kind: "batch";
  /** The changes in order. If `order` is set, only the distinct changes, in the order of their first use. */
  readonly changes: readonly Change[];
  /** Set only if a change repeats: the sequence of the batch, as indexes into `changes`. */
  readonly order?: Uint16Array<ArrayBuffer>;
}

/**
 * Opens a client session. The outcome has the session's id. Refused with IDEMPOTENCY_CAPACITY if there are too many
 * sessions.
 */
export interface OpenSession {
  readonly kind: "openSession";
}

/** Reads a counter between the other operations of a list. */
export interface Read {
  readonly kind: "read";
  readonly key: string;
}

/** Operations that run in order and independently: a refused one does not undo the others. */
export interface List {
  readonly kind: "list";
  readonly operations: readonly ListedOperation[];
  /**
   * The revisions that counters must have, as with Redis's WATCH; 0 means that the counter must not exist. If any
   * revision differs, the whole list is refused with REVISION_MISMATCH.
   */
  readonly watched?: readonly Watched[];
}

export type ListedOperation = Change | Batch | Read;

export interface Watched {
  readonly key: string;
  readonly revision: number;
}

/**
 * Changes a cluster setting: a named text that the state machine stores for other parts of the program. A setting has
 * no revision. `settingTooLong` limits the length of names and values.
 */
export interface SetSetting {
  readonly kind: "setting";
  readonly name: string;
  /** Undefined removes the setting. */
  readonly value: string | undefined;
  /** The change is refused with REVISION_MISMATCH if a setting with this name exists. */
  readonly ifAbsent?: true;
}

/**
 * Sets the cluster time back to `Payload.resetTo`, at the end of the log entry. Refused with CLOCK_SKEW while expired
 * rows remain, or if the entry has no such time. Its outcome is never remembered, because repeating it is harmless.
 */
interface ResetClock {
  readonly kind: "resetClock";
}

export type Operation = ListedOperation | List | OpenSession | SetSetting | ResetClock;

/**
 * Makes retries safe: the outcome of the command is remembered for `Limits.windowMs`, and a retry gets that outcome
 * again.
 */
export type IdempotencyToken =
  /** An idempotency key, chosen by the client: 1 to 255 characters. */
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
  /**
   * The tenant that owns the command's idempotency key or session, including a session that the command opens. Only
   * commands of the same tenant can use them. Needs cluster version 4.
   */
  readonly tenant?: string;
}

/**
 * The contents of one log entry: a group of commands in order. Adds without options that add the same amount to the
 * same key are combined into one item, a `Run`. The results are the same as for separate adds.
 */
export interface Payload {
  /**
   * Selects the rules by which the commands are applied (see `payloadFormat`). Undefined means format 1, in which `min`
   * and `max` both apply to every add, whatever its sign. Formats from 3 on enforce `Limits.sessionBytesMax`, refuse an add
   * whose expiry has passed, report `Changed.hold`, and report the limit of a batch that resets last.
   */
  readonly format?: Exclude<PayloadFormat, 1> | undefined;
  /** The time since the leader's previous entry, in ms of the leader's monotonic clock; 0 for a term's first entry. */
  readonly elapsed: number;
  /**
   * The cluster time, ms since 1970; only from format 2 on. An earlier value than the state's is ignored, because only
   * `resetTo` moves the cluster time back.
   */
  readonly time?: number;
  /** The time for the entry's {@link ResetClock}, by the wall clocks of a majority; only from cluster version 5 on. */
  readonly resetTo?: number | undefined;
  /** The periods that the items need, by their names in `periodsNeeded`. "day utc" is the day that contains `time`. */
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

interface Run {
  readonly kind: "run";
  readonly key: string;
  readonly by: bigint;
  readonly count: number;
}

export interface Changed {
  readonly key: string;
  /** The value after the change; 0 for a deleted counter. */
  readonly value: bigint;
  /**
   * The revision after the change. A deleted counter reports the revision of the deletion, or 0 if it did not exist.
   */
  readonly revision: number;
  /** False if nothing changed, for example because the add was a duplicate or the counter already had this value. */
  readonly changed: boolean;
  /** For saturating adds: how much was added. */
  readonly applied?: bigint;
  /** When the counter expires, ms since 1970; absent if it has no expiry. */
  readonly expiresAt?: number;
  /** For an add with `holds`, and for a resize: the hold that the ID has after the change, if any. */
  readonly hold?: HeldAmount;
}

interface HeldAmount {
  readonly by: bigint;
  /** When the hold expires, ms since 1970. */
  readonly expiresAt: number;
}

/**
 * Why a command was refused when it was applied. A refusal is stored and returned to retries like any other outcome,
 * unless its code begins with IDEMPOTENCY, SESSION, INVALID or CLOCK.
 */
export type RefusalCode = Extract<
  ErrorCode,
  | "COUNTER_OVERFLOW"
  | "LIMIT_REACHED"
  | "REVISION_MISMATCH"
  | "COUNTER_NOT_FOUND"
  | "HOLD_NOT_FOUND"
  | "HOLD_TOO_SMALL"
  | "EXPIRY_PASSED"
  | "EVENT_TOO_LATE"
  | "CLOCK_SKEW"
  | "SETTINGS_LIMIT"
  | "IDEMPOTENCY_KEY_REUSED"
  | "IDEMPOTENCY_CAPACITY"
  | "SESSION_EXPIRED"
  | "INVALID_BODY"
>;

/** The state of a counter whose limit refused an add. */
export interface MetLimit {
  readonly value: bigint;
  /**
   * When counting restarts from 0, because the counter expires or its period ends. The refusal is returned
   * to retries only until then, so that a later retry can succeed.
   */
  readonly expiry?: CounterExpiry;
}

/** A timestamp (`at`, ms since 1970), and the time from the current log entry until that timestamp (`inMs`). */
interface CounterExpiry {
  readonly at: number;
  readonly inMs: number;
}

export type Outcome =
  | {
      readonly kind: "done";
      /** One per change, in order; empty for openSession and settings. For a clock reset, the next expiries. */
      readonly results: readonly Changed[];
      /** The id of a new session. */
      readonly session?: number;
      /** For a `List` of operations, the outcome of each operation. `results` is then empty. */
      readonly parts?: readonly Outcome[];
      /** For a list, the cluster time at which it ran, ms since 1970. For a clock reset, the new cluster time. */
      readonly time?: number;
      /** For a clock reset: how far the time went back, and the number of rows in the table of expiries. */
      readonly reset?: { readonly byMs: number; readonly expiries: number };
      /** Whether this is the remembered outcome of an earlier attempt. */
      readonly replayed: boolean;
    }
  | {
      readonly kind: "refused";
      readonly code: RefusalCode;
      /** A human-readable explanation. */
      readonly detail: string;
      /** The index of the refused change within its batch. */
      readonly position: number;
      /** Set for LIMIT_REACHED, from payload format 2 on. */
      readonly limit?: MetLimit;
      readonly replayed: boolean;
    };

export type ItemOutcome =
  | { readonly kind: "command"; readonly outcome: Outcome }
  | {
      readonly kind: "run";
      /**
       * The result of the first add. The add at offset i has the value `first.value + i × by` and the revision
       * `first.revision + i`. Meaningless if `applied` is 0.
       */
      readonly first: Changed;
      readonly by: bigint;
      /** How many adds succeeded. The others were refused. */
      readonly applied: number;
      readonly refusal: { readonly code: RefusalCode; readonly detail: string } | undefined;
    };

export interface CounterRow {
  readonly key: string;
  readonly value: bigint;
  /** The revision of the counter's latest change. */
  readonly revision: number;
  /**
   * When the counter expires, ms since 1970. Set only in the results of reads: a table stores expiries in rows of their
   * own.
   */
  readonly expiresAt?: number;
}

/**
 * A row in the table of expiries. It schedules the removal of a counter, the undoing of a {@link Hold}, or the cleanup
 * of a deleted counter's IDs (see {@link Generation}).
 */
export interface ExpiryRow {
  /** The counter's key. For a {@link Hold}, the name of the set that contains the hold's ID (see `idSetName`). */
  readonly key: string;
  /** When the row is due on the cluster's clock (`Totals.time`), ms since 1970. */
  readonly at: number;
  readonly hold?: Hold;
  readonly generation?: Generation;
}

/**
 * Lets the IDs of a deleted counter be removed gradually, when it has more `once` IDs than one log entry may remove.
 * The counter starts a new generation: IDs added later go into a new set (see `idSetName`), and each log entry removes
 * some IDs from the earlier sets.
 */
interface Generation {
  /** The revision at which the current set of IDs began. */
  readonly since: number;
}

/** A temporary add, identified by its `once` ID. Its amount is subtracted again unless it is confirmed in time. */
interface Hold {
  readonly id: string;
  /** The amount that the ID added. */
  readonly by: bigint;
}

export interface SettingRow {
  readonly name: string;
  readonly value: string;
}

export interface RememberedOutcome {
  /** The idempotency key, together with its tenant (see `storedKey`). */
  readonly key: string;
  /** The hash of the first operation that used this idempotency key. */
  readonly fingerprint: Hash52;
  /** When the operation was applied, on the clock of `Totals.logTime`, ms. */
  readonly at: number;
  /** A sequence number that increases with each remembered outcome. */
  readonly serial: number;
  /** The encoded outcome. */
  readonly outcome: Uint8Array;
}

/** A client session, with the outcomes that its client may still request again. */
export interface SessionRow {
  readonly id: number;
  /** The tenant that opened the session. */
  readonly tenant?: string;
  /** When the session was last used, on the clock of `Totals.logTime`, ms. */
  readonly usedAt: number;
  readonly firstUnanswered: number;
  /** Encoded outcomes from `firstUnanswered` on, by request number. */
  readonly outcomes: ReadonlyMap<number, SessionResponse>;
}

export interface SessionResponse extends Pick<RememberedOutcome, "fingerprint" | "outcome"> {
  /** CRC32C of `outcome`. It is computed once, so that hashing a session need not read every outcome again. */
  readonly crc: number;
}

export interface Totals {
  /** The latest revision of any counter; 0 before the first change. */
  readonly revision: number;
  /** The log time: the sum of `Payload.elapsed` over all entries, ms. */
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
  /** The minimum time for which idempotency keys are currently remembered, ms (see `effectiveWindow`). */
  readonly idempotencyWindowMs: number;
  /** The cluster's time as of the last entry, ms since 1970; 0 before it is known. */
  readonly time: number;
  /**
   * The number of rows in the table of expiries. This field cannot be renamed, because the field names of `Totals` are
   * stored.
   */
  readonly ends: number;
  /**
   * The number of holds (temporary adds) undone so far. Holds also expire by themselves, so an increase means that a
   * counter may have changed without a command.
   */
  readonly holdsEnded: number;
  /** The earliest time in the table of expiries, ms since 1970; 0 if the table is empty. */
  readonly nextEnd: number;
  readonly settings: number;
  /**
   * The number of changes to settings so far. Code that caches the settings reloads them when this number increases.
   */
  readonly settingsChanged: number;
  /** How often `time` has been set back; absent before the first reset. Copies of the time are stale once it changes. */
  readonly clockResets?: number;
}

/** The totals while a log entry is being applied. */
export type OpenTotals = { -readonly [Field in keyof Totals]: Totals[Field] };

/**
 * Limits of the state machine, mostly on what it remembers for retries. Times are in ms, on the clock of
 * `Totals.logTime`.
 */
export interface Limits {
  /** How long an outcome is remembered for its idempotency key, and how long a session is kept after its last use. */
  readonly windowMs: number;
  /** Outcomes and sessions younger than this are never evicted, even at full capacity. */
  readonly floorMs: number;
  /** The maximum number of outcomes that are remembered for idempotency keys. */
  readonly capacity: number;
  readonly sessionsMax: number;
  /** Maximum distance of a session's `seq` from its `firstUnanswered`. */
  readonly sessionPendingMax: number;
  /**
   * Once a session remembers this many bytes of responses, it accepts only its first unanswered request. The limit is
   * checked before a request runs, so a response of any size fits. The largest response, to a forwarded Redis
   * transaction, is under 2 MiB.
   */
  readonly sessionBytesMax: number;
  /**
   * The maximum number of deduplication (`once`) IDs of deleted counters that one log entry removes. The remaining IDs
   * are left for later entries, and no longer deduplicate adds.
   */
  readonly idsRemoved: number;
  /**
   * The maximum number of expired rows of each kind that one entry removes, so that the first entry after a long pause
   * does not block clients while it removes a million rows. An entry may always remove twice as many rows as it has
   * items, so that removal keeps up.
   */
  readonly expiredRemoved: number;
}

/**
 * The limits in production. They are part of the replicated state and so not configurable: nodes with different limits
 * would answer the same retry differently. A change needs a new payload format, which old nodes refuse.
 */
export const LIMITS: Limits = {
  windowMs: IDEMPOTENCY_WINDOW_MS,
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
