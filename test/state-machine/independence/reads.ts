/** Reads of every kind, about the counters and rules of a history. */

import { defined } from "../../../src/base/index.ts";
import {
  type Command,
  encodeBundle,
  type ListedOperation,
  type Operation,
  type Policy,
  runQuery,
  ScratchView,
  type StateQuery,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import { PERIODS } from "../../../src/state-machine/storage/period-rows/period-rows.ts";
import { RULES } from "../../../src/state-machine/storage/rules/rule-rows.ts";
import { LABEL_NAMES } from "../generators/budget-commands.ts";
import { MIXED_IDS, MIXED_KEYS } from "../generators/mixed-commands.ts";
import { SUBJECTS } from "../generators/plan-commands.ts";

const ALL = 1_000;

/** The visible counters, and the keys that a history often deletes or lets expire. */
export function listKeys(table: WorkingSet): string[] {
  const rows = defined(table.list("", undefined, ALL), "test: few counters have expired");
  return [...new Set([...MIXED_KEYS, ...rows.map(({ key }) => key)])];
}

export function counterReads(key: string): StateQuery[] {
  const statement = { kind: "statement", key, isNewestFirst: true, limit: 3 } as const;
  const ids = MIXED_KEYS.includes(key) ? MIXED_IDS : ["m", "e1"];
  return [
    { kind: "get", key },
    { kind: "getMany", keys: [key], withIds: true },
    { kind: "holds", key, after: "h1", limit: 2 },
    { kind: "holds", key, after: undefined, limit: ALL, withExpiries: true },
    { kind: "claims", keys: [key] },
    statement,
    ...ids.map((id) => ({ ...statement, id })),
  ];
}

/** The reads that are not about a single counter. */
export function otherReads(table: WorkingSet, keys: readonly string[]): StateQuery[] {
  const policies = table.rows(RULES).policies();
  return [
    { kind: "list", prefix: "", after: undefined, limit: ALL, withSmall: true },
    { kind: "list", prefix: "", after: "a", limit: 2 },
    { kind: "settings" },
    { kind: "policies" },
    { kind: "notices", after: 0, limit: ALL },
    { kind: "changeRecords", limit: ALL },
    ...SUBJECTS.map((subject) => ({ kind: "plans", subject, withOwners: true }) as const),
    ...policies.flatMap((policy) => policyReads(table, policy, keys)),
  ];
}

function policyReads(table: WorkingSet, policy: Policy, keys: readonly string[]): StateQuery[] {
  const prefix = `${policy.name}:`;
  const subjects = SUBJECTS.map((subject) => ({ policy: policy.name, subject }));
  const periods = keys.flatMap((key) => {
    const [, subject = "", name = ""] = key.split(":");
    const period = key.startsWith(prefix) && table.rows(PERIODS).period({ policy, subject }, name);
    return period ? { subject, name, key, from: period.from, until: period.until, used: 0n, held: 0n } : [];
  });
  const range = { prefix, after: undefined, low: "2", high: "3", limit: ALL };
  return [
    { kind: "rules", subjects },
    { kind: "overrides", policy: policy.name, limit: ALL },
    { kind: "periodCounters", ...range },
    {
      kind: "closedPeriods",
      ...range,
      policy,
      closings: policy.closings,
      from: 0,
      to: Number.MAX_SAFE_INTEGER,
      amountsMax: ALL,
    },
    { kind: "keptEvents", policy, periods },
    { kind: "storedPeriods", policy, counters: periods, needsNext: false },
    { kind: "periodLimits", policy, periods, groupBy: "label", ends: [0, Number.MAX_SAFE_INTEGER] },
    ...[false, true].map((isForced) => ({ kind: "rebill", policy: policy.name, periods, isForced }) as const),
    { kind: "writeOff", policy: policy.name, periods, edit: { max: 20n } },
    { kind: "earlierMax", edits: [{ policy: policy.name, max: 4n }] },
    ...subjects.map((owner) => ({ kind: "grants", ...owner }) as const),
    { kind: "policyBudgets", policy: policy.name, limit: ALL },
    ...(policy.hasBudgets ? budgetReads(policy, periods) : []),
  ];
}

function budgetReads(
  policy: Policy,
  periods: Extract<StateQuery, { kind: "periodLimits" }>["periods"],
): StateQuery[] {
  const ends = [0, 0] as const;
  return [
    ...periods.map(
      ({ subject, key }) => ({ kind: "budgets", policy: policy.name, subject, key, limit: ALL }) as const,
    ),
    ...LABEL_NAMES.map(
      (name) => ({ kind: "periodLimits", policy, periods, groupBy: { name }, ends }) as const,
    ),
  ];
}

export function expiryReads(table: WorkingSet): StateQuery[] {
  const policies = table.rows(RULES).policies();
  return policies.flatMap((policy): StateQuery[] => [
    { kind: "outdatedPeriods", policy, after: "", limit: ALL },
    { kind: "expiringPeriods", policy: policy.name },
  ]);
}

export function dryRuns(command: Command, time: number): StateQuery[] {
  const { operation } = command;
  if (operation.kind === "policy" || operation.kind === "override")
    return [{ kind: "ruleChange", operation, time }];
  if (operation.kind === "plan" || operation.kind === "assignment")
    return [{ kind: "planChange", operation, time }];
  if (operation.kind === "grant" && operation.amount === undefined)
    return [{ kind: "void", operation, time }];
  if (operation.kind !== "limit") return [];
  const bundle = encodeBundle({ items: [{ kind: "command", command }], commands: 1, bytes: 0 });
  return [
    { kind: "limit", command: { ...command, operation }, time },
    { kind: "limits", bundle, time },
  ];
}

/** Runs the commands of a script as the leader does, and returns their net effect, which is refused if a counter changes first. */
export function runScript(table: WorkingSet, script: readonly ListedOperation[]): Operation {
  const answer = runQuery(table, { kind: "getMany", keys: MIXED_KEYS, withIds: true });
  if (answer.kind !== "getMany") throw new Error(`a script's read was answered with ${answer.kind}`);
  const rows = MIXED_KEYS.map((key, at) => ({
    key,
    value: 0n,
    revision: 0,
    ...table.readKey(key),
    ...(answer.hasIds?.[at] && { hasIds: true as const }),
  }));
  const view = new ScratchView(rows, table.totals().time);
  for (const operation of script) view.perform(operation);
  const watched = rows
    .filter(({ key }) => view.used.has(key))
    .map(({ key, revision }) => ({ key, revision }));
  return { kind: "list", operations: view.finish(), watched };
}
