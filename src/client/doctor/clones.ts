/** The finding of `raftally doctor` about two processes that run under one node ID. Does no I/O. */

import { type Finding, listed } from "./finding.ts";
import type { RespondingNode } from "./poll.ts";

export function cloneFindings(nodes: readonly RespondingNode[]): readonly Finding[] {
  const peers = nodes.flatMap(({ status }) => status.peers);
  const cloned = new Map(
    peers.flatMap(({ id, duplicateAt }) => (duplicateAt ? [[id, duplicateAt] as const] : [])),
  );
  return [...cloned].map(([id, addresses]) => ({
    code: "duplicate-node",
    severity: "fault",
    about: id,
    what: `Two processes run as ${id}, at ${listed(addresses)}. One runs on a copy of the other's data directory.`,
    todo:
      `Stop the copy, and delete its data directory. Then replace ${id} with a new node (raftally member replace), ` +
      "because the copy may have voted or acknowledged writes in its name.",
    section: "Replace a node",
  }));
}
