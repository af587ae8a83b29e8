/**
 * Makes or voids a credit grant.
 *
 *     [37, policy, subject, id, amount?, expiry?, address?, asOf?]
 *     [42, policy, subject, id, nil, expiry?, address?]   a void with `clawsBack`
 *     result  [grant, hasChanged, time, clawback?]   see books/codec.ts
 */

import {
  badId,
  badKey,
  decodeExpiry,
  decodeMs,
  encodeAmount,
  encodeExpiry,
} from "../../storage/encoding/fields.ts";
import * as wire from "../../storage/encoding/wire.ts";
import { decodePolicyName, decodeSubject, wireParts } from "../../storage/rules/codec.ts";
import {
  type Definition,
  encodedOutcome,
  NO_KEYS,
  tupleCodec,
} from "../../storage/transaction/definition.ts";
import { type CommandRefusal, refused } from "../../storage/transaction/transaction.ts";
import type { Outcome } from "../../types.ts";
import { utf8Bytes } from "../../validate.ts";
import { CLAWBACK, GRANT_ROW } from "../books/codec.ts";
import { changeGrant, type GrantResult, type PutGrant } from "./grant-changes.ts";

const TAG = 37;
const CLAWBACK_TAG = 42;
/** An upper bound for the encoded size, apart from the subject and the ID. */
const FIXED_BYTES = 128;

export const GRANT: Definition<PutGrant> = {
  tags: [TAG, CLAWBACK_TAG],
  bytes: ({ subject, id, address = "" }) => FIXED_BYTES + utf8Bytes(subject + id + address),
  textProblem: ({ policy, subject, id }) => badKey({ key: `${policy}:${subject}` }) ?? badId(id),
  ...tupleCodec<PutGrant>(
    ({ policy, subject, id, amount, expiry, address, clawsBack, asOf }) => [
      clawsBack ? CLAWBACK_TAG : TAG,
      policy,
      wire.wireString(subject),
      wire.wireString(id),
      encodeAmount(amount),
      encodeExpiry(expiry),
      address,
      asOf,
    ],
    ([tag, policy, subject, id, amount, expiry, address, asOf]) => ({
      kind: "grant",
      policy: decodePolicyName(policy),
      subject: decodeSubject(subject),
      id: wire.decodeString(id),
      amount: wire.decodeOptional(amount, decodePositive),
      expiry: wire.decodeOptional(expiry, decodeExpiry),
      ...(wire.isSet(address) && { address: decodeSubject(address) }),
      ...(wire.isSet(asOf) && { asOf: decodeMs(asOf) }),
      ...(tag === CLAWBACK_TAG && { clawsBack: true }),
    }),
  ),
  fingerprint: ({ policy, subject, address, id, amount, expiry, clawsBack, asOf }) => [
    clawsBack ? "rebill" : "grant",
    ...wireParts([policy, address ?? subject, id, amount, encodeExpiry(expiry)]),
    ...(asOf === undefined ? [] : [asOf]),
  ],
  ...NO_KEYS,
  addsRows: ({ amount }) => amount !== undefined,
  needs: ({ policy, subject }) => [{ permission: "customers", start: `${policy}:${subject}:` }],
  apply: (transaction, operation) => toGrantOutcome(changeGrant(transaction, operation)),
};

export function toGrantOutcome(result: GrantResult | CommandRefusal): Outcome {
  if ("code" in result) return refused(result);
  const { grant, hasChanged, time, clawback } = result;
  return encodedOutcome([
    GRANT_ROW.encode(grant),
    hasChanged,
    time,
    ...(clawback ? [CLAWBACK.encode(clawback)] : []),
  ]);
}

function decodePositive(value: unknown): bigint {
  const amount = wire.decodeInt64(value);
  if (amount < 1n) throw new wire.MalformedBytes("the amount of a grant must be at least 1");
  return amount;
}

export function decodeGrantResult(encoded: Uint8Array): GrantResult {
  const [grant, hasChanged, time, clawback] = wire.unpackArray(encoded);
  return {
    grant: GRANT_ROW.decode(grant),
    hasChanged: hasChanged === true,
    time: wire.decodeCount(time),
    clawback: wire.decodeOptional(clawback, CLAWBACK.decode),
  };
}
