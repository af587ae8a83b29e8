/** Runs the checks of `raftally doctor` from the page, through the addresses that the page can reach. */

import { useEffect } from "preact/hooks";
import {
  type Finding,
  findMembers,
  type NodePoll,
  PAUSED_FINDING,
  type Poller,
  pollNodes,
  runChecks,
  type StatusResult,
  summary,
} from "../../client/doctor/index.ts";
import { NodeClient, NoResponse } from "../../client/index.ts";
import { type Services, useCluster, useServices } from "../app/services.ts";
import { type Polled, usePoll } from "../app/use-poll.ts";
import { listSlowNodes } from "../model/notes.ts";
import { type ClusterView, hasWorkingUrl } from "../model/view.ts";

export interface Examination {
  readonly summary: string;
  readonly findings: readonly Finding[];
  /** The nodes that are running, but whose status the page could not get. */
  readonly unexamined: readonly string[];
  readonly polls: readonly NodePoll[];
  /** False if the page may not list tokens and webhooks. */
  readonly isComplete: boolean;
}

const TIMEOUT_MS = 4_000;
const EXAMINE_MS = 60_000;
/** The minimum pause between two runs, so that an unstable cluster is not examined continuously. */
const PAUSE_MS = 5_000;

/**
 * The findings that depend on where the doctor runs. A browser often cannot reach the advertised URLs, and it cannot
 * read a node's clock through a proxy or another node.
 */
const LOCATION_CODES: readonly string[] = ["unreachable-from-here", "url-leads-elsewhere", "clock-off"];

/** Runs the checks every minute, and as soon as the leader, or the number of responding or slow nodes, changes. */
export function useExamination(managesTokens: boolean): Polled<Examination> {
  const services = useServices();
  const examination = usePoll({
    id: "examination",
    read: (signal) => examine(services, managesTokens, signal),
    intervalMs: EXAMINE_MS,
    pauseMs: () => PAUSE_MS,
    // The last result would keep saying "No problems found" while every node is down.
    onError: () => ({ keepsData: false, retryMs: undefined }),
    startsWhileHidden: true,
  });
  const state = useCluster(
    ({ nodes, leader }) =>
      `${leader?.id} ${nodes.filter(({ fresh }) => fresh).length} ${listSlowNodes(nodes).length}`,
  );
  useEffect(examination.refresh, [state]);
  // Status snapshots do not show a resume, so the checks repeat while the cluster is paused.
  const isPaused = examination.data?.findings.some(({ code }) => code === PAUSED_FINDING.code);
  useEffect(() => {
    if (isPaused) examination.refresh();
  }, [examination.atMs]);
  return examination;
}

/** @throws {Error} if no node responds. */
async function examine(
  services: Services,
  managesTokens: boolean,
  signal: AbortSignal,
): Promise<Examination> {
  const poller = createPoller(services, signal);
  const polls = await pollNodes(await fetchStatuses(services.store.get(), poller), poller);
  if (polls.every(({ status }) => status === undefined)) throw new Error("No node responds.");
  const connect = managesTokens ? () => services.writer.client() : undefined;
  const findings = await runChecks(polls, { urls: [], connect, signal, timeoutMs: TIMEOUT_MS });
  const unexamined = findings.filter(
    ({ code, about }) =>
      code === "unreachable-from-here" && polls.every(({ status }) => status?.id !== about),
  );
  return {
    summary: summary(polls),
    findings: findings.filter(({ code }) => !LOCATION_CODES.includes(code)),
    unexamined: unexamined.map(({ about }) => about),
    polls,
    isComplete: managesTokens,
  };
}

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
    ignoresProxyErrors: true,
  };
}

/** Returns the first status of each member. The page requests only URLs at which it knows that a node responds. */
async function fetchStatuses(view: ClusterView, poller: Poller): Promise<readonly StatusResult[]> {
  const working = view.nodes.filter((node) => node.fresh && hasWorkingUrl(node));
  const urls = [...new Set([...working.map(({ url }) => url), view.home.url])];
  const found = await findMembers(urls, poller, (url) => urls.includes(url));
  const members = [
    ...(view.configuration?.members ?? []),
    ...found.flatMap(({ status }) => status?.members ?? []),
  ];
  const findId = ({ status, url }: StatusResult): string =>
    status?.id ?? members.find(({ api }) => api === url)?.id ?? "";
  // Sorting keeps the order of the findings the same, whichever node responds first.
  return found
    .filter((result) => findId(result) !== "")
    .toSorted((a, b) => findId(a).localeCompare(findId(b)));
}
