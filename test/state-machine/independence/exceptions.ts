/** The results that may depend on the work limit. Each is listed in src/state-machine/DESIGN.md or billing/RARE-CASES.md. */

import {
  CHANGE_KEPT_MS,
  type Change,
  changesOf,
  closingTime,
  decodeAssignmentResult,
  decodeBudgetResult,
  decodeChangedValue,
  decodeExpiryChanges,
  decodeGrantResult,
  decodePlanResult,
  decodeRebillResults,
  decodeRuleResult,
  decodeStepResult,
  definitionOf,
  type Item,
  type ItemOutcome,
  isListed,
  LIMITS,
  type Limits,
  type ListedChange,
  NOTICE_KEPT_MS,
  type Operation,
  type StateAnswer,
  type WorkingSet,
} from "../../../src/state-machine/index.ts";
import { PERIODS } from "../../../src/state-machine/storage/period-rows/period-rows.ts";
import { PLANS } from "../../../src/state-machine/storage/rules/plan-rows.ts";
import { RULES } from "../../../src/state-machine/storage/rules/rule-rows.ts";
import { ownerOf } from "../../../src/state-machine/storage/tables/id-sets.ts";
import {
  LIMIT_STATES,
  OFFSET_SUFFIX,
} from "../../../src/state-machine/storage/working-set/limit-state-rows.ts";
import { listKeys } from "./reads.ts";

const HUGE = 2n ** 40n;

/** The keys of the counters whose holds wait for their release. */
export function listExpiredHolds(table: WorkingSet): Set<string> {
  const due = table.expiryRows.upTo(table.totals().time, 1_000);
  return new Set(due.flatMap(({ key, hold }) => (hold === undefined ? [] : ownerOf(key))));
}

function isReset(operation: Operation): boolean {
  return operation.kind === "limit" && operation.resets === true;
}

/** Whether an expired hold may decide what the items do. It must not decide the effect of a set, a delete, a reset or a plain increment. */
export function countsExpiredHolds(table: WorkingSet, items: readonly Item[], limits: Limits): boolean {
  const expired = [...listExpiredHolds(table)];
  const isAffected = (key: string): boolean =>
    expired.some((one) => one === key || one.startsWith(`${key}:`));
  const isHuge = (value: bigint): boolean => value > HUGE || value < -HUGE;
  if (expired.some((key) => isHuge(table.read(key)?.value ?? 0n) || isHuge(table.read(key)?.held ?? 0n)))
    return true;
  const counts = (change: Change): boolean => {
    if (change.kind === "set") return isHuge(change.value);
    // A counter with IDs cannot become a string, and an entry releases only a limited number of holds before a set.
    if (change.kind === "setSmall") return limits.expiredRemoved < LIMITS.expiredRemoved;
    if (change.kind === "delete" || change.kind === "expire") return false;
    return (
      change.kind !== "add" || (change.once ?? change.min ?? change.max) !== undefined || isHuge(change.by)
    );
  };
  return items.some((one) => {
    if (one.kind === "run") return isHuge(one.by) && isAffected(one.key);
    const { operation, idempotency } = one.command;
    if (operation.kind === "setting" || operation.kind === "openSession") return false;
    if (isReset(operation) && idempotency === undefined) return false;
    if (!isListed(operation) && operation.kind !== "list")
      return expired.some((key) => /:|^inline/.test(key));
    const changes = changesOf(operation);
    // A retry would get the value with the expired holds again, after their release.
    if (idempotency !== undefined)
      return [...definitionOf(operation).keysRead(operation), ...changes.map(({ key }) => key)].some(
        isAffected,
      );
    return changes.some((change) => isAffected(change.key) && counts(change));
  });
}

/** The edits of plans and policies, and the writes after a reset, that "Late timers" in billing/RARE-CASES.md lists. */
export function waitsForTimers(table: WorkingSet, operation: Operation): boolean {
  if (operation.kind === "policy") return table.rows(RULES).policy(operation.name) === undefined;
  if (operation.kind === "plan") {
    const before = table.rows(PLANS).plan(operation.name)?.limits;
    return ["tokens", "brief"].some((quota) => operation.limits?.has(quota) !== before?.has(quota));
  }
  return changesOf(operation).some(({ key }) => table.rows(LIMIT_STATES).get(key + OFFSET_SUFFIX));
}

/** Only the timer of a period notices that a direct write has ended its counter early. */
export function mayCutTtl(operation: Operation): boolean {
  return changesOf(operation).some(
    ({ kind, key }) => key.includes(":") && ["expire", "delete"].includes(kind),
  );
}

/** Whether a period has been forgotten, or one that a late timer has cut has closed at another time. */
export function haveDiverged(prompt: WorkingSet, starved: WorkingSet): boolean {
  const rules = prompt.rows(RULES);
  if ([...rules.policies(), ...rules.deletedPolicies()].some(({ past }) => past?.removedUntil)) return true;
  return listCutAndClosed(prompt) !== listCutAndClosed(starved);
}

function listCutAndClosed(table: WorkingSet): string {
  if (table.rows(PLANS).plans().length === 0) return "";
  const starts = listKeys(table).flatMap((key) => {
    const [policyName = "", subject = "", name = ""] = key.split(":");
    const policy = table.rows(RULES).policy(policyName);
    const period = policy && table.rows(PERIODS).period({ policy, subject }, name);
    if (policy === undefined || period === undefined || period.until >= period.nominalUntil) return [];
    return closingTime(policy.closings, period.nominalUntil) <= table.totals().time ? period.from : [];
  });
  return starts.join();
}

/**
 * Leaves out expected revisions, because removals take revisions too. Gives holds a TTL of at least 1 ms, as the API does,
 * because a set in the same ms would otherwise override a hold that follows it.
 */
export function comparableItem(item: Item): Item {
  const strip = <One extends Operation>(one: One): One => {
    if (one.kind === "batch") return { ...one, changes: one.changes.map(strip) };
    if (one.kind === "list")
      return {
        ...one,
        operations: one.operations.map(strip),
        watched: one.watched?.filter((w) => !w.revision),
      };
    const isHold = one.kind === "add" && one.expiry?.holds;
    if (isHold && one.expiry && "afterMs" in one.expiry)
      return { ...one, expiry: { ...one.expiry, afterMs: Math.max(1, one.expiry.afterMs) } };
    return "ifRevision" in one && one.ifRevision ? { ...one, ifRevision: "any" } : one;
  };
  if (item.kind === "run") return item;
  return { ...item, command: { ...item.command, operation: strip(item.command.operation) } };
}

/** Removals and timers take revisions and serials. These also number slots and repeated names of periods. */
const NUMBERED = ["revision", "revisions", "serial"];

/** @param expired - the values of these counters are left out. */
function normalize(value: unknown, omitted: readonly string[], expired?: ReadonlySet<string>): unknown {
  if (typeof value === "string") return value.replace(/~\d+/g, "~").replace(/revision \d+/g, "revision");
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return value;
  if (Array.isArray(value) || value instanceof Map)
    return [...value].map((one) => normalize(one, omitted, expired));
  const hasExpiredHolds = "key" in value && expired?.has(String(value.key));
  const isKept = ([name, field]: [string, unknown]): boolean =>
    field !== undefined &&
    !NUMBERED.includes(name) &&
    !omitted.includes(name) &&
    !(hasExpiredHolds && ["value", "held", "changed"].includes(name));
  const fields = Object.entries(value).filter(isKept);
  return Object.fromEntries(fields.map(([name, field]) => [name, normalize(field, omitted, expired)]));
}

function decodeResult(operation: Operation, encoded: Uint8Array): unknown {
  if (operation.kind === "policy" || operation.kind === "override")
    return decodeRuleResult(operation, encoded);
  if (operation.kind === "budget") return decodeBudgetResult(encoded);
  if (operation.kind === "erase") return decodeStepResult(encoded);
  if (operation.kind === "applyExpiry") return decodeExpiryChanges(encoded);
  if (operation.kind === "rebill") return decodeRebillResults(encoded);
  if (operation.kind === "plan") return decodePlanResult(encoded);
  return operation.kind === "grant" ? decodeGrantResult(encoded) : decodeAssignmentResult(encoded);
}

export function comparableOutcome(item: Item, given: ItemOutcome, expired: ReadonlySet<string>): unknown {
  const outcome = given.kind === "command" ? given.outcome : given;
  if (item.kind === "command" && isReset(item.command.operation) && expired.size > 0) return outcome.kind;
  if (item.kind === "run" || outcome.kind !== "done" || outcome.encoded === undefined)
    return normalize(outcome, [], expired);
  const encoded = decodeResult(item.command.operation, outcome.encoded);
  // A plan still counts a subject whose scheduled change waits, and that change can add an override.
  return normalize({ ...outcome, encoded }, ["subjects", "overrides"]);
}

/** @param hasCutTtl - whether {@link mayCutTtl} was true for an earlier operation. */
export function comparableAnswer(answer: StateAnswer, table: WorkingSet, hasCutTtl: boolean): unknown {
  if (answer.kind === "notices") {
    const kept = answer.notices.filter(({ time }) => time + NOTICE_KEPT_MS > table.totals().time);
    return normalize(kept, []);
  }
  if (answer.kind === "changeRecords") {
    const kept = answer.records.filter(({ time }) => time + CHANGE_KEPT_MS > table.totals().time);
    const decode = ({ kind }: ListedChange, value: ListedChange["before"]) =>
      value === undefined ? value : decodeChangedValue(kind, value);
    // A step of an erasure may remove a row that a timer has yet to remove, and then has a record.
    const decoded = kept
      .filter(({ kind }) => kind !== "erasure")
      .map((one) => ({ ...one, before: decode(one, one.before), after: decode(one, one.after) }));
    return normalize(decoded, ["subjects"]);
  }
  if (answer.kind === "void" && answer.outcome.kind === "done" && answer.outcome.encoded !== undefined)
    return normalize(decodeGrantResult(answer.outcome.encoded), []);
  // Until a scheduled change is stored, the earlier plan counts the subject, and a period that it ends has no closing time.
  if (answer.kind === "plans") return normalize(answer, ["subjects"]);
  if (answer.kind === "storedPeriods" || answer.kind === "closedPeriods")
    return normalize(answer, ["nominalUntil"]);
  if (answer.kind === "periodLimits") return normalize(answer, hasCutTtl ? ["mayHaveExpired"] : []);
  // A period that has expired is listed until its timer has run.
  if (answer.kind === "outdatedPeriods")
    return normalize(
      answer.periods.filter((one) => hasCounter(table, one)),
      [],
    );
  // An uncertain dry run is repeated in the log. Clients see a policy's `past` only through `periodLimits`.
  return normalize(answer, ["isCertain", "areCertain", "past"]);
}

function hasCounter(
  table: WorkingSet,
  { subject, name }: Readonly<Record<"subject" | "name", string>>,
): boolean {
  return listKeys(table).some((key) => key.endsWith(`:${subject}:${name}`));
}
