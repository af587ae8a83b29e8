/** Finds and polls the nodes of a cluster from the command line. All requests are read-only. */

import { FORWARDING_VERSION } from "../../base/index.ts";
import {
  type BadResponse,
  NodeClient,
  type NodePicture,
  NoResponse,
  RaftallyError,
} from "../../client/index.ts";
import {
  fetchStatus,
  type NodePoll,
  type PolledStatus,
  type Poller,
  pollNodes,
  type StatusResult,
} from "../../doctor/index.ts";
import { type Located, locateNodes } from "../locate.ts";
import { systemReason } from "../output.ts";

/** An advertised URL counts as unreachable if it responds this many ms later than the same node did at another URL. */
const URL_GRACE_MS = 2_000;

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
    connect: ({ url, node }) => new NodeClient(url, { token, node }),
    describeFailure: (error) => describeFailure(error, timeoutMs),
    readSnapshot: (id, client) => fetchSnapshot(client, id, timeoutMs),
  };
}

/** A node's status, and its clock at that time. */
interface Sample {
  readonly status: PolledStatus;
  readonly clock: NodePoll["clock"];
}

/** Fetches the status once from the nodes at these URLs, and from all members that they list. */
export async function fetchStatuses(
  urls: readonly string[],
  timeoutMs: number,
  token: string | undefined,
): Promise<readonly StatusResult[]> {
  const found = await locateNodes<Sample>(urls, {
    timeoutMs,
    graceMs: Math.min(URL_GRACE_MS, timeoutMs),
    query: async (target, ms, signal) => {
      const {
        status,
        clock,
        reason = "",
        isFinal,
      } = await fetchStatus(target, createPoller(ms, token), signal);
      return status === undefined ? { status, reason, mayRetry: !isFinal } : { status: { status, clock } };
    },
    identify: ({ status: { id, clusterId, incarnation, apiUrl, members } }) => {
      const others = members.filter((member) => member.id !== id);
      return { id, clusterId, incarnation, members: [{ id, api: apiUrl }, ...others] };
    },
  });
  return found.map((located) => {
    const status = located.status?.status;
    // A URL that the node does not advertise may be a load balancer, so later requests name the node if they can.
    const mayName = located.relayed === true || (status?.clusterVersion ?? 0) >= FORWARDING_VERSION;
    const node = located.urlProblem !== undefined && mayName ? status?.id : undefined;
    return { ...toResult(located), ...(node !== undefined && { node }) };
  });
}

function toResult(located: Located<Sample>): StatusResult {
  const { url, urlProblem } = located;
  if (!("reason" in located))
    return { url, urlProblem, ...located.status, reason: undefined, isFinal: false };
  const { reason, mayRetry = false } = located;
  return { url, urlProblem, status: undefined, clock: undefined, reason, isFinal: !mayRetry };
}

/** What to do about nodes that answer with 401 or 403. */
const TOKEN_ADVICE = "specify --secret-file with the cluster secret, or --token";

function describeFailure(error: NoResponse | BadResponse, timeoutMs: number): string {
  if (error instanceof NoResponse) {
    return error.timedOut ? `no answer in ${(timeoutMs / 1_000).toFixed(1)} s` : systemReason(error.cause);
  }
  return error.status === 401 || error.status === 403
    ? `it requires a token for this: ${TOKEN_ADVICE}`
    : `the server there is not a Raftally node (${error.status})`;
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
