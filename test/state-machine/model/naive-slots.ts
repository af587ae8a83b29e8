/** Concurrency limits in the naive model: the calls in progress are the holds of one counter. */

import { type CheckLimits, FOREVER, type Limit } from "../../../src/state-machine/index.ts";
import { type Account, holdExpiry, type LimiterCounters, type OpenId } from "./naive-account.ts";
import { sumHolds, withoutId } from "./naive-events.ts";

interface Opened {
  readonly account: Account;
  readonly id?: OpenId;
}

/**
 * @param opened - the limit as an ordinary counter.
 * @param hasSeats - whether the rules of payload format 6 apply.
 */
export function slotAccount(
  counters: LimiterCounters,
  opened: Opened,
  now: number,
  hasSeats: boolean,
): Account {
  const { name: key, capacity, held = 0n, resetAt = hasSeats && held > 0n ? FOREVER : now } = opened.account;
  const toExpiry = (time: number): number | undefined => (hasSeats && time === FOREVER ? undefined : time);
  const { name = "", state, hold } = opened.id ?? {};
  const account: Account = {
    kind: "slots",
    name: key,
    capacity,
    windowMs: undefined,
    resetAt: toExpiry(resetAt),
    denominator: 1n,
    slot: state === "held" ? { id: name, until: hold?.at ?? 0 } : undefined,
    usedAt: () => held,
    charge: () => account,
    clear: () => account,
    save: () => [],
    occupy(given, by, until) {
      const id = given ?? `~${counters.revision() + 1}`;
      const before = (held > 0n && counters.get(key)) || { value: 0n, revision: 0, ids: [] };
      const own = until > now ? [{ key, at: until, hold: { id, by } }] : [];
      const holds = [...(withoutId(before, id).holds ?? []), ...own];
      const ids = holds.flatMap((one) => one.hold?.id ?? []);
      const [used, expiry] = [
        sumHolds({ holds }),
        toExpiry(holds.length > 0 ? Math.max(resetAt, until) : now),
      ];
      const save = () => [counters.put(key, used, expiry, (counter) => ({ ...counter, ids, holds }))];
      return { ...account, resetAt: expiry, slot: { id, until }, usedAt: () => used, save };
    },
  };
  return account;
}

/** A settlement frees its slot. Any other call takes one, under its own ID if it is a reservation. */
export function stepSlots(
  { account, id, limit: { cost } }: Opened & { readonly limit: Limit },
  { hold, isUsage }: CheckLimits,
  { settles, isSeat }: Readonly<Record<"settles" | "isSeat", boolean>>,
  now: number,
): { readonly after: Account; readonly wait: number | undefined } {
  const { capacity, slot, occupy = () => account } = account;
  if (!hold && (isUsage || settles || slot))
    return { wait: 0, after: slot ? occupy(slot.id, 0n, now) : account };
  const more = cost - ((hold && id?.hold?.hold?.by) ?? 0n);
  const fits = (slot !== undefined && more <= 0n) || account.usedAt(now) + more <= capacity;
  return {
    wait: fits ? 0 : cost > capacity || isSeat ? undefined : 1_000,
    after:
      cost === 0n ? account : occupy(hold && id?.name, cost, holdExpiry(hold ?? { afterMs: 60_000 }, now)),
  };
}
