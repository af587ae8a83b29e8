/** Computes the slot of a key as the two proxies do. */

import { crc32 } from "node:zlib";

export const SLOTS = 64;

/** One or more period suffixes, such as `:2026-12`, `:2026-12-24` or `:2026-10-25T02b`. */
const PERIODS = /(?::\d{4}-\d{2}(?:-\d{2}(?:T\d{2}[a-z]?)?)?)+$/;
const HASH_TAG = /^[^{]*\{([^}]+)\}/;

/** The slot in nutcracker.yml: that of the key's hash tag, or else of the whole key. */
export function redisSlot(key: string): number {
  return crc32(HASH_TAG.exec(key)?.[1] ?? key) % SLOTS;
}

/** The slot in haproxy.cfg, which also ignores period suffixes. */
export function httpSlot(key: string): number {
  return redisSlot(key.replace(PERIODS, ""));
}
