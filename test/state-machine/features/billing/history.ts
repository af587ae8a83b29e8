/** A random history of about eight periods, which the auditor checks. */

import { Auditor } from "./auditor.ts";
import { Customers } from "./customers.ts";

const STEPS = 250;

export const HISTORY_CASES: readonly string[] = [
  ...["counted", "held", "exceeded", "closed", "expired"].map((status) => `new: ${status}`),
  "redelivered: duplicate",
  "redelivered: expired",
  "settled in an earlier period",
  "moved to the running period",
  "newPeriod",
  "newPeriod after a future event",
  "numbered key",
  "cut period",
  "earlier limit",
  "invoice",
  "warning",
  "clock reset",
  "recreated policy",
];

export const ERASING_CASES: readonly string[] = [
  "forced erasure: done",
  "unforced erasure: done",
  "unforced erasure: refused",
  "new expiry: updated",
  "new expiry: removed",
];

/** @param erases - adds erasures and new expiries. */
export function runHistory(seed: number, saw: (name: string) => void, erases: boolean = false): void {
  const customers = new Customers(seed);
  const { cluster, timeline, prng, periodMs } = customers;
  const auditor = new Auditor(cluster, timeline, saw);
  const hasBacklog = prng.chance(0.2);
  if (hasBacklog) cluster.limits = { ...cluster.limits, expiredRemoved: 1 };
  customers.onReply = (usage, reply) => auditor.replied(usage, reply);
  const advanceTo = (time: number, isWrong = false): void => {
    cluster.advanceTo(time);
    auditor.timePassed(isWrong);
  };
  const recreate = (): void => {
    customers.recreatePolicy();
    saw("recreated policy");
  };
  const requests = [
    [25, () => customers.record()],
    [20, () => customers.redeliver()],
    [5, () => customers.call()],
    [6, () => customers.reserve()],
    [6, () => customers.settle()],
    [1, () => customers.resetSubject()],
    [5, () => customers.changePolicy()],
    [prng.pick([1, 6]), () => customers.changeOverride()],
    [2, () => customers.subscribe((subject) => auditor.periodEnded(subject))],
    [0.3, recreate],
  ] as const;
  const jumpAndReset = (): void => {
    const { time } = cluster;
    customers.note("clock jump");
    advanceTo(time + periodMs * prng.pick([0.1, 1, 3, 20]), true);
    for (let left = prng.between(0, 6); left > 0; left--) customers.step(requests);
    customers.note("clock reset");
    auditor.timePassed(true);
    cluster.resetClock(time + 1_000);
    timeline.resetClock(cluster.time);
    auditor.clockWasReset();
    saw("clock reset");
  };
  const renewExpiry = (): void => {
    if (prng.chance(0.7)) customers.changeExpires();
    customers.note("new expiry");
    auditor.applyExpiry();
  };
  const actions = [
    ...requests,
    [22, () => advanceTo(customers.drawLaterTime())],
    [prng.pick([1, 8]), () => auditor.runInvoiceJob()],
    [2, () => auditor.checkReports(customers.drawTimestamp())],
    [erases ? 5 : 0, () => customers.leave((subject, isForced) => auditor.erase(subject, isForced))],
    [erases ? 2 : 0, renewExpiry],
  ] as const;
  // A second jump would remove the rows that the first has expired. clock.test.ts has that case.
  const jumpStep = prng.between(0, 2 * STEPS);
  try {
    for (let step = 0; step < STEPS; step++) {
      if (step === jumpStep) jumpAndReset();
      customers.step(actions);
      auditor.timePassed(false);
    }
    customers.changePolicy({ lateMs: 1_000 });
    for (const usage of customers.sent) customers.deliver(usage);
    for (let step = 0; step < 4; step++) {
      advanceTo(cluster.time + periodMs / 2);
      auditor.runInvoiceJob();
    }
  } catch (error) {
    throw customers.explain(error);
  }
}
