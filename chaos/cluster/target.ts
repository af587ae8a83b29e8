/** The interface of a cluster that a load needs. */

import type { ClientOptions, RaftallyClient } from "../../src/client/index.ts";

export interface Node {
  readonly id: string;
  readonly url: string;
  readonly peer: string;
  /** The Redis port, on the host of `url`. Undefined if the load should not use it. */
  readonly redisPort?: number;
}

export interface Target {
  readonly nodes: readonly Node[];
  /** A client that tries node `first` first (modulo the number of nodes), and then the others. */
  client(first?: number, options?: Partial<ClientOptions>): RaftallyClient;
  /** A client that uses one node only. */
  clientOf(id: string, options?: Partial<ClientOptions>): RaftallyClient;
}
