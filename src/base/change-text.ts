/** The sentences in which the CLI and the dashboard show the history of changes. */

import type { ChangeKind } from "./change-kinds.ts";
import { formatPermissions, type PermissionPrefixes } from "./permissions.ts";
import { type FieldName, type FieldValue, fieldNames } from "./policy-fields.ts";
import { countOf } from "./quantities.ts";

type Settings = { readonly [Name in FieldName]?: FieldValue<Name> };

/* The fields of the API's `ChangedValues` and `ChangeRecord` that a sentence uses. */
interface Values extends Settings {
  readonly limits?: Readonly<Record<string, Settings>>;
  readonly plan?: string;
  readonly next?: { readonly plan?: string; readonly from: string; readonly newPeriod?: boolean };
  readonly id?: string;
  readonly amount?: bigint;
  readonly used?: bigint;
  readonly grantedAt?: string;
  readonly expiresAt?: string;
  readonly blockedUntil?: string;
  readonly granted?: bigint;
  readonly overage?: bigint;
  readonly forced?: boolean;
  readonly updated?: number;
  readonly removed?: number;
  readonly dropped?: number;
  readonly may?: PermissionPrefixes;
  readonly host?: string;
  readonly urlChanged?: boolean;
  readonly concurrency?: number;
  readonly groupBy?: string;
  readonly previousSecretUntil?: string;
}

interface Facts {
  readonly at: string;
  readonly by?: string;
  readonly reason?: string;
  readonly kind: ChangeKind;
  readonly policies: readonly string[];
  readonly subject?: string;
  readonly shortened?: boolean;
  readonly name?: string;
  readonly before?: Values;
  readonly after?: Values;
  readonly asOf?: string;
  readonly outdated?: boolean;
  readonly newPeriod?: boolean;
  readonly subjects?: number;
}

interface Change extends Facts {
  /** The subject as a sentence names it. */
  readonly whom: string;
  /** The first of `policies`. */
  readonly policy: string;
  format(amount: bigint): string;
}

const PREDICATES: Readonly<Record<ChangeKind, (change: Change) => string>> = {
  policy: describePolicy,
  plan: describePlan,
  override: describeOverride,
  assignment: describeAssignment,
  grant: describeGrant,
  void: describeVoid,
  reset: describeReset,
  erasure: describeErasure,
  appliedExpiry: ({ policy, after: { updated = 0, removed = 0, dropped } = {} }) =>
    `gave ${countOf(updated, "period")} the expiry of the policy ${policy}, ` +
    (dropped === undefined ? "" : `dropped the events of ${countOf(dropped, "period")}, `) +
    `and removed ${countOf(removed, "period")}`,
  rebill: describeRebill,
  budget: describeBudget,
  token: describeToken,
  access: describeAccess,
  webhook: describeWebhook,
  databases: () => "enabled the Redis databases 1 to 15",
  resume: () => "resumed the cluster after a restore or a recovery",
};

/** As in "ann raised acme's tokens from 500 to 600: ticket 7". The result contains users' text, and is not escaped. */
export function formatChangeRecord(facts: Facts, format: Change["format"] = String): string {
  const { by = "an anonymous caller", reason, kind, subject, shortened, policies } = facts;
  const whom = subject === undefined ? "a subject" : quoteIfNeeded(shortened ? `${subject}…` : subject);
  // A later release may add kinds.
  const describe = Object.hasOwn(PREDICATES, kind) ? PREDICATES[kind] : () => `made a change (${kind})`;
  const sentence = `${by} ${describe({ ...facts, whom, policy: policies[0] ?? "", format })}`;
  return reason === undefined ? sentence : `${sentence}: ${reason}`;
}

/** A subject or an ID with spaces would read as a part of the sentence. */
function quoteIfNeeded(text: string): string {
  return /^[\p{L}\p{N}_.@:/+-]+$/u.test(text) ? text : `"${text.replaceAll('"', '""')}"`;
}

function formatValue(value: Settings[FieldName], { format }: Change): string {
  if (value === undefined) return "none";
  return typeof value === "bigint" ? format(value) : String(value);
}

/** As in "max 100, per month". */
function listSettings(settings: Settings, change: Change): string {
  const names = fieldNames("policy").filter((name) => settings[name] !== undefined);
  return names.map((name) => `${name} ${formatValue(settings[name], change)}`).join(", ") || "no settings";
}

function findEdits(before: Settings, after: Settings): FieldName[] {
  return fieldNames("policy").filter((name) => String(before[name]) !== String(after[name]));
}

/** As in "max from 100 to 200, zone from none to Asia/Tokyo". */
function listEdits(before: Settings, after: Settings, change: Change): string {
  return findEdits(before, after)
    .map((name) => `${name} from ${formatValue(before[name], change)} to ${formatValue(after[name], change)}`)
    .join(", ");
}

/** Undefined unless the edit replaces one `max` with another, and changes nothing else. */
function describeNewMax(
  target: string,
  before: Settings,
  after: Settings,
  change: Change,
): string | undefined {
  if (findEdits(before, after).join() !== "max" || before.max === undefined || after.max === undefined)
    return undefined;
  const verb = after.max > before.max ? "raised" : "lowered";
  return `${verb} ${target} from ${change.format(before.max)} to ${change.format(after.max)}`;
}

function joinClauses(clauses: readonly (string | false | undefined)[]): string {
  const present = clauses.filter(Boolean);
  return present.length < 2 ? present.join("") : `${present.slice(0, -1).join(", ")}, and ${present.at(-1)}`;
}

function describePolicy(change: Change): string {
  const { policy, before, after = {}, subjects } = change;
  const target = `the policy ${policy}`;
  if (before === undefined) return `created ${target} (${listSettings(after, change)})`;
  if (change.after === undefined)
    return `deleted ${target} (${listSettings(before, change)})${subjects ? ` with ${countOf(subjects, "override")}` : ""}`;
  return (
    describeNewMax(target, before, after, change) ?? `changed ${target} (${listEdits(before, after, change)})`
  );
}

function describePlan(change: Change): string {
  const target = `the plan ${change.name}`;
  const before = new Map(Object.entries(change.before?.limits ?? {}));
  const after = new Map(Object.entries(change.after?.limits ?? {}));
  const list = (limits: ReadonlyMap<string, Settings>): string =>
    [...limits].map(([policy, limit]) => `${policy} ${listSettings(limit, change)}`).join("; ");
  if (change.before === undefined) return `created ${target} (${list(after)})`;
  if (change.after === undefined) return `deleted ${target} (${list(before)})`;
  const clauses = [...new Set([...before.keys(), ...after.keys()])].map((policy) => {
    const old = before.get(policy);
    const current = after.get(policy);
    if (old === undefined) return `added ${policy} (${listSettings(current ?? {}, change)})`;
    if (current === undefined) return `removed ${policy} (${listSettings(old, change)})`;
    const edits = listEdits(old, current, change);
    return edits && (describeNewMax(policy, old, current, change) ?? `changed ${policy} (${edits})`);
  });
  return `${joinClauses(clauses)} in ${target}${change.subjects ? `, which had ${countOf(change.subjects, "subject")}` : ""}`;
}

function describeOverride(change: Change): string {
  const { whom, policy, before = {}, after = {}, newPeriod } = change;
  const limit = `${whom}'s ${policy}`;
  const override = `${whom}'s override of ${policy}`;
  const edits = findEdits(before, after).join();
  const describe = (): string => {
    if (change.after === undefined) return `removed ${override} (${listSettings(before, change)})`;
    if (edits === "max" && before.max === undefined)
      return `set ${limit} to ${formatValue(after.max, change)}`;
    if (change.before === undefined) return `created ${override} (${listSettings(after, change)})`;
    return (
      describeNewMax(limit, before, after, change) ??
      `changed ${override} (${listEdits(before, after, change)})`
    );
  };
  if (edits === "" && newPeriod) return `started a new period of ${limit}`;
  return joinClauses([describe(), newPeriod && "started a new period"]);
}

function describeBudget(change: Change): string {
  const { whom, policy, name = "", before, after } = change;
  const target = `${whom}'s budget ${name.replace(/(?<==).*/, quoteIfNeeded)} in ${policy}`;
  if (before === undefined) return `created ${target} (${listSettings(after ?? {}, change)})`;
  if (after === undefined) return `deleted ${target} (${listSettings(before, change)})`;
  return (
    describeNewMax(target, before, after, change) ?? `changed ${target} (${listEdits(before, after, change)})`
  );
}

function describeAssignment(change: Change): string {
  const { whom, before = {}, after = {}, asOf, outdated, newPeriod } = change;
  const calendar = (["anchor", "zone"] as const).map((name) => {
    if (before[name] === after[name]) return undefined;
    return after[name] === undefined
      ? `removed ${whom}'s ${name}`
      : `set ${whom}'s ${name} to ${after[name]}`;
  });
  const clauses = joinClauses([
    describeMove(whom, before.plan, after.plan),
    describeSchedule(whom, before.next, after.next),
    ...calendar,
    newPeriod && `started a new period for ${whom}`,
  ]);
  const dated = asOf === undefined ? "" : `, as of ${asOf}`;
  // The request has still changed the plan of an earlier time, or an override's anchor or zone.
  const confirmed =
    after.plan === undefined ? `left ${whom} without a plan` : `gave ${whom} the plan ${after.plan} again`;
  return `${clauses || confirmed}${dated}${outdated ? " and until a later change" : ""}`;
}

function describeMove(whom: string, before?: string, after?: string): string | undefined {
  if (before === after) return undefined;
  if (before === undefined) return `gave ${whom} the plan ${after}`;
  return after === undefined
    ? `ended ${whom}'s plan ${before}`
    : `moved ${whom} from the plan ${before} to ${after}`;
}

function describeSchedule(whom: string, before: Values["next"], after: Values["next"]): string | undefined {
  if (JSON.stringify(before) === JSON.stringify(after)) return undefined;
  const plan = (after ?? before)?.plan;
  const step = plan === undefined ? `the end of ${whom}'s plan` : `${whom}'s move to the plan ${plan}`;
  if (after === undefined) return `cancelled ${step}`;
  return `scheduled ${step} for ${after.from}${after.newPeriod ? " with a new period" : ""}`;
}

function describeGrant({ at, whom, policy, after = {}, format }: Change): string {
  const { id = "", amount = 0n, grantedAt = at, expiresAt } = after;
  const details = [
    `ID ${quoteIfNeeded(id)}`,
    grantedAt !== at && `as of ${grantedAt}`,
    expiresAt && `until ${expiresAt}`,
  ];
  return `granted ${whom} ${format(amount)} in ${policy} (${details.filter(Boolean).join(", ")})`;
}

function describeVoid({ whom, policy, before = {}, after = {}, format }: Change): string {
  const { id = "", amount = 0n, used = 0n } = after;
  const rebilled = (before.used ?? 0n) - used;
  return joinClauses([
    `voided ${whom}'s grant ${quoteIfNeeded(id)} in ${policy} with ${format(used)} of ${format(amount)} spent`,
    rebilled > 0n && `billed ${format(rebilled)} again`,
  ]);
}

function describeReset({ whom, policy, before = {}, after = {}, format }: Change): string {
  return joinClauses([
    `reset ${whom}'s usage of ${policy} from ${format(before.used ?? 0n)} to ${format(after.used ?? 0n)}`,
    before.blockedUntil !== undefined && "lifted the block",
  ]);
}

function describeRebill({ whom, policy, name, before = {}, after = {}, format }: Change): string {
  const edits = (["granted", "overage"] as const)
    .filter((part) => before[part] !== after[part])
    .map((part) => `${part} from ${format(before[part] ?? 0n)} to ${format(after[part] ?? 0n)}`);
  return `billed ${whom}'s period ${name} of ${policy} again (${edits.join(", ") || "from other grants"})`;
}

/** A record that still names its subject belongs to an erasure that has not finished. */
function describeErasure({ subject, whom, policy, after }: Change): string {
  const forced = after?.forced ? " by force" : "";
  if (subject === undefined) return `erased a subject${forced}`;
  return `began to erase ${whom}${policy && ` in ${policy}`}${forced}`;
}

function describeToken({ name, before, after }: Change): string {
  const { may = {}, expiresAt } = after ?? before ?? {};
  const details = `may ${formatPermissions(may) || "do nothing"}${expiresAt ? `, until ${expiresAt}` : ""}`;
  return `${after === undefined ? "revoked" : "created"} the token ${name} (${details})`;
}

function describeAccess({ after }: Change): string {
  if (after === undefined) return "opened access";
  return `required tokens (anonymous clients may ${formatPermissions(after.may ?? {}) || "do nothing"})`;
}

function describeWebhook({ name, before, after }: Change): string {
  const target = `the webhook ${name}`;
  if (before === undefined) return `added ${target} at ${after?.host}`;
  if (after === undefined) return `removed ${target} at ${before.host}`;
  const { concurrency = 1, groupBy = "label" } = after;
  const hosts = before.host === after.host ? `at ${after.host}` : `from ${before.host} to ${after.host}`;
  const edits = joinClauses([
    after.urlChanged && `changed the URL of ${target} ${hosts}`,
    (before.concurrency ?? 1) !== concurrency && `set the concurrency of ${target} to ${concurrency}`,
    before.groupBy !== after.groupBy && `made ${target} divide periods by ${groupBy}`,
    before.previousSecretUntil !== after.previousSecretUntil && `rotated the secret of ${target}`,
  ]);
  return edits || `retried the parked messages of ${target}`;
}
