/** Refuses commands that some member of the cluster could not decode. */

import { FIRST_VERSION, LEADER_WAIT_MS, OLDEST_PEER_VERSION } from "../../base/index.ts";
import { type Command, commandVersion } from "../../state-machine/index.ts";
import type { ClusterView, ClusterWatch } from "./cluster-view.ts";
import type { AccessVersion, NodeService, WriteResult } from "./types.ts";

type NotApplied = Exclude<WriteResult, { readonly kind: "applied" }>;

const RETRY_MS = 250;
/** How long a command waits for a cluster version upgrade that is under way, in ms. */
const UPGRADE_MS = 1_000;

/**
 * Wraps `write` so that a command is refused until the cluster has the version that the command needs. An older node
 * could not decode the command's log entry, and would stop. The version is checked before commands are batched, so a
 * refusal never affects other commands.
 */
export function withUpgradeGate(cluster: ClusterWatch, write: NodeService["write"]): NodeService["write"] {
  /** The highest version that the cluster is known to have, or to reach before its next write. It is never lowered. */
  let version: number = OLDEST_PEER_VERSION;
  const checkAndWrite = async (
    command: Command,
    required: number,
    access: AccessVersion,
  ): Promise<WriteResult> => {
    const refusal = await checkClusterVersion(cluster, required);
    if (refusal !== undefined) return refusal;
    version = Math.max(version, required);
    return write(command, access);
  };
  // The returned function is deliberately not `async`, because an extra promise for each increment measurably slows
  // writes.
  return (command, access) => {
    const required = commandVersion(command);
    return required <= version ? write(command, access) : checkAndWrite(command, required, access);
  };
}

/** Returns undefined if the cluster has the `required` version, and otherwise a redirect or refusal. */
async function checkClusterVersion(cluster: ClusterWatch, required: number): Promise<NotApplied | undefined> {
  let { view } = cluster;
  if (isLeaderless(view)) view = await cluster.until((next) => !isLeaderless(next), LEADER_WAIT_MS);
  if (isUpgrading(view, required))
    view = await cluster.until((next) => !isUpgrading(next, required), UPGRADE_MS);
  if (required <= view.clusterVersion) return undefined;
  // A follower may not have the latest configuration, so it redirects. The exception is a leader of an older release,
  // which would reject the request as malformed.
  const isLeaderTooOld = (view.leaderVersion ?? required) < required;
  return view.isLeader || isLeaderTooOld ? upgradePending(view) : redirectOrRefuse(view);
}

function redirectOrRefuse({ leader }: ClusterView): NotApplied {
  if (leader !== undefined) return { kind: "redirect", leader: leader.id, url: leader.url };
  const detail = "no leader is known; an election may be in progress";
  return { kind: "failed", code: "NO_LEADER", detail, retryAfterMs: RETRY_MS };
}

function upgradePending({ upgradeAwaits = [] }: ClusterView): NotApplied {
  const missing = upgradeAwaits.length === 0 ? "the leader" : upgradeAwaits.join(", ");
  const detail = `this can be used once every member runs this version; the cluster waits for ${missing}`;
  return { kind: "failed", code: "UPGRADE_PENDING", detail, retryAfterMs: RETRY_MS };
}

function isLeaderless({ state, leader }: ClusterView): boolean {
  return state === "running" && leader === undefined;
}

/** Whether the leader has proposed the required cluster version, or is about to because all members support it. */
function isUpgrading(view: ClusterView, required: number): boolean {
  const { leader, clusterVersion, configuration, upgradeAwaits } = view;
  if (leader === undefined || clusterVersion >= required) return false;
  return upgradeAwaits?.length === 0 || (configuration.version ?? FIRST_VERSION) >= required;
}
