/**
 * The scripts and statements with which an application meters and reserves in Redis and PostgreSQL. Each is atomic, takes
 * one round trip, and counts a repeated ID once. A job that releases expired holds is not included.
 */

import { AMPLE, HOLD_SECONDS } from "./job.ts";

/** The keys are the counter, the hash of its events, and the index of holds. The arguments are an ID and the time in ms. */
export const SCRIPTS: Readonly<Record<"record" | "hold" | "confirm", string>> = {
  record: `
    if redis.call("HSETNX", KEYS[2], ARGV[1], "1 " .. ARGV[2]) == 0 then return 0 end
    return redis.call("INCRBY", KEYS[1], 1)`,
  hold: `
    if (redis.call("GET", KEYS[1]) or 0) + 1 > ${AMPLE} then return 0 end
    if redis.call("HSETNX", KEYS[2], ARGV[1], "1 " .. ARGV[2]) == 0 then return 0 end
    redis.call("ZADD", KEYS[3], ARGV[2] + ${HOLD_SECONDS * 1_000}, KEYS[1] .. " " .. ARGV[1])
    return redis.call("INCRBY", KEYS[1], 1)`,
  confirm: `return redis.call("ZREM", KEYS[3], KEYS[1] .. " " .. ARGV[1])`,
};

/**
 * The keys are those of {@link SCRIPTS}, and then the hashes of the customer's budgets and of their usage. The arguments are an ID,
 * the time in ms, an amount, and for a reservation the names of its budgets.
 */
export const BUDGET_SCRIPTS: Readonly<Record<"reserve" | "settle", string>> = {
  reserve: `
    if (redis.call("GET", KEYS[1]) or 0) + ARGV[3] > ${AMPLE} then return 0 end
    local budgets = redis.call("HMGET", KEYS[4], unpack(ARGV, 4))
    local used = redis.call("HMGET", KEYS[5], unpack(ARGV, 4))
    for at, max in ipairs(budgets) do
      if max and (used[at] or 0) + ARGV[3] > tonumber(max) then return 0 end
    end
    if redis.call("HSETNX", KEYS[2], ARGV[1], cmsgpack.pack({ unpack(ARGV, 2) })) == 0 then return 0 end
    redis.call("ZADD", KEYS[3], ARGV[2] + ${HOLD_SECONDS * 1_000}, KEYS[1] .. " " .. ARGV[1])
    for at = 4, #ARGV do redis.call("HINCRBY", KEYS[5], ARGV[at], ARGV[3]) end
    return redis.call("INCRBY", KEYS[1], ARGV[3])`,
  settle: `
    if redis.call("ZREM", KEYS[3], KEYS[1] .. " " .. ARGV[1]) == 0 then return 0 end
    local event = cmsgpack.unpack(redis.call("HGET", KEYS[2], ARGV[1]))
    local change = ARGV[3] - event[2]
    event[2] = ARGV[3]
    redis.call("HSET", KEYS[2], ARGV[1], cmsgpack.pack(event))
    for at = 3, #event do redis.call("HINCRBY", KEYS[5], event[at], change) end
    return redis.call("INCRBY", KEYS[1], change)`,
};

/** `limits` is the table of rate-limiter-flexible. */
export const SCHEMA: string = `
  DROP TABLE IF EXISTS limits, events, totals;
  CREATE TABLE limits (key varchar(255) PRIMARY KEY, points integer NOT NULL DEFAULT 0, expire bigint);
  CREATE TABLE totals (key text PRIMARY KEY, used bigint NOT NULL CHECK (used <= ${AMPLE}));
  CREATE TABLE events (
    key text, id text, amount bigint NOT NULL, at timestamptz NOT NULL, held_until timestamptz, PRIMARY KEY (key, id)
  );
  CREATE INDEX ON events (held_until) WHERE held_until IS NOT NULL`;

function insertEvent(heldUntil: string): string {
  return `
    WITH inserted AS (
      INSERT INTO events VALUES ($1, $2, 1, now(), ${heldUntil}) ON CONFLICT DO NOTHING RETURNING key, amount
    ) INSERT INTO totals SELECT * FROM inserted ON CONFLICT (key) DO UPDATE SET used = totals.used + excluded.used`;
}

/** The parameters are the counter's key and an ID. */
export const STATEMENTS: typeof SCRIPTS = {
  record: insertEvent("NULL"),
  hold: insertEvent(`now() + interval '${HOLD_SECONDS} seconds'`),
  confirm: "UPDATE events SET held_until = NULL WHERE key = $1 AND id = $2 AND held_until > now()",
};
