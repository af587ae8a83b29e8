/** Runs several operations in one command: `[11, [operation ...], [key, revision, key, revision, ...]?]`. */

import { SMALL_REFUSALS } from "../../../storage/counter-rows/small-value.ts";
import { badKey, keyBytes, valueBytesProblem } from "../../../storage/encoding/fields.ts";
import * as wire from "../../../storage/encoding/wire.ts";
import { MalformedBytes } from "../../../storage/encoding/wire.ts";
import { Decoder } from "../../../storage/transaction/decoder.ts";
import type { Definition } from "../../../storage/transaction/definition.ts";
import {
  firstProblem,
  NO_KEYS,
  sumBytes,
  tupleCodec,
  writeGroup,
} from "../../../storage/transaction/definition.ts";
import { currentRevision, HOLDS_PENDING, mismatch, unchanged } from "../../../storage/transaction/results.ts";
import {
  type CommandRefusal,
  type CounterTransaction,
  done,
  refused,
  type Transaction,
} from "../../../storage/transaction/transaction.ts";
import type { Outcome } from "../../../types.ts";
import { utf8Bytes } from "../../../validate.ts";
import { BATCH, type Batch } from "./batch.ts";
import { CHANGES, type Change, changeDefinition } from "./changes.ts";

/** Reads a counter between the other operations of a list: `[12, key]`. */
export interface Read {
  readonly kind: "read";
  readonly key: string;
}

const READ_TAG = 12;

const READ: Definition<Read, never, CounterTransaction> = {
  tags: [READ_TAG],
  bytes: keyBytes,
  textProblem: badKey,
  ...tupleCodec<Read>(
    ({ key }) => [READ_TAG, wire.wireString(key)],
    ([, key]) => ({ kind: "read", key: wire.decodeString(key) }),
  ),
  fingerprint: ({ key }) => ["look", key],
  ...NO_KEYS,
  keysRead: ({ key }) => [key],
  needs: ({ key }) => [{ permission: "read", start: key }],
  apply({ writeSet }, { key }) {
    const counter = writeSet.at(key);
    const { small } = counter;
    return done([small === undefined ? unchanged(counter) : { ...unchanged(counter), small }]);
  },
};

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

const TAG = 11;
export const LIST_MAX = 10_000;
/**
 * The maximum size of a `List` of operations, as {@link listBytes} counts it. A larger log entry would delay the
 * leader's heartbeats.
 */
export const LIST_BYTES_MAX = 700_000;
/** A list or a query that reads more small values is refused, because a short request would get a huge response. */
export const SMALL_READS_MAX = 1_000;
/** The overhead that {@link listBytes} counts for each operation, in addition to the bytes of its key. */
const OPERATION_BYTES = 16;

type Row<Kind> = Definition<Extract<ListedOperation, { readonly kind: Kind }>, Change, CounterTransaction>;

export const LISTED: { readonly [Kind in ListedOperation["kind"]]: Row<Kind> } = {
  ...CHANGES,
  batch: BATCH,
  read: READ,
};

export function listedDefinition<Kind extends ListedOperation["kind"]>(operation: {
  readonly kind: Kind;
}): Row<Kind> {
  return LISTED[operation.kind];
}

const decoder = new Decoder<ListedOperation>(LISTED);

export const LIST: Definition<List, Change> = {
  tags: [TAG],
  inner: decoder,
  version: ({ operations }) =>
    operations.reduce((most, one) => Math.max(most, listedDefinition(one).version?.(one) ?? 0), 0),
  bytes: ({ operations, watched = [] }) =>
    sumBytes(operations, (one) => listedDefinition(one).bytes(one)) + sumBytes(watched, keyBytes),
  sizeProblem({ operations, watched = [] }) {
    if (listLength(operations) > LIST_MAX) return `at most ${LIST_MAX} operations`;
    if (listBytes(operations) + sumBytes(watched, listedKeyBytes) > LIST_BYTES_MAX)
      return `at most ${LIST_BYTES_MAX / 1_000} KB of keys`;
    return (
      valueBytesProblem(listValueBytes(operations)) ??
      firstProblem(operations, (one) => listedDefinition(one).sizeProblem?.(one))
    );
  },
  textProblem: ({ operations, watched = [] }) =>
    firstProblem(operations, (one) => listedDefinition(one).textProblem(one)) ??
    firstProblem(watched, badKey),
  write(out, { operations, watched }) {
    const last = watched?.flatMap(({ key, revision }) => [wire.wireString(key), revision]);
    writeGroup(out, { tag: TAG, parts: operations, last }, (one) => listedDefinition(one).write(out, one));
  },
  decode: decodeList,
  check({ operations, watched = [] }) {
    for (const one of operations) listedDefinition(one).check(one);
    checkListSize(operations);
    for (const { revision } of watched) wire.decodeCount(revision);
  },
  fingerprint({ operations, watched = [] }) {
    const listed = operations.flatMap((one) => {
      const parts = listedDefinition(one).fingerprint(one);
      return [parts.length, ...parts];
    });
    return ["list", watched.length, ...watched.flatMap(({ key, revision }) => [key, revision]), ...listed];
  },
  changes: ({ operations }) => operations.flatMap((one) => listedDefinition(one).changes(one)),
  distinctChanges({ operations }) {
    // This runs for each decoded list, and `flatMap` is slower.
    const changes: Change[] = [];
    for (const one of operations) changes.push(...listedDefinition(one).distinctChanges(one));
    return changes;
  },
  keysRead: ({ operations, watched = [] }) => [
    ...operations.flatMap((one) => listedDefinition(one).keysRead(one)),
    ...watched.map(({ key }) => key),
  ],
  needs: ({ operations, watched = [] }) => [
    ...operations.flatMap((one) => listedDefinition(one).needs(one)),
    ...watched.map(({ key }) => ({ permission: "read", start: key }) as const),
  ],
  apply: applyList,
};

/**
 * The number of operations that count towards `LIST_MAX`. A batch with repeated changes counts as its total number of
 * changes. Any other batch counts as its number of adds, and at least 1. So the batch for one Redis command (`MSET`,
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
  return sumBytes(operations, (one) =>
    one.kind === "batch" ? sumBytes(one.changes, listedKeyBytes) : listedKeyBytes(one),
  );
}

export function listValueBytes(operations: readonly ListedOperation[]): number {
  return sumBytes(operations, valueBytes);
}

function valueBytes(operation: ListedOperation): number {
  if (operation.kind === "batch") return sumBytes(operation.changes, valueBytes);
  return operation.kind === "read" ? 0 : (changeDefinition(operation).valueBytes?.(operation) ?? 0);
}

/** Counts the reads of keys that hold a small value, or that the list may give one. */
function countSmallReads({ writeSet }: Transaction, operations: List["operations"]): number {
  const changes = operations.flatMap((one) => listedDefinition(one).distinctChanges(one));
  const written = new Set(changes.filter((change) => valueBytes(change) > 0).map(({ key }) => key));
  const isSmall = (key: string): boolean => written.has(key) || writeSet.at(key).small !== undefined;
  return operations.filter((one) => one.kind === "read" && isSmall(one.key)).length;
}

function listedKeyBytes({ key }: { readonly key: string }): number {
  return OPERATION_BYTES + utf8Bytes(key);
}

function checkListSize({ length }: List["operations"]): void {
  if (length > LIST_MAX) throw new MalformedBytes("a list that is too long");
}

function decodeList([, list, watched]: readonly unknown[]): List {
  const operations = wire.decodeArray(list).map((one) => decoder.decode(one));
  checkListSize(operations);
  const pairs = wire.decodeOptional(watched, wire.decodeArray);
  if (pairs === undefined) return { kind: "list", operations };
  const revisions: Watched[] = [];
  for (let at = 0; at < pairs.length; at += 2)
    revisions.push({ key: wire.decodeString(pairs[at]), revision: wire.decodeCount(pairs[at + 1]) });
  return { kind: "list", operations, watched: revisions };
}

function setsWatchedWithExpiredHolds({ writeSet }: Transaction, list: List): boolean {
  if (writeSet.keysWithExpiredHolds === undefined || list.watched === undefined) return false;
  const watched = new Set(list.watched.map(({ key }) => key));
  return LIST.distinctChanges(list).some(
    ({ kind, key }) => kind === "set" && watched.has(key) && writeSet.mayHaveExpiredHolds(writeSet.at(key)),
  );
}

/** A key can become a period without a new revision. A script's effects must then fail as a whole, so that it runs again. */
function refuseOverwrites(
  transaction: Transaction,
  operations: List["operations"],
): CommandRefusal | undefined {
  for (const one of operations) {
    if (one.kind !== "set" && one.kind !== "setSmall" && one.kind !== "delete") continue;
    const owned = transaction.refuseWrite({ key: one.key }, one.kind === "delete" ? "delete" : "set");
    if (owned !== undefined) return owned;
  }
  return undefined;
}

function applyList(transaction: Transaction, list: List): Outcome {
  const { operations, watched = [] } = list;
  for (const { key, revision } of watched) {
    const counter = transaction.writeSet.at(key);
    if (currentRevision(counter) !== revision) return refused(mismatch(counter, revision));
  }
  if (setsWatchedWithExpiredHolds(transaction, list)) return refused(HOLDS_PENDING);
  const owned = watched.length > 0 ? refuseOverwrites(transaction, operations) : undefined;
  if (owned !== undefined) return refused(owned);
  const isLong = operations.length > SMALL_READS_MAX && operations.some(({ kind }) => kind === "read");
  if (
    isLong &&
    transaction.behavior.limitsSmallReads &&
    countSmallReads(transaction, operations) > SMALL_READS_MAX
  )
    return refused(SMALL_REFUSALS.tooManyReads);
  const parts = operations.map((one) => listedDefinition(one).apply(transaction, one));
  return { kind: "done", results: [], parts, time: transaction.totals.time, replayed: false };
}
