/** Gives the periods that expire within a day their policy's longer `expires`, before the change of the policy is acknowledged. */

import { EXPIRY_PERIODS_MAX, type TimerPosition } from "../../state-machine/index.ts";
import type { Call } from "../http/call.ts";
import { ProblemError } from "../http/problem.ts";
import type { RouteServices } from "../route.ts";
import { withAuthor } from "./author.ts";
import { readState, type StateRead } from "./read.ts";

/** The policy has changed, so any other error would wrongly promise that nothing has. */
function interrupted(): ProblemError {
  const detail =
    "The policy has changed, but periods that expire within a day may still have the old expires. Repeat the request.";
  return new ProblemError("OUTCOME_UNKNOWN", detail);
}

/**
 * Call this even if the request has changed nothing, because it may be the retry of a raise.
 * @param index - the log entry of the change.
 * @throws {ProblemError} OUTCOME_UNKNOWN.
 */
export async function extendExpiries(
  call: Call,
  { service }: RouteServices,
  policy: string,
  index: number,
): Promise<void> {
  let after: TimerPosition | undefined;
  do {
    const { answer }: StateRead<"expiringPeriods"> = await readState(
      service,
      { kind: "expiringPeriods", policy, after },
      { consistency: "stale", minIndex: index },
    ).catch((error: unknown) => {
      throw error instanceof ProblemError ? interrupted() : error;
    });
    for (let first = 0; first < answer.periods.length; first += EXPIRY_PERIODS_MAX) {
      const periods = answer.periods.slice(first, first + EXPIRY_PERIODS_MAX);
      // The node makes this write, because the caller needs no `write` permission to keep counters longer.
      const operation = { kind: "applyExpiry", policy, periods } as const;
      const { kind } = await service.forward(withAuthor({ operation }, call, call.authorization?.caller));
      if (kind !== "applied") throw interrupted();
    }
    after = answer.next;
    // A caller that has timed out retries, and its searches must not pile up.
    if (after !== undefined && call.socket?.destroyed) throw interrupted();
  } while (after !== undefined);
}
