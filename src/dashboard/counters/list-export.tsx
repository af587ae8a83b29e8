/** A button that downloads all counters of the current search as CSV, in the format of `raftally export --held`. */

import type { VNode } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { PAGE_MAX, TABLE_HEAD, tableRow } from "../../base/index.ts";
import type { Counter, RaftallyClient } from "../../client/index.ts";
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
  const [status, setStatus] = useState({ text: "", isBusy: false });
  const stop = useMemo(() => new AbortController(), [scope]);
  useEffect(() => {
    setStatus({ text: "", isBusy: false });
    return () => stop.abort();
  }, [stop]);
  const run = async (): Promise<void> => {
    if (status.isBusy) return;
    setStatus({ text: "Exporting…", isBusy: true });
    try {
      const rows = await readAll(writer.client("follower"), scope, stop.signal);
      save(order === "largest" || order === "smallest" ? sortByValue(rows, order) : rows);
      setStatus({ text: SAVED, isBusy: false });
    } catch (error) {
      if (stop.signal.aborted) return;
      setStatus({ text: `Not saved: ${error instanceof Error ? error.message : error}`, isBusy: false });
    }
  };
  return (
    <div class="list-export">
      <button
        class="button quiet small"
        type="button"
        aria-disabled={status.isBusy}
        onClick={() => void run()}
      >
        Save as CSV
      </button>
      <span class="faint small" role="status">
        {status.text}
      </span>
    </div>
  );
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

function save(rows: readonly Counter[]): void {
  const lines = rows.map(
    ({ key, value, expiresAt: expires, held = 0n }) => `${tableRow({ key, value, expires }, ",")},${held}`,
  );
  const text = [[...TABLE_HEAD, "held"].join(","), ...lines, ""].join("\n");
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([text], { type: "text/csv" }));
  link.download = "counters.csv";
  link.click();
  // The browser reads the blob only after the click, so the URL must stay valid for a while.
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
