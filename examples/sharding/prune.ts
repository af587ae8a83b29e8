/**
 * After a split, deletes the counters that a cluster no longer owns. Without --yes it only counts them.
 *
 *     node examples/sharding/prune.ts --url http://127.0.0.1:4000 --keep 0-31 --yes
 */

import { parseArgs } from "node:util";
import { RaftallyClient } from "../../src/client/index.ts";
import { httpSlot, redisSlot, SLOTS } from "./slots.ts";

const PAGE_SIZE = 1_000;

const { values } = parseArgs({
  options: { url: { type: "string" }, keep: { type: "string" }, yes: { type: "boolean", default: false } },
});
const range = /^(\d+)-(\d+)$/.exec(values.keep ?? "");
const [first, last] = [Number(range?.[1]), Number(range?.[2])];
if (values.url === undefined || !(first <= last && last < SLOTS)) {
  console.error(`usage: prune.ts --url URL --keep FIRST-LAST [--yes], with slots from 0 to ${SLOTS - 1}`);
  process.exit(2);
}

const token = process.env["RAFTALLY_TOKEN"];
const client = new RaftallyClient({ urls: [values.url], ...(token === undefined ? {} : { token }) });
const owns = (slot: number): boolean => slot >= first && slot <= last;
const counts = { kept: 0, foreign: 0, ambiguous: 0 };
let cursor: string | undefined;
do {
  const page = await client.list({ limit: PAGE_SIZE, ...(cursor === undefined ? {} : { cursor }) });
  const keys = page.counters.map(({ key }) => key);
  // The proxies can disagree about a period key without a hash tag. Such a counter is kept if either proxy leads here.
  const foreign = keys.filter((key) => !owns(httpSlot(key)) && !owns(redisSlot(key)));
  if (values.yes && foreign.length > 0) await client.batch(foreign.map((key) => ({ op: "delete", key })));
  counts.foreign += foreign.length;
  counts.kept += keys.length - foreign.length;
  counts.ambiguous += keys.filter((key) => owns(httpSlot(key)) !== owns(redisSlot(key))).length;
  cursor = page.cursor;
} while (cursor !== undefined);

console.log(`${counts.foreign} counters ${values.yes ? "deleted" : "would be deleted"}, ${counts.kept} kept`);
if (counts.ambiguous > 0) {
  console.log(
    `${counts.ambiguous} of the kept counters are period keys that only one of the proxies routes here`,
  );
}
