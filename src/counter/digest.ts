/**
 * Row hashes, and the digest that is their sum. The store checks the hash of each row that it reads, and nodes compare
 * their digests. Hashes and digests are replicated state, so changing how they are computed needs a new payload format.
 */

import { crc32c, HASH_MODULUS, type Hash52, hash52 } from "../base/index.ts";
import type {
  CounterRow,
  ExpiryRow,
  RememberedOutcome,
  SessionResponse,
  SessionRow,
  SettingRow,
} from "./types.ts";

/** A tag for each kind of row. It is hashed first, so that rows of different tables have different hashes. */
const COUNTER = 1;
const ID = 2;
const OUTCOME = 3;
const SESSION = 4;
const EXPIRY = 5;
const HOLD = 6;
const GENERATION = 7;
const SETTING = 8;

export function counterRowHash({ key, value, revision }: CounterRow): Hash52 {
  return counterHash(key, value, revision);
}

export function counterHash(key: string, value: bigint, revision: number): Hash52 {
  const small = Number(value);
  // Hashing the value as a number is faster than hashing its digits, and is exact for safe integers.
  if (Number.isSafeInteger(small))
    return hash52([COUNTER, key, small < 0 ? 1 : 0, Math.abs(small), revision]);
  return hash52([COUNTER, key, value.toString(), revision]);
}

export function idRowHash(key: string, id: string): Hash52 {
  return hash52([ID, key, id]);
}

export function expiryRowHash({ key, at, hold, generation }: ExpiryRow): Hash52 {
  if (generation !== undefined) return hash52([GENERATION, key, at, generation.since]);
  if (hold === undefined) return hash52([EXPIRY, key, at]);
  return hash52([HOLD, key, at, hold.id, hold.by.toString()]);
}

export function settingRowHash({ name, value }: SettingRow): Hash52 {
  return hash52([SETTING, name, value]);
}

export function outcomeRowHash(row: RememberedOutcome): Hash52 {
  const { key, fingerprint, at, serial, outcome } = row;
  return hash52([OUTCOME, key, fingerprint, at, serial, outcome.length, crc32c(outcome)]);
}

export function sessionResponse(fingerprint: Hash52, outcome: Uint8Array): SessionResponse {
  return { fingerprint, outcome, crc: crc32c(outcome) };
}

/** Hashes a session. The hash does not depend on the order of the session's remembered outcomes. */
export function sessionRowHash(row: SessionRow): Hash52 {
  let sum = 0;
  for (const [seq, { fingerprint, outcome, crc }] of row.outcomes) {
    sum = (sum + hash52([seq, fingerprint, outcome.length, crc])) % HASH_MODULUS;
  }
  const parts = [SESSION, row.id, row.usedAt, row.firstUnanswered, row.outcomes.size, sum];
  return hash52(row.tenant === undefined ? parts : [...parts, row.tenant]);
}
