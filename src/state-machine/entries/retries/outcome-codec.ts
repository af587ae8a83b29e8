/**
 * Encodes the outcomes that are remembered for retries, as MessagePack arrays.
 *
 *     outcome   [format, 0, [value, revision, changed, value, ...], session?, [applied, ...]?, [expiry, ...]?, [key, ...]?, [hold, ...]?,
 *                [extra ...]?]
 *               [format, 1, code, detail, position, value?, expiry?, validity?]   refused
 *               [format, 2, [outcome ...], time]                       list
 *               [format, 3, [verdict ...], [[key, value, revision, expiry?] ...], time]   limit check
 *               [format, 4, operation kind, bytes]                     a result that its operation has encoded
 *               [format, 5, fingerprint input, outcome]                an outcome with its exact request
 *     hold      the index of a result, the held amount, and the hold's expiry
 *     extra     [index, held?, applied?, event?, small?]               no `applied` for a saturating add, no `small` for a read
 *
 * There is one `applied` per saturating add, and one `expiry` per result (null for none). Only the keys of periods are stored: an
 * outcome is only returned for the operation that produced it, which has the other keys. The digest covers these bytes, so equal
 * outcomes must have equal bytes on every node, and any change to them changes the format of the replicated state.
 */

import { defined } from "../../../base/index.ts";
import type { Change } from "../../features/counters/operations/changes.ts";
import type { Read } from "../../features/counters/operations/list.ts";
import { hasPer } from "../../features/counters/period-choice.ts";
import { decodeEventResult, encodeEventResult } from "../../features/events/event-result.ts";
import { decodeVerdict, writeVerdict } from "../../features/limiter/verdict-codec.ts";
import { encodeAmount } from "../../storage/encoding/fields.ts";
import * as wire from "../../storage/encoding/wire.ts";
import { MalformedBytes } from "../../storage/encoding/wire.ts";
import { WireWriter } from "../../storage/encoding/wire-writer.ts";
import type { Changed, Outcome, RefusalCode, SmallValue } from "../../types.ts";
import { changesOf, fingerprintInput, type Operation } from "../operations/all.ts";

const OUTCOME_FORMAT = 1;

const DONE = 0;
const REFUSED = 1;
const DONE_LIST = 2;
const DONE_LIMITS = 3;
const DONE_ENCODED = 4;
const WITH_REQUEST = 5;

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
  HOLD_TOO_SMALL: 11,
  EXPIRY_PASSED: 12,
  EVENT_TOO_LATE: 13,
  CLOCK_SKEW: 14,
  POLICY_NOT_FOUND: 15,
  POLICY_CONFLICT: 16,
  POLICY_CHANGED: 17,
  EVENT_CONFLICT: 18,
  WRONG_TYPE: 19,
  PLAN_NOT_FOUND: 20,
  PLAN_CONFLICT: 21,
  GRANT_NOT_FOUND: 22,
  GRANT_CONFLICT: 23,
  COUNTER_HAS_HOLDS: 24,
};

const CODES: ReadonlyMap<unknown, RefusalCode> = new Map(
  Object.entries(CODE_NUMBERS).map(([code, number]) => [number, code as RefusalCode]),
);

/**
 * How long a refusal with an expiry is replayed. A "final" refusal outlasts its expiry. Any other refusal has the
 * `clockResets` of the totals, and ends with its expiry or with the next clock reset.
 */
type Validity = "final" | number;

/** V8 allocates a buffer of more than 64 bytes outside its heap. An idle session keeps a whole slab alive. */
const SLAB_BYTES = 1_536;

const scratch = new WireWriter();

/**
 * Encodes an outcome so that it can be remembered for retries.
 * @param operation - the operation that produced the outcome.
 */
export function encodeOutcome(outcome: Outcome, operation: Operation, validity?: Validity): Uint8Array {
  scratch.clear();
  writeOutcome(scratch, outcome, operation, validity);
  return operation.kind === "limit" ? scratch.takeShared(SLAB_BYTES) : scratch.take();
}

/** Like {@link encodeOutcome}, but no other operation can decode the result, even one with the same fingerprint. */
export function encodeWithRequest(outcome: Outcome, operation: Operation): Uint8Array {
  scratch.clear();
  writeHead(scratch, WITH_REQUEST, 4);
  scratch.string(fingerprintInput(operation));
  writeOutcome(scratch, outcome, operation);
  return scratch.takeShared(SLAB_BYTES);
}

export function isFinal(refusal: Uint8Array): boolean {
  return wire.unpackArray(refusal)[7] === "final";
}

/** Whether an encoded refusal with an expiry was remembered before the latest clock reset. */
export function isBeforeReset(refusal: Uint8Array, clockResets: number | undefined): boolean {
  return clockResets !== undefined && wire.unpackArray(refusal)[7] !== clockResets;
}

function writeOutcome(out: WireWriter, outcome: Outcome, operation: Operation, validity?: Validity): void {
  if (outcome.kind === "refused") {
    const { code, detail, position, limit } = outcome;
    const length = limit === undefined ? 5 : limit.expiry === undefined ? 6 : validity === undefined ? 7 : 8;
    writeHead(out, REFUSED, length);
    out.number(CODE_NUMBERS[code]);
    out.value(detail);
    out.number(position);
    if (limit !== undefined) out.int64(limit.value);
    if (limit?.expiry !== undefined) out.number(limit.expiry.at);
    if (length > 7) out.value(validity);
  } else if (operation.kind === "list") {
    writeHead(out, DONE_LIST, 4);
    out.array(operation.operations.length);
    for (const [at, one] of operation.operations.entries())
      writeOutcome(out, defined(outcome.parts?.[at], "list: each operation has an outcome"), one);
    out.number(outcome.time ?? 0);
  } else if (outcome.verdicts !== undefined) {
    writeHead(out, DONE_LIMITS, 5);
    out.array(outcome.verdicts.length);
    for (const verdict of outcome.verdicts) writeVerdict(out, verdict);
    out.array(outcome.results.length);
    for (const result of outcome.results) writeCounted(out, result);
    out.number(outcome.time ?? 0);
  } else if (outcome.encoded !== undefined)
    out.value([OUTCOME_FORMAT, DONE_ENCODED, operation.kind, outcome.encoded]);
  else writeDone(out, outcome.results, outcome.session, changesOf(operation));
}

/** Writes a counter that a limit check has changed. */
function writeCounted(out: WireWriter, { key, value, revision, expiresAt }: Changed): void {
  out.tuple([wire.wireString(key), wire.wireInt64(value), revision, expiresAt]);
}

function decodeCounted(fields: unknown): Changed {
  const [key, value, revision, expiry] = wire.decodeArray(fields);
  const row = {
    key: wire.decodeString(key),
    value: wire.decodeInt64(value),
    revision: wire.decodeCount(revision),
  };
  return { ...row, changed: true, ...(wire.isSet(expiry) && { expiresAt: wire.decodeCount(expiry) }) };
}

function writeHead(out: WireWriter, kind: number, length: number): void {
  out.array(length);
  out.number(OUTCOME_FORMAT);
  out.number(kind);
}

function writeDone(
  out: WireWriter,
  results: readonly Changed[],
  session: number | undefined,
  changes: readonly Change[],
): void {
  let amounts = 0;
  let keys = 0;
  let holds = 0;
  let hasExpiries = false;
  const extras: wire.Wire[] = [];
  const isAmount = (at: number): boolean => changes[at] === undefined || isSaturating(changes[at]);
  for (let at = 0; at < results.length; at++) {
    const { applied, expiresAt, hold, held, event } = results[at] as Changed;
    const counted = applied === undefined || isAmount(at) ? undefined : applied;
    const small = changes[at] && results[at]?.small;
    if (hold !== undefined) holds++;
    if (applied !== counted) amounts++;
    if (expiresAt !== undefined) hasExpiries = true;
    if ((held ?? counted ?? event ?? small) !== undefined)
      extras.push(
        wire.wireTuple([
          at,
          encodeAmount(held),
          encodeAmount(counted),
          event && encodeEventResult(event),
          small,
        ]),
      );
  }
  for (const change of changes) if (hasPer(change)) keys++;
  // Absent fields at the end are left out.
  const basicLength = keys > 0 ? 7 : hasExpiries ? 6 : amounts > 0 ? 5 : session !== undefined ? 4 : 3;
  const length = extras.length > 0 ? 9 : holds > 0 ? 8 : basicLength;
  writeHead(out, DONE, length);
  out.array(3 * results.length);
  for (const { value, revision, changed } of results) {
    out.int64(value);
    out.number(revision);
    out.boolean(changed);
  }
  if (length > 3) out.value(session);
  if (length > 4) startOptionalArray(out, amounts);
  if (amounts > 0)
    for (const [at, { applied }] of results.entries())
      if (applied !== undefined && isAmount(at)) out.int64(applied);
  if (length > 5) startOptionalArray(out, hasExpiries ? results.length : 0);
  if (hasExpiries) for (const { expiresAt } of results) out.value(expiresAt);
  if (length > 6) startOptionalArray(out, keys);
  if (keys > 0)
    for (const [at, change] of changes.entries())
      if (hasPer(change)) out.string(defined(results[at], "outcome: each change has a result").key);
  if (length > 7) writeHolds(out, results, holds);
  if (length > 8) out.value(extras);
}

function writeHolds(out: WireWriter, results: readonly Changed[], count: number): void {
  out.array(3 * count);
  for (const [at, { hold }] of results.entries()) {
    if (hold === undefined) continue;
    out.number(at);
    out.int64(hold.by);
    out.number(hold.expiresAt);
  }
}

/** Starts an array, or writes null in place of an empty array. */
function startOptionalArray(out: WireWriter, length: number): void {
  if (length === 0) out.nil();
  else out.array(length);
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
  const [format, kind, first, second, third, fourth, fifth, sixth, seventh] = fields;
  if (format !== OUTCOME_FORMAT)
    throw new MalformedBytes("a remembered outcome has a format that is not known");
  if (kind === WITH_REQUEST) {
    if (wire.decodeString(first) !== fingerprintInput(operation)) throw new OutcomeMismatch();
    return decodeOutcomeFields(wire.decodeArray(second), operation, time);
  }
  if (kind === DONE_LIST && operation.kind === "list") {
    const written = wire.decodeArray(first);
    if (written.length !== operation.operations.length) throw new OutcomeMismatch();
    const parts = operation.operations.map((one, at) =>
      decodeOutcomeFields(wire.decodeArray(written[at]), one, time),
    );
    return { kind: "done", results: [], parts, time: wire.decodeCount(second), replayed: true };
  }
  if (kind === DONE_LIMITS && operation.kind === "limit") {
    const verdicts = wire.decodeArray(first).map(decodeVerdict);
    if (verdicts.length !== operation.limits.length) throw new OutcomeMismatch();
    const results = wire.decodeArray(second).map(decodeCounted);
    return { kind: "done", results, verdicts, time: wire.decodeCount(third), replayed: true };
  }
  if (kind === DONE_ENCODED) {
    if (first !== operation.kind) throw new OutcomeMismatch();
    return { kind: "done", results: [], encoded: new Uint8Array(wire.decodeBytes(second)), replayed: true };
  }
  const hasOwnKind = operation.kind === "list" || operation.kind === "limit";
  if (kind === DONE_LIST || kind === DONE_LIMITS || (kind === DONE && hasOwnKind))
    throw new OutcomeMismatch();
  if (kind === DONE) {
    const amounts = wire.decodeOptional(third, wire.decodeArray) ?? [];
    const expiries = wire.decodeOptional(fourth, wire.decodeArray) ?? [];
    const keys = wire.decodeOptional(fifth, wire.decodeArray) ?? [];
    const holds = wire.decodeOptional(sixth, wire.decodeArray) ?? [];
    const extras = wire.decodeOptional(seventh, wire.decodeArray) ?? [];
    return decodeDone(wire.decodeArray(first), second, { operation, amounts, expiries, keys, holds, extras });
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

interface Extras {
  readonly operation: Operation;
  /** How much each saturating add added. */
  readonly amounts: readonly unknown[];
  /** The expiry of each result's counter; empty if no counter has one. */
  readonly expiries: readonly unknown[];
  /** The full key, such as "visits:2026-12-24", of each change with the `per` option. */
  readonly keys: readonly unknown[];
  readonly holds: readonly unknown[];
  readonly extras: readonly unknown[];
}

function decodeDone(
  fields: readonly unknown[],
  session: unknown,
  { operation, amounts, expiries, keys, holds, extras }: Extras,
): Outcome {
  const changes: readonly (Change | Read)[] = operation.kind === "read" ? [operation] : changesOf(operation);
  const saturating = changes.filter(isSaturating);
  const fits = amounts.length === saturating.length && keys.length === changes.filter(hasPer).length;
  const opened = wire.decodeOptional(session, wire.decodeCount);
  const lacksSession = operation.kind === "openSession" && opened === undefined;
  if (fields.length !== changes.length * 3 || !fits || lacksSession) throw new OutcomeMismatch();
  const left = amounts.values();
  const named = keys.values();
  const results = changes.map((change, at): Changed => {
    const changed = fields[at * 3 + 2];
    if (typeof changed !== "boolean") throw new MalformedBytes("a boolean was expected");
    const value = wire.decodeInt64(fields[at * 3]);
    const revision = wire.decodeCount(fields[at * 3 + 1]);
    const expiry = wire.decodeOptional(expiries[at], wire.decodeCount);
    const key = hasPer(change) ? wire.decodeString(named.next().value) : change.key;
    const result = { key, value, revision, changed, ...(expiry === undefined ? {} : { expiresAt: expiry }) };
    return isSaturating(change) ? { ...result, applied: wire.decodeInt64(left.next().value) } : result;
  });
  for (let at = 0; at < holds.length; at += 3) {
    const index = wire.decodeCount(holds[at]);
    const result = results[index];
    if (result === undefined) throw new OutcomeMismatch();
    const hold = { by: wire.decodeInt64(holds[at + 1]), expiresAt: wire.decodeCount(holds[at + 2]) };
    results[index] = { ...result, hold };
  }
  for (const [position, held, applied, event, small] of extras.map(wire.decodeArray)) {
    const index = wire.decodeCount(position);
    const result = results[index];
    if (result === undefined) throw new OutcomeMismatch();
    results[index] = {
      ...result,
      ...(wire.isSet(held) && { held: wire.decodeInt64(held) }),
      ...(wire.isSet(applied) && { applied: wire.decodeInt64(applied) }),
      ...(wire.isSet(event) && { event: decodeEventResult(event) }),
      ...(wire.isSet(small) && { small: wire.decodeString(small) as SmallValue }),
    };
  }
  if (opened === undefined) return { kind: "done", results, replayed: true };
  return { kind: "done", results, session: opened, replayed: true };
}

function isSaturating(change: Change | Read): boolean {
  return change.kind === "add" && change.saturate === true;
}
