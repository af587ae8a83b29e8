/** Converts the message counts in status snapshots to animated dots. Only a small sample of the messages is shown. */

import type { ClusterView, ViewedNode } from "../model/view.ts";

/** Determines the shape and colour of a dot. Several kinds of Raft messages share one category. */
export type MessageCategory = "append" | "response" | "heartbeat" | "vote" | "read" | "snapshot";

export interface MessageDot {
  readonly from: string;
  readonly to: string;
  readonly category: MessageCategory;
  /** Whether the sender considers the recipient unreachable, so that the message is presumably lost. */
  readonly lost: boolean;
  /** The delay before the dot starts moving, ms. */
  readonly delayMs: number;
}

/** Messages per second, keyed by "sender recipient". The rates replace the dots when animations are off. */
export type Rates = ReadonlyMap<string, number>;

/** The maximum number of dots for each message kind and direction in one status snapshot. */
const PER_KIND_MAX = 3;
/** The start times of the dots from one status snapshot are spread evenly over this many ms. */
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

function categorize(kind: string): MessageCategory {
  return CATEGORIES[kind] ?? "response";
}

interface SeenSnapshot {
  readonly snapshotCount: number;
  readonly atMs: number;
}

export class MessageTraffic {
  readonly #seen = new Map<string, SeenSnapshot>();
  readonly #rates = new Map<string, number>();

  /**
   * Returns the dots for the messages that are new in `view`. A node's first snapshot and a stale snapshot produce no
   * dots.
   */
  dots(view: ClusterView): readonly MessageDot[] {
    const ids = new Set(view.nodes.map(({ id }) => id));
    const dots = view.nodes.flatMap((node) => this.#newDotsFrom(node, ids));
    for (const id of this.#seen.keys()) if (!ids.has(id)) this.#seen.delete(id);
    return dots;
  }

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
 * Creates at most {@link PER_KIND_MAX} dots, spread evenly over {@link WINDOW_MS}. Dots for responses and heartbeats
 * are delayed by half the interval between dots. Without the delay, heartbeats would hide the appends sent at the same
 * time.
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
