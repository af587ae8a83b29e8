/**
 * One step of an erasure.
 *
 *     [43, subject, policy?, revision?, [counter ...], [state ...], [set ...], [notice ...]]
 *     result  [result]   see `StepResult`
 */

import { badKey } from "../../storage/encoding/fields.ts";
import { COUNT, list, TEXT } from "../../storage/encoding/tuple.ts";
import * as wire from "../../storage/encoding/wire.ts";
import { decodePolicyName, decodeSubject } from "../../storage/rules/codec.ts";
import {
  type Access,
  type Definition,
  encodedOutcome,
  firstProblem,
  NO_KEYS,
  sumBytes,
  tupleCodec,
} from "../../storage/transaction/definition.ts";
import { EVENTS_TIMER } from "../../storage/working-set/event-timers.ts";
import { utf8Bytes } from "../../validate.ts";
import { PERIOD_TIMER } from "../books/period-writes.ts";
import { stateKey } from "../limiter/meters.ts";
import { ERASED_ITEMS_MAX, type Erase, EraseStep, type StepResult } from "./step.ts";

const TAG = 43;
/** Upper bounds for the encoded size, apart from the subject and the texts of the items. */
const FIXED_BYTES = 128;
const ITEM_BYTES = 9;
const TEXTS = list(TEXT);
const SERIALS = list(COUNT);

/** A subject spans all policies, so the caller needs both permissions for all keys. */
export const ERASE_NEEDS: readonly Access<never>[] = [
  { permission: "customers", start: "" },
  { permission: "write", start: "" },
];

export const ERASE: Definition<Erase> = {
  tags: [TAG],
  bytes: ({ subject, counters, states, sets, notices }) =>
    FIXED_BYTES +
    ITEM_BYTES * notices.length +
    sumBytes([subject, ...counters, ...states, ...sets], (text) => ITEM_BYTES + utf8Bytes(text)),
  textProblem: ({ subject, counters }) =>
    firstProblem([`:${subject}`, ...counters], (key) => badKey({ key })),
  ...tupleCodec<Erase>(
    ({ subject, policy, revision, counters, states, sets, notices }) => [
      TAG,
      wire.wireString(subject),
      policy,
      revision,
      ...[counters, states, sets].map(TEXTS.encode),
      SERIALS.encode(notices),
    ],
    ([, subject, policy, revision, counters, states, sets, notices]) =>
      checkItems({
        kind: "erase",
        subject: decodeSubject(subject),
        policy: wire.decodeOptional(policy, decodePolicyName),
        revision: wire.decodeOptional(revision, wire.decodeCount),
        counters: TEXTS.decode(counters),
        states: TEXTS.decode(states),
        sets: TEXTS.decode(sets),
        notices: SERIALS.decode(notices),
      }),
  ),
  fingerprint: ({ subject, policy = "", revision = "forced" }) => ["erase", subject, policy, revision],
  ...NO_KEYS,
  needs: () => ERASE_NEEDS,
  apply: (transaction, operation) => encodedOutcome([new EraseStep(transaction, operation).run()]),
};

/** Removing a row of another subject, or of the policy itself, would leave an invalid state. */
function checkItems(operation: Erase): Erase {
  const { subject, policy, counters, states, sets, notices } = operation;
  // The IDs of a policy's own rows begin with a colon.
  if (subject === "") throw new wire.MalformedBytes("an erasure needs a subject");
  if ([counters, states, sets, notices].some(({ length }) => length > ERASED_ITEMS_MAX))
    throw new wire.MalformedBytes(`an erasure lists at most ${ERASED_ITEMS_MAX} items of a kind`);
  const base = `${policy}:${subject}`;
  const isOwnKey = (key: string): boolean => key.startsWith(`${base}:`);
  const isOwnSet = (set: string): boolean => {
    const [name, , owner, period] = set.split(":");
    return name === policy && owner === subject && period !== undefined;
  };
  const isOwnState = (key: string): boolean =>
    key.startsWith(PERIOD_TIMER)
      ? isOwnSet(key.slice(1))
      : isOwnKey(key) || key.startsWith(stateKey(base, "")) || key.startsWith(`${EVENTS_TIMER}${base}:`);
  if (counters.every(isOwnKey) && states.every(isOwnState) && sets.every(isOwnSet)) return operation;
  throw new wire.MalformedBytes("an erasure lists an item of another subject");
}

export function decodeStepResult(encoded: Uint8Array): StepResult {
  return wire.unpackArray(encoded)[0] as StepResult;
}

/** The MessagePack type byte of the operation's array, which has 8 elements. */
const ARRAY_BYTE = 0x98;

/** Searches a log entry's payload for the first bytes of a step, which is much faster than decoding the payload. */
export function mayContainErasure(payload: Uint8Array): boolean {
  for (let at = payload.indexOf(TAG); at !== -1; at = payload.indexOf(TAG, at + 1))
    if (payload[at - 1] === ARRAY_BYTE) return true;
  return false;
}
