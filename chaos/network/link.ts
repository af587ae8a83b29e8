/** The link from one node to another: its current faults and its traffic. */

import type { LinkFault, LinkTraffic } from "./types.ts";

export class Link {
  readonly from: string;
  readonly to: string;
  readonly traffic: { -readonly [Count in keyof LinkTraffic]: number } = {
    bytes: 0,
    messages: 0,
    held: 0,
    lost: 0,
    doubled: 0,
    damaged: 0,
  };
  /** When the last byte has left at the configured rate, ms of `performance.now()`. */
  freeAtMs = 0;
  #linkFault: LinkFault = {};
  readonly #listeners: Set<() => void> = new Set();

  constructor(from: string, to: string) {
    this.from = from;
    this.to = to;
  }

  get linkFault(): LinkFault {
    return this.#linkFault;
  }

  set linkFault(linkFault: LinkFault) {
    this.#linkFault = linkFault;
    for (const listener of [...this.#listeners]) listener();
  }

  /** Calls `listener` at each change of the faults. Returns a function that unsubscribes it. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Resolves with true as soon as the link is not cut, or with false if `signal` aborts first. */
  async open(signal: AbortSignal): Promise<boolean> {
    if (this.#linkFault.cut === true) this.traffic.held++;
    while (this.#linkFault.cut === true && !signal.aborted) {
      await new Promise<void>((resolve) => {
        const stop = this.onChange(resolve);
        signal.addEventListener("abort", () => {
          stop();
          resolve();
        });
      });
    }
    return !signal.aborted;
  }
}
