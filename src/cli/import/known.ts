/** What the cluster has of the counters that are to be imported. */

import { type Counter, escapeGlob, type RaftallyClient } from "../../client/index.ts";

/** Names that one question may have. */
const NAMES_MAX = 100;
/** Characters of the names in one question: a node takes 16 KiB for the address and all headers. */
const LENGTH_MAX = 12_000;

/** The counters with these keys that exist, asked for in as many questions as it takes. */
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
