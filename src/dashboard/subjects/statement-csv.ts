import { PAGE_MAX, textCell } from "../../base/index.ts";
import type { RaftallyClient } from "../../client/index.ts";
import { formatInteger } from "../format.ts";

/** More would need too much memory in the browser. */
const EVENTS_MAX = 500_000;

interface Row {
  readonly line: string;
  readonly labels?: Readonly<Record<string, string>> | undefined;
}

/** The column `by` adds up to the period's usage, because a last row has the usage without an event. The readings of a peak, and each name of a label, get another column. */
export async function readStatementLines(
  client: RaftallyClient,
  key: string,
  signal: AbortSignal,
): Promise<string[]> {
  const rows: Row[] = [];
  for (let cursor: string | undefined; ;) {
    const page = await client.events(key, { limit: PAGE_MAX, cursor, signal });
    if (page.revision === 0) throw new Error("the period has expired or was deleted.");
    if (page.dropped !== undefined)
      throw new Error("the policy's keepEvents has dropped the period's events.");
    if (page.count > EVENTS_MAX)
      throw new Error(`more than ${formatInteger(EVENTS_MAX)} events. Use raftally events.`);
    const isPeak = page.measure === "peak";
    for (const { event, label = "", labels, by, requested = by, at, recordedAt } of page.events) {
      const reading = isPeak ? [by < 0n ? "" : requested] : [];
      rows.push({
        line: [textCell(event, ","), textCell(label, ","), by, at, recordedAt, ...reading].join(","),
        labels,
      });
    }
    cursor = page.cursor;
    if (cursor !== undefined) continue;
    if (page.unexplained !== 0n) rows.push({ line: `,(no event),${page.unexplained},,${isPeak ? "," : ""}` });
    return appendLabels(`event,label,by,at,recordedAt${isPeak ? ",reading" : ""}`, rows);
  }
}

/** The names are known only after the last event. */
function appendLabels(header: string, rows: readonly Row[]): string[] {
  const names = [...new Set(rows.flatMap(({ labels = {} }) => Object.keys(labels)))].sort();
  const lines = rows.map(({ line, labels = {} }) => {
    // A name such as "constructor" must not find an inherited property.
    const values = new Map(Object.entries(labels));
    return [line, ...names.map((name) => textCell(values.get(name) ?? "", ","))].join(",");
  });
  return [[header, ...names.map((name) => `labels.${name}`)].join(","), ...lines];
}
