import { type Finding, listed } from "./finding.ts";
import type { RespondingNode } from "./poll.ts";

/** A million rows that fall due together are gone within ten minutes. The alert RaftallyBacklogGrows has the same limit. */
const BACKLOG_SECONDS_MAX = 900;

/** All nodes do the same background work, so there is one finding for the cluster. */
export function backlogFindings(nodes: readonly RespondingNode[]): readonly Finding[] {
  const old = nodes
    // A node without a leader cannot learn that the backlog is gone.
    .filter(({ status }) => status.leader !== undefined)
    .flatMap(({ backlogSeconds = [] }) => [...backlogSeconds])
    .filter(([, seconds]) => seconds > BACKLOG_SECONDS_MAX);
  if (old.length === 0) return [];
  const minutes = Math.floor(Math.max(...old.map(([, seconds]) => seconds)) / 60);
  return [
    {
      code: "backlog-grows",
      severity: "warning",
      about: "the cluster",
      what: `The background work for ${listed([...new Map(old).keys()])} has been behind for ${minutes} minutes.`,
      todo: "If the metric raftally_backlog_table_rows is falling, wait. Otherwise give the slowest node more CPU or a faster disk, or reduce the writes.",
      section: "Background work is behind",
    },
  ];
}
