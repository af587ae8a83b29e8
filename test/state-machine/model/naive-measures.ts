/** The measures `distinct` and `peak` in the naive model. */

import type { CheckLimits, Limit, PolicySettings, RefusalCode } from "../../../src/state-machine/index.ts";
import type { Account } from "./naive-account.ts";

export type Measure = PolicySettings["measure"];

/** These rules need payload format 12. */
export const MEASURE_CASES = [
  "new IDs counted",
  "known IDs allowed",
  "readings that raised the peak",
  "readings below the peak",
  "readings without an ID refused",
  "checks that a measure cannot take",
  "amounts or labels that a measure cannot take",
  "direct writes to a measure refused",
] as const;

/** The simulator reaches these too seldom to require them. */
export const RARE_MEASURE_CASES = [
  "known IDs allowed above the limit",
  "readings allowed above a lowered limit",
  "IDs of another period counted again",
  "fragments with their own allowance",
  "changes of a measure refused",
  "adoptions by a measure refused",
] as const;

/** These rules need payload format 13. */
export const STRICT_MEASURE_CASES = [
  "usage of a measure refused without a timestamp",
  "known IDs refused by an override of 0",
] as const;

export type MeasureCase = (
  | typeof MEASURE_CASES
  | typeof RARE_MEASURE_CASES
  | typeof STRICT_MEASURE_CASES
)[number];

export function refuseForMeasure(
  measure: Measure,
  check: CheckLimits,
  limit: Limit,
): RefusalCode | undefined {
  if (measure === undefined) return undefined;
  const { cost, event, label } = limit;
  if (check.hold || check.change || check.resets || (event !== undefined && check.limits.length > 1))
    return "POLICY_CONFLICT";
  if (event === undefined && cost > 0n) return "POLICY_CONFLICT";
  if (measure === "peak") return label === undefined ? undefined : "EVENT_CONFLICT";
  return event !== undefined && (cost === 0n || cost > 1n) ? "EVENT_CONFLICT" : undefined;
}

/** How much a call changes the recorded usage. */
export function measuredAmount(measure: Measure, { value = 0n, held = 0n }: Account, cost: bigint): bigint {
  if (measure !== "peak" || cost < 0n) return cost;
  const peak = value - held;
  return (cost > peak ? cost : peak) - peak;
}
