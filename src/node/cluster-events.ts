/** Transitions of a node as `ClusterEvent`s: sentences for the person who watches. */

import type { Configuration, NodeId, Term } from "../raft/index.ts";
import type { ClusterEvent } from "../service/index.ts";
import type { NodeTrace } from "./decide/events.ts";

/** A `ClusterEvent` before it has a number and a time. */
export type NewClusterEvent = Pick<ClusterEvent, "kind" | "peer" | "text">;

/** The node before the transition. */
export interface Situation {
  readonly self: NodeId;
  readonly role: string;
  readonly term: number;
  /** Votes in the election that this node won, its own included. */
  readonly votes: number;
  readonly voters: number;
}

/** The event for one transition; undefined if it is not worth one. */
export function clusterEventOf(trace: NodeTrace, situation: Situation): NewClusterEvent | undefined {
  const { self } = situation;
  switch (trace.kind) {
    case "role":
      return roleEvent(trace, situation);
    case "leader":
      // The winner tells of this with its change of role.
      if (trace.leader === undefined || trace.leader === self) return undefined;
      return {
        kind: "leader",
        peer: trace.leader,
        text: `${self} follows ${trace.leader}, the leader of term ${trace.term}`,
      };
    case "configuration":
      return {
        kind: "configuration",
        peer: undefined,
        text: `${self} knows ${membersSentence(trace.configuration)} (entry ${trace.index})`,
      };
    case "autoremove": {
      const seconds = Math.round(trace.silentMs / 1_000);
      const text = `${self} removes ${trace.peer}, which was not heard of for ${seconds} s`;
      return { kind: "configuration", peer: trace.peer, text };
    }
    case "install":
      return snapshotEvent(`${self} puts a snapshot at entry ${trace.index} in the place of its log`);
    case "transfer":
      if (trace.ended) return undefined;
      return { kind: "role", peer: trace.to, text: `${self} hands its leadership over to ${trace.to}` };
    case "progress":
      if (trace.state !== "snapshot") return undefined;
      return snapshotEvent(`${trace.peer} is so far behind that ${self} sends it a snapshot`, trace.peer);
    case "alarm":
      return { kind: "alarm", peer: undefined, text: trace.text };
    default:
      return undefined;
  }
}

export function snapshotEvent(text: string, peer?: NodeId): NewClusterEvent {
  return { kind: "snapshot", peer, text };
}

type RoleTrace = Extract<NodeTrace, { kind: "role" }>;

function roleEvent(
  trace: RoleTrace,
  { self, role, term, votes, voters }: Situation,
): NewClusterEvent | undefined {
  const about = { peer: undefined };
  switch (trace.role) {
    case "leader": {
      const text = `${self} won the election of term ${trace.term} with ${votes} of ${voters} votes`;
      return { ...about, kind: "leader", text };
    }
    case "candidate":
      return {
        ...about,
        kind: "election",
        text: `${self} stands for election in term ${trace.term}: ${trace.why}`,
      };
    case "preCandidate": {
      const next = trace.term + 1;
      return {
        ...about,
        kind: "election",
        text: `${self} asks who would vote for it in term ${next}: ${trace.why}`,
      };
    }
    case "follower":
    case "learner":
      return followerEvent(trace, { self, role, term });
  }
}

/** Undefined if only the leader is new, which has an event of its own. */
function followerEvent(
  trace: RoleTrace,
  { self, role, term }: Pick<Situation, "self" | "role" | "term">,
): NewClusterEvent | undefined {
  const about = { kind: "role", peer: undefined } as const;
  if (role !== trace.role) {
    return { ...about, text: `${self} becomes a ${trace.role} in term ${trace.term}: ${trace.why}` };
  }
  if (trace.term > term) return { ...about, text: `${self} enters term ${trace.term}: ${trace.why}` };
  return undefined;
}

function membersSentence({ voters, outgoing, learners }: Configuration): string {
  const parts = [`the voters ${voters.join(", ")}`];
  if (outgoing.length > 0) parts.push(`until the change is through also ${outgoing.join(", ")}`);
  if (learners.length > 0) parts.push(`the learners ${learners.join(", ")}`);
  return parts.join("; ");
}

/** Bytes for people, in powers of ten. */
export function sizeText(bytes: number): string {
  const units = ["bytes", "kB", "MB", "GB", "TB", "PB"];
  let value = bytes;
  let unit = 0;
  // 999.5 kB would be rounded to 1,000 kB.
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1_000;
    unit += 1;
  }
  return `${unit === 0 ? value : value.toPrecision(3)} ${units[unit] ?? ""}`;
}

/** A node that goes on without a leader says so this often, ms. */
const REPEAT_MS = 60_000;

/**
 * Passes over the repeated pre-votes of a node that finds no leader. It asks several times a second; that would be some
 * ten thousand equal lines an hour, and push all earlier events off the list within a minute.
 */
export class TraceFilter {
  #last: { readonly term: Term; readonly atMs: number } | undefined;

  /** False for a repeated attempt. @param nowMs of a monotonic clock. */
  isNews(trace: NodeTrace, nowMs: number): boolean {
    if (trace.kind === "leader" && trace.leader !== undefined) this.#last = undefined;
    if (trace.kind !== "role") return true;
    const last = this.#last;
    if (trace.role !== "preCandidate") {
      this.#last = undefined;
      return true;
    }
    if (last !== undefined && last.term === trace.term && nowMs - last.atMs < REPEAT_MS) return false;
    this.#last = { term: trace.term, atMs: nowMs };
    return true;
  }
}
