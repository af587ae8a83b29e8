/**
 * Applies changes atomically.
 *
 *     [3, [change ...]]
 *     [6, [change ...], order]   `order` has one byte for each index, or two (little-endian) for over 256 changes
 */

import { assert, BATCH_MAX, defined } from "../../../../base/index.ts";
import { ITEM_BYTES, valueBytesProblem } from "../../../storage/encoding/fields.ts";
import * as wire from "../../../storage/encoding/wire.ts";
import { MalformedBytes } from "../../../storage/encoding/wire.ts";
import { Decoder } from "../../../storage/transaction/decoder.ts";
import type { Definition } from "../../../storage/transaction/definition.ts";
import { firstProblem, sumBytes, writeGroup } from "../../../storage/transaction/definition.ts";
import { NEVER } from "../../../storage/transaction/expiry.ts";
import {
  type CommandRefusal,
  type CounterTransaction,
  done,
  refused,
} from "../../../storage/transaction/transaction.ts";
import type { Changed, Outcome } from "../../../types.ts";
import { candidateKeys } from "../period-choice.ts";
import { isPlain } from "./add-options.ts";
import { BatchIds } from "./batch-ids.ts";
import { CHANGES, type Change, changeDefinition } from "./changes.ts";

/** Changes that are applied in order, all or none: 1 to `BATCH_CHANGES_MAX`, or up to 1,000 with `order`. */
export interface Batch {
  readonly kind: "batch";
  /** The changes in order. If `order` is set, only the distinct changes, in the order of their first use. */
  readonly changes: readonly Change[];
  /** Set only if a change repeats: the sequence of the batch, as indexes into `changes`. */
  readonly order?: Uint16Array<ArrayBuffer>;
}

/** Fits the longest `MSET`. An HTTP request has at most `BATCH_MAX` changes. */
const BATCH_CHANGES_MAX = 10_000;

const BASIC_TAG = 3;
const REPEATING_TAG = 6;
const BYTE_VALUES = 256;

const decoder = new Decoder<Change>(CHANGES);

export const BATCH: Definition<Batch, Change, CounterTransaction> = {
  tags: [BASIC_TAG, REPEATING_TAG],
  inner: decoder,
  version: ({ changes }) =>
    changes.reduce((most, one) => Math.max(most, changeDefinition(one).version?.(one) ?? 0), 0),
  // A repeated change is encoded in a byte or two, but takes as long to apply as any other change. Counting it at full
  // size means that a limit on bytes also limits the work.
  bytes: ({ changes, order }) =>
    sumBytes(changes, (change) => changeDefinition(change).bytes(change)) + ITEM_BYTES * (order?.length ?? 0),
  sizeProblem({ changes, order }) {
    const max = order === undefined ? BATCH_CHANGES_MAX : BATCH_MAX;
    if ((order ?? changes).length > max) return `at most ${max} counters, all or none`;
    return valueBytesProblem(
      sumBytes(changes, (change) => changeDefinition(change).valueBytes?.(change) ?? 0),
    );
  },
  textProblem: ({ changes }) =>
    firstProblem(changes, (change) => changeDefinition(change).textProblem(change)),
  write(out, { changes, order }) {
    const tag = order === undefined ? BASIC_TAG : REPEATING_TAG;
    const last = order && encodeOrder(order, changes.length);
    writeGroup(out, { tag, parts: changes, last }, (change) => changeDefinition(change).write(out, change));
  },
  decode([tag, list, order]) {
    const changes = wire.decodeArray(list).map((change) => decoder.decode(change));
    checkBatchSize(changes);
    if (tag === BASIC_TAG) return { kind: "batch", changes };
    return { kind: "batch", changes, order: decodeOrder(wire.decodeBytes(order), changes.length) };
  },
  check({ changes, order }) {
    for (const change of changes) changeDefinition(change).check(change);
    checkBatchSize(changes);
    if (order !== undefined) decodeOrder(encodeOrder(order, changes.length), changes.length);
  },
  fingerprint: (batch) => [
    "batch",
    ...expand(batch).flatMap((change) => changeDefinition(change).fingerprint(change)),
  ],
  changes: expand,
  distinctChanges: ({ changes }) => changes,
  keysRead: () => [],
  needs: (batch) =>
    expand(batch).map((change) => ({
      permission: changeDefinition(change).permission,
      start: change.key,
      change,
    })),
  apply: (transaction, batch) => applyBatch(transaction, expand(batch)),
};

function expand({ changes, order }: Batch): readonly Change[] {
  if (order === undefined) return changes;
  const expanded: Change[] = [];
  for (const index of order)
    expanded.push(defined(changes[index], "batch: each index in the order names a change"));
  return expanded;
}

function checkBatchSize({ length }: readonly Change[]): void {
  if (length === 0 || length > BATCH_CHANGES_MAX) throw new MalformedBytes("a batch of a wrong size");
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

function decodeOrder(bytes: Uint8Array, changes: number): Uint16Array<ArrayBuffer> {
  const width = changes <= BYTE_VALUES ? 1 : 2;
  const size = bytes.length / width;
  if (!Number.isInteger(size) || size > BATCH_MAX) throw new MalformedBytes("a batch of a wrong size");
  const order = new Uint16Array(size);
  for (let at = 0; at < size; at++) {
    const low = bytes[at * width] ?? 0;
    order[at] = width === 1 ? low : low + BYTE_VALUES * (bytes[at * width + 1] ?? 0);
  }
  if (!isCanonicalOrder(order, changes))
    throw new MalformedBytes("the order of a batch does not fit its changes");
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

/**
 * Runs before a batch without an idempotency token. If all its changes are plain adds, an expired counter is removed
 * before the batch begins, and so gets one revision for the removal and another for the add. In any other batch the two
 * share a revision. Released logs replay to the same state only with this difference.
 */
export function loadPlainBatch({ totals, writeSet }: CounterTransaction, { changes }: Batch): void {
  if (totals.ends === 0 || !changes.every((change) => change.kind === "add" && isPlain(change))) return;
  for (const { key } of changes) writeSet.at(key);
}

function tryChange(transaction: CounterTransaction, change: Change, base: number): Changed | CommandRefusal {
  return changeDefinition(change).effect(transaction, change, base);
}

/** Applies all changes in order. If a change is refused, the changes before it are undone. */
function applyBatch(transaction: CounterTransaction, changes: readonly Change[]): Outcome {
  const base = transaction.totals.revision;
  const results: Changed[] = [];
  let refusal: BatchRefusal | undefined;
  let ids: BatchIds | undefined;
  // Loading an expired counter removes it. Load all counters before the batch begins, so that undoing a refused batch
  // does not undo these removals.
  if (transaction.totals.ends > 0)
    for (const change of changes)
      for (const key of candidateKeys(transaction, change, changeDefinition(change)))
        transaction.writeSet.at(key);
  const { revision, holdsEnded } = transaction.totals;
  const isDone = transaction.writeSet.atomically(() => {
    for (const change of changes) {
      if (change.kind === "add" && change.once !== undefined) ids ??= new BatchIds(transaction);
      const result =
        ids?.guard(change, () => tryChange(transaction, change, base)) ??
        tryChange(transaction, change, base);
      if ("code" in result) {
        refusal = longestWait(transaction, changes, { reason: result, position: results.length }, base);
        return false;
      }
      results.push(result);
    }
    return true;
  });
  if (isDone) return done(results);
  transaction.totals.revision = revision;
  transaction.totals.holdsEnded = holdsEnded;
  assert(refusal !== undefined, "batch: a batch is undone only after a refusal");
  return refused(refusal.reason, refusal.position);
}

interface BatchRefusal {
  readonly reason: CommandRefusal;
  readonly position: number;
}

/**
 * If a batch has reached a limit that resets, such as an hourly quota, this tries the remaining changes too, and returns
 * the refusal whose limit resets last, or never. A retry before that time would fail again. The caller must undo the
 * changes.
 */
function longestWait(
  transaction: CounterTransaction,
  changes: readonly Change[],
  first: BatchRefusal,
  base: number,
): BatchRefusal {
  if (!transaction.behavior.reportsLongestWait || first.reason.limit?.expiry === undefined) return first;
  const resetTime = ({ limit }: CommandRefusal): number =>
    limit === undefined ? 0 : (limit.expiry?.at ?? NEVER);
  let longest = first;
  for (const [position, change] of changes.entries()) {
    if (position <= first.position) continue;
    const result = tryChange(transaction, change, base);
    if ("code" in result && resetTime(result) > resetTime(longest.reason))
      longest = { reason: result, position };
  }
  return longest;
}
