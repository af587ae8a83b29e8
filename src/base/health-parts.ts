/**
 * The parts of a node that can be slow (src/node/decide/health.ts): writes to the log, flushes to state.db, the state machine's applies,
 * and the front-end threads. The reports between nodes identify a part by its position in this list.
 */
export const HEALTH_PARTS = ["log", "flush", "apply", "frontEnd"] as const;
export type HealthPart = (typeof HEALTH_PARTS)[number];

export interface SlowPart {
  readonly part: HealthPart;
  /** The time by which the part's running or latest slow task exceeds the time that is allowed for a task of its size. */
  readonly delayMs: number;
}

/** One part in a node's report to its peers. */
export interface PartReport {
  readonly delayMs: number;
  /** `strained`: the part has had slow tasks, but too few to be `slow`. Peers compare themselves only with a part that is `ok`. */
  readonly level: (typeof HEALTH_LEVELS)[number];
}

export const HEALTH_LEVELS = ["ok", "strained", "slow"] as const;

/**
 * The refusal with which a sick follower sends a client to another node. Released clients know no code for sickness, but switch nodes
 * after `SHUTTING_DOWN`. The Redis port also passes that code on at once, whereas it would retry `OVERLOADED` on the same node.
 */
export const SICK = {
  kind: "failed",
  code: "SHUTTING_DOWN",
  detail:
    "This node is much slower than the others, and sends its clients away. Nothing was applied; ask another node.",
  retryAfterMs: 1_000,
} as const;

const SUBJECTS: Readonly<Record<HealthPart, string>> = {
  log: "writes to the log are",
  flush: "flushes to state.db are",
  apply: "applies of the state machine are",
  frontEnd: "the front-end thread is",
};

/** For example "writes to the log are delayed by 250 ms". */
export function describeSlowParts(parts: readonly SlowPart[]): string {
  const format = (ms: number): string => (ms < 1_000 ? `${ms} ms` : `${(ms / 1_000).toFixed(1)} s`);
  return parts.map(({ part, delayMs }) => `${SUBJECTS[part]} delayed by ${format(delayMs)}`).join(", and ");
}

export interface SlowNode {
  readonly id: string;
  readonly parts: readonly SlowPart[];
  readonly isSick: boolean;
}

interface Reported {
  readonly id: string;
  readonly slowParts?: readonly SlowPart[] | undefined;
  readonly sick?: boolean | undefined;
  readonly peers?: readonly Reported[];
}

/**
 * Lists the nodes that have a slow part. A node whose front end hangs returns no status, so its peers' statuses describe it instead. Such
 * a node counts as sick if the describing peer has no slow part itself.
 */
export function findSlowNodes(statuses: readonly Reported[]): readonly SlowNode[] {
  const byPeers = statuses.flatMap(({ peers = [], slowParts }) =>
    peers.flatMap((peer) => (peer.slowParts ? { ...peer, sick: slowParts === undefined } : [])),
  );
  const best = new Map([...byPeers, ...statuses].map((node) => [node.id, node]));
  return [...best.values()]
    .flatMap(({ id, slowParts, sick }) => (slowParts ? { id, parts: slowParts, isSick: sick === true } : []))
    .sort((a, b) => (a.id < b.id ? -1 : 1));
}

export function describeSlowNode({ id, parts, isSick }: SlowNode): string {
  return `${id} is ${isSick ? "sick" : "slow"}: ${describeSlowParts(parts)}`;
}

/** The reason that the readiness check `leader` and the refusal give. The doctor looks for this text. */
export const NO_CONNECTION_REASON = "has no request connection to its leader";

export const NO_CONNECTION = {
  kind: "failed",
  code: "NO_LEADER",
  detail: `This node ${NO_CONNECTION_REASON}. Nothing was applied; ask another node.` as string,
  lacksConnection: true,
  retryAfterMs: 1_000,
} as const;
