/** Reads and corrects the past of a policy. */

import { LONGEST_PERIOD_MS } from "../periods/periods.ts";
import type { Milestone, Policy, PolicyPast } from "./types.ts";

/** The state machine applies this limit, so it must be the same on all nodes. */
const MILESTONES_MAX = 32;

/** @param legacyUntil - applies to a policy that no entry of cluster version 6 has changed or counted in. */
export function readPast({ id, past }: Policy, legacyUntil: number = Number.POSITIVE_INFINITY): PolicyPast {
  if (past !== undefined) return past;
  const expiries = { removedUntil: 0, firstExpired: 0, lastExpired: 0 };
  return { lineage: id, legacyUntil, ...expiries, maxChangedAt: 0, resets: [], adoptions: [] };
}

export function withPast(policy: Policy, time: number, changes: Partial<PolicyPast> = {}): Policy {
  return { ...policy, past: { ...readPast(policy, time), ...changes } };
}

export function withMaxChange(policy: Policy, time: number, since: number): Policy {
  return withPast(policy, time, { maxChangedAt: Math.max(readPast(policy).maxChangedAt, since) });
}

/** Dates the label names that are new in the policy's list, and forgets those that have left it. */
export function withListings({ listings, ...policy }: Policy, time: number): Policy {
  const dated = policy.settings.labels?.map(
    (name) => listings?.find((one) => one.name === name) ?? { name, since: time },
  );
  return dated === undefined ? policy : { ...policy, listings: dated };
}

export function longestPeriodMs({ settings: { unit = "minute" } }: Policy): number {
  return LONGEST_PERIOD_MS[unit];
}

/** When a period expires by the policy's current `expires`; undefined for never. */
export function periodExpiry({ settings: { keepMs } }: Policy, nominalUntil: number): number | undefined {
  return keepMs === undefined ? undefined : nominalUntil + keepMs;
}

/** Returns the time of a change to a policy or an override, which a wrong clock may have dated too late. */
export function changeTime(
  { past }: Policy,
  change: { readonly since: number; readonly serial: number },
): number {
  const later = past?.resets.filter(({ serial }) => serial > change.serial) ?? [];
  return Math.min(change.since, ...later.map(({ time }) => time));
}

/** After a clock reset, a change of `lateEvents` may be dated in the future, and would close no period until then. */
export function backdateClosings(policy: Policy, time: number): Policy {
  return {
    ...policy,
    closings: policy.closings.map((one) => ({ ...one, since: Math.min(one.since, time) })),
  };
}

/** A name that is dated in the future would be optional for each event with a timestamp until then. */
function backdateListings(policy: Policy, time: number): Policy {
  const listings = policy.listings?.map(({ name, since }) => ({ name, since: Math.min(since, time) }));
  return listings === undefined ? policy : { ...policy, listings };
}

/**
 * A clock that was ahead may have removed the running periods as expired, so that their events would be too late. This moves the
 * policy's timestamps back to the time of the reset, and usage counts again from then on.
 */
export function afterClockReset(policy: Policy, reset: Milestone): Policy {
  const { time } = reset;
  const { removedUntil, legacyUntil, lastExpired, resets } = readPast(policy, time);
  return withPast(backdateListings(backdateClosings(policy, time), time), time, {
    removedUntil: Math.min(removedUntil, time),
    legacyUntil: Math.min(legacyUntil, time),
    lastExpired: Math.min(lastExpired, time + 2 * longestPeriodMs(policy)),
    resets: [...resets, reset].slice(-MILESTONES_MAX),
  });
}

/** If the clock was reset while the policy was deleted, the policy's timestamps are still in the future. */
export function afterMissedReset(deleted: Policy, now: Milestone): Policy {
  const { maxChangedAt, removedUntil } = readPast(deleted);
  return Math.max(maxChangedAt, removedUntil) > now.time ? afterClockReset(deleted, now) : deleted;
}

export function afterAdoption(deleted: Policy, adoption: Milestone): Policy {
  return withPast(deleted, adoption.time, {
    adoptions: [...readPast(deleted).adoptions, adoption].slice(-MILESTONES_MAX),
  });
}

/** Begins the ID of each budget in the table `periods`, in the set of its policy's lineage. */
export const BUDGET_PREFIX = ":budget ";

/** The key under which the tables store a policy's overrides and periods. A policy that adopts a deleted one gets the same key. */
export function lineageSet({ name, id, past }: Policy): string {
  return `${name}:${past?.lineage ?? id}`;
}

/**
 * Whether the policy can have created a counter that has expired by `time`, for a period that ends from `first` to `last`.
 * @param createdBy - ignores the counters from after this time. Timestamps are assumed to be at most a period ahead.
 */
export function mayHaveExpired(
  policy: Policy,
  [first, last]: readonly [number, number],
  time: number,
  createdBy: number,
): boolean {
  const { closings } = policy;
  return closings.some(({ since, keepMs }, at) => {
    if (keepMs === undefined || since > createdBy) return false;
    const replacedAt = Math.min(closings[at + 1]?.since ?? createdBy, createdBy);
    const latest = Math.min(last, time - keepMs, replacedAt + 2 * longestPeriodMs(policy));
    return Math.max(first, since - keepMs + 1) <= latest;
  });
}
