/**
 * Encodes and decodes the payloads of log entries, as MessagePack arrays.
 *
 *     payload   [format, elapsed, [item ...], time?, periods?]        format 1 to 4: see `Payload`
 *               [format, elapsed, [item ...], time, periods?, tags, size]   with forwarded bundles: see bundle-tags.ts
 *     elapsed   ms, or [ms, resetTo] in an entry that resets the clock
 *     periods   [per, name, until, per, name, until, ...]
 *     item      [0, key, by, count]                                   run
 *               [1, operation, token?]                                command
 *               [2, operation, token?, tenant]                        command of a tenant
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
 *               [14, key, by, min?, max?, id?, expiry?, flags, ...period]   add whose period the front end has resolved
 *               [15, key, id, confirms, by?, ...period]               confirm or release with an amount or a period
 *               [16, key, id, by, min?, max?, expiry?, ...period]     resize a hold
 *               [17]                                                  reset the clock
 *     period    per?, [name, until, name, until, ...]?, at?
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
 */

import {
  assertNever,
  defined,
  isKnownFormat,
  NEWEST_FORMATS,
  plainFault,
  versionFormats,
} from "../base/index.ts";
import { type BundleTag, TAGGED_FIELDS, writeTags } from "./bundle-tags.ts";
import { hasPer, periodsNeeded } from "./period-choice.ts";
import { decodePeriodChoice, encodePeriodChoice } from "./period-codec.ts";
import type {
  Add,
  Batch,
  Change,
  Command,
  DecodedPayload,
  ExpectedRevision,
  Expiry,
  IdempotencyToken,
  InvalidItem,
  Item,
  List,
  ListedOperation,
  OpenSession,
  Operation,
  Payload,
  Period,
  PeriodChoice,
  ResizeHold,
  ResolveHold,
  SetExpiry,
  SetSetting,
  SetValue,
  Watched,
} from "./types.ts";
import { BATCH_MAX } from "./validate.ts";
import * as wire from "./wire.ts";
import { isSet, MalformedBytes, type Wire } from "./wire.ts";
import { WireWriter } from "./wire-writer.ts";

/** A value that is being decoded. Assigning its optional fields is much faster than spreading them. */
type Draft<T> = { -readonly [Field in keyof T]: T[Field] };

/** The payload format without a time. The later formats share one encoding, and differ in the rules for applying commands. */
const FORMAT = 1;

/** The first payload format that can have `resetTo`. */
const CLOCK_RESET_FORMAT = 4;

const RUN = 0;
const COMMAND = 1;
/** A separate kind of item, because an older decoder would ignore a tenant that is appended to a COMMAND. */
const TENANT_COMMAND = 2;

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
const RESOLVED_ADD = 14;
const EXTENDED_RESOLVE_HOLD = 15;
const RESIZE_HOLD = 16;
const RESET_CLOCK = 17;

const CHANGE_KINDS = [
  ADD,
  SET,
  DELETE,
  SATURATING_ADD,
  EXTENDED_ADD,
  SET_WITH_EXPIRY,
  EXPIRY,
  RESOLVE_HOLD,
  RESOLVED_ADD,
  EXTENDED_RESOLVE_HOLD,
  RESIZE_HOLD,
];
const LISTED_KINDS = [...CHANGE_KINDS, BATCH, REPEATING_BATCH, READ];
const OPERATION_KINDS = [...LISTED_KINDS, OPEN_SESSION, LIST, SETTING, RESET_CLOCK];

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

/** The buffer for all encoding in this file. Each use starts by clearing it, because the previous use may have thrown. */
const scratch = new WireWriter();

/** The format of new entries in a cluster of this version; undefined for format 1. */
export function payloadFormat(clusterVersion: number): Payload["format"] {
  const { payload } = versionFormats(clusterVersion);
  return payload === FORMAT ? undefined : payload;
}

/**
 * Encodes a log entry. The items must have passed `commandProblem`. `elapsed`, the time since the previous entry, is in
 * whole ms. Round it down and carry the remainder over to the next entry, so that the sum over all entries never runs
 * ahead of real time.
 */
export function encodePayload(payload: Payload): Uint8Array {
  const { items } = payload;
  return encodePayloadWith(payload, items.length, (out) => {
    for (const item of items) writeItem(out, item);
  });
}

/** Like {@link encodePayload}. `writeItems` must append `count` items, with {@link writeItem} or as encoded bytes. */
export function encodePayloadWith(
  { format, elapsed, time, periods, resetTo }: Omit<Payload, "items">,
  count: number,
  writeItems: (out: WireWriter) => void,
  tags: readonly BundleTag[] = [],
): Uint8Array {
  const fields = tags.length > 0 ? TAGGED_FIELDS : periods !== undefined ? 5 : time !== undefined ? 4 : 3;
  scratch.clear();
  scratch.array(fields);
  scratch.number(format ?? FORMAT);
  if (resetTo === undefined) scratch.number(elapsed);
  else scratch.value([elapsed, resetTo]);
  scratch.array(count);
  writeItems(scratch);
  if (fields > 3) scratch.value(time);
  if (fields > 4)
    scratch.value(periods && [...periods].flatMap(([per, { name, until }]) => [per, name, until]));
  if (fields > 5) writeTags(scratch, tags);
  return scratch.take();
}

/** The MessagePack type byte of an array with two elements. */
const PAIR = 0x92;

/** Whether a payload has `resetTo`, without decoding it. The array's head and the format take one byte each. */
export function hasClockReset(payload: Uint8Array): boolean {
  return payload[2] === PAIR;
}

/**
 * @throws {MalformedBytes} if the bytes are not a payload, or hold an unknown format, item or operation.
 */
export function decodePayload(bytes: Uint8Array): DecodedPayload {
  const [format, elapsed, items, at, named] = wire.unpackArray(bytes);
  if (!isKnownFormat("payload", format)) {
    // Print the format only if it is a number: printing a deeply nested array would exhaust the stack.
    const shown = typeof format === "number" ? `${format}` : "that is no number";
    throw new MalformedBytes(
      `payload format ${shown} is not known; this program knows ${FORMAT} to ${NEWEST_FORMATS.payload}`,
    );
  }
  const periods = format === FORMAT ? undefined : wire.decodeOptional(named, decodePeriods);
  const reset = format >= CLOCK_RESET_FORMAT && Array.isArray(elapsed) ? elapsed : undefined;
  const payload: Draft<DecodedPayload> = {
    elapsed: wire.decodeCount(reset === undefined ? elapsed : reset[0]),
    items: wire.decodeArray(items).map((item) => decodeLoggedItem(item, periods)),
  };
  if (format === FORMAT) return payload;
  payload.format = format;
  if (isSet(at)) payload.time = wire.decodeCount(at);
  if (periods !== undefined) payload.periods = periods;
  if (reset !== undefined) payload.resetTo = wire.decodeCount(reset[1]);
  return payload;
}

function decodeLoggedItem(value: unknown, periods: Payload["periods"]): Item | InvalidItem {
  try {
    const item = decodeItem(value);
    if (item.kind === "run" || hasPeriods(item.command.operation, periods)) return item;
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
  if (tag === COMMAND || tag === TENANT_COMMAND) assertKnownOperation(operation, OPERATION_KINDS);
  else if (tag !== RUN) throw new MalformedBytes("an item is neither a run nor a command");
}

function assertKnownOperation(value: unknown, kinds: readonly unknown[]): void {
  const [tag, parts] = wire.decodeArray(value);
  if (!kinds.includes(tag)) throw new MalformedBytes("an operation of an unknown kind");
  if (tag === LIST) for (const part of wire.decodeArray(parts)) assertKnownOperation(part, LISTED_KINDS);
  if (tag === BATCH || tag === REPEATING_BATCH)
    for (const part of wire.decodeArray(parts)) assertKnownOperation(part, CHANGE_KINDS);
}

/** Why the decoder would reject this command, or undefined. */
export function encodingProblem({ operation, idempotency }: Command): string | undefined {
  try {
    checkOperation(operation);
    if (idempotency?.kind === "session") decodeIdempotency(encodeSessionToken(idempotency));
    return undefined;
  } catch (error) {
    if (error instanceof MalformedBytes) return error.message;
    throw error;
  }
}

/** Throws the error that the decoder would throw, by passing the fields to the decoder's own functions. */
function checkOperation(operation: Operation): void {
  if (operation.kind === "add") checkAdd(operation);
  else if (operation.kind === "batch") {
    const { changes, order } = operation;
    for (const change of changes) checkOperation(change);
    checkBatchSize(changes);
    if (order !== undefined) decodeOrder(encodeOrder(order, changes.length), changes.length);
  } else if (operation.kind === "list") {
    for (const listed of operation.operations) checkOperation(listed);
    checkListSize(operation.operations);
    for (const { revision } of operation.watched ?? []) wire.decodeCount(revision);
  } else decodeOperation(encodeSimple(operation));
}

function checkAdd(add: Add): void {
  const { by, min, max, expiry } = add;
  if (isResolved(add)) decodeResolvedPeriod(encodePeriodChoice(add));
  wire.decodeInt64(by);
  if (min !== undefined) wire.decodeInt64(min);
  if (max !== undefined) wire.decodeInt64(max);
  checkSaturation(add);
  if (expiry !== undefined) decodeMs("at" in expiry ? expiry.at : expiry.afterMs);
  checkHold(add);
}

function isResolved({ at, resolved }: Add): boolean {
  return at !== undefined || resolved !== undefined;
}

function checkSaturation({ saturate, strict, min, max }: Add): void {
  if (saturate === true && strict !== true && min === undefined && max === undefined)
    throw new MalformedBytes("an add that saturates has a bound");
}

function checkHold({ expiry, once }: Add): void {
  if (expiry?.holds === true && once === undefined)
    throw new MalformedBytes("an add that holds has a member");
}

function checkBatchSize({ length }: readonly Change[]): void {
  if (length === 0 || length > BATCH_MAX) throw new MalformedBytes("a batch of a wrong size");
}

function checkListSize({ length }: List["operations"]): void {
  if (length > LIST_MAX) throw new MalformedBytes("a list that is too long");
}

function hasPeriods(operation: Operation, periods: Payload["periods"]): boolean {
  if (hasPer(operation)) return periodsNeeded(operation).every((name) => periods?.has(name) === true);
  if (operation.kind !== "batch" && operation.kind !== "list") return true;
  for (const part of operation.kind === "batch" ? operation.changes : operation.operations)
    if (!hasPeriods(part, periods)) return false;
  return true;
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

/** Appends an item as it is stored in the log. A command must have passed `commandProblem`. */
export function writeItem(out: WireWriter, item: Item): void {
  if (item.kind === "run") writeRun(out, item.key, item.by, item.count);
  else writeCommand(out, item.command);
}

function writeRun(out: WireWriter, key: string, by: bigint, count: number): void {
  out.array(4);
  out.number(RUN);
  out.string(key);
  out.int64(by);
  out.number(count);
}

function writeCommand(out: WireWriter, { operation, idempotency, tenant }: Command): void {
  out.array(tenant !== undefined ? 4 : idempotency !== undefined ? 3 : 2);
  out.number(tenant === undefined ? COMMAND : TENANT_COMMAND);
  writeOperation(out, operation);
  if (idempotency?.kind === "key") out.string(idempotency.key);
  else if (idempotency !== undefined) out.value(encodeSessionToken(idempotency));
  else if (tenant !== undefined) out.value(null);
  if (tenant !== undefined) out.string(tenant);
}

function decodeItem(value: unknown): Item {
  const fields = wire.decodeArray(value);
  if (fields[0] === COMMAND) return { kind: "command", command: decodeCommand(fields[1], fields[2]) };
  if (fields[0] === TENANT_COMMAND) {
    const command: Draft<Command> = decodeCommand(fields[1], fields[2]);
    command.tenant = wire.decodeString(fields[3]);
    return { kind: "command", command };
  }
  if (fields[0] !== RUN) throw new MalformedBytes("an item is neither a run nor a command");
  const by = wire.decodeInt64(fields[2]);
  const count = wire.decodeCount(fields[3]);
  if (by === 0n || count === 0) throw new MalformedBytes("a run adds something at least once");
  return { kind: "run", key: wire.decodeString(fields[1]), by, count };
}

function decodeCommand(operation: unknown, idempotency: unknown): Command {
  const decoded = decodeOperation(operation);
  if (!isSet(idempotency)) return { operation: decoded };
  return { operation: decoded, idempotency: decodeIdempotency(idempotency) };
}

/** Encodes an operation that a follower forwards to the leader. */
export function packOperation(operation: Operation): Uint8Array {
  scratch.clear();
  writeOperation(scratch, operation);
  return scratch.take();
}

/** @throws {MalformedBytes} unless the bytes are a valid operation that this version knows. */
export function unpackOperation(bytes: Uint8Array): Operation {
  const fault = plainFault(bytes);
  if (fault !== undefined) throw new MalformedBytes(`invalid MessagePack: ${fault}`);
  return decodeOperation(wire.unpackArray(bytes));
}

function writeOperation(out: WireWriter, operation: Operation): void {
  if (operation.kind === "add") writeAdd(out, operation);
  else if (operation.kind === "batch") {
    const { changes, order } = operation;
    if (order === undefined) writeGroup(out, BATCH, changes, undefined);
    else writeGroup(out, REPEATING_BATCH, changes, encodeOrder(order, changes.length));
  } else if (operation.kind === "list") {
    const watched = operation.watched?.flatMap(({ key, revision }) => [wire.wireString(key), revision]);
    writeGroup(out, LIST, operation.operations, watched);
  } else out.value(encodeSimple(operation));
}

/** Writes a batch or a list: `[tag, [operation ...], last?]`. */
function writeGroup(out: WireWriter, tag: number, operations: readonly Operation[], last: Wire): void {
  out.array(last === undefined ? 2 : 3);
  out.number(tag);
  out.array(operations.length);
  for (const operation of operations) writeOperation(out, operation);
  if (last !== undefined) out.value(last);
}

function writeAdd(out: WireWriter, add: Add): void {
  const { min, max, once, expiry, per } = add;
  const period = isResolved(add) ? encodePeriodChoice(add) : undefined;
  const isExtended =
    expiry !== undefined || per !== undefined || period !== undefined || add.strict !== undefined;
  // Absent fields at the end are left out.
  const basicLength = once !== undefined ? 6 : max !== undefined ? 5 : min !== undefined ? 4 : 3;
  const length =
    period !== undefined ? 8 + period.length : per !== undefined ? 9 : isExtended ? 8 : basicLength;
  out.array(length);
  out.number(
    period !== undefined
      ? RESOLVED_ADD
      : isExtended
        ? EXTENDED_ADD
        : add.saturate === true
          ? SATURATING_ADD
          : ADD,
  );
  out.string(add.key);
  out.int64(add.by);
  if (length > 3) out.int64(min);
  if (length > 4) out.int64(max);
  if (length > 5) out.string(once);
  if (!isExtended) return;
  out.value(encodeExpiry(expiry));
  out.number(
    (add.saturate === true ? SATURATES : 0) +
      (expiry?.renews === true ? RENEWS : 0) +
      (expiry?.holds === true ? HOLDS : 0) +
      (add.strict === true ? STRICT : 0),
  );
  if (period !== undefined) for (const field of period) out.value(field);
  else if (per !== undefined) out.value(per);
}

function encodeOrder(order: Uint16Array<ArrayBuffer>, changes: number): Uint8Array {
  if (changes <= BYTE_VALUES) return new Uint8Array(order);
  const bytes = new Uint8Array(2 * order.length);
  for (const [at, index] of order.entries()) {
    bytes[2 * at] = index % BYTE_VALUES;
    bytes[2 * at + 1] = Math.floor(index / BYTE_VALUES);
  }
  return bytes;
}

/** Encodes an operation that is not an add and contains no other operations. */
function encodeSimple(operation: Exclude<Operation, Add | Batch | List>): Wire {
  switch (operation.kind) {
    case "openSession":
      return [OPEN_SESSION];
    case "resetClock":
      return [RESET_CLOCK];
    case "read":
      return [READ, wire.wireString(operation.key)];
    case "setting": {
      const value = operation.value === undefined ? undefined : wire.wireString(operation.value);
      return wire.wireTuple([SETTING, wire.wireString(operation.name), value, operation.ifAbsent]);
    }
    default:
      return encodeChange(operation);
  }
}

function encodeChange(change: Exclude<Change, Add>): Wire {
  const key = wire.wireString(change.key);
  switch (change.kind) {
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
    case "resolveHold": {
      const fields = [key, wire.wireString(change.id), change.confirms];
      const extras = [encodeAmount(change.by), ...encodePeriodChoice(change)];
      return wire.wireTuple([
        extras.some(isSet) ? EXTENDED_RESOLVE_HOLD : RESOLVE_HOLD,
        ...fields,
        ...extras,
      ]);
    }
    case "resizeHold": {
      const amounts = [change.by, change.min, change.max].map(encodeAmount);
      const rest = [encodeExpiry(change.expiry), ...encodePeriodChoice(change)];
      return wire.wireTuple([RESIZE_HOLD, key, wire.wireString(change.id), ...amounts, ...rest]);
    }
    case "delete":
      return wire.wireTuple([DELETE, key, encodeExpected(change.ifRevision)]);
    default:
      return assertNever(change);
  }
}

function encodeAmount(amount: bigint | undefined): Wire | undefined {
  return amount === undefined ? undefined : wire.wireInt64(amount);
}

function encodeExpiry(expiry: Expiry | undefined): Wire | undefined {
  if (expiry === undefined) return undefined;
  return "at" in expiry ? expiry.at : [expiry.afterMs];
}

function decodeExpiry(value: unknown): Expiry {
  return Array.isArray(value) ? { afterMs: decodeMs(value[0]) } : { at: decodeMs(value) };
}

function decodeMs(ms: unknown): number {
  if (typeof ms === "number" && (ms < 0 || ms > EXPIRY_MS_MAX))
    throw new MalformedBytes(`an expiry must be between 0 and ${EXPIRY_MS_MAX} ms`);
  return wire.decodeCount(ms);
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
  if (fields[0] === RESET_CLOCK) return { kind: "resetClock" };
  if (fields[0] === LIST) return decodeList(fields[1], fields[2]);
  if (fields[0] === SETTING) return decodeSetting(fields);
  return decodeListed(fields);
}

function decodeList(list: unknown, watched: unknown): List {
  const operations = wire.decodeArray(list).map((one) => decodeListed(wire.decodeArray(one)));
  checkListSize(operations);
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
  checkBatchSize(changes);
  return { kind: "batch", changes };
}

function decodeRepeatingBatch(list: unknown, written: unknown): Batch {
  const { changes } = decodeBatch(list);
  return { kind: "batch", changes, order: decodeOrder(wire.decodeBytes(written), changes.length) };
}

function decodeOrder(bytes: Uint8Array, changes: number): Uint16Array<ArrayBuffer> {
  const width = changes <= BYTE_VALUES ? 1 : 2;
  const size = bytes.length / width;
  if (!Number.isInteger(size) || size > BATCH_MAX) throw new MalformedBytes("a batch of a wrong size");
  const order = new Uint16Array(size);
  for (let at = 0; at < size; at++) {
    const low = bytes[at * width] ?? 0;
    order[at] = width === 1 ? low : low + BYTE_VALUES * (bytes[at * width + 1] ?? 0);
  }
  if (!isCanonicalOrder(order, changes)) throw new MalformedBytes("a batch repeats what it does not hold");
  return order;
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
  const fields = wire.decodeArray(value);
  switch (fields[0]) {
    case ADD:
      return decodeAdd(fields);
    case SATURATING_ADD: {
      const add = decodeAdd(fields);
      add.saturate = true;
      checkSaturation(add);
      return add;
    }
    case EXTENDED_ADD:
      return decodeExtendedAdd(fields);
    case SET:
      return decodeSet(fields);
    case SET_WITH_EXPIRY:
      return decodeSetWithExpiry(fields);
    case DELETE: {
      const key = wire.decodeString(fields[1]);
      return isSet(fields[2])
        ? { kind: "delete", key, ifRevision: decodeExpected(fields[2]) }
        : { kind: "delete", key };
    }
    case EXPIRY:
      return decodeSetExpiry(fields);
    case RESOLVE_HOLD:
      return decodeResolveHold(fields);
    case RESOLVED_ADD:
      return Object.assign(decodeResolvedPeriod(fields.slice(8)), decodeExtendedAdd(fields));
    case EXTENDED_RESOLVE_HOLD:
      return decodeExtendedResolveHold(fields);
    case RESIZE_HOLD:
      return decodeResizeHold(fields);
    default:
      throw new MalformedBytes("an operation of an unknown kind");
  }
}

function decodeAdd(fields: readonly unknown[]): Draft<Add> {
  const min = isSet(fields[3]) ? wire.decodeInt64(fields[3]) : undefined;
  const max = isSet(fields[4]) ? wire.decodeInt64(fields[4]) : undefined;
  const once = isSet(fields[5]) ? wire.decodeString(fields[5]) : undefined;
  const add: Draft<Add> = { kind: "add", key: wire.decodeString(fields[1]), by: wire.decodeInt64(fields[2]) };
  if (min !== undefined) add.min = min;
  if (max !== undefined) add.max = max;
  if (once !== undefined) add.once = once;
  return add;
}

function decodeExtendedAdd(fields: readonly unknown[]): Add {
  const flags = wire.decodeCount(fields[7]);
  const add = decodeAdd(fields);
  if ((flags & SATURATES) !== 0) add.saturate = true;
  if ((flags & STRICT) !== 0) add.strict = true;
  checkSaturation(add);
  if (isSet(fields[8])) add.per = wire.decodeString(fields[8]);
  if (!isSet(fields[6])) {
    const isOther = add.per !== undefined || add.strict === true;
    if (!isOther || (flags & (RENEWS | HOLDS)) !== 0) throw new MalformedBytes("an add lacks its end");
    return add;
  }
  const expiry: Draft<NonNullable<Add["expiry"]>> = decodeExpiry(fields[6]);
  if ((flags & RENEWS) !== 0) expiry.renews = true;
  if ((flags & HOLDS) !== 0) expiry.holds = true;
  add.expiry = expiry;
  checkHold(add);
  return add;
}

function decodeResolvedPeriod(fields: readonly unknown[]): PeriodChoice {
  const choice = decodePeriodChoice(fields);
  if (choice.resolved === undefined) throw new MalformedBytes("an add lacks its resolved periods");
  return choice;
}

function decodeResolveHold([, key, id, confirms]: readonly unknown[]): Draft<ResolveHold> {
  if (typeof confirms !== "boolean") throw new MalformedBytes("a hold is kept or not");
  return { kind: "resolveHold", key: wire.decodeString(key), id: wire.decodeString(id), confirms };
}

function decodeExtendedResolveHold(fields: readonly unknown[]): ResolveHold {
  const change = Object.assign(decodeResolveHold(fields), decodePeriodChoice(fields.slice(5)));
  if (!isSet(fields[4])) return change;
  if (!change.confirms) throw new MalformedBytes("a release has no amount");
  change.by = wire.decodeInt64(fields[4]);
  return change;
}

function decodeResizeHold([, key, id, by, min, max, expiry, ...period]: readonly unknown[]): ResizeHold {
  const change: Draft<ResizeHold> = {
    kind: "resizeHold",
    key: wire.decodeString(key),
    id: wire.decodeString(id),
    by: wire.decodeInt64(by),
    ...decodePeriodChoice(period),
  };
  if (isSet(min)) change.min = wire.decodeInt64(min);
  if (isSet(max)) change.max = wire.decodeInt64(max);
  if (isSet(expiry)) change.expiry = decodeExpiry(expiry);
  return change;
}

function decodeSet(fields: readonly unknown[]): Draft<SetValue> {
  const set: Draft<SetValue> = {
    kind: "set",
    key: wire.decodeString(fields[1]),
    value: wire.decodeInt64(fields[2]),
  };
  if (isSet(fields[3])) set.ifRevision = decodeExpected(fields[3]);
  return set;
}

function decodeSetWithExpiry(fields: readonly unknown[]): SetValue {
  const expiry = wire.decodeOptional(fields[4], decodeExpiry);
  const keepsExpiry = fields[5] === true;
  if (expiry === undefined && !keepsExpiry) throw new MalformedBytes("a set that gives an end has one");
  const set = decodeSet(fields);
  if (expiry !== undefined) set.expiry = expiry;
  if (keepsExpiry) set.keepExpiry = true;
  return set;
}

function decodeSetExpiry(fields: readonly unknown[]): SetExpiry {
  const ifRevision = wire.decodeOptional(fields[3], decodeExpected);
  const ifExpiry = isSet(fields[4]) ? EXPIRY_CONDITIONS[wire.decodeCount(fields[4])] : undefined;
  const key = wire.decodeString(fields[1]);
  const change: Draft<SetExpiry> = {
    kind: "expire",
    key,
    expiry: wire.decodeOptional(fields[2], decodeExpiry),
  };
  if (ifRevision !== undefined) change.ifRevision = ifRevision;
  if (ifExpiry !== undefined) change.ifExpiry = ifExpiry;
  return change;
}

function encodeSessionToken(token: Extract<IdempotencyToken, { kind: "session" }>): Wire {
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

/** All changes of an operation in order, including the repeats in a batch. */
export function changesOf(operation: Operation): readonly Change[] {
  if (operation.kind === "openSession" || operation.kind === "read" || operation.kind === "setting")
    return [];
  if (operation.kind === "resetClock") return [];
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
