/**
 * The scripts of limits for Python that keep a sliding window in two counters, for the current window and the one before. The
 * current one lives for two windows: once its own is over, it counts as the one before.
 */

import { makeAdd } from "./counting.ts";
import { leftMs, parseExpiry } from "./expiry.ts";
import { firstResult, type OperationPlan, type Plan, parseInt64, parseKey } from "./plan.ts";
import { bulk, integer, nil, type Protocol } from "./replies.ts";
import type { Runner } from "./runner.ts";

type Seen = ReturnType<typeof firstResult>;

interface Window {
  /** Undefined if there is no such counter. */
  readonly count: bigint | undefined;
  /** As `PTTL` says it. */
  readonly leftMs: number;
}

interface Windows {
  readonly before: Window;
  readonly current: Window;
  /** Whether the current counter has become the one before, and nobody has written this yet. */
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

/** Both counts, and how long they are kept. */
export function slidingWindow(
  keys: readonly string[],
  [seconds]: readonly string[],
  protocol: Protocol,
): OperationPlan {
  const lengthMs = parseLengthMs(seconds);
  const shown = ({ count, leftMs: left }: Window): string =>
    (count === undefined ? nil(protocol) : bulk(`${count}`)) + integer(left);
  return {
    kind: "count",
    operations: keys.map((key) => ({ kind: "read", key: parseKey(key) })),
    reply: (outcomes, time) => {
      const { before, current } = computeWindows(outcomes.map(firstResult), lengthMs, time);
      return `*4\r\n${shown(before)}${shown(current)}`;
    },
    needsTime: true,
  };
}

/** Counts `amount` if the limit allows it: the window before weighs as much of its count as still overlaps. */
export function acquireInWindow(
  keys: readonly string[],
  [limit, seconds, amount]: readonly string[],
  { protocol, runner }: { readonly protocol: Protocol; readonly runner: Runner },
): Plan {
  const [beforeKey, key] = [parseKey(keys[0]), parseKey(keys[1])];
  // Rejects a window that is not positive, as the script's `SET … PX` does in Redis.
  parseExpiry("EX", seconds, "evalsha");
  const [max, by, lengthMs] = [parseInt64(limit), parseInt64(amount), parseLengthMs(seconds)];
  const attempt = async (): Promise<boolean | undefined> => {
    const seen = (await runner.readCounters([beforeKey, key])).map(firstResult);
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
      // Others may count meanwhile, but the window must be the same.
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
