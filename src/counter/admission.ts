/**
 * Decides which commands may enter the log. These checks run before a command is proposed and never when it is applied, so they
 * can change without a new cluster version.
 */

import {
  assertNever,
  CLOCK_RESET_VERSION,
  FIRST_VERSION,
  METERING_VERSION,
  TENANTS_VERSION,
  TIMED_VERSION,
} from "../base/index.ts";
import { addVersion } from "./add.ts";
import { distinctChanges, encodingProblem, LIST_MAX } from "./codec.ts";
import { isolationProblem } from "./tenants.ts";
import type { Batch, Command, List, ListedOperation, Operation } from "./types.ts";
import { BATCH_MAX, hasLoneSurrogate, idProblem, keyProblem, utf8Bytes } from "./validate.ts";

/**
 * The maximum size of a `List` of operations, as {@link listBytes} counts it. A larger log entry would delay the
 * leader's heartbeats.
 */
export const LIST_BYTES_MAX = 700_000;
/** The overhead that {@link listBytes} counts for each operation, in addition to the bytes of its key. */
const OPERATION_BYTES = 16;

/** Thrown for a command that must not enter the log. The message is fit for clients. */
export class InvalidCommand extends Error {
  override readonly name: string = "InvalidCommand";
}

/** Why the command must not enter the log; undefined if every node can decode and apply it. */
export function commandProblem(command: Command): string | undefined {
  const { operation } = command;
  const excess = sizeProblem(operation);
  if (excess !== undefined) return `too much for one step: ${excess}`;
  const leak = isolationProblem(command);
  if (leak !== undefined) return leak;
  return textProblem(operation) ?? encodingProblem(command);
}

function sizeProblem(operation: Operation): string | undefined {
  if (operation.kind === "batch" && (operation.order ?? operation.changes).length > BATCH_MAX)
    return `at most ${BATCH_MAX} counters, all or none`;
  if (operation.kind !== "list") return undefined;
  const { operations, watched = [] } = operation;
  if (listLength(operations) > LIST_MAX) return `at most ${LIST_MAX} operations`;
  if (listBytes(operations) + keyBytes(watched) > LIST_BYTES_MAX)
    return `at most ${LIST_BYTES_MAX / 1_000} KB of keys`;
  return firstProblem(operations, sizeProblem);
}

/**
 * The number of operations that count towards `LIST_MAX`. A batch with repeated changes counts as its total number of
 * changes. Any other batch counts as its number of adds, and at least 1. So the batch for one Redis command (`MSETNX`,
 * `INCREX … PERSIST`) counts as 1, which followers on the previous release expect.
 */
export function listLength(operations: List["operations"]): number {
  let length = 0;
  for (const operation of operations) length += operation.kind === "batch" ? batchWeight(operation) : 1;
  return length;
}

function batchWeight({ changes, order }: Batch): number {
  return order?.length ?? Math.max(1, changes.filter(({ kind }) => kind === "add").length);
}

/** The approximate number of bytes that the operations take in a list. */
export function listBytes(operations: readonly ListedOperation[]): number {
  let bytes = 0;
  for (const operation of operations)
    bytes += keyBytes(operation.kind === "batch" ? operation.changes : [operation]);
  return bytes;
}

function keyBytes(holders: readonly { readonly key: string }[]): number {
  let bytes = 0;
  for (const { key } of holders) bytes += OPERATION_BYTES + utf8Bytes(key);
  return bytes;
}

/**
 * Checks the keys, IDs and setting texts of an operation. Keys and IDs must not contain control characters, because the
 * store uses those as separators.
 */
function textProblem(operation: Operation): string | undefined {
  switch (operation.kind) {
    case "openSession":
    case "resetClock":
      return undefined;
    case "setting":
      return hasLoneSurrogate(operation.name) || hasLoneSurrogate(operation.value ?? "")
        ? "a setting must be valid Unicode"
        : undefined;
    case "batch":
      return firstProblem(operation.changes, textProblem);
    case "list":
      return firstProblem(operation.operations, textProblem) ?? firstProblem(operation.watched ?? [], badKey);
    case "add":
      return badKey(operation) ?? badId(operation.once);
    case "resolveHold":
    case "resizeHold":
      return badKey(operation) ?? badId(operation.id);
    case "set":
    case "delete":
    case "expire":
    case "read":
      return badKey(operation);
    default:
      return assertNever(operation);
  }
}

function badKey({ key }: { readonly key: string }): string | undefined {
  const problem = keyProblem(key);
  return problem === undefined ? undefined : `the key ${problem}`;
}

function badId(id: string | undefined): string | undefined {
  const problem = id === undefined ? undefined : idProblem(id);
  return problem === undefined ? undefined : `the once ID ${problem}`;
}

function firstProblem<T>(parts: readonly T[], check: (part: T) => string | undefined): string | undefined {
  for (const part of parts) {
    const problem = check(part);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/**
 * Whether an operation may create a counter or an ID, and is therefore refused while disk space is low. An increment of
 * an existing counter counts too, because only the state machine knows which counters exist. Settings and sessions are
 * limited in number, and a client may need them in order to delete counters.
 */
export function addsData(operation: Operation): boolean {
  return distinctChanges(operation).some(({ kind }) => kind === "add" || kind === "set");
}

/** The oldest cluster version whose nodes all understand the command. */
export function commandVersion({ operation, tenant }: Command): number {
  const version = requiredVersion(operation);
  return tenant === undefined ? version : Math.max(version, TENANTS_VERSION);
}

/**
 * The oldest cluster version whose nodes all understand the operation. The switch has no fallback, so a new kind of
 * operation does not compile until it has a version.
 */
export function requiredVersion(operation: Operation): number {
  switch (operation.kind) {
    case "add":
      return addVersion(operation);
    case "set":
      return operation.expiry === undefined && operation.keepExpiry === undefined
        ? FIRST_VERSION
        : TIMED_VERSION;
    case "delete":
    case "openSession":
      return FIRST_VERSION;
    case "expire":
    case "read":
    case "setting":
      return TIMED_VERSION;
    case "resolveHold":
      return (operation.by ?? operation.per) === undefined ? TIMED_VERSION : METERING_VERSION;
    case "resizeHold":
      return METERING_VERSION;
    case "resetClock":
      return CLOCK_RESET_VERSION;
    case "batch":
      return newestRequired(operation.changes, FIRST_VERSION);
    case "list":
      return newestRequired(operation.operations, TIMED_VERSION);
    default:
      return assertNever(operation);
  }
}

function newestRequired(parts: readonly Operation[], least: number): number {
  let version = least;
  for (const part of parts) version = Math.max(version, requiredVersion(part));
  return version;
}
