/** A button that saves the counters of a search as a table, as `raftally export` writes it. */

import { TABLE_HEAD, tableRow } from "../../base/index.ts";
import type { Counter, ListOptions, RaftallyClient } from "../../client/index.ts";
import { h, setText } from "../dom.ts";
import { formatInteger } from "../format.ts";

/** Beyond this the page would need too much memory. */
const ROWS_MAX = 100_000;
const READ_TIMEOUT_MS = 10_000;

export interface Search {
  readonly client: RaftallyClient;
  /** How the keys begin that the page may read. */
  readonly prefixes: readonly string[];
  readonly options: Pick<ListOptions, "match">;
  /** Whether the largest come first, and not the first by key. */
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

/** Undefined if there are too many. */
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
  // The browser begins to read it after the click.
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}
