/** Expresses one client's adds and reads as Lua scripts, so that the checkers verify scripts like any other operation. */

import { randomUUID } from "node:crypto";
import type { Operation } from "../history/format.ts";
import type { Random } from "../random.ts";

/**
 * Reads the counter and then sets it, so an add is lost unless the script is atomic. The reply is that of `INCREX`.
 *
 * Scripts have no idempotency keys, so four counters remember the client's latest add. Another attempt at that add gets
 * the same reply, and an older add does nothing. The same attempt counts again, so that the checkers notice if the
 * cluster runs one request twice.
 */
const ADD = `
local key, lastAdd, lastAttempt, lastValue, lastApplied = unpack(#KEYS > 0 and KEYS or {unpack(ARGV, 6)})
local add, attempt, by, min, max = tonumber(ARGV[1]), ARGV[2], tonumber(ARGV[3]), tonumber(ARGV[4]), tonumber(ARGV[5])
local last = redis.call('MGET', lastAdd, lastAttempt, lastValue, lastApplied)
local latest = tonumber(last[1]) or 0
if add < latest then return redis.error_reply('ERR the client has given up on this add') end
if add == latest and attempt ~= last[2] then return {tonumber(last[3]), tonumber(last[4])} end
local value = tonumber(redis.call('GET', key)) or 0
if min and value + by < min or max and value + by > max then by = 0 else redis.call('SET', key, value + by) end
redis.call('MSET', lastAdd, add, lastAttempt, attempt, lastValue, value + by, lastApplied, by)
return {value + by, by}`;

const READ = "return redis.call('GET', KEYS[1] or ARGV[1])";

/** Marks half of the adds and reads as scripts. */
export function sometimesScripted(op: Operation, random: Random): Operation {
  if (op.f === "set" || random.chance(0.5)) return op;
  return { ...op, script: random.chance(0.5) ? "declared" : "undeclared" };
}

export function readScript({ key, script }: Operation & { readonly f: "read" }): readonly string[] {
  return ["EVAL_RO", READ, script === "declared" ? "1" : "0", key];
}

export class AddScripts {
  readonly #name = `script:${randomUUID()}`;
  #latestId = "";
  #adds = 0;
  #attempts = 0;

  /** Returns the request for the next attempt at the add with this `id`. */
  request(
    { key, by, min = "", max = "", script }: Operation & { readonly f: "add" },
    id: string,
  ): readonly string[] {
    if (id !== this.#latestId) this.#adds++;
    this.#latestId = id;
    const keys = [key, ...["add", "attempt", "value", "applied"].map((field) => `${this.#name}:${field}`)];
    const args = [`${this.#adds}`, `${++this.#attempts}`, by, min, max];
    return [
      "EVAL",
      ADD,
      ...(script === "declared" ? [`${keys.length}`, ...keys, ...args] : ["0", ...args, ...keys]),
    ];
  }
}
