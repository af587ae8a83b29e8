/** The parts of a node whose speed it judges (src/node/decide/health.ts). Health reports list them in this order. */
export const HEALTH_PARTS = ["log", "flush", "apply", "frontEnd"] as const;
export type HealthPart = (typeof HEALTH_PARTS)[number];

export interface SlowPart {
  readonly part: HealthPart;
  /** How much longer than its size explains the part's latest slow task has taken, or has been running. */
  readonly delayMs: number;
}

/** One part in a node's report to its peers. */
export interface PartReport {
  readonly delayMs: number;
  /** `strained`: the part has been slow, but not for long. */
  readonly level: (typeof HEALTH_LEVELS)[number];
}

export const HEALTH_LEVELS = ["ok", "strained", "slow"] as const;

/** A sick follower's refusal. Released clients go to another node after this code, and the Redis port does not retry it. */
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

/** A node whose own status is missing is described by a peer, and counts as sick if that peer has no slow part. */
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
