/** Converts messages between nodes to moving dots. It shows a limited sample of the messages in the pictures. */

import type { ClusterView, ViewedNode } from "../model/view.ts";

/** The subject of a message. Several kinds of Raft messages share one. */
export type MessageCategory = "append" | "response" | "heartbeat" | "vote" | "read" | "snapshot";

/** One moving dot. */
export interface MessageDot {
  readonly from: string;
  readonly to: string;
  readonly category: MessageCategory;
  /** Whether the message is lost, as far as the sender knows. */
  readonly lost: boolean;
  /** The time until it starts, ms. */
  readonly delayMs: number;
}

/** Messages per second between two nodes, both directions together, for users without animations. */
export type Rates = ReadonlyMap<string, number>;

/** Maximum number of dots for each kind, direction and picture. */
const PER_KIND_MAX = 3;
/** The messages of a picture are spread over this time, ms. */
const WINDOW_MS = 250;

const CATEGORIES: Readonly<Record<string, MessageCategory>> = {
  append: "append",
  appendResponse: "response",
  heartbeat: "heartbeat",
  heartbeatResponse: "response",
  requestPreVote: "vote",
  preVoteResponse: "vote",
  requestVote: "vote",
  voteResponse: "vote",
  timeoutNow: "vote",
  readIndex: "read",
  readIndexResponse: "read",
  snapshot: "snapshot",
};

export function categorize(kind: string): MessageCategory {
  return CATEGORIES[kind] ?? "response";
}

interface SeenSnapshot {
  readonly snapshotCount: number;
  readonly atMs: number;
}

/** Finds the messages that are new since the last call. */
export class MessageTraffic {
  readonly #seen = new Map<string, SeenSnapshot>();
  readonly #rates = new Map<string, number>();

  /** The dots for the new messages in `view`. None for a node whose picture is its first, or out of date. */
  dots(view: ClusterView): readonly MessageDot[] {
    const ids = new Set(view.nodes.map(({ id }) => id));
    const dots = view.nodes.flatMap((node) => this.#newDotsFrom(node, ids));
    for (const id of this.#seen.keys()) if (!ids.has(id)) this.#seen.delete(id);
    return dots;
  }

  /** Keyed by "from to". */
  rates(): Rates {
    return this.#rates;
  }

  #newDotsFrom(node: ViewedNode, ids: ReadonlySet<string>): readonly MessageDot[] {
    const { statusSnapshot } = node;
    const seen = this.#seen.get(node.id);
    if (statusSnapshot === undefined) return [];
    if (seen?.snapshotCount === node.snapshotCount && node.fresh) return [];
    this.#seen.set(node.id, { snapshotCount: node.snapshotCount, atMs: statusSnapshot.atMs });
    for (const key of this.#rates.keys()) if (key.startsWith(`${node.id} `)) this.#rates.delete(key);
    if (!node.fresh || seen === undefined) return [];
    const seconds = Math.max(WINDOW_MS, statusSnapshot.atMs - seen.atMs) / 1_000;
    const missed = new Set(
      statusSnapshot.status.peers.filter(({ reachable }) => !reachable).map(({ id }) => id),
    );
    const sent = statusSnapshot.messages.filter(({ to }) => ids.has(to) && to !== node.id);
    for (const { to, count } of sent) {
      const key = `${node.id} ${to}`;
      this.#rates.set(key, (this.#rates.get(key) ?? 0) + count / seconds);
    }
    return sent.flatMap(({ to, kind, count }) => {
      const route = { from: node.id, to, lost: missed.has(to) };
      return sample(route, categorize(kind), count);
    });
  }
}

/**
 * At most {@link PER_KIND_MAX} dots, spread evenly over the time of the picture. Answers start half a step later. So do
 * heartbeats, which would otherwise cover the entries sent at the same time.
 */
function sample(
  route: Pick<MessageDot, "from" | "to" | "lost">,
  category: MessageCategory,
  count: number,
): readonly MessageDot[] {
  const dots = Math.min(PER_KIND_MAX, Math.max(0, Math.floor(count)));
  const step = WINDOW_MS / Math.max(1, dots);
  const shift = category === "response" || category === "heartbeat" ? step / 2 : 0;
  return Array.from({ length: dots }, (_, index) => ({
    ...route,
    category,
    delayMs: index * step + shift,
  }));
}
