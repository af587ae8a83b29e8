/** Tracks the leaders by trace events, which is cheaper than asking each node for its status. */

import type { Observer } from "./observer.ts";
import type { SimNode } from "./sim-node.ts";

interface Reign {
  readonly leads: boolean;
  readonly term: number;
}

export class Standing {
  readonly #reigns: Map<SimNode, Reign> = new Map();
  #highestTerm = 0;

  readonly observer: Partial<Observer> = {
    crashing: (node) => this.#reigns.delete(node),
    acted: (node, { trace }) => {
      for (const event of trace) {
        if (event.kind !== "role") continue;
        const leads = event.role === "leader";
        this.#reigns.set(node, { leads, term: event.term });
        if (leads) this.#highestTerm = Math.max(this.#highestTerm, event.term);
      }
    },
  };

  /** The running leader with the highest term. */
  get leader(): SimNode | undefined {
    let best: { node: SimNode; term: number } | undefined;
    for (const [node, { leads, term }] of this.#reigns) {
      if (leads && (best === undefined || term > best.term)) best = { node, term };
    }
    return best?.node;
  }

  leads(node: SimNode): boolean {
    return this.#reigns.get(node)?.leads === true;
  }

  /** Whether `node` believes to lead although a later term has a leader. */
  isDeposed(node: SimNode): boolean {
    const reign = this.#reigns.get(node);
    return reign?.leads === true && reign.term < this.#highestTerm;
  }
}
