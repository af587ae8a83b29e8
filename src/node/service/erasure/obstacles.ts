/**
 * Finds what an erasure would lose: a plan, live credit, and periods that may be on no invoice yet. These rules use only reads,
 * so they can change without a cluster version.
 */

import { closingTime, type Inventory, type Policy, withNetwork } from "../../../state-machine/index.ts";
import { type UsageRow, type UsageSelection, usagePage } from "../limiter/usage-report.ts";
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
  /** `finalAt` is when the last of the periods closes, or ends if it never closes. */
  | ({ readonly policy: string; readonly keys: readonly string[]; readonly finalAt: number } & PeriodState);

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
    for (const policy of policies)
      if (policy.name === name && withNetwork(policy.settings, { subject }).subject === subject)
        obstacles.push(...(yield* findPeriods(policy, subject, { time, invoicedTo, webhooks })));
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

/** Returns one obstacle for each state in which the subject has periods. */
function* findPeriods(policy: Policy, subject: string, billing: Billing): Reads<Obstacle[]> {
  const { unit } = policy.settings;
  if (unit === undefined) return [];
  const prefix = `${policy.name}:${subject}:`;
  const groups = new Map<string, Extract<Obstacle, { readonly keys: unknown }>>();
  const found = new Set<string>();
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
        const state = found.has(row.key) ? undefined : classify(row, billing);
        if (state === undefined) continue;
        found.add(row.key);
        const { keys = [], finalAt = 0 } = groups.get(JSON.stringify(state)) ?? {};
        const group = { keys: [...keys, row.key], finalAt: Math.max(finalAt, findFinalTime(row)) };
        groups.set(JSON.stringify(state), { ...state, policy: policy.name, ...group });
      }
      after = page.next;
    } while (after !== undefined && found.size < enough);
  }
  return [...groups.values()];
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
      invoicedTo ?? time,
      ...webhooks.map(({ progress }) => progress.closedFrom),
      ...parked.flatMap((one) => (one.kind === "period" && one.key.startsWith(prefix) ? one.time : [])),
    ];
    // No webhook sends the periods that had ended by the earliest start.
    const unsentUntil = closingTime(closings, Math.min(LAST_TIME, ...webhooks.map(findStart)));
    if (invoicedTo === undefined)
      selections.push({ kind: "closed", from: 0, to: Math.min(time, unsentUntil) + 1 });
    selections.push({ kind: "closed", from: Math.min(time, ...checkpoints), to: LAST_TIME });
  }
  if (settings.lateMs === undefined)
    selections.push({ kind: "containing", time: LAST_TIME, since: Math.min(time, invoicedTo ?? 0) });
  return selections;
}

function findStart({ webhook, progress }: StoredWebhook): number {
  return progress.from ?? webhook.from;
}

function findFinalTime({ closesAt, until }: UsageRow): number {
  return Number.isFinite(closesAt) ? closesAt : until;
}

/** Returns undefined if the period counts as billed. */
function classify(row: UsageRow, { time, invoicedTo, webhooks }: Billing): PeriodState | undefined {
  const { key, closesAt, until, nominalUntil } = row;
  if (findFinalTime(row) > time) return { reason: "open" };
  // No webhook sends a period that never closes. A period excludes its end, so a job that has reached the end has all of it.
  if (!Number.isFinite(closesAt)) return until <= (invoicedTo ?? 0) ? undefined : { reason: "unbilled" };
  const senders = webhooks.filter((one) => nominalUntil > findStart(one));
  for (const { webhook, progress, parked } of senders) {
    const isParked = [...parked.values()].some((one) => one.kind === "period" && one.key === key);
    if (isParked || closesAt >= progress.closedFrom)
      return { reason: "unbilled", webhook: webhook.name, isParked };
  }
  const isInvoiced = invoicedTo === undefined ? senders.length > 0 : closesAt < invoicedTo;
  return isInvoiced ? undefined : { reason: "unbilled" };
}
