/** Random valid and invalid commands on a few keys. */

import type { Prng } from "../../src/base/index.ts";

const KEYS = ["a", "b", "c", "d", "e"] as const;
/** Numbers of a counter, and none that Redis takes for an end beyond the year 287396. */
const VALUES = ["0", "1", "-1", "7", "42", "9223372036854775807", "-9223372036854775808", "100"] as const;
const NO_INTEGERS = ["", "+5", "007", "-0", " 1", "1.5", "9223372036854775808", "1e3"] as const;
/** Far away, so that nothing ends while the test runs. */
const SECONDS = ["1000", "2000", "5000"] as const;
const EXPIRY_OPTIONS = ["EX", "PX", "EXAT", "PXAT"] as const;

function key(prng: Prng): string {
  return prng.pick(KEYS);
}

function value(prng: Prng): string {
  return prng.chance(0.5) ? String(prng.between(-50, 50)) : prng.pick(VALUES);
}

/** Binary fractions, whose sums Redis prints exactly. */
const FLOATS = ["0.5", "-0.25", "1.75", "3", "-2.5e1", "1.0"] as const;
const TEXTS = [...NO_INTEGERS, ...FLOATS, "text", "\xff\0\r\n"] as const;

function stored(prng: Prng): string {
  return prng.chance(0.25) ? prng.pick(TEXTS) : value(prng);
}

function field(prng: Prng): string {
  return prng.pick(["f", "g", "", "\xfe"]);
}

function amount(prng: Prng): string {
  return prng.chance(0.1) ? prng.pick(NO_INTEGERS) : value(prng);
}

/** Of all forms, mostly in the future. */
function end(prng: Prng): string[] {
  const unit = prng.pick(EXPIRY_OPTIONS);
  if (prng.chance(0.1)) return [unit, prng.pick(["0", "-1", "x"])];
  const seconds = Number(prng.pick(SECONDS)) + (unit.endsWith("AT") ? 4_000_000_000 : 0);
  return [prng.chance(0.2) ? unit.toLowerCase() : unit, String(seconds * (unit.startsWith("P") ? 1_000 : 1))];
}

function some(prng: Prng, make: () => string[]): string[] {
  return Array.from({ length: prng.between(1, 4) }, make).flat();
}

function setOptions(prng: Prng): string[] {
  const options: string[] = [];
  if (prng.chance(0.3)) options.push(prng.pick(["NX", "XX", "nx"]));
  if (prng.chance(0.3)) options.push("GET");
  if (prng.chance(0.3)) options.push(...end(prng));
  if (prng.chance(0.2)) options.push("KEEPTTL");
  if (prng.chance(0.05)) options.push(prng.pick(["NX", "FOO", "EX"]));
  return options;
}

const MAKERS: readonly ((prng: Prng) => string[])[] = [
  (prng) => [prng.pick(["INCR", "DECR", "incr"]), key(prng)],
  (prng) => [prng.pick(["INCRBY", "DECRBY"]), key(prng), amount(prng)],
  (prng) => ["GET", key(prng)],
  (prng) => ["SET", key(prng), stored(prng), ...setOptions(prng)],
  (prng) => ["SETNX", key(prng), stored(prng)],
  (prng) => [prng.pick(["SETEX", "PSETEX"]), key(prng), prng.pick(["1000000", "0", "-5", "x"]), stored(prng)],
  (prng) => ["GETSET", key(prng), stored(prng)],
  (prng) => ["GETDEL", key(prng)],
  (prng) => ["GETEX", key(prng), ...(prng.chance(0.5) ? [] : prng.chance(0.3) ? ["PERSIST"] : end(prng))],
  (prng) => ["MGET", ...some(prng, () => [key(prng)])],
  (prng) => [prng.pick(["MSET", "MSETNX"]), ...some(prng, () => [key(prng), stored(prng)])],
  (prng) => [prng.pick(["DEL", "UNLINK", "EXISTS", "TOUCH"]), ...some(prng, () => [key(prng)])],
  (prng) => [prng.pick(["TYPE", "STRLEN", "TTL", "PERSIST", "EXPIRETIME"]), key(prng)],
  (prng) => [
    prng.pick(["EXPIRE", "PEXPIRE"]),
    key(prng),
    prng.pick(["1000000", "2000000", "-1", "0", "x"]),
    ...(prng.chance(0.6) ? [] : some(prng, () => [prng.pick(["NX", "XX", "GT", "LT", "lt", "FOO"])])),
  ],
  (prng) => [
    prng.pick(["EXPIREAT", "PEXPIREAT"]),
    key(prng),
    prng.pick(["3100000000000", "3200000000000", "1", "-7"]),
    ...(prng.chance(0.6) ? [] : [prng.pick(["NX", "XX", "GT", "LT"])]),
  ],
  (prng) => ["INCRBYFLOAT", key(prng), prng.pick([...FLOATS, "x", ""])],
  (prng) => [
    prng.pick(["HSET", "HMSET"]),
    key(prng),
    ...some(prng, () => [field(prng), stored(prng)]).slice(Number(prng.chance(0.05))),
  ],
  (prng) => ["HSETNX", key(prng), field(prng), stored(prng)],
  (prng) => ["HINCRBY", key(prng), field(prng), amount(prng)],
  (prng) => ["HINCRBYFLOAT", key(prng), field(prng), prng.pick([...FLOATS, "x"])],
  (prng) => [prng.pick(["HGET", "HEXISTS"]), key(prng), field(prng)],
  (prng) => [prng.pick(["HMGET", "HDEL"]), key(prng), ...some(prng, () => [field(prng)])],
  (prng) => [prng.pick(["HGETALL", "HLEN", "HKEYS", "HVALS"]), key(prng)],
  () => ["DBSIZE"],
  (prng) => ["SELECT", prng.pick(["0", "99", "-1"])],
  (prng) => [
    prng.pick(["PING", "ECHO", "FOO", "GET", "INCR", "SET", "TTL"]),
    ...some(prng, () => [value(prng)]),
  ],
  (prng) => ["CLIENT", prng.pick(["GETNAME", "FOO"]), ...(prng.chance(0.5) ? [] : ["x"])],
  (prng) => [prng.pick(["MULTI", "EXEC", "EXEC", "DISCARD", "UNWATCH"])],
  (prng) => ["WATCH", ...some(prng, () => [key(prng)])],
];

/** @param hasFloats - whether to add floats or to use huge numbers. Redis rounds the sum of the two to 64 bits. */
export function randomCommand(prng: Prng, hasFloats = false): string[] {
  for (;;) {
    const command = prng.pick(MAKERS)(prng);
    if (!command.some((word) => (hasFloats ? /^-?9223/ : /FLOAT$/).test(word))) return command;
  }
}
