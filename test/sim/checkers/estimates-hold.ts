/**
 * No settlement counts twice, and no order of reservations, settlements and cancellations gains a burst. This checker shares nothing
 * with the model, and reads no amount from a verdict. It follows the steady subject of estimate-commands.ts through the log.
 */

import { defined } from "../../../src/base/index.ts";
import type { CheckLimits, Limit, Outcome, Payload, Verdict } from "../../../src/state-machine/index.ts";
import {
  ESTIMATED,
  ESTIMATED_RULE,
  STEADY_SUBJECT,
} from "../../state-machine/generators/estimate-commands.ts";
import { Violation } from "../engine/violation.ts";
import { type Execution, timeAfterReset } from "./reference.ts";

export const ESTIMATE_EVENTS = ["calls allowed beside estimates and settled amounts"] as const;

const { windowMs } = ESTIMATED_RULE;
const MAX = Number(ESTIMATED_RULE.max);

/** The least that each policy must count at a time, of the amounts that it has taken in order. */
const COUNTED: Record<string, (amounts: readonly { at: number; by: number }[], now: number) => number> = {
  "tpm-fixed"(amounts, now) {
    let window = { until: 0, sum: 0 };
    for (const { at, by } of amounts)
      window = at < window.until ? { ...window, sum: window.sum + by } : { until: at + windowMs, sum: by };
    return now < window.until ? window.sum : 0;
  },
  "tpm-sliding": (amounts, now) =>
    amounts.reduce((sum, { at, by }) => sum + (at >= now - (now % windowMs) ? by : 0), 0),
  "tpm-bucket"(amounts, now) {
    let level = { at: 0, units: 0 };
    for (const { at, by } of [...amounts, { at: now, by: 0 }])
      level = { at, units: Math.max(0, level.units - (at - level.at) * MAX) + by * windowMs };
    return level.units / windowMs;
  },
};

class RateLedger {
  readonly amounts: { at: number; by: number }[] = [];
  readonly estimates = new Map<string | undefined, { by: number; until: number }>();
  /** The IDs that have been settled since their latest new reservation. */
  readonly settled = new Set<string | undefined>();
}

/** The returned function takes each committed entry with commands, in order. */
export function estimatesHold(saw: (name: (typeof ESTIMATE_EVENTS)[number]) => void) {
  const ledgers = new Map<string, RateLedger>(ESTIMATED.map((policy) => [policy, new RateLedger()]));
  let now = 0;

  function follow(check: CheckLimits, limit: Limit, verdict: Verdict | undefined): void {
    if (!("policy" in limit) || limit.subject !== STEADY_SUBJECT) return;
    const { policy, event, intent } = limit;
    const ledger = ledgers.get(policy);
    if (ledger === undefined) return;
    const { amounts, estimates, settled } = ledger;
    const by = Number(limit.cost);
    const until = now + (check.hold !== undefined && "afterMs" in check.hold ? check.hold.afterMs : 0);
    const earlier = estimates.get(event);
    if (check.change !== undefined) {
      if (earlier !== undefined && earlier.until > now) earlier.until = Math.max(earlier.until, until);
      return;
    }
    if (intent === "cancel") estimates.delete(event);
    if (intent !== undefined && verdict?.event?.isDuplicate !== false) return;
    if (intent === "settle" && settled.has(event))
      throw new Violation("no settlement counts twice", `${event} in ${policy}`);
    if (intent === "estimate") {
      estimates.set(event, { by, until });
      settled.delete(event);
    } else if (by > 0) amounts.push({ at: now, by });
    if (intent === "settle") {
      estimates.delete(event);
      settled.add(event);
    }
    const grows = by > (earlier !== undefined && earlier.until > now ? earlier.by : 0);
    if (intent === "settle" || !grows) return;
    const held = estimates.values().reduce((sum, one) => sum + (one.until > now ? one.by : 0), 0);
    const counted = defined(COUNTED[policy], "sim: each policy has its algorithm")(amounts, now);
    if (held + counted > MAX)
      throw new Violation("no call gains a burst", `${policy} has ${counted} counted and ${held} held`);
    if (held > by && counted > 0) saw("calls allowed beside estimates and settled amounts");
  }

  function apply(check: CheckLimits, { parts, verdicts }: Outcome & { kind: "done" }): void {
    if (verdicts?.some(({ isExceeded, isEnforced }) => isExceeded && isEnforced)) return;
    for (const [at, limit] of check.limits.entries()) {
      const part = parts?.[at];
      if (part?.kind !== "refused") follow(check, limit, part ? part.verdicts?.[0] : verdicts?.[at]);
    }
  }

  return ({ time = 0 }: Pick<Payload, "time">, executions: readonly Execution[]): void => {
    now = Math.max(now, time);
    for (const {
      command: { operation },
      outcome,
    } of executions)
      if (operation.kind === "limit" && outcome.kind === "done" && !outcome.replayed)
        apply(operation, outcome);
    // A clock reset empties the windows and buckets that are dated after it.
    if (timeAfterReset(executions) !== undefined) ledgers.clear();
  };
}
