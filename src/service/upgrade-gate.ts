/** Refuses commands that some member of the cluster could not decode. */

import { FIRST_VERSION } from "../base/index.ts";
import { type Command, requiredVersion } from "../counter/index.ts";
import type { ClusterView, ClusterWatch } from "./cluster-view.ts";
import type { NodeService, WriteResult } from "./types.ts";

const RETRY_MS = 250;
/** The same as `holdMs` of a node (src/node/decide/events.ts), ms. */
const ELECTION_MS = 3_000;
/** How long a command waits for an upgrade that is under way, ms. */
const UPGRADE_MS = 1_000;

/**
 * Wraps `write` so that a command is refused until the cluster has the version that the command needs, because an older node would
 * stop at its log entry. The check comes before bundling, so a refusal never affects other commands.
 * @param electionMs how long a command waits for a leader, as others do in the node; 0 for callers that wait themselves.
 */
export function withUpgradeGate(
  cluster: ClusterWatch,
  write: NodeService["write"],
  electionMs: number = ELECTION_MS,
): NodeService["write"] {
  /** The highest cluster version that this node has seen as leader. A cluster's version is never lowered. */
  let version: number = FIRST_VERSION;
  const checkAndWrite = async (command: Command, required: number): Promise<WriteResult> => {
    let { view } = cluster;
    if (isLeaderless(view)) view = await cluster.until((next) => !isLeaderless(next), electionMs);
    if (isUpgrading(view, required))
      view = await cluster.until((next) => !isUpgrading(next, required), UPGRADE_MS);
    // Only the leader decides, because a follower may not have the latest configuration.
    if (!view.isLeader) return redirectOrRefuse(view);
    version = Math.max(version, view.clusterVersion);
    return required <= version ? write(command) : upgradePending(view);
  };
  // Not async: another promise for each increment is measurable.
  return (command) => {
    const required = requiredVersion(command.operation);
    return required <= version ? write(command) : checkAndWrite(command, required);
  };
}

function redirectOrRefuse({ leader }: ClusterView): WriteResult {
  if (leader !== undefined) return { kind: "redirect", leader: leader.id, url: leader.url };
  const detail = "no leader is known; an election may be under way";
  return { kind: "failed", code: "NO_LEADER", detail, retryAfterMs: RETRY_MS };
}

function upgradePending({ upgradeAwaits = [] }: ClusterView): WriteResult {
  const missing = upgradeAwaits.length === 0 ? "the leader" : upgradeAwaits.join(", ");
  const detail = `this can be used once every member runs this version; the cluster waits for ${missing}`;
  return { kind: "failed", code: "UPGRADE_PENDING", detail, retryAfterMs: RETRY_MS };
}

function isLeaderless({ state, leader }: ClusterView): boolean {
  return state === "running" && leader === undefined;
}

/** Whether the leader has proposed the required version, or is about to because no member is missing. */
function isUpgrading(view: ClusterView, required: number): boolean {
  const { isLeader, clusterVersion, configuration, upgradeAwaits } = view;
  if (!isLeader || clusterVersion >= required) return false;
  return upgradeAwaits?.length === 0 || (configuration.version ?? FIRST_VERSION) >= required;
}
