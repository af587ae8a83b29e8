/**
 * Lets a leader recognize a forwarded bundle that it has already accepted. This needs no durable state: a bundle is valid
 * in one term only, and a node never leads the same term again after it has restarted.
 */

import type { Term } from "../../raft/index.ts";
import type { Origin } from "./events.ts";

export class AcceptedOrigins {
  #term: Term | undefined;
  /** The highest accepted sequence number of each sender, in `#term`. */
  readonly #highest: Map<number, number> = new Map();

  /** Whether this bundle, or a later one of the same sender, was accepted. An overtaken bundle must not be applied late. */
  covers({ term, sender, seq }: Origin): boolean {
    return term === this.#term && seq <= (this.#highest.get(sender) ?? 0);
  }

  add({ term, sender, seq }: Origin): void {
    if (term !== this.#term) this.#highest.clear();
    this.#term = term;
    this.#highest.set(sender, seq);
  }
}
