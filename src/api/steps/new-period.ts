/** Prepares a change of an override or an assignment that has `newPeriod`. */

import { setTimeout as sleep } from "node:timers/promises";
import { assert } from "../../base/index.ts";
import { anchorTime } from "../../node/service/index.ts";
import type { Calendar } from "../../state-machine/index.ts";
import { ProblemError } from "../http/problem.ts";
import type { RouteServices } from "../route.ts";
import { toProblemError } from "./access.ts";
import { runCheck } from "./check-limits.ts";
import { formatTimestamp } from "./response-bodies.ts";

/** The request waits for an anchor that is this far ahead, as from a client whose clock is a little fast. */
const AHEAD_MS_MAX = 2_000;

export function hasBegun(anchor: string, zone: string | undefined, time: number): boolean {
  return anchorTime(anchor, zone) - time <= AHEAD_MS_MAX;
}

/**
 * Returns the value of `PutOverride.newPeriod`. It does not depend on the zone, which may differ when a request is repeated.
 * @param time - the cluster time.
 * @throws {ProblemError} INVALID_BODY if the anchor is missing or in the future.
 */
export async function awaitAnchor({ anchor, zone }: Calendar, time: number): Promise<number> {
  if (anchor === undefined) throw new ProblemError("INVALID_BODY", "newPeriod needs anchor");
  if (!hasBegun(anchor, zone, time))
    throw new ProblemError(
      "INVALID_BODY",
      `with newPeriod, anchor must not be after the cluster's time, ${formatTimestamp(time)}`,
    );
  const aheadMs = anchorTime(anchor, zone) - time;
  if (aheadMs > 0) await sleep(aheadMs);
  return Math.max(0, Date.parse(anchor));
}

/** Only a stored period can be ended. A check without a cost stores the periods of the counters that have none. */
export async function storeRunningPeriod(
  { limiter, service }: RouteServices,
  policy: string,
  subject: string,
): Promise<void> {
  const check = limiter.check(
    { operation: { kind: "limit", limits: [{ policy, subject, cost: 0n }] } },
    false,
  );
  const result = await runCheck(service, check, undefined, true);
  assert(result.kind !== "redirect", "limit: a forwarded write is not redirected");
  if (result.kind === "failed") throw toProblemError(result);
  const { outcome } = result;
  // After any other refusal, as for a Redis string under the period's key, there is no period to store.
  if (outcome.kind === "refused" && (outcome.code === "POLICY_CHANGED" || outcome.code === "CLOCK_SKEW"))
    throw new ProblemError(outcome.code, outcome.detail);
}
