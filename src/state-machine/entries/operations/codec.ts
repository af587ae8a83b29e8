/**
 * Encodes and decodes the payloads of log entries, as MessagePack arrays.
 *
 *     payload   [format, elapsed, [item ...], time?, periods?]        format 1 to 9: see `PayloadHead`
 *               [format, elapsed, [item ...], time, periods?, tags, size]   with forwarded bundles: see bundle-tags.ts
 *     elapsed   ms, or [ms, resetTo] in an entry that resets the clock
 *     time      ms since 1970, or [ms, workLimit] from format 7 on
 *     periods   [per, name, until, per, name, until, ...]
 *     item      [0, key, by, count]                                   run
 *               [1, operation, token?]                                command
 *               [2, operation, token?, tenant]                        command of a tenant
 *               [3, operation, token, tenant?]                        command whose token has `isRetry`
 *               [1 to 3, operation, token?, tenant?, [by?, reason?]]  command with an author; `mayContainSetting` allows no sixth field
 *     operation [tag, field ...]                                      see its file in operations/
 *     token     an idempotency key, or [session, seq, firstUnanswered]
 *
 * Later versions may append fields to any array except the lists. Older versions ignore these fields, so the fields must
 * not affect the state. Any other change needs a new format or a new kind of operation. An older node stops if it meets either.
 *
 * A known operation with an invalid field does not stop a node: it decodes as an `InvalidItem`, which every node refuses.
 * The ranges that the decoder accepts are therefore replicated state. Never widen or narrow them within a format.
 */

import { isKnownFormat, NEWEST_FORMATS, versionFormats } from "../../../base/index.ts";
import { findBehavior } from "../../behavior.ts";
import { periodsNeeded } from "../../features/counters/operations/changes.ts";
import { hasPer } from "../../features/counters/period-choice.ts";
import * as wire from "../../storage/encoding/wire.ts";
import { type Draft, isSet, MalformedBytes, type Wire } from "../../storage/encoding/wire.ts";
import { WireWriter } from "../../storage/encoding/wire-writer.ts";
import type { PayloadHead, Period } from "../../types.ts";
import { definitionOf, distinctChanges, OPERATION_DECODER, type Operation } from "./all.ts";
import { type BundleTag, TAGGED_FIELDS, writeTags } from "./bundle-tags.ts";
import type { Command, DecodedPayload, IdempotencyToken, InvalidItem, Item, Payload } from "./commands.ts";

/** The payload format without a time. The later formats share one encoding, and differ in the rules for applying commands. */
const FORMAT = 1;

const RUN = 0;
const COMMAND = 1;
/** A separate kind of item, because an older decoder would ignore a tenant that is appended to a COMMAND. */
const TENANT_COMMAND = 2;
const RETRY = 3;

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
  { format, elapsed, time, workLimit, periods, resetTo }: PayloadHead,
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
  if (fields > 3) scratch.value(workLimit === undefined ? time : [time, workLimit]);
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
  const { mayResetClock, mayHaveWorkLimit } = findBehavior(format);
  const reset = mayResetClock && Array.isArray(elapsed) ? elapsed : undefined;
  const payload: Draft<DecodedPayload> = {
    elapsed: wire.decodeCount(reset === undefined ? elapsed : reset[0]),
    items: wire.decodeArray(items).map((item) => decodeLoggedItem(item, periods)),
  };
  if (format === FORMAT) return payload;
  payload.format = format;
  if (mayHaveWorkLimit && Array.isArray(at)) {
    payload.time = wire.decodeCount(at[0]);
    payload.workLimit = wire.decodeCount(at[1]);
  } else if (isSet(at)) payload.time = wire.decodeCount(at);
  if (periods !== undefined) payload.periods = periods;
  if (reset !== undefined) payload.resetTo = wire.decodeCount(reset[1]);
  return payload;
}

function decodeLoggedItem(value: unknown, periods: Payload["periods"]): Item | InvalidItem {
  try {
    const item = withAuthor(decodeItem(value), wire.decodeArray(value)[4]);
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

/** Never throws. Nodes of cluster version 11 ignore the field, so it must not make an item invalid. */
function withAuthor(item: Item, author: unknown): Item {
  if (item.kind === "run" || !Array.isArray(author)) return item;
  const [by, reason] = author.slice(0, 2).map((text) => (typeof text === "string" ? text : undefined));
  return { kind: "command", command: { ...item.command, author: { by, reason } } };
}

function assertKnownItem(value: unknown): void {
  const [tag, operation] = wire.decodeArray(value);
  if (tag === COMMAND || tag === TENANT_COMMAND || tag === RETRY) OPERATION_DECODER.assertKnown(operation);
  else if (tag !== RUN) throw new MalformedBytes("an item is neither a run nor a command");
}

/** Why the decoder would reject this command, or undefined. */
export function encodingProblem({ operation, idempotency }: Command): string | undefined {
  try {
    definitionOf(operation).check(operation);
    if (idempotency?.kind === "session") decodeIdempotency(encodeSessionToken(idempotency));
    return undefined;
  } catch (error) {
    if (error instanceof MalformedBytes) return error.message;
    throw error;
  }
}

function hasPeriods(operation: Operation, periods: Payload["periods"]): boolean {
  for (const change of distinctChanges(operation))
    if (hasPer(change) && !periodsNeeded(change).every((name) => periods?.has(name))) return false;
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

function writeCommand(out: WireWriter, { operation, idempotency, tenant, author }: Command): void {
  out.array(author !== undefined ? 5 : tenant !== undefined ? 4 : idempotency !== undefined ? 3 : 2);
  out.number(idempotency?.isRetry ? RETRY : tenant === undefined ? COMMAND : TENANT_COMMAND);
  definitionOf(operation).write(out, operation);
  if (idempotency?.kind === "key") out.string(idempotency.key);
  else if (idempotency !== undefined) out.value(encodeSessionToken(idempotency));
  else if ((tenant ?? author) !== undefined) out.value(null);
  if (tenant !== undefined) out.string(tenant);
  else if (author !== undefined) out.value(null);
  if (author !== undefined) out.tuple([author.by, author.reason]);
}

function decodeItem(value: unknown): Item {
  const fields = wire.decodeArray(value);
  if (fields[0] === COMMAND) return { kind: "command", command: decodeCommand(fields[1], fields[2]) };
  if (fields[0] === TENANT_COMMAND) {
    const command: Draft<Command> = decodeCommand(fields[1], fields[2]);
    command.tenant = wire.decodeString(fields[3]);
    return { kind: "command", command };
  }
  if (fields[0] === RETRY) return { kind: "command", command: decodeRetry(fields) };
  if (fields[0] !== RUN) throw new MalformedBytes("an item is neither a run nor a command");
  const by = wire.decodeInt64(fields[2]);
  const count = wire.decodeCount(fields[3]);
  if (by === 0n || count === 0) throw new MalformedBytes("a run adds something at least once");
  return { kind: "run", key: wire.decodeString(fields[1]), by, count };
}

function decodeCommand(operation: unknown, idempotency: unknown): Command {
  const decoded = OPERATION_DECODER.decode(operation);
  if (!isSet(idempotency)) return { operation: decoded };
  return { operation: decoded, idempotency: decodeIdempotency(idempotency) };
}

function decodeRetry([, operation, token, tenant]: readonly unknown[]): Command {
  return {
    operation: OPERATION_DECODER.decode(operation),
    idempotency: { ...decodeIdempotency(token), isRetry: true },
    ...(isSet(tenant) && { tenant: wire.decodeString(tenant) }),
  };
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
