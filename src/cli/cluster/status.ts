/** `raftally status`: shows every node of a cluster in one table. */

import { describeSlowNode, findSlowNodes } from "../../base/index.ts";
import { PAUSED_FINDING } from "../../client/doctor/index.ts";
import { type Json, type NodeView, printExact, RaftallyClient, RaftallyError } from "../../client/index.ts";
import {
  accessAdvice,
  type ClientValues,
  type Column,
  DEFAULT_DATA,
  EXIT,
  formatCatchUp,
  formatChangeWithAdvice,
  omitUndefined,
  PAUSE_ADVICE,
  type Parsed,
  printExplanation,
  silenceAdvice,
  type Terminal,
  table,
  withLocalNodes,
} from "../shared/index.ts";
import { PAUSED_REASON, type SurveyedNode, survey } from "../survey/index.ts";

export async function status(parsed: Parsed<ClientValues>, terminal: Terminal): Promise<number> {
  const { url, timeout, json, data = DEFAULT_DATA, token } = parsed.values;
  const seen = await survey(withLocalNodes(url, data), timeout, token);
  const isHidden = seen.some((node) => node.view === undefined && node.reason === PAUSED_REASON);
  // Beside a paused node, the status of a node that is starting would suggest that the leader is lost.
  const views = isHidden ? [] : seen.flatMap(({ view }) => view ?? []);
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
    const unreported = refusal === undefined ? "No node answered." : "No node reported its status.";
    const what = isHidden ? PAUSED_FINDING.what : unreported;
    const advice = isHidden ? PAUSE_ADVICE : refusal && accessAdvice(parsed, refusal);
    const silence = silenceAdvice({ attempts });
    printExplanation(terminal, { what, why, try: advice ?? silence, exitCode: EXIT.failed });
  }
  return hasLeader ? EXIT.done : EXIT.failed;
}

/** Queries the leader, or any running node if there is no leader. */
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
  if (views.some(({ paused }) => paused !== undefined))
    terminal.error(`${PAUSED_FINDING.what} Run raftally resume.`);
  for (const view of views)
    if (view.alarm !== undefined) terminal.error(`ALARM from ${view.id}: ${view.alarm}`);
  for (const slow of findSlowNodes(views)) terminal.error(`${describeSlowNode(slow)}. Run raftally doctor.`);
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
  const { peers, leader, paused, ...rest } = seen.view;
  const shown = peers.map((peer) => ({ ...peer }));
  return {
    ...rest,
    leader: leader === undefined ? null : { ...leader },
    peers: shown,
    paused: paused && { ...paused },
    ...(seen.relayed && { relayed: true }),
  };
}
