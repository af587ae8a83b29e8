/** `reserve()`: one limit check with a hold, and the requests that renew and settle it. */

import { NotBilled } from "../billing/errors.ts";
import type { UsageResult } from "../billing/types.ts";
import type { Usage } from "../billing/usage.ts";
import { randomId } from "../connection/random-id.ts";
import { OPTIONS, RESERVED_LIMIT } from "../encoding/arguments.ts";
import { checkArray, type Int64 } from "../encoding/checks.ts";
import { CHECKED_LATER, Shape } from "../encoding/shape.ts";
import { invalid, type LimitOptions, type LimitResult, type PolicyLimit } from "./limit.ts";
import type {
  Reservation,
  ReservedLimit,
  ReserveOptions,
  Settlement,
  SettleOptions,
} from "./reservation-types.ts";

interface Client {
  readonly usage: Usage;
  limit(limits: readonly PolicyLimit[], options: LimitOptions): Promise<LimitResult>;
}

/** A limit in which the reservation has a hold or a slot. */
interface Held {
  readonly kind: "period" | "window" | "slot";
  /** Only a period has `at`. */
  readonly limit: ReservedLimit & { readonly event: string; readonly at?: string };
  readonly by: Int64;
}

export async function reserve(
  client: Client,
  limits: readonly ReservedLimit[],
  options: ReserveOptions,
): Promise<Reservation> {
  OPTIONS.reserve.check(options);
  checkArray("limits", limits, "INVALID_BODY");
  for (const limit of limits) RESERVED_LIMIT.check(limit);
  const { event = randomId(), hold = "1m", signal } = options;
  const result = await client.limit(limits, { ...options, ...(signal && { signal }), event, hold });
  const held = result.allowed ? findHeld(limits, result, event) : [];
  const names = Object.fromEntries(limits.map(({ policy }) => [policy, CHECKED_LATER]));
  return {
    ...result,
    event,
    async renew(until = hold, given = {}) {
      OPTIONS.call.check(given);
      if (held.length === 0) throw invalid("this reservation holds nothing that could be renewed");
      return await client.limit(
        held.map(({ limit }) => ({ ...limit, hold: until, renew: true })),
        given,
      );
    },
    async settle(amounts = {}, given = {}) {
      OPTIONS.settle.check(given);
      new Shape(names, { subject: "the amounts of settle()", toError: invalid }).check(amounts);
      for (const [policy, amount] of Object.entries(amounts))
        if (amount < 0)
          throw invalid(`the amount of ${policy} must not be negative; record a refund as its own event`);
      // An expired hold has lost its label.
      const { label = options.label, signal } = given;
      return await settle(client, held, new Map(Object.entries(amounts)), {
        ...given,
        ...(signal && { signal }),
        label,
      });
    },
  };
}

function findHeld(limits: readonly ReservedLimit[], result: LimitResult, event: string): Held[] {
  return limits.flatMap(({ policy, subject }, position): Held[] => {
    const { slot, by, at, key } = result.limits?.[position] ?? result;
    const limit = { policy, subject, event };
    if (slot !== undefined) return [{ kind: "slot", limit, by: 0 }];
    if (by === undefined || at === undefined) return [];
    return [
      key?.endsWith(":window")
        ? { kind: "window", limit, by }
        : { kind: "period", limit: { ...limit, at }, by },
    ];
  });
}

async function settle(
  client: Client,
  held: readonly Held[],
  amounts: ReadonlyMap<string, Int64>,
  { label, ifClosed, ...options }: SettleOptions,
): Promise<Settlement[]> {
  // Beside a period or a slot, a fixed window holds the cost until the window ends.
  const onlyWindows = held.every(({ kind }) => kind === "window");
  const changed = held.filter(
    ({ kind, limit }) => kind !== "window" || onlyWindows || amounts.has(limit.policy),
  );
  if (changed.length === 0) return [];
  const owners = changed.map(({ limit: { policy, subject } }) => ({ policy, subject }));
  if (changed.every(({ kind }) => kind === "slot")) {
    // Unlike usage, a release needs only the `limit` permission.
    await client.limit(
      changed.map(({ limit }) => ({ ...limit, release: true })),
      options,
    );
    return owners.map((owner) => ({ ...owner, status: "released" }));
  }
  const missing = changed
    .filter(({ kind, limit }) => kind !== "slot" && amounts.has(limit.policy))
    .map(({ limit }) => limit.policy)
    .filter((policy) => Number.isNaN(amounts.get(policy) ?? Number.NaN));
  const events = changed.map(({ kind, limit, by }) => ({
    ...limit,
    by: kind === "slot" || missing.includes(limit.policy) ? by : (amounts.get(limit.policy) ?? by),
    ...(kind === "period" && { label, ifClosed }),
  }));
  const withOwners = (results: readonly UsageResult[]): Settlement[] =>
    results.map((result, position) => ({ ...owners[position], ...result }) as Settlement);
  const results = await client.usage.record(events, options).catch((error) => {
    throw error instanceof NotBilled ? new NotBilled(withOwners(error.results)) : error;
  });
  // Throwing any earlier would leave the call unbilled, and its slots taken.
  if (missing.length > 0)
    throw new TypeError(`settle() got no amount for ${missing.join(", ")}, and recorded the reserved cost`);
  return withOwners(results);
}
