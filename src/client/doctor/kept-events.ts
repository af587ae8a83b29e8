/** Reports the policies that keep the disk space of dropped events. Does no I/O. */

import { durationMs } from "../../base/index.ts";
import type { Policy } from "../index.ts";
import { type Finding, listed } from "./finding.ts";

type Retention = Pick<Policy, "name" | "per" | "expires" | "keepEvents">;

const NAMES_MAX = 10;

/** The events of all policies share the pages of one table, and SQLite merges only pages that are less than a third full. */
export function judgeKeptEvents(policies: readonly Retention[]): readonly Finding[] {
  const times = policies.flatMap(({ keepEvents }) =>
    keepEvents === undefined ? [] : durationMs(keepEvents),
  );
  const longestMs = Math.max(...times);
  const keeping = policies
    .filter(({ per, keepEvents }) => per !== undefined && keepEvents === undefined)
    .filter(({ expires }) => expires === undefined || durationMs(expires) > longestMs)
    .map(({ name }) => name);
  if (times.length === 0 || keeping.length === 0) return [];
  const others = keeping.length > NAMES_MAX ? [`${keeping.length - NAMES_MAX} more`] : [];
  const names = listed([...keeping.slice(0, NAMES_MAX), ...others]);
  return [
    {
      code: "events-keep-space",
      severity: "note",
      about: "the cluster",
      what: `Some policies have keepEvents, but these have none: ${names}. If they record many events, the disk space of dropped events is not reused, because all events share the same pages.`,
      todo: "Give each policy that records many events --keep-events, and then run raftally policy apply-expiry for it.",
      section: "Drop old events",
    },
  ];
}
