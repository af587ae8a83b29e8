/** Names the counters in which an import records its progress, and keeps an interrupted `--add` from starting again. */

import { hash } from "node:crypto";
import { PAGE_MAX } from "../../base/index.ts";
import type { RaftallyClient } from "../../client/index.ts";
import type { Checked } from "./check.ts";
import { formatList, ImportError } from "./findings.ts";
import type { Layout } from "./layout.ts";
import type { Run } from "./run.ts";
import type { WriteMode } from "./send.ts";

export interface Plan extends Run {
  readonly layout: Layout;
  readonly checked: Checked;
  readonly mode: WriteMode;
}

const PREFIX = "raftally-import:";
const HASH_LENGTH = 16;

/** Two runs share this hash only if they form the same batches. The markers of release 1.1.0 have the same hash. */
function hashOptions({ source, layout, checked, mode, values }: Plan): string {
  const { key, value } =
    layout.origin === "json"
      ? { key: values.keyColumn ?? "key", value: values.valueColumn ?? "value" }
      : layout.columns();
  const { keyPrefix, encoding, headerLine, duplicates, scale, dateOrder } = values;
  const [totals, badRows] = [checked.skipped.totals, checked.badRowsHash];
  const options = Object.entries({
    keyPrefix,
    encoding,
    headerLine,
    duplicates,
    totals,
    badRows,
    scale,
    dateOrder,
  });
  const identity = [source.sha256, mode, checked.mark, key, value, ...options.filter(([, given]) => given)];
  return hash("sha256", JSON.stringify(identity)).slice(0, HASH_LENGTH);
}

/** Returns the prefix of this run's markers. @throws {ImportError} if `--add` could count rows of an unfinished run again. */
export async function findMarker(plan: Plan, client: RaftallyClient): Promise<string> {
  const ofFile = `${PREFIX}v2:${plan.source.sha256.slice(0, HASH_LENGTH)}:`;
  const [own, old] = [ofFile + hashOptions(plan), PREFIX + hashOptions(plan)];
  if (plan.mode !== "add") return own;
  const keys: string[] = [];
  for await (const { key } of client.counters({ prefix: PREFIX, limit: PAGE_MAX })) keys.push(key);
  const has = (marker: string): boolean => keys.some((key) => key.startsWith(marker));
  if (has(own)) return own;
  // Release 1.1.0 read a file with `--encoding` differently, and so may have formed other batches.
  if (has(old) && plan.values.encoding === undefined) return old;
  const sameFile = keys.filter((key) => key.startsWith(ofFile));
  if (sameFile.length > 0)
    throw new ImportError(
      "An import of this file with other options is unfinished, so --add would count some rows twice.",
      `the options of that import, or delete ${formatList(sameFile)} after you have undone its rows`,
    );
  const older = keys.filter((key) => /^raftally-import:[0-9a-f]{16}:\d$/.test(key));
  if (older.length === 0) return own;
  throw new ImportError(
    "An import that an older release began is unfinished. If it was of this file, --add would count some rows twice.",
    `finish it with that release, or delete ${formatList(older)} if it was of another file`,
  );
}
