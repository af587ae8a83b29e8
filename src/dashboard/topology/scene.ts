import { formatInteger, formatList, formatRole } from "../format.ts";
import { type ClusterView, isStarting, SNAPSHOT_INTERVAL_MS, type ViewedNode } from "../model/view.ts";
import { nodeLabels } from "./labels.ts";

/**
 * Selects the shape of a node. `down`: the page cannot connect to the node. `silent`: the node was connected but
 * sends nothing, because it is paused, hung, or cut off from this page. `unheard`: the node has never sent a status
 * snapshot.
 */
export type Appearance =
  | "leader"
  | "formerLeader"
  | "follower"
  | "candidate"
  | "learner"
  | "joining"
  | "down"
  | "silent"
  | "unheard";

export interface SceneNode {
  readonly id: string;
  /** The ID, shortened to fit into the node's shape. */
  readonly label: string;
  readonly appearance: Appearance;
  /** The first line of the label, which names the role. */
  readonly role: string;
  /** The second line of the label: "term 7", or the age of the last status snapshot if that is stale. */
  readonly secondLine: string;
  /** The remaining fraction of the election timeout, from 0 to 1. Undefined if the timer is not running. */
  readonly timer: number | undefined;
  /** Whether the node has raised an alarm, which means that its data cannot be trusted. */
  readonly alarm: boolean;
  /** Describes the node and its links, for screen readers and on hover. */
  readonly description: string;
}

/**
 * `cut`: both nodes respond to the page, and neither reaches the other. `halfCut`: only one of them reports a broken
 * link. `gone`: one node is silent, and the other cannot reach it. `unknown`: neither node reports on the link.
 */
type EdgeState = "open" | "cut" | "halfCut" | "gone" | "unknown";

export interface SceneEdge {
  readonly key: string;
  readonly from: string;
  readonly to: string;
  readonly state: EdgeState;
  /** If the link is broken in one direction only (`halfCut`): the node whose messages do not arrive. */
  readonly blockedSender: string | undefined;
  /** The shorter of the two measured round-trip times, ms. */
  readonly roundTripMs: number | undefined;
  /** Whether one end is the leader. In a large cluster, only the leader's links and broken links have labels. */
  readonly touchesLeader: boolean;
}

export interface Scene {
  readonly nodes: readonly SceneNode[];
  readonly edges: readonly SceneEdge[];
}

export function buildScene(view: ClusterView): Scene {
  const edges = buildEdges(view.nodes);
  const labels = nodeLabels(view.nodes.map(({ id }) => id));
  const nodes = view.nodes.map((node, index) => sceneNode(node, labels[index] ?? node.id, edges));
  return { nodes, edges };
}

function sceneNode(node: ViewedNode, label: string, edges: readonly SceneEdge[]): SceneNode {
  const appearance = nodeAppearance(node);
  const role = roleText(node, appearance);
  const { statusSnapshot, report } = node;
  const age = node.ageMs === undefined ? "" : `for ${ageText(node.ageMs)}`;
  const secondLine = report === undefined ? age : isStarting(report) ? "" : `term ${report.term}`;
  return {
    id: node.id,
    label,
    appearance,
    role,
    secondLine,
    timer: node.fresh ? timerFraction(node) : undefined,
    alarm: node.fresh && statusSnapshot?.status.alarm !== undefined,
    description: describeNode(node, appearance, edges),
  };
}

function nodeAppearance(node: ViewedNode): Appearance {
  const { statusSnapshot } = node;
  if (statusSnapshot === undefined) return "unheard";
  if (!node.fresh) return node.link === "connecting" ? "down" : "silent";
  const { status } = statusSnapshot;
  if (status.state !== "running") return "joining";
  switch (status.role) {
    case "leader":
      return node.leads ? "leader" : "formerLeader";
    case "preCandidate":
    case "candidate":
      return "candidate";
    case "learner":
      return "learner";
    default:
      return "follower";
  }
}

function roleText(node: ViewedNode, appearance: Appearance): string {
  const status = node.statusSnapshot?.status;
  switch (appearance) {
    case "formerLeader":
      return "old leader";
    case "candidate":
    case "follower":
      return formatRole(status?.role ?? appearance);
    case "joining":
      return isStarting(status) ? "starting" : (status?.state ?? "joining");
    case "down":
      return "no answer";
    case "silent":
      return "silent";
    case "unheard":
      return node.link === "blocked" ? "not shown" : "no answer yet";
    default:
      return appearance;
  }
}

/** Predicts the fraction of the election timeout that will remain when the next status snapshot arrives. */
function timerFraction({ statusSnapshot }: ViewedNode): number | undefined {
  const election = statusSnapshot?.election;
  if (election === undefined || election.timeoutMs <= 0) return undefined;
  // If no heartbeat arrived since the previous snapshot, assume that none will arrive before the next snapshot.
  const runsDown = election.elapsedMs > SNAPSHOT_INTERVAL_MS;
  const elapsed = election.elapsedMs + (runsDown ? SNAPSHOT_INTERVAL_MS : 0);
  return Math.max(0, Math.min(1, 1 - elapsed / election.timeoutMs));
}

function buildEdges(nodes: readonly ViewedNode[]): readonly SceneEdge[] {
  return nodes.flatMap((from, index) => nodes.slice(index + 1).map((to) => buildEdge(from, to)));
}

function buildEdge(from: ViewedNode, to: ViewedNode): SceneEdge {
  const there = linkReport(from, to.id);
  const back = linkReport(to, from.id);
  const reports = [there, back].filter((link) => link !== undefined);
  const state = edgeState(from, to, reports);
  const trips = reports
    .filter(({ reachable }) => reachable)
    .map(({ roundTripMs }) => roundTripMs)
    .filter((ms) => ms !== undefined);
  return {
    key: `${from.id} ${to.id}`,
    from: from.id,
    to: to.id,
    state,
    blockedSender: state !== "halfCut" ? undefined : there?.reachable === false ? from.id : to.id,
    roundTripMs: trips.length === 0 ? undefined : Math.min(...trips),
    touchesLeader: from.leads || to.leads,
  };
}

interface LinkReport {
  readonly reachable: boolean;
  readonly roundTripMs?: number | undefined;
}

/** What a live node reports about its link to `peer`. */
function linkReport(node: ViewedNode, peer: string): LinkReport | undefined {
  if (!node.fresh) return undefined;
  return node.statusSnapshot?.status.peers.find(({ id }) => id === peer);
}

function edgeState(from: ViewedNode, to: ViewedNode, reports: readonly LinkReport[]): EdgeState {
  if (reports.length === 0) return "unknown";
  const missing = reports.filter(({ reachable }) => !reachable).length;
  if (missing === 0) return "open";
  if (!from.fresh || !to.fresh) return "gone";
  return missing === reports.length ? "cut" : "halfCut";
}

/** Formats an age: "3 s", "2 min", "1 h". It has no fractions, so the text changes at most once a second. */
function ageText(ms: number): string {
  const seconds = Math.max(1, Math.round(ms / 1_000));
  if (seconds < 120) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  return minutes < 120 ? `${minutes} min` : `${Math.round(minutes / 60)} h`;
}

function describeNode(node: ViewedNode, appearance: Appearance, edges: readonly SceneEdge[]): string {
  const sentences = [`${node.id} ${describeAppearance(node, appearance)}.`];
  const alarm = node.fresh ? node.statusSnapshot?.status.alarm : undefined;
  if (alarm !== undefined) sentences.push(`Do not trust its counters: ${alarm.replace(/\.$/, "")}.`);
  if (node.fresh && node.lag !== undefined && node.lag > 0) {
    sentences.push(`It is ${formatInteger(node.lag)} ${node.lag === 1 ? "entry" : "entries"} behind.`);
  }
  const links = node.fresh ? describeLinks(node.id, edges) : "";
  if (links !== "") sentences.push(links);
  return sentences.join(" ");
}

function describeAppearance(node: ViewedNode, appearance: Appearance): string {
  const status = node.statusSnapshot?.status;
  const term = status?.term;
  const since = node.ageMs === undefined ? "" : ` for ${ageText(node.ageMs)}`;
  switch (appearance) {
    case "leader":
      return `leads term ${term}`;
    case "formerLeader":
      return `still claims to lead term ${term}, which is over`;
    case "follower":
      return status?.leader === undefined
        ? `is a follower without a leader in term ${term}`
        : `follows ${status.leader.id} in term ${term}`;
    case "candidate":
      return status?.role === "preCandidate"
        ? `asks whether it could win an election after term ${term}`
        : `stands for election in term ${term}`;
    case "learner":
      return `is a learner in term ${term}: it receives the log and has no vote`;
    case "joining":
      if (isStarting(status)) return "is starting";
      return status?.state === "forming"
        ? "waits for the other founding members"
        : "asks to join the cluster";
    case "down":
      return `does not answer${since}: it is down or cannot be reached from here`;
    case "silent":
      return `has sent nothing${since}: it is paused, stuck or cut off from this page`;
    case "unheard":
      return node.link === "blocked"
        ? "joined after this page was loaded: reload the page to see it"
        : "has not answered yet";
  }
}

function describeLinks(id: string, edges: readonly SceneEdge[]): string {
  const own = edges.filter(({ from, to }) => from === id || to === id);
  const other = ({ from, to }: SceneEdge): string => (from === id ? to : from);
  const open = own.filter(({ state }) => state === "open").map(other);
  const cut = own.filter(({ state }) => state === "cut").map(other);
  const half = own.filter(({ state }) => state === "halfCut");
  const cannotSendTo = half.filter(({ blockedSender }) => blockedSender === id).map(other);
  const cannotReceiveFrom = half.filter(({ blockedSender }) => blockedSender !== id).map(other);
  const parts: string[] = [];
  if (open.length > 0) parts.push(`Linked to ${formatList(open)}.`);
  if (cut.length > 0) parts.push(`The link to ${formatList(cut)} is cut.`);
  if (cannotSendTo.length > 0) parts.push(`Its messages do not reach ${formatList(cannotSendTo)}.`);
  if (cannotReceiveFrom.length > 0) parts.push(`It gets no messages from ${formatList(cannotReceiveFrom)}.`);
  return parts.join(" ");
}
