/** Polls every node of a cluster for the data that `raftally doctor` needs. All requests are read-only. */

import { setTimeout as sleep } from "node:timers/promises";
import type { KeysByToken } from "../../access/index.ts";
import {
  type ConfigurationFields,
  FORWARDING_VERSION,
  type MemberFields,
  type ObservedNode,
} from "../../base/index.ts";
import {
  BadResponse,
  NodeClient,
  type NodePicture,
  NoResponse,
  RaftallyError,
  type StatusReport,
} from "../../client/index.ts";
import { type Located, locateNodes, type Reply, type Target, type UrlProblem } from "../locate.ts";
import { systemReason } from "../output.ts";

/** The fields of a status that get a default if the node omits them. */
type Defaulted =
  | ("incarnation" | "state" | "version" | "role" | "apiUrl")
  | ("term" | "commit" | "applied" | "upgradeAwaits" | "peers");

/**
 * A node's status, with defaults for omitted fields, and with the fields of `configuration` copied to the top level.
 */
export type PolledStatus = StatusReport & Required<Pick<StatusReport, Defaulted>> & ConfigurationFields;

export interface NodePoll {
  readonly url: string;
  /** Undefined if the node did not respond, in which case `reason` says why. */
  readonly status: PolledStatus | undefined;
  readonly reason: string | undefined;
  /** Set if the node responded, but not at its advertised URL. */
  readonly urlProblem: UrlProblem | undefined;
  /** The node's status at the first of two polls, about half a second before `status`. */
  readonly before: PolledStatus | undefined;
  /** How far the node's clock is ahead of the local clock, and the margin of error, in ms. */
  readonly clock: { readonly aheadMs: number; readonly marginMs: number } | undefined;
  /** The failed readiness checks, as the node describes them. */
  readonly failing: readonly string[];
  readonly snapshot: NodePicture | undefined;
  readonly diskSpace: { readonly freeBytes: number; readonly totalBytes: number } | undefined;
  /** The remaining validity of the node's TLS certificate, in ms. Undefined if it has no certificate. */
  readonly certificateMs: number | undefined;
  /** The tokens that have recently sent the most new idempotency keys to the node. */
  readonly recentKeys?: KeysByToken;
}

/** A node that responded. */
export interface RespondingNode extends NodePoll {
  readonly status: PolledStatus;
}

/**
 * The delay between the two polls of each node, in ms. By the second poll, a healthy node has applied all entries that
 * were committed at the first poll.
 */
const POLL_INTERVAL_MS = 600;
/** If no node knows a leader, an election may be in progress, so polling continues for up to this many ms. */
const ELECTION_MS = 3_000;
/** An advertised URL counts as unreachable if it responds this many ms later than the same node did at another URL. */
const URL_GRACE_MS = 2_000;
/** A load balancer may pick a node that cannot reach the member, so a repeated poll is tried this many times. */
const POLL_ATTEMPTS = 3;

/** Polls the nodes at these URLs, and all members that they list. */
export async function pollCluster(
  urls: readonly string[],
  timeoutMs: number,
  token: string | undefined,
): Promise<readonly NodePoll[]> {
  const first = await fetchStatuses(urls, timeoutMs, token);
  if (first.every(({ status }) => status === undefined)) return first.map(withoutDetails);
  const pollAgain = (): Promise<readonly StatusResult[]> =>
    Promise.all(first.map((earlier) => refetchStatus(earlier, timeoutMs, token)));
  await sleep(POLL_INTERVAL_MS);
  const deadline = performance.now() + ELECTION_MS;
  let second = await pollAgain();
  while (!second.some(({ status }) => status?.leader !== undefined) && performance.now() < deadline) {
    await sleep(200);
    second = await pollAgain();
  }
  const polls = second.map(async (result, index): Promise<NodePoll> => {
    const { url, node, status, urlProblem } = result;
    const poll = { ...withoutDetails(result), before: first[index]?.status };
    if (status === undefined) return poll;
    const client = new NodeClient(url, { token, node });
    // A URL that the node does not advertise may lead to another node next time, and neither the readiness probe nor the
    // metrics say which node they describe.
    const isCertain = urlProblem === undefined || node !== undefined;
    const [failing = [], snapshot, measured] = await Promise.all([
      isCertain ? failingChecks(client, timeoutMs) : undefined,
      fetchSnapshot(client, status.id, timeoutMs),
      isCertain ? fetchMetrics(client, timeoutMs) : UNMEASURED,
    ]);
    return { ...poll, failing, snapshot, ...measured };
  });
  return Promise.all(polls);
}

/** Returns the status with the most reliable member list: the leader's, or else that of the most up-to-date node. */
export function bestInformed(statuses: readonly PolledStatus[]): PolledStatus | undefined {
  const rank = ({ role, term, commit }: PolledStatus): number =>
    (role === "leader" ? 1e15 : 0) + term * 1e3 + commit / 1e9;
  return statuses.toSorted((a, b) => rank(b) - rank(a))[0];
}

/**
 * Builds the input of `judgeHealth`: one item for each responding node, and for each member that did not respond.
 * @param members - the members of the newest known configuration.
 */
export function observe(
  responses: readonly { readonly status: PolledStatus; readonly snapshot?: NodePicture | undefined }[],
  members: readonly MemberFields[],
): readonly ObservedNode[] {
  const ids = new Set([...members.map(({ id }) => id), ...responses.map(({ status }) => status.id)]);
  return [...ids].map((id) => {
    const own = responses.find(({ status }) => status.id === id);
    const { applied = 0, digest } = own?.status ?? {};
    return {
      id,
      report: own?.status,
      reachedBy: responses
        .filter(({ status }) => status.peers.some((peer) => peer.id === id && peer.reachable))
        .map(({ status }) => status.id),
      digests: [
        ...(own?.snapshot?.digests ?? []),
        ...(digest === undefined ? [] : [{ index: applied, digest }]),
      ],
    };
  });
}

interface StatusResult extends Target, Pick<NodePoll, "status" | "reason" | "clock" | "urlProblem"> {
  /** True if the request timed out or reached the wrong node, so that repeating it is pointless. */
  readonly isFinal: boolean;
}

function withoutDetails({ url, status, reason, clock, urlProblem }: StatusResult): NodePoll {
  return {
    url,
    status,
    reason,
    clock,
    urlProblem,
    before: undefined,
    failing: [],
    snapshot: undefined,
    ...UNMEASURED,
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
    query: ({ url, node }, ms, signal) => fetchStatus(new NodeClient(url, { token, node }), ms, signal),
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
  const { reason, cause } = located;
  const isFinal = cause === undefined || (cause instanceof NoResponse && cause.timedOut);
  return { url, urlProblem, status: undefined, clock: undefined, reason, isFinal };
}

/** Polls a node again. A response from any other node is discarded. */
async function refetchStatus(
  earlier: StatusResult,
  timeoutMs: number,
  token: string | undefined,
): Promise<StatusResult> {
  if (earlier.isFinal) return earlier;
  const { url, node } = earlier;
  const expected = earlier.status?.id;
  let result = earlier;
  for (let attempt = 0; attempt < POLL_ATTEMPTS; attempt++) {
    const reply = await fetchStatus(new NodeClient(url, { token, node }), timeoutMs);
    const id = reply.status?.status.id;
    if (id !== undefined && expected !== undefined && id !== expected) continue;
    result = { ...earlier, ...toResult({ ...reply, url }), urlProblem: earlier.urlProblem };
    if (id !== undefined || node === undefined || result.isFinal) break;
  }
  return result;
}

/** What to do about nodes that answer with 401 or 403. */
const TOKEN_ADVICE = "give --secret-file with the secret of the cluster, or --token";

async function fetchStatus(
  client: NodeClient,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<Reply<Sample>> {
  const sentMs = Date.now();
  try {
    const { status, date } = await client.status({ timeoutMs, ...(signal && { signal }) });
    return { status: { status: withDefaults(status), clock: estimateClock(date, sentMs, Date.now()) } };
  } catch (error) {
    return { status: undefined, reason: describeFailure(error, timeoutMs), cause: error };
  }
}

/** Returns the reason why a request failed. Rethrows `error` if it is not the error of a failed request. */
function describeFailure(error: unknown, timeoutMs: number): string {
  if (error instanceof NoResponse) {
    return error.timedOut ? `no answer in ${(timeoutMs / 1_000).toFixed(1)} s` : systemReason(error.cause);
  }
  if (!(error instanceof BadResponse)) throw error;
  return error.status === 401 || error.status === 403
    ? `it requires a token for this: ${TOKEN_ADVICE}`
    : `something other than a node answers there (${error.status})`;
}

/** The empty membership that is assumed for a node that is starting and reports no configuration yet. */
const NO_CONFIGURATION: ConfigurationFields = { voters: [], outgoing: [], learners: [], members: [] };

function withDefaults(status: StatusReport): PolledStatus {
  const { voters, outgoing, learners, members } = status.configuration ?? NO_CONFIGURATION;
  return {
    ...({ incarnation: "", state: "running", version: "", role: "follower", apiUrl: "" } as const),
    ...{ term: 0, commit: 0, applied: 0, upgradeAwaits: [], peers: [] },
    ...status,
    ...{ voters, outgoing, learners },
    members: members.map((member) => ({ ...member, api: member.api.replace(/\/+$/, "") })),
  };
}

/** For `catch`: turns a failed request into undefined, and rethrows any other error. */
function ignoreFailure(error: unknown): undefined {
  if (error instanceof NoResponse || error instanceof BadResponse) return undefined;
  throw error;
}

/**
 * Estimates a node's clock offset from the `Date` header of its response. The header is truncated to whole seconds,
 * which loses 500 ms on average, so the estimate adds 500 ms.
 */
function estimateClock(date: string | undefined, sentMs: number, receivedMs: number): NodePoll["clock"] {
  const nodeMs = Date.parse(date ?? "");
  if (Number.isNaN(nodeMs)) return undefined;
  const aheadMs = nodeMs + 500 - (sentMs + receivedMs) / 2;
  return { aheadMs, marginMs: 500 + (receivedMs - sentMs) / 2 };
}

/** Returns the text of each failed check in a node's /readyz response, or undefined if the node does not respond. */
export async function failingChecks(
  client: NodeClient,
  timeoutMs: number,
): Promise<readonly string[] | undefined> {
  const response = await client.probe("readyz?verbose", { timeoutMs }).catch(ignoreFailure);
  if (response === undefined) return undefined;
  const failed = response.text.split("\n").flatMap((line) => /^\[-\](.*)$/.exec(line)?.[1] ?? []);
  return response.status === 200 || failed.length > 0 ? failed : [`/readyz answers ${response.status}`];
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

type Measured = Pick<NodePoll, "diskSpace" | "certificateMs" | "recentKeys">;
const UNMEASURED: Measured = { diskSpace: undefined, certificateMs: undefined };

/** Reads the disk space, the certificate's expiry and the counts of idempotency keys from the node's Prometheus metrics. */
async function fetchMetrics(client: NodeClient, timeoutMs: number): Promise<Measured> {
  const metrics = await client.metrics({ timeoutMs }).catch(ignoreFailure);
  if (metrics === undefined) return UNMEASURED;
  const value = (name: string): number =>
    Number(new RegExp(`^raftally_${name}(?:\\{[^}]*\\})? ([0-9.e+]+)$`, "m").exec(metrics)?.[1]);
  const freeBytes = value("disk_free_bytes");
  const totalBytes = value("disk_size_bytes");
  const expirySeconds = value("certificate_expiry_timestamp_seconds");
  const keyCounts = metrics.matchAll(/^raftally_idempotency_keys_recent\{token="([^"]*)"\} (\d+)$/gm);
  return {
    recentKeys: new Map(Array.from(keyCounts, ([, token = "", keys]) => [token, Number(keys)])),
    diskSpace: Number.isNaN(freeBytes) || Number.isNaN(totalBytes) ? undefined : { freeBytes, totalBytes },
    certificateMs: Number.isNaN(expirySeconds) ? undefined : expirySeconds * 1_000 - Date.now(),
  };
}
