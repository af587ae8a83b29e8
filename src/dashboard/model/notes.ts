/** The notes below the health summary, about individual nodes, broken network links and membership changes. */

import {
  areLinked,
  clusterTimeAheadMs,
  describeSlowNode,
  findSlowNodes,
  formatTimeSpan,
  type HealthPart,
  isUp,
  reaches,
  type SlowNode,
} from "../../base/index.ts";
import { formatAgo, formatInteger, formatList } from "../format.ts";
import { type ClusterView, FIRST_RESPONSE_MS, soleRelay, type ViewedNode } from "./view.ts";

export interface Note {
  readonly text: string;
  /** Whether an operator should act. Otherwise the condition resolves itself. */
  readonly serious: boolean;
  readonly concerns: readonly string[];
}

type NotedView = Pick<ClusterView, "nodes" | "configuration" | "leader">;

/**
 * A node that has never responded is reported as down after this many ms, or sooner if a peer cannot reach it either.
 */
/** A disk is slow if its recent fsyncs took longer than this, ms. */
const FSYNC_SLOW_MS = 250;

/** Returns all notes, the most urgent first. */
export function collectNotes(view: NotedView): readonly Note[] {
  const { nodes } = view;
  const slow = listSlowNodes(nodes);
  // A slow part explains the symptoms of its node.
  const unless = (part: HealthPart): readonly ViewedNode[] =>
    nodes.filter(
      (node) => !slow.some(({ id, parts }) => id === node.id && parts.some((one) => one.part === part)),
    );
  return [
    ...unless("frontEnd").flatMap((node) => absenceNotes(node, nodes)),
    ...slow.map((node) => ({ text: `${describeSlowNode(node)}.`, serious: true, concerns: [node.id] })),
    ...isolationNotes(nodes),
    ...cutLinkNotes(nodes),
    ...nodes.flatMap((node) => lagNotes(node)),
    ...clusterTimeNotes(view),
    ...slowDiskNotes(unless("log")),
    ...nodes.flatMap((node) => readinessNotes(node)),
    ...membershipNotes(view),
  ];
}

export function listSlowNodes(nodes: readonly ViewedNode[]): readonly SlowNode[] {
  return findSlowNodes(nodes.flatMap(({ fresh, statusSnapshot }) => (fresh && statusSnapshot?.status) || []));
}

function absenceNotes(node: ViewedNode, nodes: readonly ViewedNode[]): readonly Note[] {
  const { id, fresh, reachedBy, ageMs, link, membership, servedPage } = node;
  if (fresh || isStillConnecting(node)) return [];
  const concerns = [id];
  if (isUp(node)) {
    if (link === "blocked") {
      const text = `${id} joined after this page was loaded. Reload the page to see it.`;
      return [{ text, serious: false, concerns }];
    }
    const others = `${formatList(reachedBy)} ${reachedBy.length === 1 ? "does" : "do"}`;
    return [{ text: `This page does not reach ${id}, but ${others}.`, serious: true, concerns }];
  }
  const since = ageMs === undefined ? "" : `; it last answered ${formatAgo(ageMs)}`;
  const rest = nodes.filter((other) => other.fresh).map((other) => other.id);
  const relay = soleRelay(nodes);
  const cause = relay === undefined ? "" : ` It is down, or cut off from ${relay}.`;
  const text =
    servedPage && rest.length > 0
      ? `${id}, which served this page, does not answer${since}. The page continues with ${formatList(rest)}.`
      : `${id} does not answer${since}.${cause}`;
  // A node may shut down as soon as it learns that it is being removed, so its absence is not serious.
  return [{ text, serious: membership !== "leaving", concerns }];
}

/** Whether it is too early to report a silent node, because the page has just loaded or the node has just joined. */
function isStillConnecting({
  statusSnapshot,
  sinceFirstAttemptMs,
  missedBy,
  membership,
  link,
}: ViewedNode): boolean {
  if (statusSnapshot !== undefined || sinceFirstAttemptMs >= FIRST_RESPONSE_MS || link === "blocked")
    return false;
  // A new learner is listed as unreachable until its peers have connected to it, so ignore such reports for learners.
  return missedBy.length === 0 || membership === "learner";
}

/** Whether the node is running, but has no link to any other responding node. */
function isCutOff(node: ViewedNode, nodes: readonly ViewedNode[]): boolean {
  if (node.report?.state !== "running") return false;
  const links = nodes.filter((other) => other.id !== node.id).map((other) => areLinked(node, other));
  return links.includes(false) && !links.includes(true);
}

function isolationNotes(nodes: readonly ViewedNode[]): readonly Note[] {
  const cut = nodes.filter((node) => isCutOff(node, nodes));
  const responding = nodes.filter(({ fresh }) => fresh);
  if (cut.length > 1 && cut.length === responding.length) {
    const ids = cut.map(({ id }) => id);
    const text = `${formatList(ids)} run and answer this page, but the links between them are cut.`;
    return [{ text, serious: true, concerns: ids }];
  }
  // If only one node responds, other notes already report that the rest are down.
  const reportable = cut.filter(({ servedPage }) => servedPage || responding.length > 1);
  return reportable.map((node) => ({
    text: describeIsolation(node, nodes, responding.length > 1),
    serious: true,
    concerns: [node.id],
  }));
}

/** @param othersRespond - whether any other node responds to the page. */
function describeIsolation(node: ViewedNode, nodes: readonly ViewedNode[], othersRespond: boolean): string {
  const { id, servedPage } = node;
  if (servedPage && !othersRespond) {
    return `${id}, which served this page, reaches no other node, and neither does the page.`;
  }
  const others = nodes.filter((other) => other !== node);
  const canSend = others.some((other) => reaches(node, other) === true);
  const canReceive = others.some((other) => reaches(other, node) === true);
  const who = servedPage ? `${id}, which served this page,` : id;
  if (canReceive && !canSend)
    return `${who} receives messages from the others, but they receive none from it.`;
  if (canSend && !canReceive) return `${who} reaches the others, but receives no messages from them.`;
  return servedPage
    ? `${who} is cut off from the other nodes. The page itself reaches all of them.`
    : `${id} runs, but is cut off: it reaches no other node.`;
}

/**
 * Reports broken network links between nodes that are not completely isolated. A clean partition into two groups gets
 * one note. Otherwise each link gets its own note.
 */
function cutLinkNotes(nodes: readonly ViewedNode[]): readonly Note[] {
  const whole = nodes.filter((node) => node.fresh && !isCutOff(node, nodes));
  const missed = (node: ViewedNode): readonly ViewedNode[] =>
    whole.filter((other) => other !== node && areLinked(node, other) === false);
  const reported = new Set<ViewedNode>();
  return whole.flatMap((node) => {
    if (reported.has(node)) return [];
    reported.add(node);
    const others = missed(node).filter((other) => !reported.has(other));
    const [first] = others;
    if (first === undefined) return [];
    const own = missed(first);
    const isSplit =
      own.every((one) => sameNodes(missed(one), others)) &&
      others.every((one) => sameNodes(missed(one), own));
    if (!isSplit || (own.length === 1 && others.length === 1)) {
      return others.map((other) => note(describeCutLink(node, other), [node, other]));
    }
    for (const one of own) reported.add(one);
    return [note(describeSplit(own, others), [...own, ...others])];
  });
}

function sameNodes(some: readonly ViewedNode[], others: readonly ViewedNode[]): boolean {
  return some.length === others.length && some.every((node) => others.includes(node));
}

function note(text: string, nodes: readonly ViewedNode[]): Note {
  return { text, serious: true, concerns: nodes.map(({ id }) => id) };
}

function describeSplit(some: readonly ViewedNode[], others: readonly ViewedNode[]): string {
  const [one, two] = [some, others].map((side) => formatList(side.map(({ id }) => id)));
  if (some.length === 1) return `${one} does not reach ${two}.`;
  if (others.length === 1) return `${two} does not reach ${one}.`;
  return `The network is split: ${one} on one side, ${two} on the other.`;
}

function describeCutLink(a: ViewedNode, b: ViewedNode): string {
  const there = reaches(a, b);
  const back = reaches(b, a);
  if (there === true) return `Messages from ${b.id} do not reach ${a.id}.`;
  if (back === true) return `Messages from ${a.id} do not reach ${b.id}.`;
  return `${a.id} and ${b.id} do not reach each other.`;
}

function lagNotes({ id, behind, lag = 0, membership }: ViewedNode): readonly Note[] {
  if (!behind || membership === "learner" || membership === "outside") return [];
  return [{ text: `${id} is ${formatEntries(lag)} behind.`, serious: true, concerns: [id] }];
}

function clusterTimeNotes({ nodes, configuration }: NotedView): readonly Note[] {
  const statuses = nodes.flatMap(({ fresh, statusSnapshot }) => (fresh && statusSnapshot?.status) || []);
  const aheadMs = clusterTimeAheadMs(statuses, configuration?.voters ?? []);
  if (aheadMs === undefined) return [];
  const text = `The cluster time is ${formatTimeSpan(aheadMs)} ahead of the nodes' clocks. If they are correct, run raftally clock reset.`;
  return [{ text, serious: true, concerns: [] }];
}

/** Reports all slow disks in one note, because nodes that share a disk are slow together. */
function slowDiskNotes(nodes: readonly ViewedNode[]): readonly Note[] {
  const slow = nodes.filter(({ fresh, fsyncWorstMs = 0 }) => fresh && fsyncWorstMs > FSYNC_SLOW_MS);
  if (slow.length === 0) return [];
  const ids = slow.map(({ id }) => id);
  const ms = Math.round(Math.max(...slow.map(({ fsyncWorstMs = 0 }) => fsyncWorstMs)));
  const text =
    slow.length === 1
      ? `The disk of ${ids[0]} is slow: an fsync took ${formatInteger(ms)} ms.`
      : `The disks of ${formatList(ids)} are slow: an fsync took up to ${formatInteger(ms)} ms.`;
  return [{ text, serious: true, concerns: ids }];
}

/** Readiness checks that get no note of their own, because other parts of the summary already report them. */
const COVERED: ReadonlySet<string> = new Set([
  "leader",
  "lag",
  "digest",
  "caught-up",
  "applied",
  "quorum",
  "health",
]);

function readinessNotes({ id, fresh, statusSnapshot }: ViewedNode): readonly Note[] {
  if (!fresh) return [];
  const isLogSlow = statusSnapshot?.status.slowParts?.some(({ part }) => part === "log");
  const failed = (statusSnapshot?.checks ?? []).filter(
    ({ ok, name }) => !ok && !COVERED.has(name) && !(isLogSlow && name === "disk"),
  );
  return failed.map(({ name, detail }) => ({
    text: `${id} is not ready: ${detail === "" ? name : detail}.`,
    serious: true,
    concerns: [id],
  }));
}

function membershipNotes({ nodes, configuration, leader }: NotedView): readonly Note[] {
  const { voters = [], outgoing = [], learners = [] } = configuration ?? {};
  const notes: Note[] = [];
  if (outgoing.length > 0) {
    const joining = voters.filter((id) => !outgoing.includes(id));
    const leaving = outgoing.filter((id) => !voters.includes(id));
    const parts = [
      ...(joining.length === 0
        ? []
        : [`${formatList(joining)} ${joining.length === 1 ? "gets" : "get"} a vote`]),
      ...(leaving.length === 0
        ? []
        : [`${formatList(leaving)} ${leaving.length === 1 ? "leaves" : "leave"}`]),
    ];
    const text = `The voters are changing: ${parts.join(", ")}.`;
    notes.push({ text, serious: false, concerns: [...joining, ...leaving] });
  }
  for (const id of learners) {
    const lag = learnerLag(id, nodes, leader);
    const rest = lag === undefined || lag === 0 ? "" : `; ${formatEntries(lag)} to go`;
    notes.push({
      text: `${id} is a learner: it follows without a vote${rest}.`,
      serious: false,
      concerns: [id],
    });
  }
  return notes;
}

/**
 * How many entries a learner is behind. Uses the learner's own status, or the leader's if the learner does not respond.
 */
function learnerLag(
  id: string,
  nodes: readonly ViewedNode[],
  leader: ViewedNode | undefined,
): number | undefined {
  const node = nodes.find((one) => one.id === id);
  if (node?.fresh === true && node.lag !== undefined) return node.behind ? node.lag : 0;
  const status = leader?.statusSnapshot?.status;
  const match = status?.peers.find((peer) => peer.id === id)?.match;
  return status === undefined || match === undefined ? undefined : Math.max(0, status.commit - match);
}

function formatEntries(count: number): string {
  return `${formatInteger(count)} ${count === 1 ? "entry" : "entries"}`;
}
