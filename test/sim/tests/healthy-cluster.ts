/** Simulated nodes with the product's settings, on a network that loses nothing. */

import { hash52, OLDEST_PEER_VERSION, Prng } from "../../../src/base/index.ts";
import {
  NODE_SETTINGS,
  type NodeEvent,
  type NodeReducer,
  RAFT_SETTINGS,
  TICK_MS,
} from "../../../src/node/index.ts";
import { type NodeId, nodeId } from "../../../src/raft/index.ts";
import { LIMITS, type Limits } from "../../../src/state-machine/index.ts";
import { initialMeta } from "../../raft/initial-meta.ts";
import type { EventQueue } from "../engine/event-queue.ts";
import type { Observer } from "../engine/observer.ts";
import { INSTANT_WRITE_BACK } from "../engine/profile.ts";
import { type Perils, SimNode } from "../engine/sim-node.ts";

/** The relative variation of a sync's duration. */
const SPREAD = 0.2;
/** Maximum delay of a message between two machines in one place, ms. */
const NETWORK_MS = 0.5;

interface ClusterOptions {
  readonly seed: number;
  readonly size: number;
  /** The mean duration of a sync, ms. */
  readonly syncMs: number;
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly observer: Observer;
  /** Other versions of the core, by node id. */
  readonly cores?: Readonly<Record<string, typeof NodeReducer>> | undefined;
  readonly limits?: Limits;
  readonly rowMs?: (id: NodeId) => number;
  /** The additional duration of a node's next task of this kind, ms. */
  readonly extraMs?: (id: NodeId, task: "sync" | "apply" | "query") => number;
  /** The additional delay of a message that is sent now, ms. */
  readonly delayMs?: (from: NodeId, to: NodeId) => number;
}

/** The nodes are not started yet. */
export function createHealthyCluster(options: ClusterOptions): readonly SimNode[] {
  const { seed, size, syncMs, queue, prng, observer, limits = LIMITS } = options;
  const ids = Array.from({ length: size }, (_, at) => nodeId(`n${at + 1}`));
  const members = ids.map((id) => ({
    id,
    incarnation: id.slice(1).repeat(32),
    peer: `${id}:1`,
    api: `http://${id}`,
  }));
  const initial = initialMeta({
    voters: ids,
    outgoing: [],
    learners: [],
    removed: [],
    members,
    version: OLDEST_PEER_VERSION,
  });
  /** When the last message on each link arrives. Messages do not overtake each other. */
  const arrivals = new Map<string, number>();
  const deliver = (from: NodeId, to: NodeId, arrive: (node: SimNode) => void): void => {
    const link = `${from} ${to}`;
    const delayMs = 0.05 + prng.real() * NETWORK_MS + (options.delayMs?.(from, to) ?? 0);
    const at = Math.max(queue.now + delayMs, arrivals.get(link) ?? 0);
    arrivals.set(link, at);
    for (const node of nodes) if (node.id === to) queue.after(at - queue.now, () => arrive(node));
  };
  const send = (from: NodeId, to: NodeId, event: NodeEvent): void =>
    deliver(from, to, (node) => node.feed(event));
  const nodes: readonly SimNode[] = members.map(
    ({ id, incarnation }) =>
      new SimNode({
        id,
        incarnation,
        initial,
        raft: RAFT_SETTINGS,
        node: NODE_SETTINGS,
        limits,
        queue,
        prng: new Prng(hash52([seed, id])),
        observer,
        tickMs: TICK_MS,
        syncMs: (1 - SPREAD) * syncMs,
        diskMs: 0.5,
        rowMs: () => options.rowMs?.(id) ?? 0,
        batchMs: (task) => options.extraMs?.(id, task) ?? 0,
        segmentBytes: 1_000_000,
        sqlite: false,
        state: { ...INSTANT_WRITE_BACK, prng: new Prng(seed), count: nothing },
        clockRate: 1,
        perils: {
          ...NO_PERILS,
          stall: () => 2 * SPREAD * syncMs * prng.real() + (options.extraMs?.(id, "sync") ?? 0),
        },
        core: options.cores?.[id],
        send: (_, message) => send(id, message.to, { kind: "receive", message }),
        forward: (_, sent) =>
          deliver(id, sent.to, (leader) =>
            leader.serve(sent, (result) =>
              send(sent.to, id, { kind: "forwardResult", seq: sent.origin.seq, result }),
            ),
          ),
        sendClock: (_, clockMs) => {
          for (const to of ids) if (to !== id) send(id, to, { kind: "clock", from: id, clockMs });
        },
        sendHealth: (parts) => {
          for (const to of ids) if (to !== id) send(id, to, { kind: "health", from: id, parts });
        },
        sendSlowDown: (_, to) => send(id, to, { kind: "slowDown" }),
        sendDigest: nothing,
        sendSnapshot: nothing,
      }),
  );
  return nodes;
}

function nothing(): undefined {}

const NO_PERILS: Omit<Perils, "stall"> = {
  restoreMs: () => 0,
  diesAfter: nothing,
  onDeath: nothing,
  diesRecovering: nothing,
  onDeathInRecovery: nothing,
  onRecovery: nothing,
  onRefusal: nothing,
  onFailure: nothing,
  diesReceiving: nothing,
  sendsSnapshot: nothing,
  onTrouble: nothing,
};
