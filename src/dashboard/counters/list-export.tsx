/** A button that downloads all counters of the current search as CSV, in the format of `raftally export --held`. */

import type { VNode } from "preact";
import { PAGE_MAX, TABLE_HEAD, tableRow } from "../../base/index.ts";
import type { Counter, RaftallyClient } from "../../client/index.ts";
import { CsvButton } from "../app/csv-button.tsx";
import { useServices } from "../app/services.ts";
import { formatInteger } from "../format.ts";
import type { Order, Scope } from "./list-query.ts";
import { readOptions, sortByValue } from "./list-reads.ts";

/** The maximum number of rows to export. More would need too much memory in the browser. */
const ROWS_MAX = 100_000;
const SAVED =
  "Saved. The values include held amounts. To keep holds, events, once IDs, strings and hashes, use raftally backup.";

export function ExportButton({ scope, order }: { readonly scope: Scope; readonly order: Order }): VNode {
  const { writer } = useServices();
  const readLines = async (signal: AbortSignal): Promise<string[]> => {
    const rows = await readAll(writer.client("follower"), scope, signal);
    return formatLines(order === "largest" || order === "smallest" ? sortByValue(rows, order) : rows);
  };
  return <CsvButton id={scope} file="counters.csv" saved={SAVED} readLines={readLines} />;
}

/** @throws {Error} if more than {@link ROWS_MAX} counters match. */
async function readAll(
  client: RaftallyClient,
  { prefixes, match }: Scope,
  signal: AbortSignal,
): Promise<readonly Counter[]> {
  const rows: Counter[] = [];
  const options = { ...(match !== undefined && { match }), limit: PAGE_MAX, ...readOptions(signal) };
  for (const prefix of prefixes) {
    for await (const counter of client.counters({ prefix, ...options })) {
      if (rows.push(counter) > ROWS_MAX) {
        throw new Error(`more than ${formatInteger(ROWS_MAX)} counters match. Use raftally export.`);
      }
    }
  }
  return rows;
}

function formatLines(rows: readonly Counter[]): string[] {
  const lines = rows.map(
    ({ key, value, expiresAt: expires, held = 0n }) => `${tableRow({ key, value, expires }, ",")},${held}`,
  );
  return [[...TABLE_HEAD, "held"].join(","), ...lines];
}
