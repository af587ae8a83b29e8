/** `raftally status`: shows every node of a cluster in one table. */

import {
  type Json,
  type NodeView,
  printExact,
  RaftallyClient,
  RaftallyError,
  Refused,
} from "../client/index.ts";
import type { Parsed } from "./command.ts";
import { EXIT } from "./command.ts";
import { accessAdvice } from "./credentials.ts";
import { withLocalNodes } from "./local/here.ts";
import { formatCatchUp, formatChangeWithAdvice } from "./membership.ts";
import { type ClientValues, DEFAULT_DATA } from "./options.ts";
import { type Column, printExplanation, silenceAdvice, table } from "./output.ts";
import { omitUndefined } from "./request.ts";
import type { Terminal } from "./terminal.ts";

/** The status of one node, or the reason why it is not available. */
export type SurveyedNode =
  | { readonly url: string; readonly view: NodeView }
  | {
      readonly url: string;
      readonly view: undefined;
      readonly reason: string;
      /** Set if the node responded but refused the request. */
      readonly refusal: Refused | undefined;
    };

/** Requests the status from the nodes at `urls`, and from all peers that they report. */
export async function survey(
  urls: readonly string[],
  timeoutMs: number,
  token: string | undefined,
): Promise<readonly SurveyedNode[]> {
  const found = await askOnwards(urls, timeoutMs, {
    ask: (url, ms) => queryNode(url, ms, token),
    named: ({ view }) => view?.peers.map((peer) => peer.api) ?? [],
  });
  const own = new Set(found.flatMap(({ view }) => (view === undefined ? [] : ownUrl(view))));
  // The same node may have been reached under two URLs, so remove duplicates.
  const ids = new Set<string>();
  return found.filter(({ url, view }) => {
    if (view === undefined) return !own.has(url);
    const first = !ids.has(`${view.clusterId}/${view.id}`);
    ids.add(`${view.clusterId}/${view.id}`);
    return first;
  });
}

/**
 * A node whose URL is learned from another node's response gets at least this long to respond, even if the overall
 * deadline is closer.
 */
const DISCOVERED_TIMEOUT_MS_MIN = 1_000;

/**
 * Queries all `urls` in parallel, and also every further URL that `how.named` finds in a response. Each further URL is
 * queried immediately, so an unresponsive node does not delay the others.
 * @returns the responses, starting with those of `urls`.
 */
export async function askOnwards<T>(
  urls: readonly string[],
  timeoutMs: number,
  how: {
    readonly ask: (url: string, timeoutMs: number) => Promise<T>;
    readonly named: (answer: T) => readonly string[];
  },
): Promise<readonly T[]> {
  const deadline = performance.now() + timeoutMs;
  const asked = new Map<string, Promise<T>>();
  const begin = (url: string): void => {
    if (asked.has(url)) return;
    const leftMs = Math.max(deadline - performance.now(), Math.min(timeoutMs, DISCOVERED_TIMEOUT_MS_MIN));
    const answer = how.ask(url, Math.ceil(leftMs)).then((got) => {
      for (const other of how.named(got)) begin(other);
      return got;
    });
    asked.set(url, answer);
  };
  for (const url of urls) begin(url);
  let responses: readonly T[] = [];
  while (responses.length < asked.size) responses = await Promise.all(asked.values());
  return responses;
}

/**
 * Returns the node's advertised URL if the node is the leader. For other nodes the advertised URL is not known, so the
 * URL that was queried is returned.
 */
function ownUrl(view: NodeView): string {
  return view.leader?.id === view.id ? view.leader.url : view.url;
}

async function queryNode(url: string, timeoutMs: number, token: string | undefined): Promise<SurveyedNode> {
  try {
    // Make exactly one attempt with the full timeout: the backoff is longer than the timeout, so there is no retry.
    const once = { attemptTimeoutMs: timeoutMs, backoffMsMin: 2 * timeoutMs, backoffMsMax: 2 * timeoutMs };
    const client = new RaftallyClient({
      urls: [url],
      timeoutMs,
      discoverMs: 0,
      ...once,
      ...omitUndefined({ token }),
    });
    return { url, view: await client.status() };
  } catch (error) {
    if (!(error instanceof RaftallyError)) throw error;
    const refusal = error instanceof Refused ? error : undefined;
    const reason = refusal?.message ?? error.attempts.at(-1)?.result ?? error.message;
    return { url, view: undefined, reason, refusal };
  }
}

export async function status(parsed: Parsed<ClientValues>, terminal: Terminal): Promise<number> {
  const { url, timeout, json, data = DEFAULT_DATA, token } = parsed.values;
  const seen = await survey(withLocalNodes(url, data), timeout, token);
  const views = seen.flatMap(({ view }) => view ?? []);
  const hasLeader = views.some((view) => view.leader !== undefined);
  if (json) terminal.out(printExact(seen.map(asJson), 2));
  else if (views.length > 0) {
    printStatus(seen, views, terminal);
    for (const line of await describeChanges(views, timeout, token)) terminal.out(line);
  }
  if (views.length === 0 && !json) {
    const attempts = seen.map((node) => ({
      url: node.url,
      result: node.view === undefined ? node.reason : "up",
    }));
    const why = attempts.map((each) => `${each.url}: ${each.result}`).join("; ");
    const refusal = seen.flatMap((node) => (node.view === undefined ? (node.refusal ?? []) : []))[0];
    const what = refusal === undefined ? "No node answered." : "No node says how it is.";
    const advice = refusal && accessAdvice(parsed, refusal);
    const silence = silenceAdvice({ attempts });
    printExplanation(terminal, { what, why, try: advice ?? silence, exitCode: EXIT.failed });
  }
  return hasLeader ? EXIT.done : EXIT.failed;
}

/**
 * Describes the membership change in progress, as the leader sees it. Without a leader, any running node is queried.
 */
async function describeChanges(
  views: readonly NodeView[],
  timeoutMs: number,
  token: string | undefined,
): Promise<readonly string[]> {
  const hasLeader = views.some((view) => view.leader !== undefined);
  const leader = views.find((view) => view.leader?.id === view.id);
  const asked = hasLeader ? leader : views.find((view) => view.state === "running");
  if (asked === undefined) return [];
  try {
    const client = new RaftallyClient({ urls: [asked.url], timeoutMs, ...omitUndefined({ token }) });
    const { members } = await client.members();
    const changes = formatChangeWithAdvice(members, hasLeader);
    // Only the leader knows the progress of learners.
    if (!hasLeader) return changes;
    return [
      ...changes,
      ...members.flatMap((member) => (member.reachable ? (formatCatchUp(member) ?? []) : [])),
    ];
  } catch (error) {
    if (error instanceof RaftallyError) return [];
    throw error;
  }
}

const COLUMNS: readonly Column[] = [
  { title: "node" },
  { title: "role" },
  { title: "url" },
  { title: "term", align: "right" },
  { title: "applied", align: "right" },
  { title: "behind", align: "right" },
  { title: "counters", align: "right" },
  { title: "up", align: "right" },
];

function printStatus(seen: readonly SurveyedNode[], views: readonly NodeView[], terminal: Terminal): void {
  const commit = Math.max(...views.map((view) => view.commit));
  const rows = seen.map((node) => {
    if (node.view === undefined) return ["?", `down: ${node.reason}`, node.url];
    const { id, state, term, applied, counters, uptimeMs } = node.view;
    const role = state === "running" ? node.view.role : state;
    const numbers = [term, applied, Math.max(0, commit - applied), counters].map(String);
    return [id, role, node.url, ...numbers, formatUptime(uptimeMs)];
  });
  for (const line of table(COLUMNS, rows.toSorted(byFirstCell))) terminal.out(line);
  if (views.every((view) => view.leader === undefined)) {
    terminal.error("No leader: a majority of the nodes must be up and connected.");
  }
  for (const view of views)
    if (view.alarm !== undefined) terminal.error(`ALARM from ${view.id}: ${view.alarm}`);
}

/** Sorts rows by node ID. Nodes that did not respond come last. */
function byFirstCell([a = ""]: readonly string[], [b = ""]: readonly string[]): number {
  if ((a === "?") !== (b === "?")) return a === "?" ? 1 : -1;
  return a.localeCompare(b, "en", { numeric: true });
}

function formatUptime(ms: number): string {
  const seconds = Math.floor(ms / 1_000);
  if (seconds < 120) return `${seconds}s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 120) return `${minutes}m`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours}h` : `${Math.floor(hours / 24)}d`;
}

function asJson(seen: SurveyedNode): Json {
  if (seen.view === undefined) return { url: seen.url, error: seen.reason };
  const { peers, leader, ...rest } = seen.view;
  const shown = peers.map((peer) => ({ ...peer }));
  return { ...rest, leader: leader === undefined ? null : { ...leader }, peers: shown };
}
