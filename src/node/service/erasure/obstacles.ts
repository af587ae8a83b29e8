/**
 * Finds what an erasure would lose: a plan, live credit, periods that may be on no invoice yet, and the application's counters. These
 * rules use only reads, so they can change without a cluster version.
 */

import { type Inventory, type Policy, withNetwork } from "../../../state-machine/index.ts";
import { resolveCounters, type UsageRow, type UsageSelection, usagePage } from "../limiter/usage-report.ts";
import { Interrupted, type Reads, readAnswer } from "../read-steps.ts";
import { parseWebhooks, type StoredWebhook } from "../webhooks/settings.ts";

/** All times are in ms since 1970. */
export type Obstacle =
  /** `endsAt` is set if the plan is cancelled, and `startsAt` if the subject has yet to get it. */
  | {
      readonly reason: "plan";
      readonly plan: string;
      readonly startsAt?: number | undefined;
      readonly endsAt?: number | undefined;
    }
  | { readonly reason: "credit"; readonly policy: string; readonly left: bigint }
  /** The keys under `POLICY:SUBJECT:` that are not the policy's own. */
  | { readonly reason: "counters"; readonly policy: string; readonly keys: readonly string[] }
  | (Periods & PeriodState);

interface Periods {
  readonly policy: string;
  readonly keys: readonly string[];
  readonly overage: bigint;
  /** The latest result of `findFinalTime`. Undefined if the search was cut short, so that there may be later periods. */
  readonly finalAt: number | undefined;
}

type PeriodState =
  | { readonly reason: "open" }
  /** Without `webhook`, the periods lack an `invoicedTo` that covers them. */
  | { readonly reason: "unbilled"; readonly webhook?: string | undefined; readonly isParked?: boolean };

interface Billing {
  /** The cluster time. */
  readonly time: number;
  readonly invoicedTo: number | undefined;
  readonly webhooks: readonly StoredWebhook[];
}

/** A search of a policy ends after about this many periods. Any period that it finds is an obstacle. */
const PERIODS_MAX = 100;
/** Later than any event's timestamp can be, and early enough for the calendar. */
const LAST_TIME = Date.UTC(9000, 0);

/** Follows a linearizable read. */
export function* findObstacles(
  { parts }: Inventory,
  policies: readonly Policy[],
  invoicedTo: number | undefined,
): Reads<Obstacle[]> {
  const obstacles: Obstacle[] = [];
  const webhooks = parseWebhooks((yield* readAnswer({ kind: "settings" })).settings);
  const { time } = yield* readAnswer({ kind: "rules", subjects: [] }, "linearizable");
  for (const { policy: name, subject, grants } of parts) {
    if (name === undefined) {
      obstacles.unshift(...(yield* findPlan(subject)));
      continue;
    }
    const live =
      grants > 0
        ? (yield* readAnswer({ kind: "grants", policy: name, subject }, "linearizable")).grants
        : undefined;
    if (live?.length)
      obstacles.push({
        reason: "credit",
        policy: name,
        left: live.reduce((sum, { left }) => sum + left, 0n),
      });
    const owners = policies.filter(
      (policy) => policy.name === name && withNetwork(policy.settings, { subject }).subject === subject,
    );
    for (const policy of owners)
      obstacles.push(...(yield* findPeriods(policy, subject, { time, invoicedTo, webhooks })));
    const keys = yield* findOtherKeys(owners, `${name}:${subject}:`);
    if (keys.length > 0) obstacles.push({ reason: "counters", policy: name, keys });
  }
  return obstacles;
}

function* findPlan(subject: string): Reads<Obstacle[]> {
  const { plan, next } = (yield* readAnswer({ kind: "plans", names: [], subject }, "linearizable"))
    .assignment;
  if (plan !== undefined)
    return [{ reason: "plan", plan, endsAt: next?.plan === undefined ? next?.from : undefined }];
  return next?.plan === undefined ? [] : [{ reason: "plan", plan: next.plan, startsAt: next.from }];
}

/** Returns the first keys under `prefix` that are neither a period, nor the window, the estimates or the slots, of one of these policies. */
function* findOtherKeys(policies: readonly Policy[], prefix: string): Reads<string[]> {
  for (let after: string | undefined; ;) {
    const { rows } = yield* readAnswer({ kind: "list", prefix, after, limit: PERIODS_MAX, withSmall: true });
    const others = new Set(rows.map(({ key }) => key));
    for (const policy of policies) {
      const { unit, algorithm } = policy.settings;
      const owned = algorithm === "concurrent" ? ["slots"] : ["window", "estimates"];
      for (const name of unit === undefined ? owned : []) others.delete(prefix + name);
      const counters = rows.filter(({ type }) => type === undefined);
      const found = unit === undefined ? [] : yield* resolveCounters(policy, counters, false);
      if ("kind" in found) throw new Interrupted(found.detail);
      for (const { row, period } of found) if (period !== undefined) others.delete(row.key);
    }
    if (others.size > 0 || rows.length < PERIODS_MAX) return [...others];
    after = rows.at(-1)?.key;
  }
}

/** Returns one obstacle for each state in which the subject has periods. */
function* findPeriods(policy: Policy, subject: string, billing: Billing): Reads<Obstacle[]> {
  const { unit } = policy.settings;
  if (unit === undefined) return [];
  const prefix = `${policy.name}:${subject}:`;
  const groups = new Map<string, Periods & PeriodState>();
  const found = new Set<string>();
  let isCutShort = false;
  for (const selection of selectUnbilled(policy, prefix, billing)) {
    const enough = found.size + PERIODS_MAX;
    let after: string | undefined;
    do {
      const page = yield* usagePage({
        policy,
        unit,
        appliedTime: billing.time,
        selection,
        prefix,
        after,
        limit: PERIODS_MAX,
      });
      if ("kind" in page) throw new Interrupted(page.detail);
      for (const row of page.rows) {
        const final = yield* findFinalTime(row);
        const state = found.has(row.key) ? undefined : classify(row, final, billing);
        if (state === undefined) continue;
        found.add(row.key);
        const { keys = [], overage = 0n, finalAt = 0 } = groups.get(JSON.stringify(state)) ?? {};
        const group = {
          keys: [...keys, row.key],
          overage: overage + row.overage,
          finalAt: Math.max(finalAt, final),
        };
        groups.set(JSON.stringify(state), { ...state, policy: policy.name, ...group });
      }
      after = page.next;
    } while (after !== undefined && found.size < enough);
    isCutShort ||= after !== undefined;
  }
  return [...groups.values()].map((group) => (isCutShort ? { ...group, finalAt: undefined } : group));
}

/** Selects at least the periods that {@link classify} refuses. A subject can have thousands of others, which need not be read. */
function selectUnbilled(
  { closings, settings }: Policy,
  prefix: string,
  { time, invoicedTo, webhooks }: Billing,
): UsageSelection[] {
  const selections: UsageSelection[] = [];
  if (closings.some(({ lateMs }) => lateMs !== undefined)) {
    const parked = webhooks.flatMap(({ parked }) => [...parked.values()]);
    const checkpoints = [
      invoicedTo ?? 0,
      ...webhooks.map(({ progress }) => progress.closedFrom),
      ...parked.flatMap((one) => (one.kind === "period" && one.key.startsWith(prefix) ? one.time : [])),
    ];
    selections.push({ kind: "closed", from: Math.min(time, ...checkpoints), to: LAST_TIME });
  }
  // A period that never closes can get an event at any age.
  if (settings.lateMs === undefined) selections.push({ kind: "containing", time: LAST_TIME, since: 0 });
  return selections;
}

/** The last ms that an invoice job must have passed: the period's closing, or else its last ms or the arrival of its last event. */
function* findFinalTime({ key, closesAt, until }: UsageRow): Reads<number> {
  if (Number.isFinite(closesAt)) return closesAt;
  const { events } = yield* readAnswer({ kind: "statement", key, isNewestFirst: true, limit: 1 });
  return Math.max(until - 1, events[0]?.time ?? 0);
}

/** Returns undefined if the period counts as billed. A delivery proves no invoice, because the receiver may only send e-mails. */
function classify(
  row: UsageRow,
  finalAt: number,
  { time, invoicedTo = 0, webhooks }: Billing,
): PeriodState | undefined {
  const { key, closesAt, until, nominalUntil } = row;
  const closes = Number.isFinite(closesAt);
  if ((closes ? closesAt : until) > time) return { reason: "open" };
  // No webhook sends a period that never closes.
  const senders = webhooks.filter(
    ({ webhook, progress }) => closes && nominalUntil > (progress.from ?? webhook.from),
  );
  for (const { webhook, progress, parked } of senders) {
    const isParked = [...parked.values()].some((one) => one.kind === "period" && one.key === key);
    if (isParked || closesAt >= progress.closedFrom)
      return { reason: "unbilled", webhook: webhook.name, isParked };
  }
  return finalAt < invoicedTo ? undefined : { reason: "unbilled" };
}
