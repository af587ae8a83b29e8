import type { Verdict } from "../../types.ts";

/** The largest cost that fits. It is negative if the limit is exceeded. */
export function availableAmount({
  capacity,
  extra = 0n,
  used,
  blockedUntil,
}: Pick<Verdict, "capacity" | "extra" | "used" | "blockedUntil">): bigint {
  return blockedUntil === undefined ? capacity + extra - used : 0n;
}

export function isRefusal({ isExceeded, isEnforced }: Verdict): boolean {
  return isExceeded && isEnforced;
}
