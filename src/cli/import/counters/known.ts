/** Looks up which of the counters to import already exist in the cluster. */

import { type Counter, escapeGlob, type RaftallyClient } from "../../../client/index.ts";

/** The maximum number of keys in one query. */
const NAMES_MAX = 100;
/** The maximum total length of the keys in one query. A node accepts 16 KiB for the URL and all headers. */
const LENGTH_MAX = 12_000;

/** Returns the existing counters with these keys, using as many queries as needed. */
export async function knownCounters(
  keys: readonly string[],
  client: Pick<RaftallyClient, "query">,
): Promise<readonly Counter[]> {
  const answers = await Promise.all(queries(keys).map((names) => client.query(names)));
  return answers.flatMap(({ counters }) => counters);
}

function queries(keys: readonly string[]): readonly (readonly string[])[] {
  const all: string[][] = [];
  let length = LENGTH_MAX;
  for (const key of keys) {
    const name = escapeGlob(key);
    const more = encodeURIComponent(name).length + 1;
    if (length + more > LENGTH_MAX || all.at(-1)?.length === NAMES_MAX) {
      all.push([]);
      length = 0;
    }
    all.at(-1)?.push(name);
    length += more;
  }
  return all;
}
