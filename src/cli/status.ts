/** `raftally status`: shows every node of a cluster in one table. */

import {
  type Json,
  type NodeView,
  printExact,
  RaftallyClient,
  RaftallyError,
  Refused,
} from "../client/index.ts";
import { locateNodes, type Reply, type Target } from "../doctor/index.ts";
import type { Parsed } from "./command.ts";
import { EXIT } from "./command.ts";
import { accessAdvice } from "./credentials.ts";
import { withLocalNodes } from "./local/here.ts";
import { formatCatchUp, formatChangeWithAdvice } from "./membership.ts";
import { type ClientValues, DEFAULT_DATA } from "./options.ts";
import { type Column, printExplanation, silenceAdvice, table } from "./output.ts";
import { cancellingPendingConnections } from "./pending-connections.ts";
import { omitUndefined } from "./request.ts";
import type { Terminal } from "./terminal.ts";

/** The status of one node, or the reason why it is not available. */
export type SurveyedNode =
  | {
      readonly url: string;
      readonly view: NodeView;
      /** Whether the status came through another node, which responded at `url`. */
      readonly relayed: boolean;
    }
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
  const found = await cancellingPendingConnections(() =>
    locateNodes<NodeView>(urls, {
      timeoutMs,
      graceMs: 0,
      query: (target, ms, signal) => queryNode(target, { timeoutMs: ms, signal, token }),
      identify: ({ id, clusterId, apiUrl = "", peers }) => ({
        id,
        clusterId,
        incarnation: undefined,
        members: [{ id, api: apiUrl }, ...peers],
      }),
    }),
  );
  return found.map((node): SurveyedNode => {
    const { url } = node;
    if (!("reason" in node)) return { url, view: node.status, relayed: node.relayed === true };
    const refusal = node.cause instanceof Refused ? node.cause : undefined;
    return { url, view: undefined, reason: node.reason, refusal };
  });
}

async function queryNode(
  { url, node }: Target,
  {
    timeoutMs,
    signal,
    token,
  }: { readonly timeoutMs: number; readonly signal: AbortSignal; readonly token: string | undefined },
): Promise<Reply<NodeView>> {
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
    return { status: await client.status({ signal, ...omitUndefined({ node }) }) };
  } catch (error) {
    if (!(error instanceof RaftallyError)) throw error;
    const reason =
      error instanceof Refused ? error.message : (error.attempts.at(-1)?.result ?? error.message);
    return { status: undefined, reason, cause: error };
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
    const what = refusal === undefined ? "No node answered." : "No node reported its status.";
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
    return [id, role, node.relayed ? `via ${node.url}` : node.url, ...numbers, formatUptime(uptimeMs)];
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
  return {
    ...rest,
    leader: leader === undefined ? null : { ...leader },
    peers: shown,
    ...(seen.relayed && { relayed: true }),
  };
}
