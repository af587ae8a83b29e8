/**
 * The events that can happen to a node. The table `EVENTS` gives each kind its log line, its text in the event stream,
 * and the count that it increments.
 */

import { describeSlowNode, formatBytes, type SlowPart } from "../../base/index.ts";
import type { Configuration, NodeId } from "../../raft/index.ts";
import type { NodeTrace } from "../decide/events.ts";
import type { NodeNotice } from "../notices.ts";
import type { ClusterEvent, CountName, DiskSpace } from "../service/index.ts";
import type { Stall } from "./apply-clock.ts";

/** A state transition of the reducer, or something that the code around the reducer has observed. */
export type TelemetryEvent =
  | NodeTrace
  | { readonly kind: "started"; readonly last: number; readonly committed: number }
  | { readonly kind: "stopping" }
  | { readonly kind: "preVote"; readonly peer: NodeId; readonly term: number }
  | { readonly kind: "vote"; readonly peer: NodeId; readonly term: number }
  | { readonly kind: "firstCommit"; readonly index: number; readonly term: number }
  | { readonly kind: "linked"; readonly peer: NodeId }
  | { readonly kind: "unlinked"; readonly peer: NodeId }
  | { readonly kind: "linkRefused"; readonly peer: NodeId; readonly detail: string }
  | { readonly kind: "snapshotTaken"; readonly index: number; readonly bytes: number }
  | { readonly kind: "snapshotRestored"; readonly index: number }
  | { readonly kind: "snapshotSent"; readonly peer: NodeId; readonly index: number }
  | { readonly kind: "snapshotFailed"; readonly peer: NodeId; readonly index: number }
  | ({ readonly kind: "stateStalled"; readonly backlog: readonly string[] } & Stall)
  | { readonly kind: "health"; readonly slowParts: readonly SlowPart[]; readonly isSick: boolean }
  | { readonly kind: "writeStalled"; readonly ms: number }
  | { readonly kind: "slowWrite"; readonly ms: number };

/** The state of the node just before an event. */
export interface EventContext {
  readonly self: NodeId;
  readonly role: string;
  readonly term: number;
  /** The votes that this node received in the election that it won, including its own. */
  readonly votes: number;
  readonly voters: readonly NodeId[];
  /** The peers that this node has had a link to at any time. */
  readonly everLinked: ReadonlySet<NodeId>;
}

/** A `ClusterEvent` before it gets its sequence number and timestamp. */
export type StreamEvent = Pick<ClusterEvent, "kind" | "peer" | "text">;

type ElectionStep = Omit<NonNullable<ClusterEvent["election"]>, "voters">;

/** How one kind of event is reported. `log` and `stream` can return undefined to skip an event. */
export interface Reporting<E = TelemetryEvent> {
  readonly log?: (event: E) => NodeNotice | undefined;
  readonly stream?: (event: E, context: EventContext) => StreamEvent | undefined;
  /** The step of an election that the streamed event stands for. */
  readonly election?: (event: E, context: EventContext) => ElectionStep | undefined;
  readonly count?: CountName;
}

type EventOfKind<K> = Extract<TelemetryEvent, { readonly kind: K }>;

const EVENTS: { readonly [K in TelemetryEvent["kind"]]?: Reporting<EventOfKind<K>> } = {
  role: {
    log: ({ role, why, term }) => ({ level: "info", event: role, detail: why, term }),
    stream: roleEvent,
    election: roleStep,
  },
  preVote: {
    stream: ({ peer, term }, { self }) =>
      streamEvent("election", `${peer} would vote for ${self} in term ${term}`, peer),
    election: ({ term }) => ({ term, step: "preVote" }),
  },
  vote: {
    stream: ({ peer, term }, { self }) =>
      streamEvent("election", `${peer} votes for ${self} in term ${term}`, peer),
    election: ({ term }) => ({ term, step: "vote" }),
  },
  firstCommit: {
    stream: ({ index, term }, { self }) =>
      streamEvent("election", `${self} commits for the first time in term ${term}, up to entry ${index}`),
    election: ({ term }) => ({ term, step: "commit" }),
  },
  leader: {
    log: ({ leader, term }) =>
      leader === undefined ? undefined : { level: "info", event: "leader", detail: `${leader} leads`, term },
    // Skip the event on the new leader itself, which has already reported the election in its `role` event.
    stream: ({ leader, term }, { self }) =>
      leader === undefined || leader === self
        ? undefined
        : streamEvent("leader", `${self} follows ${leader}, the leader of term ${term}`, leader),
    election: ({ term }) => ({ term, step: "follow" }),
  },
  configuration: {
    log: ({ configuration }) => ({
      level: "info",
      event: "configuration",
      detail: formatMembers(configuration, ["voters", "outgoing voters", "learners"]),
    }),
    stream: ({ configuration, index }, { self }) => {
      const members = formatMembers(configuration, ["the voters", "the outgoing voters", "the learners"]);
      return streamEvent("configuration", `${self} now has ${members} (entry ${index})`);
    },
  },
  autoremove: {
    log: ({ peer, silentMs }) => ({
      level: "warn",
      event: "autoremove",
      detail: `${peer} has not responded for ${formatSeconds(silentMs, 0)}, so this leader is removing it from the cluster`,
    }),
    stream: ({ peer, silentMs }, { self }) =>
      streamEvent(
        "configuration",
        `${self} removes ${peer}, which has not responded for ${formatSeconds(silentMs, 0)}`,
        peer,
      ),
  },
  install: {
    log: ({ index }) => ({
      level: "info",
      event: "install",
      detail: `snapshot at ${index} replaces the log`,
    }),
    stream: ({ index }, { self }) =>
      streamEvent("snapshot", `${self} replaces its log with the snapshot at entry ${index}`),
  },
  compact: {
    log: ({ index }) => ({ level: "info", event: "compact", detail: `the log begins after ${index}` }),
  },
  transfer: {
    stream: ({ to, ended }, { self }) =>
      ended ? undefined : streamEvent("role", `${self} transfers leadership to ${to}`, to),
  },
  progress: {
    stream: ({ peer, state }, { self }) =>
      state === "snapshot"
        ? streamEvent("snapshot", `${peer} is so far behind that ${self} sends it a snapshot`, peer)
        : undefined,
  },
  alarm: {
    log: ({ text }) => ({ level: "error", event: "alarm", detail: text }),
    stream: ({ text }) => streamEvent("alarm", text),
  },
  diskLevel: {
    log: (space) => ({
      level: space.level === "ok" ? "info" : "error",
      event: "disk",
      detail: describeDisk(space, "this node"),
    }),
    stream: (space, { self }) => streamEvent("disk", describeDisk(space, self)),
  },
  started: {
    stream: ({ last, committed }, { self, term }) =>
      streamEvent(
        "started",
        `${self} started in term ${term} with ${last} log entries, ${committed} of them known to be committed`,
      ),
  },
  stopping: { stream: (_, { self }) => streamEvent("stopping", `${self} stops`) },
  linked: {
    log: ({ peer }) => ({ level: "info", event: "linked", detail: `${peer} is reachable` }),
    stream: ({ peer }, { self }) => streamEvent("link", `${self} reaches ${peer}`, peer),
  },
  unlinked: {
    log: ({ peer }) => ({ level: "warn", event: "unlinked", detail: `${peer} is not reachable` }),
    stream: ({ peer }, { self, everLinked }) =>
      streamEvent("link", `${self} does not reach ${peer}${everLinked.has(peer) ? " any more" : ""}`, peer),
  },
  linkRefused: {
    log: ({ peer, detail }) => ({
      level: "error",
      event: "refused",
      detail: `${peer} refused the link: ${detail}`,
    }),
    stream: ({ peer, detail }, { self }) => streamEvent("alarm", `${peer} refuses ${self}: ${detail}`, peer),
  },
  snapshotTaken: {
    count: "snapshotsTaken",
    stream: ({ index, bytes }, { self }) =>
      streamEvent("snapshot", `${self} has taken a snapshot at entry ${index} (${formatBytes(bytes)})`),
  },
  snapshotRestored: {
    count: "snapshotsInstalled",
    stream: ({ index }, { self }) =>
      streamEvent("snapshot", `${self} has replaced its counters with the snapshot at entry ${index}`),
  },
  snapshotSent: {
    count: "snapshotsSent",
    stream: ({ peer, index }, { self }) =>
      streamEvent("snapshot", `${peer} has received the snapshot at entry ${index} from ${self}`, peer),
  },
  snapshotFailed: {
    count: "snapshotsFailed",
    stream: ({ peer, index }, { self }) =>
      streamEvent("snapshot", `${peer} could not use the snapshot at entry ${index} of ${self}`, peer),
  },
  stateStalled: {
    log: (stall) => ({
      level: "warn",
      event: "stall",
      detail: describeStall(stall),
      repeatKey: stall.task ?? "",
    }),
  },
  health: {
    log: (health) => ({
      level: health.slowParts.length > 0 ? "warn" : "info",
      event: "health",
      detail: describeHealth("this node", health),
      repeatKey: `${health.isSick} ${health.slowParts.map(({ part }) => part).join()}`,
    }),
    stream: (health, { self }) => streamEvent("disk", describeHealth(self, health)),
  },
  writeStalled: {
    stream: ({ ms }, { self }) =>
      streamEvent(
        "disk",
        `a write to the log of ${self} has been waiting for the disk for ${formatSeconds(ms, 1)}`,
      ),
  },
  slowWrite: {
    count: "slowWrites",
    stream: ({ ms }, { self }) =>
      streamEvent("disk", `a write to the log of ${self} took ${formatSeconds(ms, 1)}`),
  },
};

/**
 * Returns how this kind of event is reported, or undefined if it is not reported. The functions in the result accept
 * only events of that kind, although their type allows any event.
 */
export function findReporting(event: TelemetryEvent): Reporting | undefined {
  return EVENTS[event.kind] as Reporting | undefined;
}

function streamEvent(kind: StreamEvent["kind"], text: string, peer?: NodeId): StreamEvent {
  return { kind, peer, text };
}

function roleEvent({ role, term, why }: EventOfKind<"role">, before: EventContext): StreamEvent | undefined {
  const { self, votes, voters } = before;
  switch (role) {
    case "leader":
      return streamEvent(
        "leader",
        `${self} won the election of term ${term} with ${votes} of ${voters.length} votes`,
      );
    case "candidate":
      return streamEvent("election", `${self} stands for election in term ${term}: ${why}`);
    case "preCandidate":
      return streamEvent("election", `${self} asks who would vote for it in term ${term + 1}: ${why}`);
    case "follower":
    case "learner":
      if (role !== before.role)
        return streamEvent("role", `${self} becomes a ${role} in term ${term}: ${why}`);
      // If role and term are unchanged, only the leader is new, and the `leader` event reports that.
      return term > before.term ? streamEvent("role", `${self} enters term ${term}: ${why}`) : undefined;
  }
}

function roleStep({ role, term, why }: EventOfKind<"role">, before: EventContext): ElectionStep | undefined {
  if (role === "leader") return { term, step: "win" };
  if (role === "preCandidate") return { term: term + 1, step: "preCampaign" };
  if (role === "candidate") return { term, step: why === "the leader hands over" ? "takeOver" : "campaign" };
  if (before.role !== "leader" || term > before.term) return undefined;
  return { term: term + 1, step: why === "no quorum answers" ? "loseQuorum" : "resign" };
}

/** @param headings - the words that introduce the voters, the outgoing voters and the learners. */
function formatMembers(
  { voters, outgoing, learners }: Configuration,
  headings: readonly [string, string, string],
): string {
  const parts = [`${headings[0]} ${voters.join(", ")}`];
  if (outgoing.length > 0) parts.push(`${headings[1]} ${outgoing.join(", ")}`);
  if (learners.length > 0) parts.push(`${headings[2]} ${learners.join(", ")}`);
  return parts.join("; ");
}

function describeDisk({ level, freeBytes, reserveBytes }: DiskSpace, node: string): string {
  const state = {
    ok: "has room again",
    low: "is below its reserve: as leader it refuses writes that add data. Delete counters, or free some space",
    full: "is full: it stores no more writes. Free some space",
  }[level];
  return `the disk of ${node} (${formatBytes(freeBytes)} free, reserve ${formatBytes(reserveBytes)}) ${state}`;
}

function describeHealth(node: string, { slowParts, isSick }: EventOfKind<"health">): string {
  if (slowParts.length === 0) return `${node} works at its usual speed again`;
  return describeSlowNode({ id: node, parts: slowParts, isSick });
}

function describeStall({ ms, task, entries, backlog }: EventOfKind<"stateStalled">): string {
  const doing = task ?? "between tasks, so the node may lack CPU time or disk space";
  const parts = [`the state machine is ${formatSeconds(ms, 1)} behind, and is ${doing}`];
  if (entries !== undefined) parts.push(`committed entries ${entries.join(" to ")} are waiting`);
  if (backlog.length > 0) parts.push(`background work is due for ${backlog.join(", ")}`);
  return parts.join("; ");
}

function formatSeconds(ms: number, decimals: number): string {
  return `${(ms / 1_000).toFixed(decimals)} s`;
}
