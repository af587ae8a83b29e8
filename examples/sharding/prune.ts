/**
 * After a split, deletes the counters that a cluster no longer owns. Without --yes it only counts them.
 * --list prints the keys of the counters that it keeps although they may be stale copies.
 *
 *     node examples/sharding/prune.ts --url http://127.0.0.1:4000 --keep 0-31 --yes
 */

import { parseArgs } from "node:util";
import { RaftallyClient, Refused } from "../../src/client/index.ts";
import { possibleSlots, SLOTS } from "./slots.ts";

const PAGE_SIZE = 1_000;

const { values } = parseArgs({
  options: {
    url: { type: "string" },
    keep: { type: "string" },
    yes: { type: "boolean", default: false },
    list: { type: "boolean", default: false },
  },
});
const range = /^(\d+)-(\d+)$/.exec(values.keep ?? "");
const [first, last] = [Number(range?.[1]), Number(range?.[2])];
if (values.url === undefined || !(first <= last && last < SLOTS)) {
  console.error(
    `usage: prune.ts --url URL --keep FIRST-LAST [--yes] [--list], with slots from 0 to ${SLOTS - 1}`,
  );
  process.exit(2);
}

const token = process.env["RAFTALLY_TOKEN"];
const client = new RaftallyClient({ urls: [values.url], ...(token === undefined ? {} : { token }) });
const owns = (slot: number): boolean => slot >= first && slot <= last;
const counts = { kept: 0, foreign: 0, ambiguous: 0, periods: 0 };

/** Returns how many of the keys are left, because they are periods of a policy. */
async function deleteKeys(keys: readonly string[]): Promise<number> {
  if (keys.length === 0) return 0;
  try {
    await client.batch(keys.map((key) => ({ op: "delete", key })));
    return 0;
  } catch (error) {
    if (!(error instanceof Refused) || error.code !== "POLICY_CONFLICT") throw error;
    const at = error.position ?? 0;
    return (await deleteKeys(keys.slice(0, at))) + 1 + (await deleteKeys(keys.slice(at + 1)));
  }
}

let cursor: string | undefined;
do {
  const page = await client.list({ limit: PAGE_SIZE, ...(cursor === undefined ? {} : { cursor }) });
  const keys = page.counters.map(({ key }) => key);
  // A key that ends like a period has several possible slots. Its counter is kept if this cluster owns any of them.
  const foreign = keys.filter((key) => !possibleSlots(key).some(owns));
  const ambiguous = keys.filter((key) => new Set(possibleSlots(key).map(owns)).size > 1);
  if (values.list) for (const key of ambiguous) console.log(key);
  const periods = values.yes ? await deleteKeys(foreign) : 0;
  counts.periods += periods;
  counts.foreign += foreign.length - periods;
  counts.kept += keys.length - foreign.length + periods;
  counts.ambiguous += ambiguous.length;
  cursor = page.cursor;
} while (cursor !== undefined);

console.log(`${counts.foreign} counters ${values.yes ? "deleted" : "would be deleted"}, ${counts.kept} kept`);
if (counts.periods > 0)
  console.log(
    `${counts.periods} of the kept counters are periods of a policy; delete an unused policy, and run this again`,
  );
if (counts.ambiguous > 0) {
  console.log(
    `${counts.ambiguous} of the kept counters end like a period and may be stale copies; --list prints their keys`,
  );
}
