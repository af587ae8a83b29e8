/** Stops callers from waiting for a cluster that is down. */

import { distrust } from "../connection/attempt.ts";
import { ISOLATES_REQUESTS } from "../connection/runtime.ts";
import { TokenFailure } from "../connection/token.ts";
import { CannotSend } from "../connection/transport.ts";
import { Malformed } from "../encoding/readers.ts";
import { OutcomeUnknown, RaftallyError, Refused } from "../errors.ts";
import { LargestLimits } from "./largest-limits.ts";

/** The longest timeout that the middleware chooses by itself. */
export const EXTENDED_TIMEOUT_MS_MAX = 2_500;
/** Requests without any known limit are served until checks have failed for this long, which outlasts a failover. */
const BLIND_MS_MAX = 10_000;

/** The number of consecutive failures that opens the breaker. */
export const FAILURES_MAX = 3;

/** After this many pauses without a failed probe, the outage may be long over, so a request waits for its check. */
const STALE_PAUSES = 5;
/** A probe that fails later than this, in a stall of the event loop, proves nothing, because the process may have been frozen, as on Lambda. */
const PROBE_TIMEOUTS_MAX = 2;

/** The errors of attempts during which the event loop stalled. */
export const STALLED_FAILURES: WeakSet<object> = new WeakSet();

const breakers = new WeakMap<object, Map<string, CircuitBreaker>>();

/** The limiters of a client share a breaker, unless one's shorter timeout or longer pause could switch the other off. */
export function findBreaker(client: object, pauseMs: number, timeoutMs: number): CircuitBreaker {
  const known = breakers.get(client) ?? new Map<string, CircuitBreaker>();
  const key = `${pauseMs} ${timeoutMs}`;
  const breaker = known.get(key) ?? new CircuitBreaker(pauseMs, timeoutMs);
  breakers.set(client, known.set(key, breaker));
  return breaker;
}

export class CircuitBreaker {
  /** The number of checks that have got a result. */
  results = 0;
  /** Until then, `open` acts like `local`. Visitors can cause an overload, and must not turn the limit off that way. */
  overloadedUntilMs = 0;
  readonly largest: LargestLimits = new LargestLimits();
  readonly #pauseMs: number;
  readonly #timeoutMs: number;
  #failures = 0;
  /** The number of failures ever counted. Calls that overlap a counted failure belong to the same stall. */
  #counted = 0;
  #probeAtMs = 0;
  #staleAtMs = 0;
  #requestedAtMs = 0;
  #failedAtMs = 0;
  /** How long checks have failed since a request found no limit. Idle or frozen time does not count. */
  #blindMs: number | undefined;
  /** Resolves when the latest long probe has ended. */
  #longProbe: Promise<void> | undefined;
  #hasLongProbeFailed = false;

  /**
   * @param pauseMs - the time from a failure to the next probe.
   * @param timeoutMs - the timeout of a call.
   */
  constructor(pauseMs: number, timeoutMs: number) {
    this.#pauseMs = pauseMs;
    this.#timeoutMs = timeoutMs;
  }

  get isOpen(): boolean {
    return this.#failures >= FAILURES_MAX;
  }

  /** Whether a long probe has failed in this outage. No further request then waits for one. */
  get hasLongProbeFailed(): boolean {
    return this.#hasLongProbeFailed;
  }

  get longTimeoutMs(): number {
    return Math.max(this.#timeoutMs, EXTENDED_TIMEOUT_MS_MAX);
  }

  /** While requests are refused for lack of a known limit, a cluster that is only slow must get the chance to respond. */
  get timeoutMs(): number {
    const lacksLimit = this.#blindMs !== undefined || this.#hasLongProbeFailed;
    return this.isOpen && lacksLimit ? this.longTimeoutMs : this.#timeoutMs;
  }

  /** Notes a request for which no limit is known, and returns whether it may still be served. */
  admitsBlindly(): boolean {
    this.#blindMs ??= 0;
    return this.#blindMs < BLIND_MS_MAX || performance.now() > this.#staleAtMs;
  }

  /** Cloudflare Workers would cancel a probe in the background. */
  get needsProbe(): boolean {
    if (!this.isOpen || ISOLATES_REQUESTS) return false;
    const nowMs = performance.now();
    return nowMs >= this.#probeAtMs && nowMs <= this.#staleAtMs;
  }

  /** An outage does not grow stale on a busy route, even if a blocked event loop makes every probe late. */
  noteRequest(): void {
    const gapMs = performance.now() - this.#requestedAtMs;
    this.#requestedAtMs += gapMs;
    if (gapMs < Math.min(this.#timeoutMs, this.#pauseMs)) this.#staleAtMs += gapMs;
    if (this.#requestedAtMs > Math.max(this.#staleAtMs, this.#probeAtMs)) this.#hasLongProbeFailed = false;
  }

  /**
   * A long probe reads a subject's own limit before a guessed limit refuses its requests. Other subjects wait for the
   * running probe, and send their own only if the cluster has responded. Returns undefined if it has not.
   */
  async runLongProbe<T>(call: () => Promise<T>): Promise<T | undefined> {
    if (this.#longProbe !== undefined) await this.#longProbe;
    if (this.#hasLongProbeFailed) return undefined;
    const running = call();
    const ended = running.then(
      () => undefined,
      (error: unknown) => {
        if (!isOutage(error)) return;
        this.#hasLongProbeFailed = true;
        this.#staleAtMs = performance.now() + STALE_PAUSES * this.#pauseMs;
      },
    );
    // Cloudflare Workers may cancel the request that has started the probe, which then never ends.
    if (!ISOLATES_REQUESTS) this.#longProbe = ended;
    await ended;
    if (this.#longProbe === ended) this.#longProbe = undefined;
    return running;
  }

  /**
   * While the breaker is open, only one call at a time runs. The others return undefined at once.
   * @param isProbe - a probe writes nothing, so one failed call after it opens the breaker again.
   */
  async run<T>(call: () => Promise<T>, isProbe = false): Promise<T | undefined> {
    const startMs = performance.now();
    const { timeoutMs, isOpen } = this;
    if (isOpen) {
      if (startMs < this.#probeAtMs) return undefined;
      // The next probe must not depend on the end of this one, which Cloudflare Workers may cancel.
      this.#probeAtMs = startMs + timeoutMs + this.#pauseMs;
    }
    const countedAtStart = this.#counted;
    const lateAtMs = startMs + PROBE_TIMEOUTS_MAX * timeoutMs;
    try {
      const result = await call();
      this.#failures = isProbe ? Math.min(this.#failures, FAILURES_MAX - 1) : 0;
      this.#blindMs = undefined;
      // In an overload, some checks succeed all the time, and each would let a flood wait for another long probe.
      if (performance.now() >= this.overloadedUntilMs) this.#hasLongProbeFailed = false;
      return result;
    } catch (error) {
      if (!isOutage(error)) [this.#failures, this.#blindMs] = [0, undefined];
      else if (isProbe && performance.now() > lateAtMs && STALLED_FAILURES.has(Object(error))) throw error;
      else if (countedAtStart === this.#counted && !isForgottenRepeat(error)) {
        this.#failures += 1;
        this.#counted += 1;
      }
      const nowMs = performance.now();
      if (isOpen && this.#blindMs !== undefined && !STALLED_FAILURES.has(Object(error)))
        this.#blindMs += Math.min(nowMs - this.#failedAtMs, timeoutMs + this.#pauseMs);
      this.#failedAtMs = nowMs;
      this.#probeAtMs = nowMs + this.#pauseMs;
      this.#staleAtMs = nowMs + STALE_PAUSES * this.#pauseMs;
      throw error;
    }
  }
}

/** A repeat whose session has dropped its number fails without a request, and so says nothing about the cluster. */
function isForgottenRepeat(error: unknown): boolean {
  return error instanceof OutcomeUnknown && error.place !== undefined && error.attempts.length === 0;
}

/** Any other error proves that the cluster responds, or that the client is misconfigured. */
export function isOutage(error: unknown): boolean {
  if (error instanceof Refused) return error.code === "DISK_FULL" || error.code === "SESSION_EXPIRED";
  return error instanceof RaftallyError && !isMisconfiguration(error);
}

const OVERLOAD = /^(?:OVERLOADED|TOO_MANY_REQUESTS)\b/;

/** Whether a node has refused any attempt for its load or for the token's rate, or the client's queue was too long. */
export function isOverload(error: unknown): error is RaftallyError {
  if (!(error instanceof RaftallyError)) return false;
  return OVERLOAD.test(error.code) || error.attempts.some(({ result }) => OVERLOAD.test(result));
}

function isMisconfiguration({ cause }: Error): boolean {
  if (cause instanceof RaftallyError) return isMisconfiguration(cause);
  const isKnown = cause instanceof TokenFailure || cause instanceof CannotSend || cause instanceof Malformed;
  return isKnown || distrust(cause) !== undefined;
}
