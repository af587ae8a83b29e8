/** Which rules, policies and changes to them are valid. */

import { fieldNames, POLICY_FIELDS } from "../../../base/index.ts";
import type { OpenTotals, RefusalCode } from "../../types.ts";
import { hasLoneSurrogate, utf8Bytes } from "../../validate.ts";
import { takesAnchor } from "../periods/periods.ts";
import { closingProblem } from "./closing.ts";
import { isWideSubject } from "./ip-subjects.ts";
import type {
  Calendar,
  CalendarChange,
  Override,
  OverrideSettings,
  Policy,
  PolicySettings,
  Rule,
  RulePatch,
  Stamp,
} from "./types.ts";

export const POLICY_NAME: RegExp = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/;
/** The longest escaped subject. It leaves room in a key for the longest policy name and period. */
export const SUBJECT_BYTES_MAX = 400;
const FULL_SUBJECT_BYTES_MAX = 16_384;

/* The state machine checks these limits, so they must be the same on all nodes. */
export const POLICIES_MAX = 1_000;
export const CALENDARS_MAX = 32;
/** A calendar is forgotten once it has been replaced for 800 days, ms. Every period that it began has ended long before. */
const CALENDAR_KEPT_MS = 69_120_000_000;

/** `detail` is remembered for retries, so it must not change. */
interface RuleRefusal {
  readonly code: RefusalCode;
  readonly detail: string;
}

export const NO_POLICY: RuleRefusal = { code: "POLICY_NOT_FOUND", detail: "There is no such policy." };
export const POLICY_CHANGED: RuleRefusal = {
  code: "POLICY_CHANGED",
  detail: "The policy or its period changed while the request was on its way.",
};

/** Why the fields of a rule do not fit together. The names are those of the HTTP API. */
export function ruleProblem(
  { algorithm, windowMs, burst, keepMs }: Rule,
  hasPeriods: boolean,
): string | undefined {
  if (hasPeriods && windowMs !== undefined) return "specify either window or per, not both";
  if (algorithm === "concurrent" && (hasPeriods || windowMs !== undefined))
    return "the algorithm concurrent takes no window or per";
  if (algorithm !== "fixed" && algorithm !== "concurrent" && windowMs === undefined)
    return `the algorithm ${algorithm} needs window`;
  if (burst !== undefined && algorithm !== "bucket") return "burst needs the algorithm bucket";
  if (keepMs !== undefined && !hasPeriods) return "expires needs per, because a window expires by itself";
  return undefined;
}

export function policyProblem(settings: PolicySettings): string | undefined {
  if (settings.unit === undefined && settings.windowMs === undefined && settings.algorithm !== "concurrent")
    return "a policy needs window or per";
  const { lateMs, keepMs = Number.POSITIVE_INFINITY } = settings;
  if (lateMs !== undefined && settings.unit === undefined) return "lateEvents needs per";
  for (const name of ["notifyAt", "notifyBelow", "maxOverage", "measure", "labels"] as const)
    if (settings[name] !== undefined && settings.unit === undefined) return `${name} needs per`;
  if (settings.labels !== undefined && settings.measure !== undefined)
    return "a policy with a measure has no labels";
  if (settings.blockMs !== undefined && settings.windowMs === undefined) return "blockFor needs window";
  if (lateMs !== undefined && keepMs <= lateMs) return "expires must be longer than lateEvents";
  return ruleProblem(settings, settings.unit !== undefined) ?? calendarProblem(settings, settings);
}

/** @param owner - such as "an override". */
export function fullSubjectProblem(owner: string, fullSubject: string = ""): string | undefined {
  if (!hasLoneSurrogate(fullSubject) && utf8Bytes(fullSubject) <= FULL_SUBJECT_BYTES_MAX) return undefined;
  return `the subject of ${owner} must be valid Unicode of at most ${FULL_SUBJECT_BYTES_MAX} bytes`;
}

/** Why a plan's or an override's limit does not fit the policy. */
export function limitProblem(
  settings: PolicySettings,
  { burst, maxOverage }: OverrideSettings,
): string | undefined {
  if (maxOverage !== undefined && settings.unit === undefined) return "maxOverage needs a policy with per";
  return ruleProblem({ ...settings, burst }, settings.unit !== undefined);
}

/** The calendars that a subject has had, oldest first. The zone and the anchor of an override each replace those of the policy. */
export function mergeCalendars(policy: Policy, override: Override | undefined): readonly CalendarChange[] {
  if (override === undefined || override.calendars.length === 0) return policy.calendars;
  const changes = [...policy.calendars, ...override.calendars].sort((a, b) => a.serial - b.serial);
  const merged: CalendarChange[] = [];
  let shared: Calendar = policy.calendars[0] ?? {};
  let own: Calendar = {};
  for (const [at, change] of changes.entries()) {
    const { since, serial } = change;
    if (policy.calendars.includes(change)) shared = change;
    else own = change;
    // An adoption changes both calendars at once.
    if (changes[at + 1]?.serial !== serial)
      merged.push({ since, serial, zone: own.zone ?? shared.zone, anchor: own.anchor ?? shared.anchor });
  }
  return merged;
}

function calendarProblem({ unit }: PolicySettings, { zone, anchor }: Calendar): string | undefined {
  if (anchor !== undefined && !takesAnchor(unit))
    return "anchor needs a policy whose per is week, month or year";
  return zone !== undefined && unit === undefined ? "zone needs a policy with per" : undefined;
}

function conflict(detail: string): RuleRefusal {
  return { code: "POLICY_CONFLICT", detail };
}

export const OTHER_SUBJECTS: RuleRefusal = conflict(
  "The field subjects cannot be added or removed. Keep it as it is, or create a policy with another name.",
);

export function refuseOtherMeasure({ measure }: PolicySettings): RuleRefusal {
  return conflict(
    `The policy has counted with the measure ${measure ?? "sum"}, which cannot be changed. Keep it, or create a policy with another name.`,
  );
}

export const ADOPTED_SUMS: RuleRefusal = conflict(
  "Counters already have the prefix of this policy. A policy with a measure adopts only those of a deleted policy with the same per and measure. Choose another name, and import the events as usage.",
);

/**
 * Why a policy cannot get these settings.
 * @param mayCreate - false if counters have the policy's prefix, and the client has not asked to adopt them.
 */
export function policyConflict(
  {
    before,
    policies,
    time,
  }: { readonly before: Policy | undefined; readonly policies: number; readonly time: number },
  { settings, mayCreate }: { readonly settings: PolicySettings; readonly mayCreate: boolean },
): RuleRefusal | undefined {
  if (before === undefined) {
    if (policies >= POLICIES_MAX) return conflict(`There are ${POLICIES_MAX} policies, the most possible.`);
    return mayCreate
      ? undefined
      : conflict('Counters already have the prefix of this policy. Send "adopt":true to use them.');
  }
  if (before.settings.subjects !== settings.subjects) return OTHER_SUBJECTS;
  const { unit, windowMs, algorithm } = before.settings;
  if (unit === settings.unit && windowMs === settings.windowMs && algorithm === settings.algorithm) {
    if (before.settings.measure !== settings.measure) return refuseOtherMeasure(before.settings);
    const problem = closingProblem(before.closings, settings, time);
    return problem === undefined ? undefined : conflict(problem);
  }
  return conflict(
    "Changing per, window or algorithm would give every subject a fresh quota. Create a policy with another name.",
  );
}

export function overrideConflict(
  { settings }: Policy,
  subject: string,
  override: OverrideSettings,
): RuleRefusal | undefined {
  if (isWideSubject(settings, subject))
    return conflict(
      "An override applies to one IPv4 address or one IPv6 /64 network, and this network is wider.",
    );
  const problem = limitProblem(settings, override) ?? calendarProblem(settings, override);
  return problem === undefined ? undefined : conflict(`The override does not fit its policy: ${problem}.`);
}

/** Appends a change to a history of calendars. Returns the same list if the calendar stays as it is. */
export function withCalendar(
  calendars: readonly CalendarChange[],
  change: CalendarChange,
): readonly CalendarChange[] | RuleRefusal {
  const last = calendars.at(-1);
  if (last?.zone === change.zone && last?.anchor === change.anchor) return calendars;
  const kept = calendars.filter(
    (_, at) => change.since - (calendars[at + 1] ?? change).since < CALENDAR_KEPT_MS,
  );
  if (kept.length < CALENDARS_MAX) return [...kept, change];
  return conflict(`The anchor or zone has changed ${CALENDARS_MAX} times in 800 days, the most possible.`);
}

/** Identifies the calendars of a subject. Every change to them, every clock reset and the subject's erasure change this number. */
export function calendarSerial(policy: Policy, override: Override | undefined): number {
  return Math.max(
    policy.id,
    policy.calendars.at(-1)?.serial ?? 0,
    override?.calendars.at(-1)?.serial ?? 0,
    override?.scheduled?.serial ?? 0,
    policy.replanned?.serial ?? 0,
    override?.calendars.length || override?.scheduled ? 0 : (policy.erased ?? 0),
    policy.past?.resets.at(-1)?.serial ?? 0,
  );
}

export function nextStamp({ time, ruleChanges = 0 }: Pick<OpenTotals, "time" | "ruleChanges">): Stamp {
  return { since: time, serial: ruleChanges + 1 };
}

export function applyPatch<Settings extends object>(settings: Settings, patch: RulePatch): Settings {
  const changes = fieldNames("policy").flatMap((name) =>
    patch[name] === undefined ? [] : [[POLICY_FIELDS[name].stored ?? name, patch[name] ?? undefined]],
  );
  return { ...settings, ...Object.fromEntries(changes) };
}

export function toCalendarChange(stamp: Stamp, { zone, anchor }: Calendar = {}): CalendarChange {
  return { ...stamp, zone, anchor };
}
