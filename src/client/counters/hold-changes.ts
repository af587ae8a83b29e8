import { formatTime, type Int64, optionalInt64 } from "../encoding/checks.ts";
import type { Json } from "../encoding/json.ts";
import { CHECKED_LATER, EXPIRY, type Fields } from "../encoding/shape.ts";
import type { WriteOptions } from "../types.ts";
import { PERIOD, type PeriodOptions, periodFields } from "./period.ts";

interface Confirmation extends PeriodOptions {
  /** The part of the hold that stays, with the same sign as the hold. The rest is released. By default all of it stays. */
  readonly by?: Int64;
}

export interface Resize extends PeriodOptions {
  /** The new amount of the hold. The counter changes by the difference from the old amount. */
  readonly by: Int64;
  /** The change is refused with LIMIT_REACHED if it would lower the counter to a value below this minimum. */
  readonly min?: Int64;
  /** The change is refused with LIMIT_REACHED if it would raise the counter to a value above this maximum. */
  readonly max?: Int64;
  /** The new expiry of the hold: a duration such as `15m`, a `Date` or a timestamp. By default the expiry is unchanged. */
  readonly hold?: string | Date;
}

/** With `per`, the hold is searched in the current and the previous period. */
export interface ReleaseOptions extends WriteOptions, PeriodOptions {}

export interface ConfirmOptions extends ReleaseOptions, Confirmation {}

/** A batch operation that confirms or releases a hold. Only `confirm` takes `by`. */
export interface SettleOperation extends Confirmation {
  readonly op: "confirm" | "release";
  readonly key: string;
  readonly once: string;
}

/** A batch operation that changes the amount of a hold. */
export interface ResizeOperation extends Resize {
  readonly op: "resize";
  readonly key: string;
  readonly once: string;
}

/** The `once` ID of a hold, or its `event`. */
export type HoldId = string | { readonly event: string };

/** A batch operation on a hold that was created with `event`. */
export type EventHoldOperation = (Omit<SettleOperation, "once"> | Omit<ResizeOperation, "once">) & {
  readonly event: string;
};

export const CONFIRMATION: Fields<Confirmation> = { ...PERIOD, by: CHECKED_LATER };
export const RESIZE: Fields<Resize> = {
  ...CONFIRMATION,
  min: CHECKED_LATER,
  max: CHECKED_LATER,
  hold: EXPIRY,
};

/** Returns the fields of the request body. @throws {Refused} INVALID_BODY. */
export function holdBody(
  { once, event }: { readonly once?: string; readonly event?: string },
  change: Partial<Resize>,
): Readonly<Record<string, Json | undefined>> {
  return {
    once,
    event,
    by: optionalInt64("by", change.by),
    min: optionalInt64("min", change.min),
    max: optionalInt64("max", change.max),
    hold: formatTime(change.hold, "hold"),
    ...periodFields(change),
  };
}
