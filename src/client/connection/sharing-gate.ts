/**
 * Holds back the attempts at one node that could share a request once the first probe and the first discovery have ended.
 * A new client, or a client with a new leader, would otherwise open a connection for each of them, and a busy node accepts
 * only one connection in each turn of its event loop.
 *
 * Waiting attempts start both, as soon as a response has shown a real node. Any other first response opens the gate, because
 * a mock or a proxy that strips request IDs is never probed.
 */

import { type AttemptOptions, type AttemptResult, describeSilence, isFromNode } from "./attempt.ts";

/** Further attempts wait. A smaller burst is sent at once, and causes no other request. */
const IN_FLIGHT_MAX = 16;
/** An attempt waits for at most this share of its timeout. */
const WAIT_SHARE_MAX = 1 / 2;
/** A waiting attempt keeps time for this many of the node's fastest round trips, because it may need a TCP and a TLS handshake. */
const RESERVED_ROUND_TRIPS = 4;
/** Before its first response, the node may be distant. An attempt then waits for at most this share of its call's time. */
const UNMEASURED_SHARE_MAX = 1 / 10;

export interface GatedAttempt {
  /** Whether the attempt cannot be shared now, but may be after the probe or the discovery. */
  awaitsSharing(): boolean;
  send(options: AttemptOptions, waitedMs: number): Promise<AttemptResult>;
}

export class SharingGate {
  readonly #prepare: () => readonly Promise<unknown>[];
  /** The attempts in order of arrival, each with the function that sends it. */
  readonly #waiting = new Map<GatedAttempt, () => void>();
  #inFlight = 0;
  #isNode: boolean;
  #isPrepared = false;
  #respondedMs = 0;
  #fastestMs: number | undefined;

  /**
   * @param prepare - starts the probe and the discovery.
   * @param isNode - whether they may start before the first response, because another URL has led to a real node.
   */
  constructor(prepare: () => readonly Promise<unknown>[], isNode: boolean) {
    this.#prepare = prepare;
    this.#isNode = isNode;
  }

  get isNode(): boolean {
    return this.#isNode;
  }

  attempt(gated: GatedAttempt, options: AttemptOptions): Promise<AttemptResult> {
    const { signal, timeoutMs, leftMs = timeoutMs } = options;
    const waitMs = this.#findWaitMs(timeoutMs, leftMs);
    if (this.#hasRoom() || waitMs <= 0 || signal?.aborted === true) return this.#send(gated, options, 0);
    return new Promise((resolve) => {
      const beganMs = performance.now();
      const leave = (): void => {
        this.#waiting.delete(gated);
        clearTimeout(timer);
        signal?.removeEventListener("abort", leave);
        if (signal?.aborted === true)
          return resolve({ kind: "notSent", reason: describeSilence(signal, beganMs), cause: undefined });
        const nowMs = performance.now();
        // As in the window, the timeout measures silence, so that the wait does not delay a failover.
        const dueMs = Math.min(beganMs + leftMs, Math.max(beganMs, this.#respondedMs) + timeoutMs);
        const rest = { timeoutMs: Math.max(1, Math.ceil(dueMs - nowMs)), leftMs: beganMs + leftMs - nowMs };
        resolve(this.#send(gated, { ...options, ...rest }, nowMs - beganMs));
      };
      // A response may have shown meanwhile that the attempt can afford a longer wait.
      const expire = (): void => {
        const restMs = beganMs + this.#findWaitMs(timeoutMs, leftMs) - performance.now();
        if (restMs < 1) leave();
        else timer = setTimeout(expire, restMs);
      };
      let timer = setTimeout(expire, waitMs);
      signal?.addEventListener("abort", leave);
      this.#waiting.set(gated, leave);
      this.#prepareOnce();
    });
  }

  /** Takes the first round trip from an attempt that does not pass the gate, such as the one that opens the session. */
  observe(attempt: Promise<AttemptResult>): Promise<AttemptResult> {
    if (this.#fastestMs !== undefined) return attempt;
    const sentMs = performance.now();
    return attempt.then((result) => {
      if (isResponse(result)) this.#noteResponse(result, sentMs);
      return result;
    });
  }

  #findWaitMs(timeoutMs: number, leftMs: number): number {
    const spareMs =
      this.#fastestMs === undefined
        ? UNMEASURED_SHARE_MAX * leftMs
        : timeoutMs - RESERVED_ROUND_TRIPS * this.#fastestMs;
    return Math.min(WAIT_SHARE_MAX * timeoutMs, spareMs);
  }

  #hasRoom(): boolean {
    return this.#inFlight < IN_FLIGHT_MAX || (this.#fastestMs !== undefined && !this.#isNode);
  }

  #prepareOnce(): void {
    if (this.#isPrepared || !this.#isNode || this.#waiting.size === 0) return;
    this.#isPrepared = true;
    for (const step of this.#prepare()) void step.then(() => this.#release(false));
  }

  #send(gated: GatedAttempt, options: AttemptOptions, waitedMs: number): Promise<AttemptResult> {
    const sentMs = performance.now();
    this.#inFlight++;
    return gated.send(options, waitedMs).then((result) => {
      this.#inFlight--;
      if (isResponse(result)) this.#noteResponse(result, sentMs);
      // The attempts at a failed node must not find that out a few at a time.
      this.#release(!isResponse(result) && options.signal?.aborted !== true);
      return result;
    });
  }

  #noteResponse(result: AttemptResult, sentMs: number): void {
    this.#respondedMs = performance.now();
    this.#fastestMs = Math.min(this.#fastestMs ?? Number.POSITIVE_INFINITY, this.#respondedMs - sentMs);
    this.#isNode ||= isFromNode(result);
    this.#prepareOnce();
  }

  #release(all: boolean): void {
    for (const [gated, leave] of this.#waiting) {
      if (!all && !this.#hasRoom() && gated.awaitsSharing()) return;
      leave();
    }
  }
}

function isResponse({ kind }: AttemptResult): boolean {
  return kind !== "notSent" && kind !== "lost";
}
