/**
 * The sliding-window scripts of the Python package `limits`. The scripts use two counters, one for the current window
 * and one for the previous window. The current window's counter expires after two window lengths. Once the first window
 * length has passed, its count belongs to the previous window.
 */

import { makeAdd } from "./counting.ts";
import { leftMs, parseExpiry } from "./expiry.ts";
import { parseKey } from "./keys.ts";
import {
  CommandError,
  type CommandInput,
  firstResult,
  type OperationPlan,
  type Plan,
  parseInt64,
} from "./plan.ts";
import { REDIS_ERRORS } from "./redis-errors.ts";
import { bulk, error, integer, nil } from "./replies.ts";
import type { Runner } from "./runner.ts";

type Seen = ReturnType<typeof firstResult>;

interface Window {
  /** Undefined if there is no such counter. */
  readonly count: bigint | undefined;
  /** The TTL in ms, as `PTTL` returns it. */
  readonly leftMs: number;
}

interface Windows {
  readonly before: Window;
  readonly current: Window;
  /**
   * Whether the current window's counter is older than one window length. Its count then belongs to the previous
   * window, but has not been moved to the previous window's key yet.
   */
  readonly isShifted: boolean;
}

function computeWindows([before, current]: readonly Seen[], lengthMs: number, time: number): Windows {
  const window = (seen: Seen): Window => ({
    count: seen === undefined || seen.revision === 0 ? undefined : seen.value,
    leftMs: leftMs(seen, time),
  });
  const latest = window(current);
  const isShifted = latest.leftMs > 0 && latest.leftMs < lengthMs;
  if (!isShifted) return { before: window(before), current: latest, isShifted };
  return { before: latest, current: { count: 0n, leftMs: latest.leftMs + lengthMs }, isShifted };
}

function parseLengthMs(seconds: string | undefined): number {
  return Number(parseInt64(seconds)) * 1_000;
}

export function slidingWindow(
  keys: readonly string[],
  [seconds]: readonly string[],
  { protocol, database }: Omit<CommandInput, "args">,
): OperationPlan {
  const lengthMs = parseLengthMs(seconds);
  const shown = ({ count, leftMs: left }: Window): string =>
    (count === undefined ? nil(protocol) : bulk(`${count}`)) + integer(left);
  return {
    kind: "count",
    operations: keys.map((key) => ({ kind: "read", key: parseKey(key, database) })),
    reply: (outcomes, time) => {
      if (outcomes.some((outcome) => firstResult(outcome)?.small)) return error(REDIS_ERRORS.wrongType);
      const { before, current } = computeWindows(outcomes.map(firstResult), lengthMs, time);
      return `*4\r\n${shown(before)}${shown(current)}`;
    },
    needsTime: true,
  };
}

/**
 * Adds `amount` if the limit allows it. The previous window's count is weighted by how much of that window still lies
 * within the sliding window.
 */
export function acquireInWindow(
  keys: readonly string[],
  [limit, seconds, amount]: readonly string[],
  { protocol, database, runner }: Omit<CommandInput, "args"> & { readonly runner: Runner },
): Plan {
  const beforeKey = parseKey(keys[0], database);
  const key = parseKey(keys[1], database);
  // This call only validates: it rejects a window length that is not positive, as the script's `SET … PX` does in
  // Redis.
  parseExpiry("EX", seconds, "evalsha");
  const max = parseInt64(limit);
  const by = parseInt64(amount);
  const lengthMs = parseLengthMs(seconds);
  const attempt = async (): Promise<boolean | undefined> => {
    const seen = (await runner.readCounters([beforeKey, key])).map(firstResult);
    if (seen.some((one) => one?.small)) throw new CommandError(REDIS_ERRORS.wrongType);
    const { before, isShifted } = computeWindows(seen, lengthMs, await runner.time());
    const weight = Math.floor((Number(before.count ?? 0n) * Math.max(0, before.leftMs)) / lengthMs);
    const room = max - BigInt(weight);
    const expiresAt = seen[1]?.expiresAt ?? 0;
    if (isShifted && by > room) return false;
    const done = await runner.transact(
      isShifted
        ? [
            { kind: "set", key: beforeKey, value: before.count ?? 0n, expiry: { at: expiresAt } },
            { kind: "set", key, value: by, expiry: { at: expiresAt + lengthMs } },
          ]
        : [{ ...makeAdd(key, by), max: room, expiry: { afterMs: 2 * lengthMs } }],
      // The keys to watch. Concurrent increments are allowed, but the transaction fails if another client has started a
      // new window.
      [beforeKey, ...(isShifted ? [key] : [])].map((name, at) => ({
        key: name,
        revision: seen[at]?.revision ?? 0,
      })),
    );
    return done === undefined ? undefined : done.parts[0]?.kind === "done";
  };
  return {
    kind: "ask",
    ask: async () => {
      let isCounted = await attempt();
      while (isCounted === undefined) isCounted = await attempt();
      return isCounted ? integer(1) : nil(protocol);
    },
  };
}
