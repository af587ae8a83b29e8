/**
 * I20: no snapshot is sent to a peer that is known to have as much. Otherwise a follower could receive one snapshot
 * after the other and never the entries behind them.
 */

import type { NodeId } from "../../../src/raft/index.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";

/** What a leader knew about a peer at the end of its last turn. */
interface Known {
  /** The peer has acknowledged everything up to this index. */
  match: number;
  /**
   * Acknowledgements of the current turn. They count from the next turn on, because the decision may have been made
   * before they arrived.
   */
  coming: number;
}

interface Reign {
  readonly term: number;
  readonly peers: Map<NodeId, Known>;
  /** Whether any acknowledgement has arrived in this turn. */
  told: boolean;
}

export function snapshotsAreWorthIt(): Partial<Observer> {
  const reigns = new Map<SimNode, Reign>();

  /** Ends a turn. */
  function end(reign: Reign): void {
    for (const known of reign.peers.values()) known.match = known.coming;
    reign.told = false;
  }

  /** Whether the term has ended. A later term does not know what was acknowledged in an earlier one. */
  function isOver({ term }: Reign, { reducer }: SimNode): boolean {
    return term !== reducer?.status().term;
  }

  return {
    crashing: (node) => reigns.delete(node),
    received(node, message) {
      if (message.kind !== "appendResponse" || !message.ok) return;
      let reign = reigns.get(node);
      if (reign === undefined || reign.term < message.term) {
        reign = { term: message.term, peers: new Map(), told: true };
        reigns.set(node, reign);
      }
      if (message.term < reign.term) return;
      const known = reign.peers.get(message.from) ?? { match: 0, coming: 0 };
      known.coming = Math.max(known.coming, message.match);
      reign.peers.set(message.from, known);
      reign.told = true;
    },
    acted(node, { sendSnapshot }) {
      const reign = reigns.get(node);
      if (reign === undefined || (sendSnapshot.length === 0 && !reign.told) || isOver(reign, node)) return;
      const { peers } = reign;
      for (const { to, snapshot } of sendSnapshot) {
        const match = peers.get(to)?.match ?? 0;
        if (snapshot.index > match) continue;
        const what = `${node.id} sends ${to} its snapshot at ${snapshot.index}`;
        throw new Violation("I20 no snapshot is sent in vain", `${what}, and knows that it holds ${match}`);
      }
      end(reign);
    },
    idled(node) {
      const reign = reigns.get(node);
      if (reign?.told === true && !isOver(reign, node)) end(reign);
    },
  };
}
