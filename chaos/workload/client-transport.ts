/**
 * The connection of one client to the cluster. It counts requests, records which node answered, and can drop answers.
 */

import type { Target } from "../cluster/target.ts";
import type { Random } from "../random.ts";

/** Whether this is a request for counters and not one that the client makes for its own purposes. */
function isForCounters(path: string): boolean {
  return path.startsWith("/v1/counters") || path === "/v1/batch";
}

export class ClientTransport {
  /** Called for each request for a counter. */
  onAttempt: () => void = () => undefined;
  readonly #target: Target;
  readonly #random: Random;
  readonly #responseLoss: number;
  #answeredBy: string | undefined;

  /** @param responseLoss the share of answers to writes that are dropped, 0 to 1, so that the client has to retry. */
  constructor(target: Target, random: Random, responseLoss: number) {
    this.#target = target;
    this.#random = random;
    this.#responseLoss = responseLoss;
  }

  /** The id of the node that answered last. */
  get answeredBy(): string | undefined {
    return this.#answeredBy;
  }

  /** Whether to drop the next answer to a write. */
  dropsResponse(): boolean {
    return this.#random.chance(this.#responseLoss);
  }

  /** The `fetch` option of a client. */
  readonly fetch: typeof fetch = async (input, init) => {
    const url = new URL(input instanceof Request ? input.url : input);
    if (!isForCounters(url.pathname)) return await fetch(input, init);
    this.onAttempt();
    const response = await fetch(input, init);
    this.#answeredBy = this.#target.nodes.find((node) => node.url === url.origin)?.id;
    if (init?.method !== "GET" && response.ok && this.dropsResponse()) {
      await response.body?.cancel();
      throw new TypeError("the answer was lost on purpose");
    }
    return response;
  };
}
