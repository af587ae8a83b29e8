/**
 * An adoption ends the overrides of the deleted policy. It *begins* with the first override that is restored, or else with the new
 * policy. Overrides are restored while the policy is still deleted, because a call between the policy and a lower override would
 * store the subject's overage as included.
 */

import { defined } from "../../../base/index.ts";
import type { PeriodRows } from "../../storage/period-rows/period-rows.ts";
import { DELETION_SERIES } from "../../storage/period-rows/row-ids.ts";
import { Series } from "../../storage/period-rows/series.ts";
import { afterAdoption, afterMissedReset, lineageSet } from "../../storage/rules/past.ts";
import type { Policy, Stamp } from "../../storage/rules/types.ts";

export function findDeletion(periods: PeriodRows, deleted: Policy): Stamp {
  const deletions = new Series(periods, lineageSet(deleted), DELETION_SERIES, deleted);
  return defined(deletions.read(deletions.length), "adoption: a deleted policy has its deletion");
}

/** A deletion shares its serial with the next change of rules. */
export function hasAdoptionBegun(periods: PeriodRows, deleted: Policy): boolean {
  return deleted.id >= findDeletion(periods, deleted).serial;
}

/** Returns the deleted policy with the ID that the new one will have, and with only the restored overrides. */
export function beginAdoption(periods: PeriodRows, deleted: Policy, { since, serial }: Stamp): Policy {
  const adoption = { time: since, serial };
  const policy = afterMissedReset(deleted, adoption);
  return hasAdoptionBegun(periods, deleted)
    ? policy
    : { ...afterAdoption(policy, adoption), id: serial, overrides: 0 };
}
