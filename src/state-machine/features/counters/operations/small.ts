/**
 * The changes that write small values. All texts have one character per byte.
 *
 *     [26, key, value, ifRevision?, expiry?, keepExpiry?, accepts?]   setSmall
 *     [27, key, by]                                                   addFloat
 *     [28, key, [name, value, ...], ifAbsent?]                        setFields
 *     [29, key, [name ...]]                                           deleteFields
 *     [30, key, name, by]                                             addToField; a float is a text
 */

import {
  EMPTY_HASH,
  encodeString,
  findField,
  isByteString,
  isSmallValue,
  isTooLarge,
  parseCanonicalInteger,
  refuseType,
  replaceField,
  SMALL_BYTES_MAX,
  SMALL_REFUSALS,
  valueType,
} from "../../../storage/counter-rows/small-value.ts";
import {
  badKey,
  decodeAccepts,
  decodeExpected,
  decodeExpiry,
  encodeAccepts,
  encodeExpected,
  encodeExpiry,
  expiryParts,
  keyBytes,
  valueBytesProblem,
} from "../../../storage/encoding/fields.ts";
import * as wire from "../../../storage/encoding/wire.ts";
import { isSet, MalformedBytes, type Wire } from "../../../storage/encoding/wire.ts";
import {
  type ChangeDefinition,
  defineChange,
  sumBytes,
  tupleCodec,
} from "../../../storage/transaction/definition.ts";
import { expiryTime } from "../../../storage/transaction/expiry.ts";
import type { OpenCounter } from "../../../storage/transaction/open-counters.ts";
import { changedTo, isAt, mismatch, nextRevision, unchanged } from "../../../storage/transaction/results.ts";
import type { CommandRefusal, CounterTransaction } from "../../../storage/transaction/transaction.ts";
import type { Changed, SmallValue } from "../../../types.ts";
import { isInt64, utf8Bytes } from "../../../validate.ts";
import { formatDecimal, parseDecimal } from "../decimal.ts";
import { DELETE } from "./delete.ts";
import type { SetValue } from "./set.ts";

interface SmallKey {
  readonly key: string;
  /** Only counters have periods. */
  readonly per?: never;
  readonly at?: never;
}

/** Like a set. Refused if the key is a counter with IDs or holds. */
export interface SetSmall
  extends SmallKey,
    Pick<SetValue, "expiry" | "keepExpiry" | "ifRevision" | "accepts"> {
  readonly kind: "setSmall";
  readonly small: SmallValue;
}

/** Adds to a counter or a string. A whole sum is a counter. The result's `small` has the sum as a string. */
interface AddFloat extends SmallKey {
  readonly kind: "addFloat";
  readonly by: string;
}

/** The result's `applied` is the number of new fields. */
interface SetFields extends SmallKey {
  readonly kind: "setFields";
  /** Names and values in turn. */
  readonly pairs: readonly string[];
  readonly ifAbsent?: true;
}

/** The key is deleted with its last field. The result's `applied` is the number of deleted fields. */
interface DeleteFields extends SmallKey {
  readonly kind: "deleteFields";
  readonly names: readonly string[];
}

/** The result's `small` has the sum as a string. */
interface AddToField extends SmallKey {
  readonly kind: "addToField";
  readonly name: string;
  readonly by: bigint | string;
}

export type SmallChange = SetSmall | AddFloat | SetFields | DeleteFields | AddToField;

type Result = Changed | CommandRefusal;

/** The key of a change. */
interface Target {
  readonly transaction: CounterTransaction;
  readonly counter: OpenCounter;
  /** The latest revision before the command. */
  readonly base: number;
}

interface SmallRules<Change> extends Pick<ChangeDefinition<Change>, "permission" | "addsData"> {
  readonly tag: number;
  readonly texts: (change: Change) => readonly string[];
  /** The fields after the key. */
  readonly encode: (change: Change) => readonly Wire[];
  readonly decode: (key: string, fields: readonly unknown[]) => Change;
  /** The options, apart from the texts. */
  readonly options?: (change: Change) => readonly (number | string)[];
  readonly effect: (target: Target, change: Change) => Result;
}

/** An upper bound for the encoded length of a text. */
const TEXT_HEADER_BYTES = 3;

function defineSmall<Change extends SmallChange>(rules: SmallRules<Change>): ChangeDefinition<Change> {
  const { tag, permission, addsData, texts, options } = rules;
  const valueBytes = (change: Change): number =>
    sumBytes(texts(change), (text) => TEXT_HEADER_BYTES + utf8Bytes(text));
  return defineChange<Change>({
    tags: [tag],
    permission,
    addsData,
    valueBytes,
    bytes: (change) => keyBytes(change) + valueBytes(change),
    sizeProblem: (change) => valueBytesProblem(valueBytes(change)),
    textProblem: badKey,
    ...tupleCodec<Change>(
      (change) => [tag, wire.wireString(change.key), ...rules.encode(change)],
      ([, key, ...fields]) => rules.decode(wire.decodeString(key), fields),
    ),
    fingerprint: (change) => [
      change.kind,
      change.key,
      texts(change).length,
      ...texts(change),
      ...(options?.(change) ?? []),
    ],
    effect: (transaction, change, base) =>
      rules.effect({ transaction, counter: transaction.writeSet.at(change.key), base }, change),
  });
}

function decodeText(value: unknown): string {
  if (typeof value !== "string" || value.length > SMALL_BYTES_MAX || !isByteString(value))
    throw new MalformedBytes(`a text of at most ${SMALL_BYTES_MAX} bytes was expected`);
  return value;
}

export const SET_SMALL: ChangeDefinition<SetSmall> = defineSmall({
  tag: 26,
  permission: "write",
  addsData: true,
  texts: ({ small }) => [small],
  encode: ({ small, ifRevision, expiry, keepExpiry, accepts }) => [
    small,
    encodeExpected(ifRevision),
    encodeExpiry(expiry),
    keepExpiry,
    encodeAccepts(accepts),
  ],
  decode(key, [small, ifRevision, expiry, keepExpiry, accepts]): SetSmall {
    if (typeof small !== "string" || !isSmallValue(small))
      throw new MalformedBytes("a small value was expected");
    return {
      kind: "setSmall",
      key,
      small,
      ...(isSet(ifRevision) && { ifRevision: decodeExpected(ifRevision) }),
      ...(isSet(expiry) && { expiry: decodeExpiry(expiry) }),
      ...(keepExpiry === true && { keepExpiry }),
      ...decodeAccepts(accepts),
    };
  },
  options: ({ ifRevision = "none", expiry, keepExpiry }) => [
    ifRevision,
    ...expiryParts(expiry),
    keepExpiry === true ? "kept" : "new",
  ],
  effect(target, { small, ifRevision, expiry, keepExpiry, accepts }) {
    const { transaction, counter } = target;
    const wrongType = refuseType(counter.small, accepts);
    if (wrongType !== undefined) return wrongType;
    if (ifRevision !== undefined && !isAt(counter, ifRevision)) return mismatch(counter, ifRevision);
    const kept = keepExpiry === true ? counter.expiry : undefined;
    return store(target, small, expiry === undefined ? kept : expiryTime(transaction, expiry));
  },
});

export const ADD_FLOAT: ChangeDefinition<AddFloat> = defineSmall({
  tag: 27,
  permission: "count",
  addsData: true,
  texts: ({ by }) => [by],
  encode: ({ by }) => [by],
  decode: (key, [by]): AddFloat => ({ kind: "addFloat", key, by: decodeText(by) }),
  effect(target, { by }) {
    const { small, value, expiry } = target.counter;
    const sum =
      refuseType(small, "strings") ?? addDecimals(small?.slice(1) ?? `${value}`, by, SMALL_REFUSALS.notFloat);
    return typeof sum === "string" ? withSum(store(target, encodeString(sum), expiry), sum) : sum;
  },
});

export const SET_FIELDS: ChangeDefinition<SetFields> = defineSmall({
  tag: 28,
  permission: "write",
  addsData: true,
  texts: ({ pairs }) => pairs,
  encode: ({ pairs, ifAbsent }) => [pairs, ifAbsent],
  decode(key, [list, ifAbsent]): SetFields {
    const pairs = wire.decodeArray(list).map(decodeText);
    if (pairs.length === 0 || pairs.length % 2 !== 0) throw new MalformedBytes("a field lacks its value");
    return { kind: "setFields", key, pairs, ...(ifAbsent === true && { ifAbsent }) };
  },
  options: ({ ifAbsent }) => [ifAbsent === true ? "absent" : "any"],
  effect(target, { pairs, ifAbsent }) {
    let hash = openHash(target);
    if (hash === undefined) return SMALL_REFUSALS.notHash;
    let added = 0;
    // A hash may be too large on the way, because a later field can shrink it. Stopping at twice the size limits the work.
    for (let at = 0; at < pairs.length && hash.length <= 2 * SMALL_BYTES_MAX; at += 2) {
      const field = findField(hash, pairs[at] as string);
      if (field.value === undefined) added++;
      if (field.value === undefined || ifAbsent !== true) hash = replaceField(hash, field, pairs[at + 1]);
    }
    return withCount(storeHash(target, hash), added);
  },
});

export const DELETE_FIELDS: ChangeDefinition<DeleteFields> = defineSmall({
  tag: 29,
  permission: "write",
  addsData: false,
  texts: ({ names }) => names,
  encode: ({ names }) => [names],
  decode: (key, [names]): DeleteFields => ({
    kind: "deleteFields",
    key,
    names: wire.decodeArray(names).map(decodeText),
  }),
  effect(target, { names }) {
    let hash = openHash(target);
    if (hash === undefined) return SMALL_REFUSALS.notHash;
    let deleted = 0;
    for (const name of names) {
      const field = findField(hash, name);
      if (field.value === undefined) continue;
      hash = replaceField(hash, field, undefined);
      deleted++;
    }
    return withCount(storeHash(target, hash), deleted);
  },
});

export const ADD_TO_FIELD: ChangeDefinition<AddToField> = defineSmall({
  tag: 30,
  permission: "count",
  addsData: true,
  texts: ({ name, by }) => [name, `${by}`],
  encode: ({ name, by }) => [name, typeof by === "string" ? by : wire.wireInt64(by)],
  decode: (key, [name, by]): AddToField => ({
    kind: "addToField",
    key,
    name: decodeText(name),
    by: typeof by === "string" ? decodeText(by) : wire.decodeInt64(by),
  }),
  options: ({ by }) => [typeof by],
  effect(target, { name, by }) {
    // Redis checks the increment of a field before the type of the key.
    if (typeof by === "string" && parseDecimal(by) === undefined) return SMALL_REFUSALS.badIncrement;
    const hash = openHash(target);
    if (hash === undefined) return SMALL_REFUSALS.notHash;
    const field = findField(hash, name);
    const before = field.value ?? "0";
    const sum =
      typeof by === "string"
        ? addDecimals(before, by, SMALL_REFUSALS.fieldNotFloat)
        : addIntegers(before, by);
    return typeof sum === "string" ? withSum(storeHash(target, replaceField(hash, field, sum)), sum) : sum;
  },
});

function addDecimals(text: string, by: string, notNumber: CommandRefusal): string | CommandRefusal {
  const before = parseDecimal(text);
  const amount = parseDecimal(by);
  if (before === undefined) return notNumber;
  if (amount === undefined) return SMALL_REFUSALS.badIncrement;
  return formatDecimal(before + amount) ?? SMALL_REFUSALS.floatOverflow;
}

function addIntegers(text: string, by: bigint): string | CommandRefusal {
  const before = parseCanonicalInteger(text);
  if (before === undefined) return SMALL_REFUSALS.fieldNotInteger;
  return isInt64(before + by) ? `${before + by}` : SMALL_REFUSALS.fieldOverflow;
}

/** Undefined if the key holds something else. */
function openHash({ counter: { exists, small } }: Target): SmallValue | undefined {
  if (!exists) return EMPTY_HASH;
  return small !== undefined && valueType(small) === "hash" ? small : undefined;
}

function storeHash(target: Target, hash: SmallValue): Result {
  const { transaction, counter, base } = target;
  if (hash === EMPTY_HASH) return DELETE.effect(transaction, { kind: "delete", key: counter.key }, base);
  return isTooLarge(hash) ? SMALL_REFUSALS.tooLarge : store(target, hash, counter.expiry);
}

function store(
  { transaction, counter, base }: Target,
  next: bigint | SmallValue,
  expiry: number | undefined,
): Result {
  const { writeSet } = transaction;
  const [value, small] = typeof next === "bigint" ? [next, undefined] : [0n, next];
  if (counter.exists && counter.value === value && counter.small === small && counter.expiry === expiry)
    return unchanged(counter);
  const owned = transaction.refuseWrite(counter, "set");
  if (owned !== undefined) return owned;
  if (small !== undefined && writeSet.hasIds(counter)) return SMALL_REFUSALS.hasIds;
  writeSet.write(counter, value, nextRevision(transaction, counter, base), small);
  if (counter.expiry !== expiry) writeSet.setExpiry(counter, expiry);
  return changedTo(transaction, counter);
}

function withSum(result: Result, sum: string): Result {
  return "code" in result ? result : { ...result, small: `s${sum}` };
}

function withCount(result: Result, fields: number): Result {
  return "code" in result ? result : { ...result, applied: BigInt(fields) };
}
