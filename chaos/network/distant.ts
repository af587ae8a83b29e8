/** Puts the same distance between all nodes, including those that join later. */

import { ProxiedNetwork } from "./proxied.ts";
import type { NodeAddresses } from "./types.ts";

export class DistantNetwork extends ProxiedNetwork {
  readonly #delayMs: number;
  readonly #nodes: string[] = [];

  constructor(roundTripMs: number) {
    // The seed is unused, because a fixed delay involves no random choice.
    super(0);
    this.#delayMs = roundTripMs / 2;
  }

  override async allocate(id: string): Promise<NodeAddresses> {
    const addresses = await super.allocate(id);
    for (const other of this.#nodes) {
      await this.links.setFault(id, other, { delayMs: this.#delayMs });
      await this.links.setFault(other, id, { delayMs: this.#delayMs });
    }
    this.#nodes.push(id);
    return addresses;
  }
}
