/**
 * The invariants of the history of changes. This file reads the rules before and after each operation, so it needs no model:
 * a change has exactly one record, with its author and those values, and the record stays until it is erased or 400 days old.
 */

import { inspect, isDeepStrictEqual } from "node:util";
import { CHANGE_KINDS, DAY_MS, versionFormats } from "../../../src/base/index.ts";
import { OPERATION_KINDS } from "../../../src/state-machine/entries/operations/all.ts";
import { OpenAccount } from "../../../src/state-machine/features/books/account.ts";
import { readChangeRecords } from "../../../src/state-machine/features/changes/queries.ts";
import { readChange } from "../../../src/state-machine/features/changes/records.ts";
import { hasAdoptionBegun } from "../../../src/state-machine/features/limiter/adoption.ts";
import {
  type Author,
  type DecodedPayload,
  decodeChangedValue,
  definitionOf,
  type ListedChange,
  mayRecordChange,
  type Operation,
  type Outcome,
  type Payload,
  type Policy,
  type PutBudget,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import { PERIODS } from "../../../src/state-machine/storage/period-rows/period-rows.ts";
import {
  ASSIGNMENT_SET,
  periodId,
  recordId,
  subjectSeries,
} from "../../../src/state-machine/storage/period-rows/row-ids.ts";
import { Series } from "../../../src/state-machine/storage/period-rows/series.ts";
import { lineageSet } from "../../../src/state-machine/storage/rules/past.ts";
import { findOverrideAt } from "../../../src/state-machine/storage/rules/plan-calendars.ts";
import { PLANS } from "../../../src/state-machine/storage/rules/plan-rows.ts";
import { assignmentAt } from "../../../src/state-machine/storage/rules/plan-types.ts";
import { RULES } from "../../../src/state-machine/storage/rules/rule-rows.ts";
import type { Transaction } from "../../../src/state-machine/storage/transaction/transaction.ts";
import { LIMIT_STATES } from "../../../src/state-machine/storage/working-set/limit-state-rows.ts";
import { Violation } from "../../sim/engine/violation.ts";

const KEPT_MS = 400 * DAY_MS;
const FAR_AHEAD_MS = 60_000;
const FIRST_FORMAT = versionFormats(12).payload;
const FIRST_RESET_FORMAT = versionFormats(13).payload;
const ALL = 1_000_000;

interface Entry {
  readonly payload: DecodedPayload;
  /** The records that must be stored unless they are due, oldest first. */
  readonly expected: ListedChange[];
  readonly erased: Set<string>;
}

const EXPECTED = new WeakMap<object, ListedChange[]>();
let entry: Entry | undefined;
let seen: Set<string> | undefined;

for (const kind of OPERATION_KINDS) {
  const definition = definitionOf({ kind } as Operation) as {
    apply(transaction: Transaction, operation: Operation, tenant?: string): Outcome;
  };
  const { apply } = definition;
  definition.apply = (transaction, operation, tenant) =>
    entry === undefined
      ? apply(transaction, operation, tenant)
      : checkOperation(entry, transaction, operation, () => apply(transaction, operation, tenant));
}

/** Gives most commands that may be recorded their own author. */
export function withAuthors(payload: Payload): Payload {
  const items = payload.items.map((item, at) => {
    if (item.kind === "run" || at % 4 === 3 || !mayRecordChange(item.command.operation)) return item;
    const author = {
      by: at % 4 === 2 ? undefined : `t${at}`,
      reason: at % 2 ? undefined : `ü ${payload.time}`,
    };
    return { ...item, command: { ...item.command, author } };
  });
  return { ...payload, items };
}

/** Returns the kinds of records that were checked during `run`, and the other cases that {@link checkRecord} names. */
export function collectChangeCases(run: () => void): ReadonlySet<string> {
  const cases = new Set<string>();
  seen = cases;
  try {
    run();
  } finally {
    seen = undefined;
  }
  return cases;
}

/** @param history - identifies the state, if its working set is replaced between entries. @throws {Violation} */
export function checkingChanges<Result>(
  table: WorkingSet,
  payload: DecodedPayload,
  apply: () => Result,
  history: object = table,
): Result {
  const { changesRemoved } = table.totals();
  const current: Entry = { payload, expected: EXPECTED.get(history) ?? listAll(table), erased: new Set() };
  EXPECTED.set(history, current.expected);
  entry = current;
  try {
    const result = apply();
    if (current.erased.size > 0 || table.totals().changesRemoved !== changesRemoved)
      EXPECTED.set(history, checkRemovals(table, current));
    return result;
  } finally {
    entry = undefined;
  }
}

function fail(text: string, details: unknown): never {
  throw new Violation("each change has one record", `${text}: ${inspect(details, { depth: 6 })}`);
}

function checkOperation(
  { payload, expected, erased }: Entry,
  transaction: Transaction,
  operation: Operation,
  apply: () => Outcome,
): Outcome {
  const { workingSet, totals } = transaction;
  const { changes: first = 0 } = totals;
  const before = readFacts(transaction, operation);
  const resets = predictResets(transaction, operation);
  const outcome = apply();
  const records = Array.from({ length: (totals.changes ?? 0) - first }, (_, at) => {
    const serial = first + at + 1;
    return { serial, ...(readChange(workingSet.rows(PERIODS), recordId(serial)) ?? fail("no row", serial)) };
  });
  if (operation.kind === "erase") erased.add(operation.subject);
  if (outcome.kind === "done") checkResets(resets, payload, records);
  if (before === undefined && records.length === 0) return outcome;
  const after = readFacts(transaction, operation);
  const isOld = (payload.format ?? 1) < FIRST_FORMAT;
  if (isOld && hasChanged(before, after)) seen?.add(`a change in payload format ${payload.format}`);
  if (isOld || outcome.kind === "refused" || !mayRecordChange(operation)) {
    if (records.length > 0) fail("a record without a change", { operation, records });
    return outcome;
  }
  const { by, reason } = findAuthor(payload, operation);
  for (const record of records) {
    if (record.time !== totals.time || record.by !== by || record.reason !== reason)
      fail("another time or author", { record, by, reason });
    seen?.add(record.kind).add(by === undefined ? "no author" : "an author");
  }
  if (before !== undefined && after !== undefined) checkRecord(operation, { before, after }, records);
  expected.push(...records);
  return outcome;
}

interface Reset {
  readonly operation: Operation;
  readonly policy: string;
  readonly isLongQuota: boolean;
  readonly liftsBlock: boolean;
}

/** Reads each limit of a reset before it is applied. */
function predictResets({ workingSet, totals: { time } }: Transaction, operation: Operation): Reset[] {
  if (operation.kind !== "limit" || operation.resets !== true) return [];
  return operation.limits.flatMap((limit) => {
    if (!("policy" in limit)) return [];
    const { policy, subject } = limit;
    const { unit = "", blockMs = 0 } = workingSet.rows(RULES).policy(policy)?.settings ?? {};
    const block = workingSet.rows(LIMIT_STATES).get(`${policy}:${subject}\u0001block`);
    const liftsBlock =
      block !== undefined && block.since <= time && time < Math.min(block.at, block.since + blockMs);
    return { operation, policy, isLongQuota: ["week", "month", "year"].includes(unit), liftsBlock };
  });
}

/** The reset of a long quota without a reason has a record only if it changes the usage, which the tests of the API check. */
function checkResets(
  resets: readonly Reset[],
  payload: DecodedPayload,
  records: readonly ListedChange[],
): void {
  const isNew = (payload.format ?? 1) >= FIRST_RESET_FORMAT;
  for (const reset of resets) {
    const hasReason = findAuthor(payload, reset.operation).reason !== undefined;
    const isRequired = isNew && (hasReason || reset.liftsBlock);
    const isRecorded = records.some(({ policies }) => policies[0] === reset.policy);
    if (isRequired && !isRecorded) fail("a reset without a record", reset);
    if (reset.isLongQuota) continue;
    if (isRecorded && !isRequired) fail("a record of a routine reset", reset);
    const kind = hasReason
      ? "a reset with a reason"
      : reset.liftsBlock
        ? "a lifted block"
        : "a routine reset";
    seen?.add(`${kind} in payload format ${payload.format}`);
  }
}

function findAuthor({ items }: DecodedPayload, operation: Operation): Author {
  const item = items.find((one) => one.kind === "command" && one.command.operation === operation);
  return (item?.kind === "command" && item.command.author) || {};
}

interface Facts {
  /** What the record shows. */
  readonly value: unknown;
  /** The other things that decide a limit or a period, and whose change needs a record too. */
  readonly others?: unknown;
  /** Changes of plan that a wrong clock has dated far ahead. They have never applied, so dropping them needs no record. */
  readonly misdated?: unknown;
  /** A scheduled change is due, and the operation may store it without a record. */
  readonly isLate?: boolean;
}

function hasChanged(before: Facts | undefined, after: Facts | undefined): boolean {
  if (!isDeepStrictEqual(before?.value, after?.value)) return true;
  return !before?.isLate && !isDeepStrictEqual(before?.others, after?.others);
}

function checkRecord(
  operation: Operation,
  { before, after }: Readonly<Record<"before" | "after", Facts>>,
  records: readonly ListedChange[],
): void {
  const [record] = records;
  const details = { operation, before, after, records };
  if (records.length > 1) fail("several records", details);
  if (record === undefined) {
    if (hasChanged(before, after)) fail("a change without a record", details);
    seen?.add("a request that changes nothing");
    return;
  }
  // A new period needs no stored period to end.
  const isRedated = !isDeepStrictEqual(before.misdated, after.misdated);
  if (!hasChanged(before, after) && !record.newPeriod && !before.isLate && !isRedated)
    fail("a record without a change", details);
  if (record.subject !== ("subject" in operation ? operation.subject : undefined))
    fail("another subject", details);
  if (record.isOutdated) return void seen?.add("an outdated assignment");
  const [old, current] = [record.before, record.after].map((value) =>
    value === undefined ? value : normalize(decodeChangedValue(record.kind, value)),
  );
  if (!isDeepStrictEqual([old, current], [before.value, after.value]))
    fail("other values", { old, current, ...details });
}

/** Removes undefined fields, and the fields that no record has. */
function normalize(value: unknown): unknown {
  if (value instanceof Map) return normalize(Object.fromEntries(value));
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  const fields = Object.entries(value).filter(
    ([name, field]) => field !== undefined && name !== "fullSubject",
  );
  return Object.fromEntries(fields.map(([name, field]) => [name, normalize(field)]));
}

/** Undefined for the operations whose records the tests of the API check. */
function readFacts(transaction: Transaction, operation: Operation): Facts | undefined {
  const { workingSet } = transaction;
  const rules = workingSet.rows(RULES);
  if (operation.kind === "policy") return { value: normalize(rules.policy(operation.name)?.settings) };
  if (operation.kind === "plan")
    return { value: normalize(workingSet.rows(PLANS).plan(operation.name)?.limits) };
  if (operation.kind === "assignment") return readAssignment(transaction, operation.subject);
  if (operation.kind === "budget") return readBudget(workingSet, operation);
  if (operation.kind !== "override" && operation.kind !== "grant") return undefined;
  const { subject } = operation;
  const policy = rules.policy(operation.policy) ?? findRestoring(workingSet, operation);
  if (policy === undefined) return { value: undefined };
  if (operation.kind === "grant")
    return {
      value: normalize(new OpenAccount(workingSet.rows(PERIODS), { policy, subject }).grant(operation.id)),
    };
  const isLate = hasDueChange(transaction, subject);
  const value = normalize(rules.override(policy, subject)?.settings);
  return { value, others: listPeriodEnds(workingSet, subject), isLate };
}

function readBudget(workingSet: WorkingSet, { policy: policyName, subject, name }: PutBudget): Facts {
  const policy = workingSet.rows(RULES).policy(policyName);
  const budgets = policy && workingSet.rows(PERIODS).budgets.list({ policy, subject }, "", ALL);
  return { value: normalize(budgets?.find((budget) => budget.name === name)?.settings) };
}

/** The overrides of a deleted policy have ended, unless they are restored. */
function findRestoring(workingSet: WorkingSet, operation: Operation): Policy | undefined {
  if (operation.kind !== "override" || operation.deletedUnit === undefined) return undefined;
  const deleted = workingSet.rows(RULES).deletedPolicy(operation.policy, operation.deletedUnit);
  return deleted && hasAdoptionBegun(workingSet.rows(PERIODS), deleted) ? deleted : undefined;
}

function hasDueChange({ workingSet, totals }: Transaction, subject: string): boolean {
  return (workingSet.rows(PLANS).scheduled(subject)?.from ?? Infinity) <= totals.time;
}

function readAssignment(transaction: Transaction, subject: string): Facts {
  const { workingSet, totals } = transaction;
  const rules = workingSet.rows(RULES);
  const { plan, next, anchor, zone } = assignmentAt(workingSet.rows(PLANS).assignment(subject), totals.time);
  const overrides = rules.policies().map((policy) => {
    const at = { time: totals.time, behavior: transaction.behavior };
    const { settings, assigned } =
      findOverrideAt(rules, workingSet.rows(PLANS), { policy, subject }, at) ?? {};
    return normalize({ settings, anchor: assigned?.anchor, zone: assigned?.zone });
  });
  const { dated, misdated } = Object.groupBy(listPastPlans(workingSet, subject), ([since = 0]) =>
    since > totals.time + FAR_AHEAD_MS ? "misdated" : "dated",
  );
  return {
    value: normalize({ plan, next, anchor, zone }),
    others: [overrides, listPeriodEnds(workingSet, subject), dated],
    misdated,
    isLate: hasDueChange(transaction, subject),
  };
}

function listPeriodEnds(workingSet: WorkingSet, subject: string): unknown {
  const rows = workingSet.rows(PERIODS);
  const prefix = periodId(subject, "");
  return workingSet
    .rows(RULES)
    .policies()
    .filter(({ past }) => past !== undefined)
    .flatMap((policy) =>
      rows
        .page(lineageSet(policy), prefix, 32)
        .filter(({ id }) => id.startsWith(prefix))
        .map(({ id }) => rows.period({ policy, subject }, id.slice(prefix.length))?.until),
    );
}

/** The times at which the subject got another plan, with the ID of that plan. */
function listPastPlans(workingSet: WorkingSet, subject: string) {
  const series = new Series(workingSet.rows(PERIODS), ASSIGNMENT_SET, subjectSeries(subject));
  const changes = Array.from({ length: series.length }, (_, at) => series.read(at + 1));
  const plans = [...new Map(changes.map((change) => [change?.since, change?.after]))];
  return plans.filter(([, id], at) => id !== plans[at - 1]?.[1]);
}

function listAll(table: WorkingSet): ListedChange[] {
  return readChangeRecords(table, { kind: "changeRecords", limit: ALL }).records.toReversed();
}

/** Returns the records that are left. */
function checkRemovals(table: WorkingSet, { payload, expected, erased }: Entry): ListedChange[] {
  const stored = listAll(table);
  const serials = new Set(stored.map(({ serial }) => serial));
  // An entry that resets the clock has run at its own time.
  const time = Math.max(table.totals().time, payload.time ?? 0);
  for (const record of expected.filter(({ serial }) => !serials.has(serial))) {
    const isErased = record.subject !== undefined && erased.has(record.subject);
    if (!isErased && time < record.time + KEPT_MS) fail("a record is lost", record);
    seen?.add(isErased ? "an erased record" : "an expired record");
  }
  const subjects = [...new Set(expected.flatMap(({ subject }) => subject ?? []))];
  const among = { subjects, kinds: CHANGE_KINDS };
  const { records: indexed } = readChangeRecords(table, { kind: "changeRecords", among, limit: ALL });
  if (!isDeepStrictEqual(indexed.toReversed(), stored)) fail("the indexes differ from the records", indexed);
  return stored;
}
