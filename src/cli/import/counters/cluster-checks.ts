/** Compares a file of counters with the cluster, and stops an import that may not do what the user expects. */

import { countOf, PAGE_MAX } from "../../../base/index.ts";
import { type Counter, type RaftallyClient, RaftallyError } from "../../../client/index.ts";
import { fitsRole } from "../records/roles.ts";
import { ImportError, quote } from "../report/findings.ts";
import { type Entry, hasExpired } from "../values/entries.ts";
import { isExport } from "./check.ts";
import { knownCounters } from "./known.ts";
import { findMarker, type Plan } from "./markers.ts";
import { overwrittenPeriod, PolicyPeriods } from "./policy-periods.ts";

/** A failed read omits its check, because a dry run needs no cluster, and a token may only have the permission to write. */
export async function checkAgainstCluster(plan: Plan, client: RaftallyClient): Promise<void> {
  const checks = [findMarker, refuseSubjects, refusePeriods, refuseHolds].map((check) => check(plan, client));
  for (const result of await Promise.allSettled(checks))
    if (result.status === "rejected" && !(result.reason instanceof RaftallyError)) throw result.reason;
}

async function refuseSubjects(
  { layout, checked: { examples }, values }: Plan,
  client: RaftallyClient,
): Promise<void> {
  if (values.counters || isExport(layout)) return;
  const isSubjectColumn = !values.keyPrefix && fitsRole(layout.columns().key, "subject", values);
  const quotas = (await client.policies.list()).flatMap(({ name, per }) => (per === undefined ? [] : name));
  for (const { key } of quotas.length === 0 ? [] : examples) {
    const prefix = quotas.find((name) => key.startsWith(`${name}:`));
    // A key with a period, as in an export, is the policy's own counter.
    if (prefix !== undefined && /:.*:[0-9]{4}/.test(key)) continue;
    const { limits } = await client.subjects.get(key);
    const known = limits.find(
      ({ policy, used, source }) => quotas.includes(policy) && (used !== 0n || source !== "policy"),
    );
    const policy = prefix ?? known?.policy ?? (isSubjectColumn ? quotas[0] : undefined);
    if (policy !== undefined)
      throw new ImportError(
        `${quote(key)} looks like a subject of the policy ${policy}, which ignores plain counters.`,
        `--usage ${policy} to record usage, or --counters to import plain counters`,
      );
  }
}

/** The cluster would refuse such a period only after the rows before it have been written. */
async function refusePeriods({ checked: { entries }, mode }: Plan, client: RaftallyClient): Promise<void> {
  if (mode === "add") return;
  const periods = await PolicyPeriods.read(client);
  if (periods.isEmpty) return;
  const changes = ({ value, expires }: Entry, known: Counter | undefined): boolean => {
    if (known === undefined) return true;
    const expiresAt = known.expiresAt === undefined ? undefined : Date.parse(known.expiresAt);
    return mode !== "absent" && (known.value !== value || expiresAt !== expires);
  };
  for await (const some of entries()) {
    const named = some.filter((entry) => periods.has(entry.key) && !hasExpired(entry, Date.now()));
    for (let start = 0; start < named.length; start += PAGE_MAX) {
      const page = named.slice(start, start + PAGE_MAX);
      const keys = page.map(({ key }) => key);
      const known = new Map((await knownCounters(keys, client)).map((counter) => [counter.key, counter]));
      const changed = page.find((entry) => changes(entry, known.get(entry.key)));
      if (changed !== undefined)
        throw overwrittenPeriod(changed.key, "--add to count the values as new usage");
    }
  }
}

/** The cluster would refuse such a counter only after the rows before it have been written. */
async function refuseHolds(
  { checked: { entries }, values, mode }: Plan,
  client: RaftallyClient,
): Promise<void> {
  if (mode !== "set") return;
  // One page spares an import into a nearly empty cluster from looking up each key.
  const page = await client.list({ prefix: values.keyPrefix ?? "", limit: PAGE_MAX }).catch(() => undefined);
  if (page !== undefined && page.cursor === undefined && !page.counters.some(({ held }) => held)) return;
  let count = 0;
  let example = "";
  for await (const some of entries())
    for (let start = 0; start < some.length; start += PAGE_MAX) {
      const keys = some.slice(start, start + PAGE_MAX).map(({ key }) => key);
      for (const { key, held } of (await knownCounters(keys, client)).filter((counter) => counter.held)) {
        count += 1;
        example ||= `${quote(key)} (${held} held)`;
      }
    }
  if (count === 0) return;
  throw new ImportError(
    `The import would overwrite ${countOf(count, "counter")} with holds, such as ${example}.`,
    "--without-holds if the file has the counts on the shelf, or --with-holds if its values include the holds",
  );
}
