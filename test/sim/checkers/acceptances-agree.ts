/**
 * I11: a follower acknowledges only entries that it has compared with the leader's. Up to the index in its answer, both
 * logs are equal. A later entry may differ, and the leader would count it as replicated.
 */

import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";

export function acceptancesAgree(): Partial<Observer> {
  /** The leader of each term. Its log only grows, so a late answer can be compared with it too. */
  const leaders = new Map<number, SimNode>();
  const terms = new Map<SimNode, number>();

  function stepsDown(node: SimNode): void {
    const term = terms.get(node);
    if (term !== undefined && leaders.get(term) === node) leaders.delete(term);
  }

  return {
    started: (node) => terms.set(node, node.disk.synced.hardState.term),
    crashing: stepsDown,
    acted(node, { trace, send }) {
      for (const event of trace) {
        if (event.kind !== "role") continue;
        stepsDown(node);
        terms.set(node, event.term);
        if (event.role === "leader") leaders.set(event.term, node);
      }
      for (const message of send) {
        if (message.kind !== "appendResponse" || !message.ok || message.term !== terms.get(node)) continue;
        const leader = leaders.get(message.term);
        // Compacted entries are committed, so they need no comparison.
        if (leader === undefined || message.match < leader.disk.latest.base.index) continue;
        if (message.match < node.disk.latest.base.index) continue;
        const mine = node.disk.latest.chainAt(message.match);
        if (mine !== undefined && mine === leader.disk.latest.chainAt(message.match)) continue;
        const what = `${node.id} accepts ${message.match} of ${leader.id} in term ${message.term}, and holds another log`;
        throw new Violation("I11 only what was compared is accepted", what);
      }
    },
  };
}
