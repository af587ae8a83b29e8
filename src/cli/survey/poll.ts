/** Finds and polls the nodes of a cluster from the command line. All requests are read-only. */

import {
  findMembers,
  type NodePoll,
  type Poller,
  pollNodes,
  type StatusResult,
} from "../../client/doctor/index.ts";
import {
  type BadResponse,
  NodeClient,
  type NodePicture,
  NoResponse,
  RaftallyError,
} from "../../client/index.ts";
import { systemReason } from "../shared/index.ts";
import { fetchRedialing } from "./redial.ts";

/** Polls the nodes at these URLs, and all members that they list. */
export async function pollCluster(
  urls: readonly string[],
  timeoutMs: number,
  token: string | undefined,
): Promise<readonly NodePoll[]> {
  return pollNodes(await fetchStatuses(urls, timeoutMs, token), createPoller(timeoutMs, token));
}

function createPoller(timeoutMs: number, token: string | undefined): Poller {
  return {
    timeoutMs,
    connect: ({ url, node }) => new NodeClient(url, { token, node, fetch: fetchRedialing }),
    describeFailure,
    readSnapshot: (id, client) => fetchSnapshot(client, id, timeoutMs),
  };
}

/** Fetches the status once from the nodes at these URLs, and from all members that they list. */
export function fetchStatuses(
  urls: readonly string[],
  timeoutMs: number,
  token: string | undefined,
): Promise<readonly StatusResult[]> {
  return findMembers(urls, createPoller(timeoutMs, token));
}

export const PAUSED_REASON = "it is paused, and serves only the operator token";
const TOKEN_ADVICE = "specify --secret-file with the cluster secret, or --token";

function describeFailure(error: NoResponse | BadResponse, timeoutMs: number): string {
  if (error instanceof NoResponse) {
    return error.timedOut ? `no answer in ${(timeoutMs / 1_000).toFixed(1)} s` : systemReason(error.cause);
  }
  if (error.isPaused) return PAUSED_REASON;
  if (error.message.includes("RAFTALLY_ANONYMOUS_FROM"))
    return `${error.message} To send a token, ${TOKEN_ADVICE}`;
  if (error.status === 401 || error.status === 403) return `it requires a token for this: ${TOKEN_ADVICE}`;
  return error.hasDetail ? error.message : `the server there is not a Raftally node (${error.status})`;
}

/**
 * Reads a node's stream of status snapshots and returns the second snapshot. Statistics such as fsync latency are
 * measured between snapshots, so the first snapshot has none. Returns undefined if the node sends no snapshot.
 */
async function fetchSnapshot(
  client: NodeClient,
  id: string,
  timeoutMs: number,
): Promise<NodePicture | undefined> {
  let latest: NodePicture | undefined;
  try {
    const signal = AbortSignal.timeout(timeoutMs);
    let snapshots = 0;
    for await (const snapshot of client.statusSnapshots(400, { signal, timeoutMs })) {
      if (snapshot.status.id !== id) break;
      latest = snapshot;
      if (++snapshots >= 2) break;
    }
  } catch (error) {
    // Ignore a node that has stopped responding or sends no status snapshots.
    if (!(error instanceof RaftallyError)) throw error;
  }
  return latest;
}
