/** The leader and the cluster's time, shared by all connections of one thread. */

import { setTimeout as sleep } from "node:timers/promises";
import type { NodeService } from "../service/index.ts";

/** The offset of the cluster's clock is cached for this long, ms. It changes too often to be part of the cluster view. */
const CLOCK_CACHE_MS = 200;
/** The shortest and the longest pause before commands that found no leader are retried, ms. */
const RETRY_MS_MIN = 20;
const RETRY_MS_MAX = 200;

export class Leadership {
  readonly #service: Pick<NodeService, "cluster" | "status">;
  #clock: { readonly aheadMs: Promise<number>; readonly readMs: number } | undefined;
  #retry: Promise<void> | undefined;

  constructor(service: Pick<NodeService, "cluster" | "status">) {
    this.#service = service;
  }

  /** Whether writes go to this node. They also do while no leader is known: the node then refuses them, or becomes the leader. */
  get writesLocally(): boolean {
    const { isLeader, leader } = this.#service.cluster.view;
    return isLeader || leader === undefined;
  }

  /** Whether commands are held because no leader is known. */
  get isAwaited(): boolean {
    return this.#retry !== undefined;
  }

  /** Resolves when held commands should be retried. They all share one promise, which keeps them in order. */
  nextRetry(): Promise<void> {
    this.#retry ??= this.#pause();
    return this.#retry;
  }

  async #pause(): Promise<void> {
    await sleep(RETRY_MS_MIN);
    await this.#service.cluster.until(({ leader }) => leader !== undefined, RETRY_MS_MAX - RETRY_MS_MIN);
    this.#retry = undefined;
  }

  /** The cluster's time, ms since 1970. */
  async time(): Promise<number> {
    const nowMs = performance.now();
    if (this.#clock === undefined || nowMs - this.#clock.readMs >= CLOCK_CACHE_MS)
      this.#clock = { aheadMs: this.#readClockOffset(), readMs: nowMs };
    const aheadMs = await this.#clock.aheadMs;
    return Date.now() - aheadMs;
  }

  async #readClockOffset(): Promise<number> {
    return (await this.#service.status()).clockAheadMs ?? 0;
  }
}
