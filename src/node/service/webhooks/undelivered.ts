/** Finds what a webhook has not delivered, according to its stored position. */

import { closingTime, isBlank, type Policy } from "../../../state-machine/index.ts";
import { firstEndClosingAt } from "../limiter/usage-report.ts";
import { Interrupted, type Reads, readAnswer } from "../read-steps.ts";
import { PAGE_NOTICES, readClosed, readClosingPolicies } from "./messages.ts";
import type { StoredWebhook } from "./settings.ts";

interface Undelivered {
  /** Both counts include the parked messages. */
  readonly notices: number;
  readonly periods: number;
  /** False if the counts are minimums. */
  readonly complete: boolean;
  /** A new webhook with this start gets all these messages, and the periods that are still open. */
  readonly from: number;
}

/**
 * @param isLate - ends the counting, which `from` does not depend on.
 * @throws {Interrupted}
 */
export function* readUndelivered(stored: StoredWebhook, isLate: () => boolean): Reads<Undelivered> {
  const { from: start = stored.webhook.from, closedFrom, notice = 0 } = stored.progress;
  const { appliedTime } = yield* readAnswer({ kind: "rules", subjects: [] });
  const policies = yield* readClosingPolicies();
  const parked = [...stored.parked.values()];
  const oldest = Math.min(closedFrom, ...parked.map(({ time }) => time));
  // The position is a closing time, but a webhook's start is compared with the ends of periods.
  let from = Math.min(oldest, ...policies.map((policy) => firstEndClosingAt(policy, oldest) - 1));
  const serials = new Set(parked.flatMap((key) => (key.kind === "notice" ? key.serial : [])));
  let after = notice;
  let hasMore: boolean;
  do {
    const { notices } = yield* readAnswer({ kind: "notices", after, limit: PAGE_NOTICES });
    from = Math.min(from, ...notices.map(({ time }) => time));
    for (const one of notices) if (one.time >= start && !isBlank(one)) serials.add(one.serial);
    after = notices.at(-1)?.serial ?? after;
    hasMore = notices.length > 0;
  } while (hasMore && !isLate());
  const { periods, complete } = yield* countPeriods(stored, policies, appliedTime, isLate);
  return {
    notices: serials.size,
    periods,
    complete: complete && !hasMore,
    from: Math.max(from, start),
  };
}

/**
 * Returns a start with which a webhook gets the periods that have ended by `now` and are still open, if there are any.
 * @throws {Interrupted}
 */
export function* readOpenStart(now: number, appliedTime: number): Reads<number | undefined> {
  const starts: number[] = [];
  for (const policy of yield* readClosingPolicies()) {
    const range = [appliedTime + 1, closingTime(policy.closings, now) + 1] as const;
    let after: string | undefined;
    while (policy.settings.lateMs !== undefined && range[0] < range[1]) {
      const { messages, next } = yield* readClosed([policy], policy.name, range, { after });
      const isOpen = messages.some(({ row }) => row.nominalUntil <= now);
      if (isOpen) starts.push(firstEndClosingAt(policy, range[0]) - 1);
      if (isOpen || next === undefined) break;
      after = next;
    }
  }
  return starts.length === 0 ? undefined : Math.min(...starts);
}

function* countPeriods(
  { webhook, progress, parked }: StoredWebhook,
  policies: readonly Policy[],
  now: number,
  isLate: () => boolean,
): Reads<Pick<Undelivered, "periods" | "complete">> {
  const { from = webhook.from, closedFrom, pass } = progress;
  const keys = new Set([...parked.values()].flatMap((one) => (one.kind === "period" ? one.key : [])));
  try {
    for (const name of new Set(closedFrom < now ? policies.map((policy) => policy.name) : [])) {
      let after: string | undefined;
      do {
        if (isLate()) return { periods: keys.size, complete: false };
        const page = yield* readClosed(policies, name, [closedFrom, now], { after });
        for (const { key, time, row } of page.messages) {
          const isPassed = pass !== undefined && time < pass.closedTo && key <= pass.after;
          if (row.nominalUntil > from && !isPassed) keys.add(key);
        }
        after = page.next;
      } while (after !== undefined);
    }
  } catch (error) {
    // A node that is too busy to scan can still remove a webhook.
    if (error instanceof Interrupted) return { periods: keys.size, complete: false };
    throw error;
  }
  return { periods: keys.size, complete: true };
}
