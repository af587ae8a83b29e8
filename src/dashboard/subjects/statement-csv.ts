import { PAGE_MAX, textCell } from "../../base/index.ts";
import type { RaftallyClient } from "../../client/index.ts";
import { formatInteger } from "../format.ts";

/** More would need too much memory in the browser. */
const EVENTS_MAX = 500_000;

/** The column `by` adds up to the period's usage, because a last row has the usage without an event. The readings of a peak get another column. */
export async function readStatementLines(
  client: RaftallyClient,
  key: string,
  signal: AbortSignal,
): Promise<string[]> {
  const lines: string[] = [];
  for (let cursor: string | undefined; ;) {
    const page = await client.events(key, { limit: PAGE_MAX, cursor, signal });
    if (page.revision === 0) throw new Error("the period has expired or was deleted.");
    if (page.dropped !== undefined)
      throw new Error("the policy's keepEvents has dropped the period's events.");
    if (page.count > EVENTS_MAX)
      throw new Error(`more than ${formatInteger(EVENTS_MAX)} events. Use raftally events.`);
    const isPeak = page.measure === "peak";
    if (cursor === undefined) lines.push(`event,label,by,at,recordedAt${isPeak ? ",reading" : ""}`);
    for (const { event, label = "", by, requested = by, at, recordedAt } of page.events) {
      const reading = isPeak ? [by < 0n ? "" : requested] : [];
      lines.push([textCell(event, ","), textCell(label, ","), by, at, recordedAt, ...reading].join(","));
    }
    cursor = page.cursor;
    if (cursor === undefined)
      return page.unexplained === 0n
        ? lines
        : [...lines, `,(no event),${page.unexplained},,${isPeak ? "," : ""}`];
  }
}
