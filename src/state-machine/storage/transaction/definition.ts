/** The definition of a kind of operation. changes.ts, list.ts and all.ts collect the definitions. */

import type { Changed, KeyedChange, Outcome } from "../../types.ts";
import type { Parts } from "../encoding/fields.ts";
import type { Wire } from "../encoding/wire.ts";
import * as wire from "../encoding/wire.ts";
import { WireWriter } from "../encoding/wire-writer.ts";
import { withHeld } from "./results.ts";
import {
  type CommandRefusal,
  type CounterTransaction,
  done,
  refused,
  type Transaction,
} from "./transaction.ts";

export type { Parts };

/** A permission that an operation needs for the key `start`, or for no particular key. */
export interface Access<Change> {
  readonly permission: "read" | "limit" | "count" | "write" | "customers" | "policies" | "operate";
  readonly start: string | undefined;
  readonly change?: Change;
}

interface Codec<Op> {
  readonly write: (out: WireWriter, operation: Op) => void;
  /** @param fields - start with one of the tags. @throws {MalformedBytes} */
  readonly decode: (fields: readonly unknown[]) => Op;
  /** Throws the error that `decode` would throw for the encoded operation. */
  readonly check: (operation: Op) => void;
}

interface Basics<Op> extends Codec<Op> {
  /** The numbers that start the operation's encodings. A released tag keeps its meaning permanently (see codec.ts). */
  readonly tags: readonly number[];
  /** The oldest cluster version whose nodes all understand the operation, if that is later than `OLDEST_PEER_VERSION`. */
  readonly version?: (operation: Op) => number;
  /** An upper bound for the encoded size. */
  readonly bytes: (operation: Op) => number;
  /** Why a key, ID or other text must not enter the log. */
  readonly textProblem: (operation: Op) => string | undefined;
  /**
   * Tells a retry from a different request with the same idempotency key. Fingerprints are replicated state, so they
   * must never change. The first part names the kind and form, so that different operations never give the same sequence.
   */
  readonly fingerprint: (operation: Op) => Parts;
}

interface Keys<Op, Change> {
  /** All changes in order, including the repeats in a batch. */
  readonly changes: (operation: Op) => readonly Change[];
  readonly distinctChanges: (operation: Op) => readonly Change[];
  /** The keys that the operation reads or watches, apart from those of its changes. */
  readonly keysRead: (operation: Op) => readonly string[];
  /** Set if the operation may change the counters that it reads. */
  readonly writesKeysRead?: true;
}

/** `Change` is the type of the operation's changes, and `Scope` the part of the state that the operation may use. */
export interface Definition<Op, Change = never, Scope = Transaction> extends Basics<Op>, Keys<Op, Change> {
  /** For a group of operations: their decoder. The group's first field after the tag must be their array. */
  readonly inner?: { assertKnown(value: unknown): void };
  /** For a group of operations: the limit that it exceeds. This check runs before the group is expanded. */
  readonly sizeProblem?: (operation: Op) => string | undefined;
  /** For an operation without changes: whether it may add an unlimited number of rows. */
  readonly addsRows?: (operation: Op) => boolean;
  readonly needs: (operation: Op) => readonly Access<Change>[];
  readonly apply: (transaction: Scope, operation: Op, tenant?: string) => Outcome;
}

interface ChangeRules<Change> extends Basics<Change> {
  readonly permission: "count" | "write";
  /** Whether the change may create a counter or an ID. Only the state machine knows which counters exist already. */
  readonly addsData: boolean;
  /** The part of `bytes` that belongs to a small value. */
  readonly valueBytes?: (change: Change) => number;
  readonly sizeProblem?: (change: Change) => string | undefined;
  /** Whether a change with `per` may affect the previous period as well as the current one. */
  usesPreviousPeriod?(change: KeyedChange): boolean;
  /** @param base - the latest revision before the command. A command gives each counter at most one new revision. */
  readonly effect: (
    transaction: CounterTransaction,
    change: Change,
    base: number,
  ) => Changed | CommandRefusal;
}

export interface ChangeDefinition<Change>
  extends ChangeRules<Change>,
    Definition<Change, Change, CounterTransaction> {}

const none = (): readonly never[] => [];

/** For an operation that uses no counter. */
export const NO_KEYS: Keys<unknown, never> = { changes: none, distinctChanges: none, keysRead: none };

/** Defines a change: an operation on one counter, which can be part of a batch. */
export function defineChange<Change extends KeyedChange>(
  rules: ChangeRules<Change>,
): ChangeDefinition<Change> {
  const { permission } = rules;
  const effect: ChangeRules<Change>["effect"] = (transaction, change, base) => {
    const result = rules.effect(transaction, change, base);
    // The result of an event has its own `held`, which for a duplicate is that of the original.
    return "code" in result || result.event !== undefined ? result : withHeld(transaction, result);
  };
  const itself = (change: Change): readonly Change[] => [change];
  return {
    ...rules,
    effect,
    changes: itself,
    distinctChanges: itself,
    keysRead: none,
    needs: (change) => [{ permission, start: change.key, change }],
    apply(transaction, change) {
      const result = effect(transaction, change, transaction.totals.revision);
      return "code" in result ? refused(result) : done([result]);
    },
  };
}

/** The codec of an operation that can afford to build an array of its fields. Absent fields at the end are left out. */
export function tupleCodec<Op>(
  encode: (operation: Op) => readonly Wire[],
  decode: Codec<Op>["decode"],
): Codec<Op> {
  return {
    write: (out, operation) => out.tuple(encode(operation)),
    decode,
    check: (operation) => decode(wire.wireTuple(encode(operation))),
  };
}

const scratch = new WireWriter();

/** The outcome of an operation that encodes its own result. */
export function encodedOutcome(result: Wire): Outcome {
  scratch.clear();
  scratch.value(result);
  return { kind: "done", results: [], encoded: scratch.take(), replayed: false };
}

export function sumBytes<T>(parts: readonly T[], bytesOf: (part: T) => number): number {
  let bytes = 0;
  for (const part of parts) bytes += bytesOf(part);
  return bytes;
}

export function firstProblem<T>(
  parts: readonly T[],
  check: (part: T) => string | undefined,
): string | undefined {
  for (const part of parts) {
    const problem = check(part);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** Writes `[tag, [operation ...], last?]`. */
export function writeGroup<Op>(
  out: WireWriter,
  { tag, parts, last }: { readonly tag: number; readonly parts: readonly Op[]; readonly last: Wire },
  write: (part: Op) => void,
): void {
  out.array(last === undefined ? 2 : 3);
  out.number(tag);
  out.array(parts.length);
  for (const part of parts) write(part);
  if (last !== undefined) out.value(last);
}
