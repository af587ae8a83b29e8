/** The checks before `raftally delete --prefix` and `--match`. */

import { compileGlob, countOf } from "../../base/index.ts";
import { type RaftallyClient, RaftallyError } from "../../client/index.ts";
import { commandFailure } from "../shared/index.ts";

/** `POLICY:SUBJECT:PERIOD`. A subject's colons are escaped, and a period's name starts with its year. */
const PERIOD_KEY = /^([^:]+):[^:]+:\d{4}/;

/** The token may lack a permission, or a sum may fail. */
function ignoreFailure(error: unknown): undefined {
  if (!(error instanceof RaftallyError)) throw error;
}

/** The cluster would refuse only the batch with a period, after the earlier batches have been deleted. */
export async function refusePeriods(client: RaftallyClient, keys: readonly string[]): Promise<void> {
  const owners = keys.flatMap((key) => PERIOD_KEY.exec(key)?.[1] ?? []);
  const policies = owners.length === 0 ? [] : ((await client.policies.list().catch(ignoreFailure)) ?? []);
  const periodic = new Set(policies.flatMap(({ name, per }) => (per === undefined ? [] : name)));
  const periods = owners.filter((name) => periodic.has(name));
  if (periods.length === 0) return;
  throw commandFailure(
    "Nothing was deleted.",
    `The selection has ${countOf(periods.length, "period")} of a policy (${[...new Set(periods)].join(", ")}), and invoices need them.`,
    "a narrower --prefix or --match, raftally erase to remove a customer, or raftally policy reset to make a limit available again. " +
      `To clean up after a test, run raftally policy delete ${periods[0]} first, or reset the test node (docs/how-to/testing.md)`,
  );
}

export async function listSmallValues(
  client: RaftallyClient,
  prefix: string,
  match: string | undefined,
): Promise<string[]> {
  const glob = match === undefined ? undefined : compileGlob(match);
  const start = glob !== undefined && glob.prefix.length > prefix.length ? glob.prefix : prefix;
  // The list takes a request for every 1,000 counters, and a sum shows in one request whether it is needed.
  const sum = await client.sum({ prefix: start }).catch(ignoreFailure);
  if (sum !== undefined && !sum.skipped) return [];
  const keys: string[] = [];
  let cursor: string | undefined;
  do {
    const page = await client.smallValueKeys(start, cursor);
    for (const { key } of page.keys)
      if (key.startsWith(prefix) && glob?.matches(key) !== false) keys.push(key);
    cursor = page.next;
  } while (cursor !== undefined);
  return keys;
}
