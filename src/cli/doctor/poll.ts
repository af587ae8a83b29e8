/** Polls every node of a cluster for the data that `raftally doctor` needs. All requests are read-only. */

import { setTimeout as sleep } from "node:timers/promises";
import type { ConfigurationFields, MemberFields, ObservedNode } from "../../base/index.ts";
import {
  BadResponse,
  NodeClient,
  type NodePicture,
  NoResponse,
  RaftallyError,
  type StatusReport,
} from "../../client/index.ts";
import { systemReason } from "../output.ts";
import { askOnwards } from "../status.ts";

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

/** Polls the nodes at these URLs, and all members that they list. */
export async function pollCluster(
  urls: readonly string[],
  timeoutMs: number,
  token: string | undefined,
): Promise<readonly NodePoll[]> {
  const first = await fetchStatuses(urls, timeoutMs, token);
  if (first.every(({ status }) => status === undefined)) return first.map(withoutDetails);
  // A node that timed out is not polled again.
  const pollAgain = (): Promise<readonly StatusResult[]> => {
    return Promise.all(
      first.map((asked) => (asked.isSilent ? asked : fetchStatus(asked.url, timeoutMs, token))),
    );
  };
  await sleep(POLL_INTERVAL_MS);
  const deadline = performance.now() + ELECTION_MS;
  let second = await pollAgain();
  while (!second.some(({ status }) => status?.leader !== undefined) && performance.now() < deadline) {
    await sleep(200);
    second = await pollAgain();
  }
  const polls = second.map(async (asked): Promise<NodePoll> => {
    const { url, status, reason, clock } = asked;
    const before = first.find((one) => one.url === url)?.status;
    if (status === undefined) return { ...withoutDetails(asked), reason, before };
    const [failing = [], snapshot, measured] = await Promise.all([
      failingChecks(url, timeoutMs),
      fetchSnapshot(url, timeoutMs, token),
      fetchMetrics(url, timeoutMs, token),
    ]);
    return { url, status, reason, before, clock, failing, snapshot, ...measured };
  });
  return onePerNode(await Promise.all(polls));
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

interface StatusResult extends Pick<NodePoll, "url" | "status" | "reason" | "clock"> {
  /** True if the request timed out. */
  readonly isSilent: boolean;
}

function withoutDetails({ url, status, reason, clock }: StatusResult): NodePoll {
  return {
    url,
    status,
    reason,
    clock,
    before: undefined,
    failing: [],
    snapshot: undefined,
    ...UNMEASURED,
  };
}

/** Removes duplicates. A node is polled twice if its peers know it by a different URL than the user gave. */
function onePerNode(polls: readonly NodePoll[]): readonly NodePoll[] {
  const seen = new Set<string>();
  return polls.filter(({ status }) => {
    if (status === undefined) return true;
    const name = `${status.clusterId}/${status.id}/${status.incarnation}`;
    const isNew = !seen.has(name);
    seen.add(name);
    return isNew;
  });
}

/** Fetches the status once from the nodes at these URLs, and from all members that they list. */
export async function fetchStatuses(
  urls: readonly string[],
  timeoutMs: number,
  token: string | undefined,
): Promise<readonly StatusResult[]> {
  const asked = await askOnwards(urls, timeoutMs, {
    ask: (url, ms) => fetchStatus(url, ms, token),
    named: ({ status }) => status?.members.map(({ api }) => api) ?? [],
  });
  // A node may have responded at a URL that differs from the URL that it advertises. Drop the result for the advertised
  // URL then, unless the user gave that URL, so that the node is not also reported as unreachable.
  const aliasedUrls = new Set(
    asked.flatMap(({ url, status }) => (status && status.apiUrl !== url ? status.apiUrl : [])),
  );
  return asked.filter(({ url }) => urls.includes(url) || !aliasedUrls.has(url));
}

/** What to do about nodes that answer with 401 or 403. */
const TOKEN_ADVICE = "give --secret-file with the secret of the cluster, or --token";

async function fetchStatus(url: string, timeoutMs: number, token: string | undefined): Promise<StatusResult> {
  const sentMs = Date.now();
  try {
    const { status, date } = await new NodeClient(url, { token }).status({ timeoutMs });
    const clock = estimateClock(date, sentMs, Date.now());
    return { url, status: withDefaults(status), reason: undefined, clock, isSilent: false };
  } catch (error) {
    const isSilent = error instanceof NoResponse && error.timedOut;
    return { url, status: undefined, reason: describeFailure(error, timeoutMs), clock: undefined, isSilent };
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
export async function failingChecks(url: string, timeoutMs: number): Promise<readonly string[] | undefined> {
  const response = await new NodeClient(url).probe("readyz?verbose", { timeoutMs }).catch(ignoreFailure);
  if (response === undefined) return undefined;
  const failed = response.text.split("\n").flatMap((line) => /^\[-\](.*)$/.exec(line)?.[1] ?? []);
  return response.status === 200 || failed.length > 0 ? failed : [`/readyz answers ${response.status}`];
}

/**
 * Reads a node's stream of status snapshots and returns the second snapshot. Statistics such as fsync latency are
 * measured between snapshots, so the first snapshot has none. Returns undefined if the node sends no snapshot.
 */
async function fetchSnapshot(
  url: string,
  timeoutMs: number,
  token: string | undefined,
): Promise<NodePicture | undefined> {
  let latest: NodePicture | undefined;
  try {
    const signal = AbortSignal.timeout(timeoutMs);
    let snapshots = 0;
    for await (const snapshot of new NodeClient(url, { token }).statusSnapshots(400, { signal, timeoutMs })) {
      latest = snapshot;
      if (++snapshots >= 2) break;
    }
  } catch (error) {
    // Ignore a node that has stopped responding or sends no status snapshots.
    if (!(error instanceof RaftallyError)) throw error;
  }
  return latest;
}

type Measured = Pick<NodePoll, "diskSpace" | "certificateMs">;
const UNMEASURED: Measured = { diskSpace: undefined, certificateMs: undefined };

/** Reads the disk space and the certificate's expiry from the node's Prometheus metrics. */
async function fetchMetrics(url: string, timeoutMs: number, token: string | undefined): Promise<Measured> {
  const metrics = await new NodeClient(url, { token }).metrics({ timeoutMs }).catch(ignoreFailure);
  if (metrics === undefined) return UNMEASURED;
  const value = (name: string): number =>
    Number(new RegExp(`^raftally_${name}(?:\\{[^}]*\\})? ([0-9.e+]+)$`, "m").exec(metrics)?.[1]);
  const freeBytes = value("disk_free_bytes");
  const totalBytes = value("disk_size_bytes");
  const expirySeconds = value("certificate_expiry_timestamp_seconds");
  return {
    diskSpace: Number.isNaN(freeBytes) || Number.isNaN(totalBytes) ? undefined : { freeBytes, totalBytes },
    certificateMs: Number.isNaN(expirySeconds) ? undefined : expirySeconds * 1_000 - Date.now(),
  };
}
