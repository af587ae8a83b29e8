/** Tracks whether the node has a leader, and reads the cluster's clock. All connections of one thread share this state. */

import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterView, NodeService } from "../node/service/index.ts";

/**
 * The offset between this node's clock and the cluster's clock is cached for this many ms. The offset changes too often
 * to be part of `cluster.view`, so each refresh costs a call of `status()`.
 */
const CLOCK_CACHE_MS = 200;
/** The pause before commands that found no leader are retried. */
const RETRY_MS_MIN = 20;
const RETRY_MS_MAX = 200;

export class Leadership {
  readonly #service: Pick<NodeService, "cluster" | "status">;
  #clock: { readonly aheadMs: Promise<number>; readonly readMs: number } | undefined;
  #clockResets: number | undefined;
  #retry: Promise<void> | undefined;
  #isCutOff = false;
  /** How often this node has lost the leadership. */
  #demotions = 0;

  constructor(service: Pick<NodeService, "cluster" | "status">) {
    this.#service = service;
    let wasLeader = service.cluster.view.isLeader;
    service.cluster.subscribe(({ isLeader }) => {
      if (wasLeader && !isLeader) this.#demotions += 1;
      wasLeader = isLeader;
    });
  }

  /** Returns a function that tells whether this node has been the leader at any time since this call. */
  trackLeading(): () => boolean {
    const before = this.#demotions;
    return () => this.#demotions > before || this.#service.cluster.view.isLeader;
  }

  /** Whether any command is waiting for a leader to be elected. */
  get isAwaited(): boolean {
    return this.#retry !== undefined;
  }

  /** Whether the node has been unable to follow a leader for so long that commands stop waiting. Needs {@link watch}. */
  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  /**
   * Reports each change of {@link isCutOff}. A starting node has no leader either, so its time runs from this call.
   * @returns a function that stops watching.
   */
  watch(cutOffMs: number, onChange: (isCutOff: boolean) => void): () => void {
    const { cluster } = this.#service;
    let timer: NodeJS.Timeout | undefined;
    const set = (isCutOff: boolean): void => {
      if (isCutOff === this.#isCutOff) return;
      this.#isCutOff = isCutOff;
      onChange(isCutOff);
    };
    const update = ({ leader, dropsEntries, isConnectionLost }: ClusterView): void => {
      if (isConnectionLost === true) return set(true);
      if (leader === undefined || dropsEntries === true) {
        timer ??= setTimeout(() => set(true), cutOffMs).unref();
        return;
      }
      clearTimeout(timer);
      timer = undefined;
      set(false);
    };
    update(cluster.view);
    const unsubscribe = cluster.subscribe(update);
    return () => {
      unsubscribe();
      clearTimeout(timer);
    };
  }

  /** Resolves when the commands that wait for a leader should be retried. All of those commands share one timer. */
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
    const { clockResets } = this.#service.cluster.view;
    if (clockResets !== this.#clockResets) this.#clock = undefined;
    this.#clockResets = clockResets;
    if (this.#clock === undefined || nowMs - this.#clock.readMs >= CLOCK_CACHE_MS)
      this.#clock = { aheadMs: this.#readClockOffset(), readMs: nowMs };
    const aheadMs = await this.#clock.aheadMs;
    return Date.now() - aheadMs;
  }

  async #readClockOffset(): Promise<number> {
    return (await this.#service.status()).clockAheadMs ?? 0;
  }
}
