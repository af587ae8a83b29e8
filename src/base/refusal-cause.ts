/** Why a limit has refused a call. */

/** A check's result does not separate `credit`, `overage` and an override of 0. Without the subject's rules, all are `balance`. */
export type RefusalCause =
  | ("rate" | "allowance" | "concurrency" | "holds" | "blocked" | "tooLarge" | "budget")
  | ("balance" | "credit" | "overage" | "disabled");

interface RefusedCheck extends Readonly<Record<"cost" | "limit" | "held", bigint>> {
  readonly kind: "rate" | "allowance" | "concurrency";
  /** Negative if the limit is exceeded. */
  readonly available: bigint;
  /** Whether credit or overage may extend the limit. */
  readonly hasBalance: boolean;
  readonly isBlocked: boolean;
}

/** @param key - the counter of a policy's limit, if it has one. */
export function findLimitKind(key: string | undefined, windowMs: number | undefined): RefusedCheck["kind"] {
  if (windowMs === undefined) return key === undefined ? "concurrency" : "allowance";
  return key === undefined || key.endsWith(":window") ? "rate" : "allowance";
}

export function findRefusalCause(check: RefusedCheck): RefusalCause {
  const { cost, limit, held } = check;
  if (check.isBlocked) return "blocked";
  if (held > 0n && cost <= check.available + held) return "holds";
  if (check.hasBalance) return "balance";
  if (limit === 0n) return "disabled";
  return cost > limit ? "tooLarge" : check.kind;
}

/** One sentence. A newer node may report an unknown cause. */
export function formatRefusal(
  refusal: Readonly<Record<"cost" | "limit" | "remaining", bigint>> & {
    readonly cause?: string;
    /** The name of the budget, whose amounts are `limit` and `remaining`. */
    readonly budget?: string | undefined;
    readonly measure?: string | undefined;
  },
  format: (amount: bigint) => string = String,
): string {
  const { cost, limit, remaining, cause } = refusal;
  const left = format(remaining);
  const max = format(limit);
  const were = remaining === 1n ? "was" : "were";
  const reasons: Record<RefusalCause, string> = {
    rate: `and the rate limit of ${max} had ${left} left`,
    allowance: `and the allowance of ${max} had ${left} left`,
    concurrency: `and the limit of ${max} at once had ${left} free`,
    holds: `and ${left} ${were} left, because holds or estimates had reserved the rest`,
    blocked: "but the subject was blocked for exceeding its limit",
    tooLarge: `which never fits the limit of ${max}`,
    budget: `and the budget ${refusal.budget} had ${left} of ${max} left`,
    balance: `and ${left} ${were} available, including any credit and overage`,
    credit: `and ${left} of ${limit > 0n ? "allowance and " : ""}credit ${were} left`,
    overage: `and ${left} ${were} left before the cap on overage`,
    disabled: "but the limit was set to allow nothing",
  };
  // The cost of a peak is the whole reading, but `remaining` counts from the peak so far.
  const needed = refusal.measure === "peak" ? `a peak of ${format(cost)}` : format(cost);
  return `Needed ${needed}, ${reasons[cause as RefusalCause] ?? `and ${left} ${were} left`}.`;
}
