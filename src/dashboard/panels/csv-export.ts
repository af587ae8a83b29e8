/** A button that downloads the counters of the current search as CSV, in the format of `raftally export`. */

import { TABLE_HEAD, tableRow } from "../../base/index.ts";
import type { Counter, ListOptions, RaftallyClient } from "../../client/index.ts";
import { h, setText } from "../dom.ts";
import { formatInteger } from "../format.ts";

/** The maximum number of rows to export. More would need too much memory in the browser. */
const ROWS_MAX = 100_000;
const READ_TIMEOUT_MS = 10_000;

export interface Search {
  readonly client: RaftallyClient;
  /** The key prefixes that the page may read. */
  readonly prefixes: readonly string[];
  readonly options: Pick<ListOptions, "match">;
  /** Whether to sort by descending value instead of by key. */
  readonly isByValue: boolean;
}

export function saveButton(search: () => Search): HTMLElement {
  const status = h("span", { class: "faint", role: "status" });
  const button = h("button", { class: "button quiet small", type: "button" }, "Save as CSV");
  button.addEventListener("click", async () => {
    button.disabled = true;
    setText(status, "");
    try {
      const rows = await fetchMatches(search());
      setText(status, rows === undefined ? `More than ${formatInteger(ROWS_MAX)}: use raftally export.` : "");
      if (rows !== undefined) save(rows);
    } catch (error) {
      setText(status, `Not saved: ${error instanceof Error ? error.message : String(error)}`);
    } finally {
      button.disabled = false;
    }
  });
  return h("div", { class: "chips" }, button, status);
}

/** Fetches all matching counters. Returns undefined if there are more than {@link ROWS_MAX}. */
async function fetchMatches({
  client,
  prefixes,
  options,
  isByValue,
}: Search): Promise<readonly Counter[] | undefined> {
  const rows: Counter[] = [];
  for (const prefix of prefixes) {
    const query = {
      ...options,
      prefix,
      limit: 1_000,
      consistency: "stale",
      timeoutMs: READ_TIMEOUT_MS,
    } as const;
    for await (const counter of client.counters(query)) {
      if (rows.length === ROWS_MAX) return undefined;
      rows.push(counter);
    }
  }
  return isByValue ? rows.sort((a, b) => (a.value === b.value ? 0 : a.value > b.value ? -1 : 1)) : rows;
}

function save(rows: readonly Counter[]): void {
  const lines = rows.map(({ key, value, expiresAt: expires }) => tableRow({ key, value, expires }, ","));
  const text = [TABLE_HEAD.join(","), ...lines, ""].join("\n");
  const url = URL.createObjectURL(new Blob([text], { type: "text/csv" }));
  h("a", { href: url, download: "counters.csv" }).click();
  // The browser reads the blob only after the click, so the URL must stay valid for a while.
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}
