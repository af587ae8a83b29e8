import { compareDigests } from "../../base/index.ts";
import { formatAgo, formatInteger, formatList } from "../format.ts";
import { collectNotes, type Note } from "./notes.ts";
import {
  type ClusterVerdict,
  type ClusterView,
  FIRST_RESPONSE_MS,
  isStarting,
  soleRelay,
  type Tone,
  type VerdictKind,
  type ViewedNode,
} from "./view.ts";

export interface Facts extends Omit<ClusterView, "verdict"> {
  /** How long the page has been listening to the nodes, ms. */
  readonly waitedMs: number;
}

export function judge(facts: Facts): ClusterVerdict {
  if (facts.health.state === "silent") return silent(facts);
  const diverged = divergence(facts);
  if (diverged !== undefined) return diverged;
  switch (facts.health.state) {
    case "forming":
      return forming(facts);
    case "noQuorum":
      return withoutQuorum(facts);
    case "noLeader":
      return electing(facts);
    case "led":
      return withLeader(facts);
  }
}

/** A health summary under construction, in which each note still lists the nodes that it is about. */
interface Draft {
  readonly kind: VerdictKind;
  readonly tone: Tone;
  readonly sentence: string;
  readonly notes: readonly Note[];
  readonly concerns?: readonly string[];
}

function verdict({ notes, concerns = [], ...rest }: Draft): ClusterVerdict {
  const all = [...new Set([...concerns, ...notes.flatMap((note) => note.concerns)])];
  return { ...rest, notes: notes.map(({ text }) => text), concerns: all };
}

function advice(text: string): Note {
  return { text, serious: true, concerns: [] };
}

function silent({ nodes, home, waitedMs }: Facts): ClusterVerdict {
  const host = URL.canParse(home.url) ? new URL(home.url).host : home.url;
  if (waitedMs < FIRST_RESPONSE_MS) {
    return verdict({ kind: "unheard", tone: "none", sentence: `Connecting to ${host} …`, notes: [] });
  }
  if (nodes.some(({ statusSnapshot }) => statusSnapshot !== undefined)) {
    const last = nodes.reduce((a, b) => ((b.ageMs ?? Infinity) < (a.ageMs ?? Infinity) ? b : a));
    return verdict({
      kind: "lost",
      tone: "bad",
      sentence: `No node answers: ${last.id} was the last to answer, ${formatAgo(last.ageMs ?? 0)}`,
      notes: [advice("The page shows the last known state, and keeps trying all nodes.")],
      concerns: nodes.map(({ id }) => id),
    });
  }
  const notes = [advice("The page keeps trying. Is the cluster running?")];
  return verdict({ kind: "unheard", tone: "bad", sentence: `No node answers at ${host}`, notes });
}

function divergence({ nodes }: Facts): ClusterVerdict | undefined {
  const alarmed = nodes.filter(({ report }) => report?.alarm !== undefined);
  const { fault } = compareDigests(nodes);
  if (alarmed.length === 0 && fault === undefined) return undefined;
  const [most, ...others] = fault?.sides ?? [];
  const minority = others.flatMap((side) => side.nodes);
  const isClear = most !== undefined && most.nodes.length > minority.length;
  const index = `at index ${formatInteger(fault?.index ?? 0)}`;
  const sentence =
    fault === undefined
      ? "Replicas differ: a node has raised the alarm"
      : isClear
        ? `Replicas differ: ${index} ${formatList(minority)} ${minority.length === 1 ? "has" : "have"} different counters than ${formatList(most.nodes)}`
        : `Replicas differ: ${index} ${formatList(fault.sides.map((side) => formatList(side.nodes)))} have different counters`;
  const alarms = alarmed.map(({ id, report }) => advice(`${id}: ${report?.alarm}`));
  const warning = advice("Trust no count until this is explained: see the alarms in the operations guide.");
  const concerns = [...minority, ...(isClear ? [] : (most?.nodes ?? [])), ...alarmed.map(({ id }) => id)];
  return verdict({ kind: "digests", tone: "bad", sentence, notes: [...alarms, warning], concerns });
}

function forming({ nodes }: Facts): ClusterVerdict {
  const ids = nodes.filter(({ fresh }) => fresh).map(({ id }) => id);
  const joining = nodes.filter(({ report }) => report?.state === "joining").map(({ id }) => id);
  const sentence =
    joining.length > 0
      ? `${formatList(joining)} ${joining.length === 1 ? "asks" : "ask"} to join the cluster`
      : nodes.every(({ report }) => report === undefined || isStarting(report))
        ? `${formatList(ids)} ${ids.length === 1 ? "is" : "are"} starting`
        : `${formatList(ids)} ${ids.length === 1 ? "waits" : "wait"} for the other founding members: the cluster starts when all have met`;
  return verdict({ kind: "forming", tone: "busy", sentence, notes: [] });
}

function withoutQuorum(facts: Facts): ClusterVerdict {
  const { best, voters, spare, halves } = facts.health.quorum;
  const needed = best.length - spare(best);
  const others = `the other ${voters.length - 1}`;
  const together =
    best.length === 0
      ? `none of ${voters.length} nodes answers the others, and ${needed} are needed`
      : best.length === 1 && facts.nodes.filter(({ fresh }) => fresh).length > 1
        ? `no node reaches any of ${others}, and each needs ${needed - 1}`
        : best.length === 1
          ? `${best[0]} reaches none of ${others}, and needs ${needed - 1} of them`
          : `${best.length} of ${voters.length} nodes reach each other, and ${needed} are needed`;
  const both = halves.length > 1 ? ", of the old voters and of the new ones" : "";
  const relay = soleRelay(facts.nodes);
  const caveat = `This page sees the cluster only through ${relay}. The nodes that ${relay} cannot reach may still have a majority.`;
  return verdict({
    kind: "noQuorum",
    tone: "bad",
    sentence: `No majority${relay === undefined ? "" : ` at ${relay}`}: ${together}${both}`,
    notes: [
      ...(relay === undefined ? [] : [advice(caveat)]),
      advice("Writes and linearizable reads wait. Nothing that was acknowledged is lost."),
      ...collectNotes(facts),
    ],
    concerns: voters.filter((id) => !best.includes(id)),
  });
}

function electing(facts: Facts): ClusterVerdict {
  const { leader, nodes, health } = facts;
  const isCandidate = (role: string | undefined): boolean => role === "candidate" || role === "preCandidate";
  const candidates = nodes.filter(({ report }) => isCandidate(report?.role));
  const terms = candidates.map(({ report }) => {
    const { term = 0, role } = report ?? {};
    return role === "preCandidate" ? term + 1 : term;
  });
  const up = `${health.quorum.best.length} of ${health.quorum.voters.length} nodes`;
  const who =
    candidates.length > 0
      ? `${formatList(candidates.map(({ id }) => id))} ${candidates.length === 1 ? "stands" : "stand"} for term ${Math.max(...terms)}`
      : "nobody stands yet";
  const powerless =
    leader === undefined
      ? []
      : [advice(`${leader.id} still claims to lead term ${reportedTerm(leader)}, but reaches no majority.`)];
  return verdict({
    kind: "electing",
    tone: "busy",
    sentence: `Electing: ${up} are up, ${who}`,
    notes: [advice("Writes wait for a moment."), ...powerless, ...collectNotes(facts)],
    concerns: [...candidates.map(({ id }) => id), ...(leader === undefined ? [] : [leader.id])],
  });
}

function reportedTerm(node: ViewedNode): number {
  return node.statusSnapshot?.status.term ?? 0;
}

function withLeader(facts: Facts): ClusterVerdict {
  const { leader, nodes, health } = facts;
  const { reach, spare, voters } = health.quorum;
  const id = leader?.id ?? "";
  const term = leader?.fresh === true ? reportedTerm(leader) : facts.term;
  const others = nodes.filter(({ leads, report }) => !leads && report?.role === "leader");
  const rivals = others.filter((node) => reportedTerm(node) === term).map((node) => node.id);
  const notes = collectNotes(facts);
  if (rivals.length > 0) {
    return verdict({
      kind: "twoLeaders",
      tone: "bad",
      sentence: `${formatList([id, ...rivals])} both claim to lead term ${term}: this must never happen`,
      notes: [advice("Stop all writers, and keep the data directories of all nodes."), ...notes],
      concerns: [id, ...rivals],
    });
  }
  const reached = reach(id);
  const nodesText = voters.length === 1 ? "node" : "nodes";
  const spared = spare(reached);
  const mayLose = spared === 0 ? "cannot lose another" : `can lose ${spared} more`;
  const sentence = `${reached.length} of ${voters.length} ${nodesText}, ${id} leads term ${term}, ${mayLose}`;
  const former = others.map((node) => ({
    text: `${node.id} still claims to lead term ${reportedTerm(node)}, which is over: it can commit nothing.`,
    serious: true,
    concerns: [node.id],
  }));
  if (former.length > 0) {
    return verdict({ kind: "twoLeaders", tone: "warn", sentence, notes: [...former, ...notes] });
  }
  if (notes.some(({ serious }) => serious)) {
    return verdict({ kind: "degraded", tone: "warn", sentence, notes });
  }
  return notes.length > 0
    ? verdict({ kind: "changing", tone: "busy", sentence, notes })
    : verdict({ kind: "healthy", tone: "good", sentence, notes });
}
