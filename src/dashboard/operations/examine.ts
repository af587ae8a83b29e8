/** Runs the checks of `raftally doctor` from the page, through the addresses that the page can reach. */

import { NodeClient, NoResponse, RaftallyError } from "../../client/index.ts";
import {
  type Finding,
  fetchStatus,
  judgeAnonymous,
  judgeCluster,
  type NodePoll,
  type Poller,
  pollNodes,
  type StatusResult,
  summary,
  type Target,
} from "../../doctor/index.ts";
import type { Services } from "../app/services.ts";
import { rankUrls } from "../live/writer.ts";
import { type ClusterView, hasWorkingUrl } from "../model/view.ts";

export interface Examination {
  readonly summary: string;
  readonly findings: readonly Finding[];
  /** The nodes that are running, but whose status the page could not get. */
  readonly unexamined: readonly string[];
  readonly polls: readonly NodePoll[];
}

const TIMEOUT_MS = 4_000;

/**
 * The findings that depend on where the doctor runs. A browser often cannot reach the advertised URLs, and it cannot
 * read a node's clock through a proxy or another node.
 */
const LOCATION_CODES: readonly string[] = ["unreachable-from-here", "url-leads-elsewhere", "clock-off"];

/** @throws {Error} if no node responds. */
export async function examine(
  services: Services,
  managesTokens: boolean,
  signal: AbortSignal,
): Promise<Examination> {
  const poller = createPoller(services, signal);
  const polls = (await pollNodes(await findMembers(services.store.get(), poller), poller)).map(
    withoutProxyErrors,
  );
  if (polls.every(({ status }) => status === undefined)) throw new Error(NO_NODE);
  const findings = judgeCluster(polls, []);
  const hasLeader = polls.some(({ status }) => status?.role === "leader");
  const anonymous = managesTokens && hasLeader ? await anonymousFindings(services, signal) : [];
  const unexamined = findings.filter(
    ({ code, about }) =>
      code === "unreachable-from-here" && polls.every(({ status }) => status?.id !== about),
  );
  return {
    summary: summary(polls),
    findings: [...findings.filter(({ code }) => !LOCATION_CODES.includes(code)), ...anonymous],
    unexamined: unexamined.map(({ about }) => about),
    polls,
  };
}

const NO_NODE = "No node responds.";

function createPoller({ store, access }: Services, signal: AbortSignal): Poller {
  const send: typeof fetch = (input, init) =>
    access.fetch(input, { ...init, signal: init?.signal ? AbortSignal.any([signal, init.signal]) : signal });
  return {
    timeoutMs: TIMEOUT_MS,
    connect: ({ url, node }) => new NodeClient(url, { node, fetch: send }),
    describeFailure: (error) => (error instanceof NoResponse ? "it does not respond" : error.message),
    // The page already receives status snapshots, and another stream would take one of the browser's few connections.
    readSnapshot: async (id) =>
      store.get().nodes.find((node) => node.id === id && node.fresh)?.statusSnapshot,
  };
}

/** Returns the first status of each member. */
async function findMembers(view: ClusterView, poller: Poller): Promise<readonly StatusResult[]> {
  for (const url of rankUrls(view, "leader")) {
    const entry = await fetchStatus({ url }, poller);
    if (entry.status === undefined) continue;
    const { id, apiUrl, members } = entry.status;
    const known = [{ id, api: apiUrl }, ...(view.configuration?.members ?? []), ...members];
    const apis = new Map(known.map((member) => [member.id, member.api]));
    // Sorting keeps the order of the findings the same, whichever node responds first.
    const sorted = [...apis].toSorted(([a], [b]) => a.localeCompare(b));
    return Promise.all(sorted.map(([id, api]) => findMember({ id, api }, { view, entry, poller })));
  }
  throw new Error(NO_NODE);
}

interface Search {
  readonly view: ClusterView;
  /** The response of the first node that the page reached. */
  readonly entry: StatusResult;
  readonly poller: Poller;
}

async function findMember(
  { id, api }: { readonly id: string; readonly api: string },
  { view, entry, poller }: Search,
): Promise<StatusResult> {
  const own = view.nodes.filter((node) => node.id === id && node.fresh && hasWorkingUrl(node));
  const targets: readonly Target[] = [
    ...own.map(({ url }) => ({ url, node: id })),
    // This is tried twice, because a load balancer may pick a node that cannot reach the member.
    { url: entry.url, node: id },
    { url: entry.url, node: id },
    // An older node does not know the parameter `node`.
    ...own.map(({ url }) => ({ url })),
  ];
  const found = (result: StatusResult): StatusResult =>
    result.url === api
      ? result
      : { ...result, urlProblem: { kind: "unreachable", api, reason: "the page uses another URL" } };
  for (const target of targets) {
    const result = await fetchStatus(target, poller);
    if (result.status?.id === id) return found(result);
  }
  if (entry.status?.id === id) return found(entry);
  // The page never requests this URL, because the result is final.
  return {
    url: api,
    status: undefined,
    clock: undefined,
    urlProblem: undefined,
    reason: "it does not respond",
    isFinal: true,
  };
}

/** A response to /readyz that lists no failed check comes from a proxy or a rate limit, and says nothing about the node. */
function withoutProxyErrors(poll: NodePoll): NodePoll {
  return { ...poll, failing: poll.failing.filter((check) => !check.startsWith("/readyz answers")) };
}

async function anonymousFindings({ writer }: Services, signal: AbortSignal): Promise<readonly Finding[]> {
  try {
    return judgeAnonymous((await writer.client().tokens({ signal, timeoutMs: TIMEOUT_MS })).anyone);
  } catch (error) {
    if (error instanceof RaftallyError) return [];
    throw error;
  }
}
