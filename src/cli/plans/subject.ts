/** `raftally subject`: prints what the dashboard's page of a subject shows. */

import { formatRefusal } from "../../base/index.ts";
import {
  type Budget,
  type Json,
  printExact,
  type RaftallyClient,
  Refused,
  type SubjectLimit,
  type UsageRow,
} from "../../client/index.ts";
import { LONGEST_PERIOD_MS, type PeriodUnit } from "../../state-machine/index.ts";
import { formatMeasure } from "../limiter/measures.ts";
import { formatAssignment } from "../limiter/policy-changes.ts";
import {
  type CLIENT_OPTIONS,
  createClient,
  EXIT,
  explainingErrors,
  type ParsedBy,
  printable,
  type Terminal,
  table,
} from "../shared/index.ts";

const PAST_PERIODS = 12;
const BUDGETS_MAX = 20;

/** Reads the first budgets by name. `total` sorts after most labels, so it comes from the limit. */
async function readBudgets({ budgets }: RaftallyClient, { policy, subject, measure, budget }: SubjectLimit) {
  const page = measure ? undefined : await budgets.page(policy, subject, { limit: BUDGETS_MAX });
  const listed: Budget[] = [...(page?.budgets ?? [])];
  if (budget !== undefined && !listed.some(({ name }) => name === budget.name)) {
    const { allowed, ...total } = budget;
    listed.push(total);
  }
  return { listed, hasMore: page?.cursor !== undefined };
}

async function readQuota(client: RaftallyClient, limit: SubjectLimit, terminal: Terminal) {
  const { grants, usage } = client;
  const { policy, subject, per, resetAt } = limit;
  const warn = (detail: string): void => terminal.error(`Warning: ${policy}: ${printable(detail)}`);
  const named = <Row>(rows: readonly Row[] = []) => rows.map((row) => ({ policy, ...row }));
  const since = new Date(
    new Date(resetAt ?? Date.now()).getTime() - (PAST_PERIODS + 1) * LONGEST_PERIOD_MS[per as PeriodUnit],
  );
  const periods: UsageRow[] = [];
  try {
    for await (const row of usage.list({
      policy,
      subject,
      since,
      groupBy: "label",
      onWarning: ({ detail }) => warn(detail),
    }))
      periods.push(row);
  } catch (error) {
    // The customers permission shows limits and grants, but no usage.
    if (!(error instanceof Refused && error.code === "NOT_ALLOWED")) throw error;
    warn(error.message);
  }
  // A closed period cannot be rebilled.
  for (const { key, aboveLimit, closed } of periods)
    if (aboveLimit && !closed) warn(formatAboveLimit(key, aboveLimit));
  const latest = periods.sort((a, b) => b.start.localeCompare(a.start)).slice(0, PAST_PERIODS + 1);
  const [running] = latest.length > 0 ? (await usage.page({ policy, subject, groupBy: "day" })).usage : [];
  const budgets = await readBudgets(client, limit);
  return {
    budgets: named(budgets.listed),
    moreBudgets: budgets.hasMore ? [policy] : [],
    grants: named(await grants.list(policy, subject)),
    periods: named(latest.map(({ parts, ...row }) => row)),
    days: named(running?.parts),
    labels: named(latest.flatMap(({ key, parts = [] }) => parts.map((part) => ({ key, ...part })))),
  };
}

export function printSubject(parsed: ParsedBy<typeof CLIENT_OPTIONS>, terminal: Terminal): Promise<number> {
  const [name = ""] = parsed.positionals;
  const print = <Row>(heading: string, rows: readonly Row[], ...names: (keyof Row & string)[]): void => {
    const columns = names.map((title) => ({ title }));
    const cells = rows.map((row) => names.map((one) => `${row[one] ?? "-"}`));
    for (const line of ["", heading, ...(rows.length > 0 ? table(columns, cells) : ["none"])])
      terminal.out(line);
  };
  return explainingErrors(parsed, terminal, "read the subject", async () => {
    const client = createClient(parsed.values);
    const { refusals, since, missing } = await client.subjects.refusals(name);
    const printRefusals = (limits: readonly SubjectLimit[] = []): void => {
      print(`Refusals since ${since}:`, refusals, "at", "policy", "cost", "remaining", "limit", "calls");
      const measures = new Map(limits.map(({ policy, measure }) => [policy, measure]));
      const explained = refusals.map((one) => ({ ...one, measure: measures.get(one.policy) }));
      const reasons = new Set(explained.map((one) => `Refused by ${one.policy}: ${formatRefusal(one)}`));
      if (reasons.size > 0) for (const line of ["", ...reasons]) terminal.out(printable(line));
      if (missing.length > 0) terminal.error(`Warning: the refusals of ${missing.join(", ")} are missing.`);
    };
    const subject = await client.subjects.get(name).catch((error: unknown) => {
      // During an upgrade, refusals are available before plans are.
      if (!parsed.values.json) printRefusals();
      throw error;
    });
    const quotas: Awaited<ReturnType<typeof readQuota>>[] = [];
    for (const limit of subject.limits) if (limit.per) quotas.push(await readQuota(client, limit, terminal));
    const budgets = quotas.flatMap((one) => one.budgets);
    const moreBudgets = quotas.flatMap((one) => one.moreBudgets);
    const grants = quotas.flatMap((one) => one.grants);
    const periods = quotas.flatMap((one) => one.periods);
    const days = quotas.flatMap((one) => one.days);
    const labels = quotas.flatMap((one) => one.labels);
    if (parsed.values.json) {
      const details = { refusals, since, missing, budgets, moreBudgets, grants, periods, days, labels };
      terminal.out(printExact({ ...subject, ...details } as object as Json));
      return EXIT.done;
    }
    const limits = subject.limits.map((one) => ({
      ...one,
      limit: one.rate?.max ?? one.limit,
      per: one.per ?? one.rate?.window ?? one.window,
      burst: one.rate && one.rate.max !== one.limit ? one.limit : undefined,
      held: one.held ?? 0,
      resetAt: one.limit > 0n || one.maxOverage ? one.resetAt : undefined,
    }));
    terminal.out(formatAssignment(subject));
    const usage = ["used", "held", "remaining", "resetAt"] as const;
    const burst = limits.some((one) => one.burst !== undefined) ? (["burst"] as const) : [];
    print("Limits:", limits, "policy", "limit", "per", ...burst, "source", ...usage, "enforce");
    for (const { policy, measure, blockedUntil } of limits) {
      if (measure !== undefined) terminal.out(`${policy} has the ${formatMeasure(measure)}.`);
      if (blockedUntil !== undefined) terminal.out(`Blocked by ${policy} until ${blockedUntil}.`);
    }
    if (budgets.length > 0) print("Budgets:", budgets, "policy", "name", "max", "used", "held", "remaining");
    for (const policy of moreBudgets)
      terminal.out(`To see all budgets, run "raftally budget list ${policy} SUBJECT".`);
    printRefusals(subject.limits);
    print("Grants:", grants, "policy", "id", "state", "amount", "remaining", "expiresAt");
    const carried = periods.some((row) => row.carried) ? (["carried"] as const) : [];
    const amounts = ["used", ...carried, "limit", "included", "granted", "overage"] as const;
    print("Periods:", periods, "key", "end", ...amounts, "closed");
    print("Running periods by day:", days, "policy", "day", "used");
    print("Periods by label:", labels, "key", "label", "used");
    if (subject.plan !== undefined || refusals.length + periods.length + budgets.length > 0) return EXIT.done;
    // Every name has the limits of the policies, so a mistyped name looks like an idle subject.
    const similar = (await client.subjects.search([...name].slice(0, 100).join(""))).subjects.map(
      (one) => one.subject,
    );
    if (similar.length > 0 && !similar.includes(name))
      terminal.error(printable(`Did you mean: ${similar.join(", ")}`));
    return EXIT.done;
  });
}

/** The cause may be a typo in `max`, so this suggests no `--force`. The rebill then names the next step. */
function formatAboveLimit(key: string, amount: bigint): string {
  const [policy] = key.split(":");
  return (
    `After a change of max or of plan, the included usage of ${key} is ${amount} above its limit. ` +
    `If the higher limit was a mistake, run "raftally rebill ${policy} SUBJECT".`
  );
}
