/**
 * Limits the attempts in flight at one node, because each needs a connection. Further attempts wait in order. As in TCP, the
 * limit grows while the node responds quickly, so that a distant node stays busy, and shrinks with each timeout or shed request.
 */

import { type AttemptOptions, type AttemptResult, describeSilence, isShed } from "./attempt.ts";

const REQUESTS = { min: 16, initial: 256, max: 2_048 };
/** The limit's growth with each response. Quick responses triple it in each round trip. */
const GROWTH = { quick: 2, slow: 0.05 };
/** A slower response has waited in a queue, which more connections would only lengthen. The factor allows for handshakes. */
const QUICK = { factor: 3, ms: 20 };
/** Each response raises the time of the fastest one by this much. */
const FASTEST_AGING_MS = 0.05;
/** The share of the limit that a lost or shed request takes away. */
const DECREASE = 0.1;
/** A queued attempt is sent only if it has this many round trips left. The part above 1 allows for jitter. */
const RESERVED_ROUND_TRIPS = 1.25;
/** A queued attempt that has this share of its time left is sent, however slow the node has been. */
const RESERVED_SHARE_MAX = 0.8;

export interface Sender {
  /** The share of a request that the attempt would take if it were sent now. */
  weigh(): number;
  send(options: AttemptOptions): Promise<AttemptResult>;
}

/** The attempt was not sent, and its call has no time for another. */
export class QueueTimeout extends Error {
  override readonly name: string = "QueueTimeout";
}

interface Waiter {
  /** Undefined once the attempt has left the queue. */
  start: (() => void) | undefined;
  next?: Waiter;
}

export class SendWindow {
  #limit = REQUESTS.initial;
  #inFlight = 0;
  #first: Waiter | undefined;
  #last: Waiter | undefined;
  #respondedMs = 0;
  #fastestMs = Number.POSITIVE_INFINITY;
  /** A moving average of the duration of an attempt. */
  #usualMs = 0;

  /** Like `attempt`. @param waitMs - the longest wait for a turn, if the node keeps responding to other attempts. */
  attempt(sender: Sender, options: AttemptOptions, waitMs: number): Promise<AttemptResult> {
    if (this.#first === undefined && this.#inFlight < this.#limit) return this.#send(sender, options);
    return new Promise((resolve) => this.#enqueue(sender, options, waitMs, resolve));
  }

  #enqueue(
    sender: Sender,
    options: AttemptOptions,
    waitMs: number,
    resolve: (result: AttemptResult | Promise<AttemptResult>) => void,
  ): void {
    const beganMs = performance.now();
    const { signal, timeoutMs, leftMs = timeoutMs, silentSinceMs = beganMs } = options;
    const deadline = beganMs + waitMs;
    // The attempt's timeout measures silence, so that a queue neither causes a failover nor delays one.
    const findDueMs = (): number => Math.min(deadline, Math.max(beganMs, this.#respondedMs) + timeoutMs);
    const leave = (result: AttemptResult | Promise<AttemptResult>): void => {
      waiter.start = undefined;
      clearTimeout(timer);
      signal?.removeEventListener("abort", giveUp);
      resolve(result);
    };
    const giveUp = (): void => {
      const isLate = findDueMs() === deadline && signal?.aborted !== true;
      const cause = isLate ? new QueueTimeout("too many calls of this client are waiting") : undefined;
      leave({ kind: "notSent", reason: cause?.message ?? describeSilence(signal, silentSinceMs), cause });
    };
    const expire = (): void => {
      const restMs = findDueMs() - performance.now();
      if (restMs < 1) giveUp();
      else timer = setTimeout(expire, restMs);
    };
    const start = (): void => {
      const nowMs = performance.now();
      const restMs = Math.ceil(findDueMs() - nowMs);
      // A request that times out costs the node its work and a connection, and leaves the outcome unknown.
      const reservedMs = Math.min(RESERVED_ROUND_TRIPS * this.#usualMs, RESERVED_SHARE_MAX * timeoutMs);
      if (restMs <= reservedMs) return giveUp();
      leave(this.#send(sender, { ...options, timeoutMs: restMs, leftMs: beganMs + leftMs - nowMs }));
    };
    const waiter: Waiter = { start };
    let timer = setTimeout(expire, timeoutMs);
    if (this.#first === undefined || this.#last === undefined) this.#first = waiter;
    else this.#last.next = waiter;
    this.#last = waiter;
    signal?.addEventListener("abort", giveUp);
    if (signal?.aborted === true) giveUp();
  }

  #send(sender: Sender, options: AttemptOptions): Promise<AttemptResult> {
    const weight = sender.weigh();
    const sentMs = performance.now();
    this.#inFlight += weight;
    return sender.send(options).then((result) => {
      this.#inFlight -= weight;
      if (result.kind !== "notSent" && options.signal?.aborted !== true) this.#adapt(result, weight, sentMs);
      while (this.#first !== undefined && this.#inFlight < this.#limit) {
        const { start, next } = this.#first;
        this.#first = next;
        start?.();
      }
      return result;
    });
  }

  #adapt(result: AttemptResult, weight: number, sentMs: number): void {
    const nowMs = performance.now();
    const tookMs = nowMs - sentMs;
    this.#usualMs += (tookMs - this.#usualMs) / 8;
    if (result.kind !== "lost") this.#respondedMs = nowMs;
    if (result.kind === "lost" || isShed(result)) {
      this.#limit = Math.max(REQUESTS.min, this.#limit * (1 - DECREASE * weight));
      return;
    }
    // The baseline ages, because a redirect or a stale read is quicker than any write can be.
    this.#fastestMs = Math.min(this.#fastestMs + FASTEST_AGING_MS * weight, tookMs);
    const growth = tookMs < QUICK.factor * this.#fastestMs + QUICK.ms ? GROWTH.quick : GROWTH.slow;
    // An unused limit decays, so that an earlier burst does not leave room for a flood of connections.
    const needed = Math.max(REQUESTS.initial, this.#first === undefined ? 2 * this.#inFlight : REQUESTS.max);
    const change = this.#limit > needed ? -weight : growth * weight;
    this.#limit = Math.min(REQUESTS.max, this.#limit + change);
  }
}
