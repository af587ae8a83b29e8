/**
 * Limits the work that one caller has in progress while other callers are active, so that their checks find little work
 * ahead of them. A caller waits only for its own work, and never while it is alone. HTTP and Redis share the limit.
 */

import { createActivity, othersActiveAtMs, recordActivity } from "../../base/index.ts";
import type { ClusterView } from "./cluster-view.ts";

/** A caller's work starts while less than this weight is running. One limit or one usage event weighs 1. */
export const TURN_WEIGHT = 256;
/** A caller counts as active for this long after its latest request. */
const ACTIVE_MS = 3_000;
/** Work that stalls for this long no longer counts, because it waits for a leader or a link rather than for the CPU. */
const STALL_MS = 100;
/** Work that may still be using the CPU is checked again at this interval, and stalls after `BUSY_MS_MAX` in any case. */
const BUSY_CHECK_MS = 5;
const BUSY_MS_MAX = 1_000;

export interface TurnCaller {
  /** The client's `fairnessKey`. */
  readonly key: string;
  readonly tenant: string | undefined;
  /** For a caller whose work can use the CPU for longer than `STALL_MS`: whether it may be doing so now. */
  readonly isBusy?: () => boolean;
}

interface Share {
  readonly caller: TurnCaller;
  readonly waiting: (() => void)[];
  /** Replaced after a stall. */
  running: { weight: number };
  stallTimer?: NodeJS.Timeout | undefined;
  busyTimer?: NodeJS.Timeout;
}

export class CallerTurns {
  readonly #load: () => ClusterView["load"];
  /** For a node whose view has no `load`. */
  readonly #activity = createActivity();
  /** The callers that have work running or waiting. */
  readonly #shares = new Map<string, Share>();

  constructor(load: () => ClusterView["load"]) {
    this.#load = load;
  }

  /** Records the caller as active. This node sees all of its own callers, but only the tenants of other nodes. */
  isAlone({ key, tenant = "" }: TurnCaller): boolean {
    const load = this.#load();
    const callers = load?.callers ?? this.#activity;
    const nowMs = Date.now();
    recordActivity(callers, key, nowMs);
    const otherMs = Math.max(
      othersActiveAtMs(callers, key),
      load ? othersActiveAtMs(load.tenants, tenant) : 0,
    );
    // The wall clock may have been set back.
    return Math.abs(nowMs - otherMs) >= ACTIVE_MS;
  }

  /** Calls `work` in the caller's turn, in the order of arrival. `weigh` is not called for a caller that is alone. */
  run<T>(caller: TurnCaller, weigh: () => number, work: () => T | Promise<T>): T | Promise<T> {
    const known = this.#shares.size === 0 ? undefined : this.#shares.get(caller.key);
    if (this.isAlone(caller) && !known?.waiting.length) return work();
    const share = known ?? { caller, waiting: [], running: { weight: 0 } };
    this.#shares.set(caller.key, share);
    const weight = Math.max(1, weigh());
    if (share.waiting.length === 0 && this.#hasRoom(share)) return this.#start(share, weight, work);
    return new Promise((resolve) => {
      share.waiting.push(() => resolve(this.#start(share, weight, work)));
      this.#watchForStall(share);
    });
  }

  #hasRoom(share: Share): boolean {
    return share.running.weight < TURN_WEIGHT || this.isAlone(share.caller);
  }

  async #start<T>(share: Share, weight: number, work: () => T | Promise<T>): Promise<T> {
    const { running } = share;
    running.weight += weight;
    try {
      // Work that throws at once must not admit the next from within this call, or a long queue would fill the stack.
      return await new Promise<T>((resolve) => resolve(work()));
    } finally {
      running.weight -= weight;
      if (running === share.running) this.#admit(share);
    }
  }

  #admit(share: Share): void {
    clearTimeout(share.busyTimer);
    while (share.waiting.length > 0 && this.#hasRoom(share)) share.waiting.shift()?.();
    if (share.waiting.length > 0) return void share.stallTimer?.refresh();
    clearTimeout(share.stallTimer);
    share.stallTimer = undefined;
    if (share.running.weight === 0) this.#shares.delete(share.caller.key);
  }

  #watchForStall(share: Share): void {
    share.stallTimer ??= setTimeout(() => this.#stallUnlessBusy(share, STALL_MS), STALL_MS);
  }

  #stallUnlessBusy(share: Share, waitedMs: number): void {
    if (waitedMs < BUSY_MS_MAX && share.caller.isBusy?.()) {
      share.busyTimer = setTimeout(
        () => this.#stallUnlessBusy(share, waitedMs + BUSY_CHECK_MS),
        BUSY_CHECK_MS,
      );
      return;
    }
    share.running = { weight: 0 };
    this.#admit(share);
  }
}
