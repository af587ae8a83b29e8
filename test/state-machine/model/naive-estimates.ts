/** Estimates in the naive model: the holds of one counter beside a rate limit. */

import { type Changed, EXPIRY_MS_MAX } from "../../../src/state-machine/index.ts";
import type { LimiterCounters, OpenId } from "./naive-account.ts";
import { type Counter, clamped, type Hold, sumHolds, withoutId } from "./naive-events.ts";

/** These rules need payload format 13. */
export const ESTIMATE_CASES = [
  "estimates held by a fixed window",
  "estimates held by a sliding window",
  "estimates held by a bucket",
  "calls refused only because of estimates",
  "estimates settled",
  "settlements above the capacity",
  "settlements without an estimate ignored",
  "late settlements counted",
  "estimates renewed",
  "estimates cancelled",
  "holds of a quota cancelled",
  "slots cancelled",
  "cancellations ignored",
] as const;

/** The simulator reaches these too seldom to require them. */
export const RARE_ESTIMATE_CASES = [
  "calls without intent refused for an estimate",
  "reservations that replaced a lost estimate",
  "late settlements repeated in their request",
] as const;

export type EstimateCase = (typeof ESTIMATE_CASES | typeof RARE_ESTIMATE_CASES)[number];

const LINGER_MS = 60_000;

/** One subject's estimates in one policy. A change returns a new object, and only `save` changes the model. */
export interface Estimates {
  readonly sum: bigint;
  /** Whether the call makes, renews or ends an estimate. */
  readonly isOwn: boolean;
  readonly isEnforced: boolean;
  /** An estimate that lasts until now is ended. */
  with(id: OpenId, by: bigint, until: number): Estimates;
  save(): Changed[];
}

export function openEstimates(
  counters: LimiterCounters,
  {
    key,
    counter,
    now,
  }: { readonly key: string; readonly counter: Counter | undefined; readonly now: number },
  call: Pick<Estimates, "isOwn" | "isEnforced"> & { onSave(): void },
): Estimates {
  const estimates: Estimates = {
    ...call,
    sum: sumHolds(counter),
    save: () => [],
    with({ name: id, at: eventAt }, by, until) {
      const others = withoutId(counter ?? { value: 0n, revision: 0, ids: [] }, id);
      const own: Hold[] = until > now ? [{ key, at: until, hold: { id, by }, eventAt }] : [];
      const holds = [...(others.holds ?? []), ...own];
      const ids = [...others.ids, ...own.map(() => id)];
      const { expiry: earlier = now } = counter ?? {};
      const expiry = until <= earlier ? earlier : Math.min(until + LINGER_MS, EXPIRY_MS_MAX);
      const sum = sumHolds({ holds });
      const save = (): Changed[] => {
        call.onSave();
        return [counters.put(key, clamped(sum), expiry, (stored) => ({ ...stored, ids, holds }))];
      };
      return { ...estimates, sum, save };
    },
  };
  return estimates;
}
