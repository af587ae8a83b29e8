/** The refusals that a node sends. Each message says whether anything was applied, and what the client should do. */

import { OLDEST_PEER_RELEASE } from "../../base/index.ts";
import type { NodeRefusal } from "../service/index.ts";

export function overloaded(what: "writes" | "reads"): NodeRefusal {
  return {
    kind: "failed",
    code: "OVERLOADED",
    detail: `Too many ${what} are waiting on this node. Nothing was applied; retry shortly.`,
    retryAfterMs: 1_000,
  };
}

/** @param whose - the nodes that lack space, such as "the leader". */
export function diskFull(level: "low" | "full", whose: string): NodeRefusal {
  const detail =
    level === "low"
      ? `The free disk space of ${whose} is below the reserve, so writes that add data are refused. Nothing was applied; delete counters, or free some space.`
      : `The disk of ${whose} has no room for this write. Nothing was applied; free some space.`;
  return { kind: "failed", code: "DISK_FULL", detail, retryAfterMs: 5_000 };
}

export function noLeader(heldMs: number): NodeRefusal {
  return {
    kind: "failed",
    code: "NO_LEADER",
    detail: `No leader was found within ${heldMs} ms. Nothing was applied; retry when a majority of nodes is up.`,
    retryAfterMs: 1_000,
  };
}

/** For a follower whose leader runs the previous release, and has not raised the cluster to that release's version. */
export const UPGRADE_UNFINISHED: NodeRefusal = {
  kind: "failed",
  code: "NO_LEADER",
  detail:
    `This node forwards no write until every member runs ${OLDEST_PEER_RELEASE} or later. ` +
    "Nothing was applied; send the write to the leader, and finish that upgrade.",
  retryAfterMs: 1_000,
};

export function unknown(why: string): NodeRefusal {
  return {
    kind: "failed",
    code: "OUTCOME_UNKNOWN",
    detail: `The write may or may not have been applied: ${why}. Retry with the same Idempotency-Key.`,
    retryAfterMs: 500,
  };
}

export function stopping(): NodeRefusal {
  return {
    kind: "failed",
    code: "SHUTTING_DOWN",
    detail: "This node is stopping. Nothing was applied; ask another node.",
    retryAfterMs: 1_000,
  };
}

export function diverged(alarm: string | undefined): NodeRefusal {
  return {
    kind: "failed",
    code: "STATE_DIVERGED",
    detail: alarm ?? "The state of this node has diverged.",
    retryAfterMs: 5_000,
  };
}

/** For a backup, when the disk has no room for a copy of the state. */
export function noRoom({ message }: Error): NodeRefusal {
  return {
    kind: "failed",
    code: "OVERLOADED",
    detail: `Nothing was copied: ${message}. Ask another node, or free some space.`,
    retryAfterMs: 60_000,
  };
}

export const STOPPED: NodeRefusal = {
  kind: "failed",
  code: "SHUTTING_DOWN",
  detail: "This node has stopped. Nothing was applied; ask another node.",
  retryAfterMs: 1_000,
};

export const NOTHING_YET: NodeRefusal = {
  kind: "failed",
  code: "NO_LEADER",
  detail: "This node is still joining and has no data yet. Ask another node, or wait until it catches up.",
  retryAfterMs: 1_000,
};

/** A front end authorizes the request again instead of passing this refusal to its client. */
export const ACCESS_CHANGED: NodeRefusal = {
  kind: "failed",
  code: "OVERLOADED",
  detail: "The access rules have changed since the request was authorized. Nothing was applied; retry.",
  retryAfterMs: 0,
  isAccessChanged: true,
};

export const ACCESS_UNAPPLIED: NodeRefusal = {
  kind: "failed",
  code: "NO_LEADER",
  detail:
    "This node has restarted, and needs a leader to apply a change of the access rules in its log. Ask another node.",
  retryAfterMs: 500,
  isAccessUnapplied: true,
};
