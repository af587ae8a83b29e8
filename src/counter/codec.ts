/**
 * Encodes log entries, bundles of requests, and the outcomes remembered for retries. All are MessagePack arrays.
 *
 *     payload   [format, elapsed, [item ...], time?, periods?]        format 1, 2 or 3: see `Payload`
 *     periods   [per, name, until, per, name, until, ...]
 *     item      [0, key, by, count]                                   run
 *               [1, operation, token?]                                command
 *     operation [0, key, by, min?, max?, id?]                         add
 *               [1, key, value, ifRevision?]                          set
 *               [2, key, ifRevision?]                                 delete
 *               [3, [operation ...]]                                  batch
 *               [4]                                                   open a session
 *               [5, key, by, min?, max?, id?]                         saturating add
 *               [6, [operation ...], order]                           batch with repeated changes
 *               [7, key, by, min?, max?, id?, expiry?, flags, per?]   extended add; flags 1: saturate, 2: renew, 4: hold, 8: strict
 *               [8, key, value, ifRevision?, expiry?, keepExpiry?]    set that sets or keeps an expiry
 *               [9, key, expiry?, ifRevision?, ifExpiry?]             expire; ifExpiry is an index into `EXPIRY_CONDITIONS`
 *               [10, key, id, confirms]                               confirm or release a hold
 *               [11, [operation ...], [key, revision, key, ...]?]     list, with its watched revisions
 *               [12, key]                                             read
 *               [13, name, value?, ifAbsent?]                         setting
 *     order     the batch's sequence as indexes into its operations: one byte each, or two (little-endian) for over 256 operations
 *     expiry    a timestamp in ms since 1970, or [ms] for a TTL
 *     ifRevision  a revision, 0: must not exist, -1: must exist
 *     token     an idempotency key, or [session, seq, firstUnanswered]
 *
 * Later versions may append fields to any array except the lists. Older versions ignore these fields, so the fields must
 * not affect the state. Any other change needs a new format or a new kind of operation. An older node stops if it meets either.
 *
 * A known operation with an invalid field does not stop a node: it decodes as an `InvalidItem`, which every node refuses.
 * The ranges that the decoder accepts are therefore replicated state. Never widen or narrow them within a format.
 *
 *     outcome   [format, 0, [value, revision, changed, value, ...], session?, [applied, ...]?, [expiry, ...]?, [key, ...]?]
 *               [format, 1, code, detail, position, value?, expiry?]   refused
 *               [format, 2, [outcome ...], time]                       list
 *
 * There is one `applied` per saturating add, and one `expiry` per result (null for none). Only the keys of periods are stored: an
 * outcome is only returned for the operation that produced it, which has the other keys. The digest covers these bytes, so equal
 * outcomes must have equal bytes on every node, and any change to them changes the format of the replicated state.
 */

import { assertNever, defined, plainFault, TIMED_VERSION } from "../base/index.ts";
import type {
  Add,
  Batch,
  Bundle,
  Change,
  Changed,
  Command,
  DecodedPayload,
  Delete,
  ExpectedRevision,
  Expiry,
  IdempotencyToken,
  InvalidItem,
  Item,
  List,
  ListedOperation,
  OpenSession,
  Operation,
  Outcome,
  Payload,
  Period,
  Read,
  RefusalCode,
  SetSetting,
  SetValue,
  Watched,
} from "./types.ts";
import { BATCH_MAX } from "./validate.ts";
import * as wire from "./wire.ts";
import { MalformedBytes, type Wire } from "./wire.ts";

/** The payload formats. Formats 2 and 3 have the same encoding, and differ only in the rules for applying commands. */
const FORMAT = 1;
const TIMED_FORMAT = 2;
const NEWEST_FORMAT = 3;

const RUN = 0;
const COMMAND = 1;

const ADD = 0;
const SET = 1;
const DELETE = 2;
const BATCH = 3;
const OPEN_SESSION = 4;
const SATURATING_ADD = 5;
const REPEATING_BATCH = 6;
const EXTENDED_ADD = 7;
const SET_WITH_EXPIRY = 8;
const EXPIRY = 9;
const RESOLVE_HOLD = 10;
const LIST = 11;
const READ = 12;
const SETTING = 13;

const CHANGE_KINDS = [ADD, SET, DELETE, SATURATING_ADD, EXTENDED_ADD, SET_WITH_EXPIRY, EXPIRY, RESOLVE_HOLD];
const LISTED_KINDS = [...CHANGE_KINDS, BATCH, REPEATING_BATCH, READ];
const OPERATION_KINDS = [...LISTED_KINDS, OPEN_SESSION, LIST, SETTING];

/* The bits in the `flags` field of an EXTENDED_ADD operation. */
const SATURATES = 1;
const RENEWS = 2;
const HOLDS = 4;
const STRICT = 8;

const EXPIRY_CONDITIONS = ["none", "some", "later", "earlier", "sooner"] as const;
/** The maximum number of operations in a list. */
export const LIST_MAX = 10_000;
/**
 * The maximum for both a timestamp and a TTL, ms. The sum of the largest timestamp and the largest TTL is still a valid
 * JavaScript date (ECMA-262, "Time Values and Time Range").
 */
export const EXPIRY_MS_MAX = 4_000_000_000_000_000;

/** A batch with up to this many distinct changes stores each index of its `order` in one byte. */
const BYTE_VALUES = 256;

/** The format of new entries in a cluster of this version; undefined for format 1. */
export function payloadFormat(clusterVersion: number): Payload["format"] {
  if (clusterVersion < TIMED_VERSION) return undefined;
  return clusterVersion === TIMED_VERSION ? TIMED_FORMAT : NEWEST_FORMAT;
}

/**
 * Encodes a log entry. The items must have passed `commandProblem`. `elapsed`, the time since the previous entry, is in
 * whole ms. Round it down and carry the remainder over to the next entry, so that the sum over all entries never runs
 * ahead of real time.
 */
export function encodePayload(payload: Omit<Payload, "items"> & Pick<Bundle, "items">): Uint8Array {
  const { elapsed, time, periods, items } = payload;
  const format = payload.format ?? FORMAT;
  const named =
    periods === undefined ? undefined : [...periods].flatMap(([per, { name, until }]) => [per, name, until]);
  const tail = named === undefined ? [time] : [time, named];
  const plain = items.filter((item): item is Item => item.kind !== "packed");
  if (plain.length === items.length)
    return wire.pack(wire.wireTuple([format, elapsed, plain.map(encodeItem), ...tail]));
  const parts = items.map((item) => (item.kind === "packed" ? item.bytes : wire.pack(encodeItem(item))));
  return wire.packWithItems([format, elapsed], parts, time === undefined ? [] : tail);
}

/**
 * Encodes a bundle (requests that arrived together) for the main thread. Its commands are encoded as they will be in
 * the log, so that only the state machine has to decode them.
 */
export function packBundle({ items }: Pick<Bundle, "items">): Uint8Array {
  return wire.pack(
    items.map((item) => {
      if (item.kind === "run") return [wire.wireString(item.key), wire.wireInt64(item.by), item.count];
      return item.kind === "packed" ? item.bytes : wire.pack(encodeItem(item));
    }),
  );
}

/** Decodes the result of {@link packBundle}. Commands stay encoded. */
export function unpackBundle(bytes: Uint8Array): Bundle["items"] {
  return wire.unpackArray(bytes).map((item) => {
    if (item instanceof Uint8Array) return { kind: "packed", bytes: item };
    const [key, by, count] = wire.decodeArray(item);
    return {
      kind: "run",
      key: wire.decodeString(key),
      by: wire.decodeInt64(by),
      count: wire.decodeCount(count),
    };
  });
}

/** Returns an item from {@link unpackBundle} in decoded form. */
export function unpackItem(item: Bundle["items"][number]): Item {
  return item.kind === "packed" ? decodeItem(wire.unpackArray(item.bytes)) : item;
}

/**
 * @throws {MalformedBytes} if the bytes are not a payload, or hold an unknown format, item or operation.
 */
export function decodePayload(bytes: Uint8Array): DecodedPayload {
  const [format, elapsed, items, at, named] = wire.unpackArray(bytes);
  if (format !== FORMAT && format !== TIMED_FORMAT && format !== NEWEST_FORMAT) {
    // Print the format only if it is a number: printing a deeply nested array would exhaust the stack.
    const shown = typeof format === "number" ? `${format}` : "that is no number";
    throw new MalformedBytes(
      `payload format ${shown} is not known; this program knows ${FORMAT} to ${NEWEST_FORMAT}`,
    );
  }
  const periods = format === FORMAT ? undefined : wire.decodeOptional(named, decodePeriods);
  const payload = {
    elapsed: wire.decodeCount(elapsed),
    items: wire.decodeArray(items).map((item) => decodeLoggedItem(item, periods)),
  };
  if (format === FORMAT) return payload;
  const time = wire.decodeOptional(at, wire.decodeCount);
  return {
    format,
    ...payload,
    ...(time === undefined ? {} : { time }),
    ...(periods === undefined ? {} : { periods }),
  };
}

function decodeLoggedItem(value: unknown, periods: Payload["periods"]): Item | InvalidItem {
  try {
    const item = decodeItem(value);
    if (hasPeriods(item, periods)) return item;
    return { kind: "invalid", reason: "a command has a period that the entry does not name" };
  } catch (error) {
    if (!(error instanceof MalformedBytes)) throw error;
    // Decoding stopped at the first invalid field, so check the rest of the item. An unknown operation comes from a
    // newer version, and must throw and stop this node instead of being refused as invalid.
    assertKnownItem(value);
    return { kind: "invalid", reason: error.message };
  }
}

/** Checks only the kinds of an item and its operations. @throws {MalformedBytes} */
function assertKnownItem(value: unknown): void {
  const [tag, operation] = wire.decodeArray(value);
  if (tag === COMMAND) assertKnownOperation(operation, OPERATION_KINDS);
  else if (tag !== RUN) throw new MalformedBytes("an item is neither a run nor a command");
}

function assertKnownOperation(value: unknown, kinds: readonly unknown[]): void {
  const [tag, parts] = wire.decodeArray(value);
  if (!kinds.includes(tag)) throw new MalformedBytes("an operation of an unknown kind");
  if (tag === LIST) for (const part of wire.decodeArray(parts)) assertKnownOperation(part, LISTED_KINDS);
  if (tag === BATCH || tag === REPEATING_BATCH)
    for (const part of wire.decodeArray(parts)) assertKnownOperation(part, CHANGE_KINDS);
}

/** Why the decoder would reject this command, or undefined. Finds out by encoding the command and decoding it again. */
export function encodingProblem(command: Command): string | undefined {
  try {
    decodeItem(encodeItem({ kind: "command", command }));
    return undefined;
  } catch (error) {
    if (error instanceof MalformedBytes) return error.message;
    throw error;
  }
}

function hasPeriods(item: Item, periods: Payload["periods"]): boolean {
  if (item.kind === "run") return true;
  return distinctChanges(item.command.operation).every(
    (change) => change.kind !== "add" || change.per === undefined || periods?.has(change.per) === true,
  );
}

function decodePeriods(value: unknown): ReadonlyMap<string, Period> {
  const fields = wire.decodeArray(value);
  const periods = new Map<string, Period>();
  for (let at = 0; at < fields.length; at += 3) {
    const [per, name, until] = fields.slice(at, at + 3);
    periods.set(wire.decodeString(per), { name: wire.decodeString(name), until: wire.decodeCount(until) });
  }
  return periods;
}

function encodeItem(item: Item): Wire {
  if (item.kind === "run") return [RUN, wire.wireString(item.key), wire.wireInt64(item.by), item.count];
  const { operation, idempotency } = item.command;
  if (idempotency === undefined) return [COMMAND, encodeOperation(operation)];
  return [COMMAND, encodeOperation(operation), encodeIdempotency(idempotency)];
}

function decodeItem(value: unknown): Item {
  const [tag, first, second, third] = wire.decodeArray(value);
  if (tag === COMMAND) return { kind: "command", command: decodeCommand(first, second) };
  if (tag !== RUN) throw new MalformedBytes("an item is neither a run nor a command");
  const by = wire.decodeInt64(second);
  const count = wire.decodeCount(third);
  if (by === 0n || count === 0) throw new MalformedBytes("a run adds something at least once");
  return { kind: "run", key: wire.decodeString(first), by, count };
}

function decodeCommand(operation: unknown, idempotency: unknown): Command {
  const decoded = decodeOperation(operation);
  if (idempotency === undefined || idempotency === null) return { operation: decoded };
  return { operation: decoded, idempotency: decodeIdempotency(idempotency) };
}

/** Encodes an operation that a follower forwards to the leader. */
export function packOperation(operation: Operation): Uint8Array {
  return wire.pack(encodeOperation(operation));
}

/** @throws {MalformedBytes} unless the bytes are a valid operation that this version knows. */
export function unpackOperation(bytes: Uint8Array): Operation {
  const fault = plainFault(bytes);
  if (fault !== undefined) throw new MalformedBytes(`invalid MessagePack: ${fault}`);
  return decodeOperation(wire.unpackArray(bytes));
}

function encodeOperation(operation: Operation): Wire {
  switch (operation.kind) {
    case "batch":
      return encodeBatch(operation);
    case "openSession":
      return [OPEN_SESSION];
    case "read":
      return [READ, wire.wireString(operation.key)];
    case "setting": {
      const value = operation.value === undefined ? undefined : wire.wireString(operation.value);
      return wire.wireTuple([SETTING, wire.wireString(operation.name), value, operation.ifAbsent]);
    }
    case "list": {
      const watched = operation.watched?.flatMap(({ key, revision }) => [wire.wireString(key), revision]);
      return wire.wireTuple([LIST, operation.operations.map(encodeOperation), watched]);
    }
    default:
      return encodeChange(operation);
  }
}

function encodeBatch({ changes, order }: Batch): Wire {
  const encoded = changes.map(encodeChange);
  if (order === undefined) return [BATCH, encoded];
  if (changes.length <= BYTE_VALUES) return [REPEATING_BATCH, encoded, Uint8Array.from(order)];
  const bytes = new Uint8Array(2 * order.length);
  for (const [at, index] of order.entries()) {
    bytes[2 * at] = index % BYTE_VALUES;
    bytes[2 * at + 1] = Math.floor(index / BYTE_VALUES);
  }
  return [REPEATING_BATCH, encoded, bytes];
}

function encodeChange(change: Change): Wire {
  const key = wire.wireString(change.key);
  switch (change.kind) {
    case "add": {
      const fields = [
        key,
        wire.wireInt64(change.by),
        change.min === undefined ? undefined : wire.wireInt64(change.min),
        change.max === undefined ? undefined : wire.wireInt64(change.max),
        change.once === undefined ? undefined : wire.wireString(change.once),
      ];
      const { expiry, per, strict } = change;
      if (expiry === undefined && per === undefined && strict === undefined)
        return wire.wireTuple([change.saturate === true ? SATURATING_ADD : ADD, ...fields]);
      const { renews, holds } = expiry ?? {};
      const flags =
        (change.saturate === true ? SATURATES : 0) +
        (renews === true ? RENEWS : 0) +
        (holds === true ? HOLDS : 0) +
        (strict === true ? STRICT : 0);
      return wire.wireTuple([EXTENDED_ADD, ...fields, encodeExpiry(expiry), flags, per]);
    }
    case "set": {
      const fields = [key, wire.wireInt64(change.value), encodeExpected(change.ifRevision)];
      if (change.expiry === undefined && change.keepExpiry === undefined)
        return wire.wireTuple([SET, ...fields]);
      return wire.wireTuple([SET_WITH_EXPIRY, ...fields, encodeExpiry(change.expiry), change.keepExpiry]);
    }
    case "expire":
      return wire.wireTuple([
        EXPIRY,
        key,
        encodeExpiry(change.expiry),
        encodeExpected(change.ifRevision),
        change.ifExpiry === undefined ? undefined : EXPIRY_CONDITIONS.indexOf(change.ifExpiry),
      ]);
    case "resolveHold":
      return [RESOLVE_HOLD, key, wire.wireString(change.id), change.confirms];
    case "delete":
      return wire.wireTuple([DELETE, key, encodeExpected(change.ifRevision)]);
    default:
      return assertNever(change);
  }
}

function encodeExpiry(expiry: Expiry | undefined): Wire | undefined {
  if (expiry === undefined) return undefined;
  return "at" in expiry ? expiry.at : [expiry.afterMs];
}

function decodeExpiry(value: unknown): Expiry {
  const ms: unknown = Array.isArray(value) ? value[0] : value;
  if (typeof ms === "number" && (ms < 0 || ms > EXPIRY_MS_MAX))
    throw new MalformedBytes(`an expiry must be between 0 and ${EXPIRY_MS_MAX} ms`);
  return Array.isArray(value) ? { afterMs: wire.decodeCount(ms) } : { at: wire.decodeCount(ms) };
}

/**
 * The encoding of `ifRevision: "any"`, which requires the counter to exist. The constant is negative, so that an older
 * decoder rejects it instead of taking it for a revision.
 */
const MUST_EXIST = -1;

function encodeExpected(expected: ExpectedRevision | undefined): Wire | undefined {
  return expected === "any" ? MUST_EXIST : expected;
}

function decodeExpected(value: unknown): ExpectedRevision {
  return value === MUST_EXIST ? "any" : wire.decodeCount(value);
}

function decodeOperation(value: unknown): Operation {
  const fields = wire.decodeArray(value);
  if (fields[0] === OPEN_SESSION) return { kind: "openSession" } satisfies OpenSession;
  if (fields[0] === LIST) return decodeList(fields[1], fields[2]);
  if (fields[0] === SETTING) return decodeSetting(fields);
  return decodeListed(fields);
}

function decodeList(list: unknown, watched: unknown): List {
  const operations = wire.decodeArray(list).map((one) => decodeListed(wire.decodeArray(one)));
  if (operations.length > LIST_MAX) throw new MalformedBytes("a list that is too long");
  const pairs = wire.decodeOptional(watched, wire.decodeArray);
  if (pairs === undefined) return { kind: "list", operations };
  const revisions: Watched[] = [];
  for (let at = 0; at < pairs.length; at += 2)
    revisions.push({ key: wire.decodeString(pairs[at]), revision: wire.decodeCount(pairs[at + 1]) });
  return { kind: "list", operations, watched: revisions };
}

function decodeSetting([, name, value, ifAbsent]: readonly unknown[]): SetSetting {
  const setting = { name: wire.decodeString(name), value: wire.decodeOptional(value, wire.decodeString) };
  return { kind: "setting", ...setting, ...(ifAbsent === true ? { ifAbsent } : {}) };
}

function decodeListed(fields: readonly unknown[]): ListedOperation {
  if (fields[0] === READ) return { kind: "read", key: wire.decodeString(fields[1]) };
  if (fields[0] === BATCH) return decodeBatch(fields[1]);
  if (fields[0] === REPEATING_BATCH) return decodeRepeatingBatch(fields[1], fields[2]);
  return decodeChange(fields);
}

function decodeBatch(list: unknown): Batch {
  const changes = wire.decodeArray(list).map(decodeChange);
  if (changes.length === 0 || changes.length > BATCH_MAX) throw new MalformedBytes("a batch of a wrong size");
  return { kind: "batch", changes };
}

function decodeRepeatingBatch(list: unknown, written: unknown): Batch {
  const { changes } = decodeBatch(list);
  const bytes = wire.decodeBytes(written);
  const width = changes.length <= BYTE_VALUES ? 1 : 2;
  const size = bytes.length / width;
  if (!Number.isInteger(size) || size > BATCH_MAX) throw new MalformedBytes("a batch of a wrong size");
  const order = new Uint16Array(size);
  for (let at = 0; at < size; at++) {
    const low = bytes[at * width] ?? 0;
    order[at] = width === 1 ? low : low + BYTE_VALUES * (bytes[at * width + 1] ?? 0);
  }
  if (!isCanonicalOrder(order, changes.length))
    throw new MalformedBytes("a batch repeats what it does not hold");
  return { kind: "batch", changes, order };
}

/**
 * Whether `order` uses every change, lists the changes in the order of their first use, and repeats at least one. These
 * rules give each batch exactly one encoding.
 */
function isCanonicalOrder(order: Uint16Array<ArrayBuffer>, changes: number): boolean {
  let used = 0;
  for (const index of order) {
    if (index > used) return false;
    if (index === used) used++;
  }
  return used === changes && order.length > changes;
}

function decodeChange(value: unknown): Change {
  const [tag, key, number, third, fourth, fifth, ...later] = wire.decodeArray(value);
  switch (tag) {
    case EXTENDED_ADD:
      return decodeExtendedAdd([key, number, third, fourth, fifth], later);
    case SET_WITH_EXPIRY:
      return decodeSetWithExpiry([key, number, third, fourth, fifth]);
    case EXPIRY: {
      const ifRevision = wire.decodeOptional(third, decodeExpected);
      const ifExpiry = wire.decodeOptional(fourth, (at) => EXPIRY_CONDITIONS[wire.decodeCount(at)]);
      return {
        kind: "expire",
        key: wire.decodeString(key),
        expiry: wire.decodeOptional(number, decodeExpiry),
        ...(ifRevision === undefined ? {} : { ifRevision }),
        ...(ifExpiry === undefined ? {} : { ifExpiry }),
      };
    }
    case RESOLVE_HOLD:
      if (typeof third !== "boolean") throw new MalformedBytes("a hold is kept or not");
      return {
        kind: "resolveHold",
        key: wire.decodeString(key),
        id: wire.decodeString(number),
        confirms: third,
      };
    case ADD:
      return decodeAdd([key, number, third, fourth, fifth]);
    case SATURATING_ADD:
      return decodeSaturatingAdd([key, number, third, fourth, fifth]);
    case SET:
      return decodeSet([key, number, third]);
    case DELETE: {
      const remove: Delete = { kind: "delete", key: wire.decodeString(key) };
      const ifRevision = wire.decodeOptional(number, decodeExpected);
      return ifRevision === undefined ? remove : { ...remove, ifRevision };
    }
    default:
      throw new MalformedBytes("an operation of an unknown kind");
  }
}

function decodeAdd([key, by, lowest, highest, id]: readonly unknown[]): Add {
  const min = wire.decodeOptional(lowest, wire.decodeInt64);
  const max = wire.decodeOptional(highest, wire.decodeInt64);
  const once = wire.decodeOptional(id, wire.decodeString);
  return {
    kind: "add",
    key: wire.decodeString(key),
    by: wire.decodeInt64(by),
    ...(min === undefined ? {} : { min }),
    ...(max === undefined ? {} : { max }),
    ...(once === undefined ? {} : { once }),
  };
}

function decodeSet([key, value, expected]: readonly unknown[]): SetValue {
  const set: SetValue = { kind: "set", key: wire.decodeString(key), value: wire.decodeInt64(value) };
  const ifRevision = wire.decodeOptional(expected, decodeExpected);
  return ifRevision === undefined ? set : { ...set, ifRevision };
}

function decodeSetWithExpiry(fields: readonly unknown[]): SetValue {
  const expiry = wire.decodeOptional(fields[3], decodeExpiry);
  const keepsExpiry = fields[4] === true;
  if (expiry === undefined && !keepsExpiry) throw new MalformedBytes("a set that gives an end has one");
  return {
    ...decodeSet(fields),
    ...(expiry === undefined ? {} : { expiry }),
    ...(keepsExpiry ? { keepExpiry: true } : {}),
  };
}

function decodeExtendedAdd(fields: readonly unknown[], later: readonly unknown[]): Add {
  const flags = wire.decodeCount(later[1]);
  const [saturates, strict] = [(flags & SATURATES) !== 0, (flags & STRICT) !== 0];
  const plain = saturates && !strict ? decodeSaturatingAdd(fields) : decodeAdd(fields);
  const per = wire.decodeOptional(later[2], wire.decodeString);
  const add: Add = {
    ...plain,
    ...(saturates ? { saturate: true } : {}),
    ...(per === undefined ? {} : { per }),
    ...(strict ? { strict } : {}),
  };
  const expiry = wire.decodeOptional(later[0], decodeExpiry);
  if (expiry === undefined) {
    const isOther = per !== undefined || strict;
    if (!isOther || (flags & (RENEWS | HOLDS)) !== 0) throw new MalformedBytes("an add lacks its end");
    return add;
  }
  const holds = (flags & HOLDS) !== 0;
  if (holds && add.once === undefined) throw new MalformedBytes("an add that holds has a member");
  return {
    ...add,
    expiry: {
      ...expiry,
      ...((flags & RENEWS) === 0 ? {} : { renews: true }),
      ...(holds ? { holds } : {}),
    },
  };
}

function decodeSaturatingAdd(fields: readonly unknown[]): Add {
  const add = decodeAdd(fields);
  if (add.min === undefined && add.max === undefined) {
    throw new MalformedBytes("an add that saturates has a bound");
  }
  return { ...add, saturate: true };
}

function encodeIdempotency(token: IdempotencyToken): Wire {
  if (token.kind === "key") return wire.wireString(token.key);
  return [token.session, token.seq, token.firstUnanswered];
}

function decodeIdempotency(value: unknown): IdempotencyToken {
  // A session token is an array of numbers. An idempotency key is normally a string, but `wireString` wraps it in an
  // array if it starts with a byte order mark. So an array that starts with a string is a key too.
  if (!Array.isArray(value) || typeof value[0] === "string")
    return { kind: "key", key: wire.decodeString(value) };
  const [session, seq, firstUnanswered] = wire.decodeArray(value);
  return {
    kind: "session",
    session: wire.decodeCount(session),
    seq: wire.decodeCount(seq),
    firstUnanswered: wire.decodeCount(firstUnanswered),
  };
}

const OUTCOME_FORMAT = 1;

const DONE = 0;
const REFUSED = 1;
const DONE_LIST = 2;

/** The stored number of each refusal code. Never reuse a number. */
const CODE_NUMBERS: Readonly<Record<RefusalCode, number>> = {
  COUNTER_OVERFLOW: 1,
  LIMIT_REACHED: 2,
  REVISION_MISMATCH: 3,
  COUNTER_NOT_FOUND: 4,
  IDEMPOTENCY_KEY_REUSED: 5,
  IDEMPOTENCY_CAPACITY: 6,
  SESSION_EXPIRED: 7,
  HOLD_NOT_FOUND: 8,
  SETTINGS_LIMIT: 9,
  INVALID_BODY: 10,
};

const CODES: ReadonlyMap<unknown, RefusalCode> = new Map(
  Object.entries(CODE_NUMBERS).map(([code, number]) => [number, code as RefusalCode]),
);

/**
 * Encodes an outcome so that it can be remembered for retries.
 * @param operation - the operation that produced the outcome.
 */
export function encodeOutcome(outcome: Outcome, operation: Operation): Uint8Array {
  return wire.pack(encodeOutcomeFields(outcome, operation));
}

function encodeOutcomeFields(outcome: Outcome, operation: Operation): Wire {
  if (outcome.kind === "refused") {
    const { code, detail, position, limit } = outcome;
    const met = limit === undefined ? [] : [wire.wireInt64(limit.value), limit.expiry?.at];
    return wire.wireTuple([OUTCOME_FORMAT, REFUSED, CODE_NUMBERS[code], detail, position, ...met]);
  }
  if (operation.kind === "list") {
    const parts = operation.operations.map((one, at) =>
      encodeOutcomeFields(defined(outcome.parts?.[at], "list: each operation has an outcome"), one),
    );
    return [OUTCOME_FORMAT, DONE_LIST, parts, outcome.time ?? 0];
  }
  const results: Wire[] = [];
  const amounts: Wire[] = [];
  const hasExpiries = outcome.results.some(({ expiresAt: expiries }) => expiries !== undefined);
  const expiries = hasExpiries ? outcome.results.map((result) => result.expiresAt ?? null) : undefined;
  for (const { value, revision, changed, applied } of outcome.results) {
    results.push(wire.wireInt64(value), revision, changed);
    if (applied !== undefined) amounts.push(wire.wireInt64(applied));
  }
  const saturated = amounts.length > 0 ? amounts : undefined;
  const keys = changesOf(operation).flatMap((change, at) =>
    isInPeriod(change) ? (outcome.results[at]?.key ?? []) : [],
  );
  const named = keys.length > 0 ? keys.map(wire.wireString) : undefined;
  return wire.wireTuple([OUTCOME_FORMAT, DONE, results, outcome.session, saturated, expiries, named]);
}

/** Thrown if an outcome that was stored for retries is well-formed, but does not fit the operation being retried. */
export class OutcomeMismatch extends MalformedBytes {
  constructor() {
    super("a remembered outcome does not fit its operation");
  }
}

/**
 * Decodes an outcome and marks it as replayed.
 * @param operation - the operation that produced it.
 * @param time - the current cluster time, ms since 1970.
 * @throws {MalformedBytes} if the bytes are not an outcome of this operation, or have a newer format.
 */
export function decodeOutcome(bytes: Uint8Array, operation: Operation, time = 0): Outcome {
  return decodeOutcomeFields(wire.unpackArray(bytes), operation, time);
}

function decodeOutcomeFields(fields: readonly unknown[], operation: Operation, time: number): Outcome {
  const [format, kind, first, second, third, fourth, fifth] = fields;
  if (format !== OUTCOME_FORMAT)
    throw new MalformedBytes("a remembered outcome has a format that is not known");
  if (kind === DONE_LIST && operation.kind === "list") {
    const written = wire.decodeArray(first);
    if (written.length !== operation.operations.length) throw new OutcomeMismatch();
    const parts = operation.operations.map((one, at) =>
      decodeOutcomeFields(wire.decodeArray(written[at]), one, time),
    );
    return { kind: "done", results: [], parts, time: wire.decodeCount(second), replayed: true };
  }
  if (kind === DONE_LIST || (kind === DONE && operation.kind === "list")) throw new OutcomeMismatch();
  if (kind === DONE) {
    const amounts = wire.decodeOptional(third, wire.decodeArray) ?? [];
    const expiries = wire.decodeOptional(fourth, wire.decodeArray) ?? [];
    const keys = wire.decodeOptional(fifth, wire.decodeArray) ?? [];
    return decodeDone(wire.decodeArray(first), second, { operation, amounts, expiries, keys });
  }
  if (kind !== REFUSED) throw new MalformedBytes("a remembered outcome is neither done nor refused");
  const code = CODES.get(first);
  if (code === undefined) throw new MalformedBytes("a remembered refusal has an unknown code");
  const refusal = {
    code,
    detail: wire.decodeString(second),
    position: wire.decodeCount(third),
    replayed: true,
  };
  const value = wire.decodeOptional(fourth, wire.decodeInt64);
  if (value === undefined) return { kind: "refused", ...refusal };
  const at = wire.decodeOptional(fifth, wire.decodeCount);
  const limit = at === undefined ? { value } : { value, expiry: { at, inMs: at - time } };
  return { kind: "refused", ...refusal, limit };
}

/** The operation, and the optional fields of its encoded outcome. */
interface Extras {
  readonly operation: Operation;
  /** How much each saturating add added. */
  readonly amounts: readonly unknown[];
  /** The expiry of each result's counter; empty if no counter has one. */
  readonly expiries: readonly unknown[];
  /** The full key, such as "visits:2026-12-24", of each add that counts per hour, day or month (the `per` option). */
  readonly keys: readonly unknown[];
}

function decodeDone(
  fields: readonly unknown[],
  session: unknown,
  { operation, amounts, expiries, keys }: Extras,
): Outcome {
  const changes: readonly (Change | Read)[] = operation.kind === "read" ? [operation] : changesOf(operation);
  const saturating = changes.filter(isSaturating);
  const fits = amounts.length === saturating.length && keys.length === changes.filter(isInPeriod).length;
  const opened = wire.decodeOptional(session, wire.decodeCount);
  const lacksSession = operation.kind === "openSession" && opened === undefined;
  if (fields.length !== changes.length * 3 || !fits || lacksSession) throw new OutcomeMismatch();
  const [left, named] = [amounts.values(), keys.values()];
  const results = changes.map((change, at): Changed => {
    const changed = fields[at * 3 + 2];
    if (typeof changed !== "boolean") throw new MalformedBytes("a boolean was expected");
    const value = wire.decodeInt64(fields[at * 3]);
    const revision = wire.decodeCount(fields[at * 3 + 1]);
    const expiry = wire.decodeOptional(expiries[at], wire.decodeCount);
    const key = isInPeriod(change) ? wire.decodeString(named.next().value) : change.key;
    const result = { key, value, revision, changed, ...(expiry === undefined ? {} : { expiresAt: expiry }) };
    return isSaturating(change) ? { ...result, applied: wire.decodeInt64(left.next().value) } : result;
  });
  if (opened === undefined) return { kind: "done", results, replayed: true };
  return { kind: "done", results, session: opened, replayed: true };
}

function isSaturating(change: Change | Read): boolean {
  return change.kind === "add" && change.saturate === true;
}

function isInPeriod(change: Change | Read): boolean {
  return change.kind === "add" && change.per !== undefined;
}

/** All changes of an operation in order, including the repeats in a batch. */
export function changesOf(operation: Operation): readonly Change[] {
  if (operation.kind === "openSession" || operation.kind === "read" || operation.kind === "setting")
    return [];
  if (operation.kind === "list") return operation.operations.flatMap(changesOf);
  if (operation.kind !== "batch") return [operation];
  const { changes, order } = operation;
  if (order === undefined) return changes;
  return Array.from(order, (index) =>
    defined(changes[index], "batch: each index in the order names a change"),
  );
}

/** The changes of an operation, without the repeats in a batch. */
export function distinctChanges(operation: Operation): readonly Change[] {
  if (operation.kind === "list") return operation.operations.flatMap(distinctChanges);
  return operation.kind === "batch" ? operation.changes : changesOf(operation);
}
