/**
 * Exactly-once writes with client sessions: the cluster assigns a session ID, and the client numbers its writes.
 *
 * Each write carries the sequence number of the oldest unanswered write, so the cluster remembers only a few outcomes
 * per client. The numbers in flight span at most {@link SESSION_PENDING_MAX}; further writes wait for the oldest.
 *
 * An unused session expires after the cluster's idempotency window, and the cluster then refuses its writes. Such a
 * write is sent again in a new session, unless an earlier attempt may have been applied. In that case its outcome
 * stays unknown.
 */

import type { CallLimits } from "../encoding/checks.ts";
import { decodeSession } from "../encoding/decode.ts";
import { OutcomeUnknown, type Place, type RaftallyError, Refused, Unavailable } from "../errors.ts";
import type { HttpResponse } from "./attempt.ts";
import { type Caller, findError } from "./call.ts";
import type { HttpRequest } from "./transport.ts";

/** The server's limit on the span of sequence numbers in use (`sessionPendingMax` in src/state-machine). */
export const SESSION_PENDING_MAX = 256;

/** After the cluster has denied a session, writes that have a fallback do not ask again for this many ms. */
const DENIED_MS = 10_000;

interface SessionWrite<T> {
  readonly request: HttpRequest;
  readonly decode: (response: HttpResponse) => T;
  readonly limits: CallLimits;
  /** Set when repeating an earlier write whose outcome is unknown. */
  readonly place: Place | undefined;
}

interface Opening {
  readonly session: Promise<Session>;
  opened?: Session;
  readonly startedMs: number;
  readonly deadline: number;
}

/** Manages a client's session. It is opened by the first write, and reopened after it expires. */
export class Sessions {
  readonly #caller: Caller;
  readonly #timeoutMs: number;
  #current: Opening | undefined;
  #deniedUntilMs = 0;

  /** @param timeoutMs - the default timeout of a call. */
  constructor(caller: Caller, timeoutMs: number) {
    this.#caller = caller;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Sends a write in the current session, with retries.
   * @param fallback - sends the write in another way, within the given time, if the cluster denies a session or the session is stalled.
   * @throws {Refused} | {Unavailable} | {OutcomeUnknown}, or the signal's reason.
   */
  async write<T>(write: SessionWrite<T>, fallback?: (timeoutMs: number) => Promise<T>): Promise<T> {
    const { timeoutMs = this.#timeoutMs, signal } = write.limits;
    const nowMs = performance.now();
    const wait: Wait = { deadline: nowMs + timeoutMs, signal };
    if (fallback !== undefined && nowMs < this.#deniedUntilMs) return fallback(timeoutMs);
    for (let fresh = false; ; fresh = true) {
      let opening: Opening;
      let session: Session;
      try {
        const current = this.#current;
        [opening, session] = current?.opened ? [current, current.opened] : await this.#session(wait);
        opening.opened = session;
      } catch (error) {
        if (fallback === undefined || !isDenial(error)) throw error;
        this.#deniedUntilMs = performance.now() + DENIED_MS;
        return fallback(Math.max(1, wait.deadline - performance.now()));
      }
      const repeated = write.place === undefined ? undefined : session.retake(write.place);
      const seq = repeated ?? session.takeNow() ?? (await session.take(wait, fallback !== undefined));
      if (seq === undefined) return fallback?.(Math.max(1, wait.deadline - performance.now())) as Promise<T>;
      try {
        const value = await this.#send(write, session, seq, wait);
        session.end(seq);
        return value;
      } catch (cause) {
        const error = endFailedWrite(session, seq, write.place !== undefined, cause);
        if (!(error instanceof Refused && error.code === "SESSION_EXPIRED")) throw error;
        if (this.#current === opening) this.#current = undefined;
        if (repeated !== undefined) throw sessionExpired({ session: session.id, seq }, error);
        // The write was definitely not applied, so it is safe to send it again in a new session. Do that only once.
        if (fresh) throw error;
      }
    }
  }

  #send<T>(
    { request, decode, place }: SessionWrite<T>,
    session: Session,
    seq: number,
    wait: Wait,
  ): Promise<T> {
    return this.#caller.run({
      request,
      // Each attempt sends the current `session.first`, the oldest unanswered sequence number. The cluster can then
      // forget the responses to earlier writes, which frees space in a full session.
      sessionHeader: () => `id=${session.id}, seq=${seq}, first=${session.first}`,
      effect: { kind: "once", idempotencyKey: undefined, place: { session: session.id, seq } },
      isRepeat: place !== undefined,
      decode,
      signal: wait.signal,
      timeoutMs: Math.max(1, wait.deadline - performance.now()),
    });
  }

  /**
   * Returns the current session, and opens one if needed. The attempt to open a session ends at the deadline of the
   * write that started it. Waiting writes with a later deadline then make their own attempt.
   */
  async #session(wait: Wait): Promise<readonly [Opening, Session]> {
    for (;;) {
      const known = this.#current;
      const opening = known ?? this.#open(wait.deadline);
      try {
        return [opening, await awaitSession(opening.session, wait, "no session could be opened in time")];
      } catch (error) {
        const { startedMs, deadline } = opening;
        // Try again only if opening the session timed out. A failure counts as a timeout if at least half of the
        // allowed time had passed.
        const isOverdue = performance.now() - startedMs >= (deadline - startedMs) / 2;
        if (!(error instanceof Unavailable)) throw error;
        if (known !== undefined && isOverdue && performance.now() < wait.deadline) continue;
        // A write that has only waited for another one's attempt has seen no response of its own.
        const { pauseDetail } = this.#caller;
        const isWaiter = error.attempts.length === 0;
        throw isWaiter && pauseDetail !== undefined ? new Unavailable("NO_LEADER", pauseDetail, []) : error;
      }
    }
  }

  #open(deadline: number): Opening {
    const startedMs = performance.now();
    const session = openSession(this.#caller, Math.max(1, deadline - startedMs));
    const opening = { session, startedMs, deadline };
    this.#current = opening;
    // If opening fails, forget this attempt so that the next write starts a new one. Writes that are already waiting
    // get the error.
    session.catch(() => {
      if (this.#current === opening) this.#current = undefined;
    });
    return opening;
  }
}

/** Keeps the sequence number if the outcome is unknown, and returns the error for the caller. */
function endFailedWrite(session: Session, seq: number, isRepeat: boolean, error: unknown): unknown {
  // If this call repeats a write with an unknown outcome, the outcome stays unknown unless the state machine refuses
  // the write. A node that refuses it, as with a full disk, has not looked for the earlier attempt.
  const isDecided = error instanceof Refused && isDecidedByState(error);
  const isUnknown = error instanceof OutcomeUnknown || (isRepeat && !isDecided);
  if (isUnknown) session.markUnknown(seq);
  else session.end(seq);
  if (!isUnknown || !(error instanceof Refused)) return error;
  const detail = `an earlier attempt may have counted before this one was refused with ${error.code}`;
  return new OutcomeUnknown(undefined, detail, error.attempts, error, { session: session.id, seq });
}

async function openSession(caller: Caller, timeoutMs: number): Promise<Session> {
  // Without an idempotency key, a session opens even while the cluster has no room for keys. A retry after a lost
  // response leaves an unused session, which expires.
  const headers = { accept: "application/json" };
  const id = await caller.run({
    request: { method: "POST", path: "/v1/sessions", headers },
    effect: { kind: "once", idempotencyKey: undefined },
    decode: decodeSession,
    signal: undefined,
    timeoutMs,
  });
  return new Session(id);
}

/** Whether the cluster may accept a write although it has not opened a session. It accepts none with an invalid token. */
function isDenial(error: unknown): boolean {
  if (error instanceof Refused) return error.code !== "TOKEN_REQUIRED";
  return error instanceof Unavailable && error.code === "IDEMPOTENCY_CAPACITY";
}

interface Wait {
  readonly deadline: number;
  readonly signal: AbortSignal | undefined;
}

/** Waits for the session until this caller's deadline. Other callers may wait longer. */
async function awaitSession(opening: Promise<Session>, wait: Wait, timeoutMessage: string): Promise<Session> {
  try {
    return await withDeadline(wait, timeoutMessage, (resolve, reject) => void opening.then(resolve, reject));
  } catch (error) {
    // It is unknown whether a session was opened, but the write itself was never sent. So report `Unavailable` (nothing
    // changed) instead of `OutcomeUnknown`.
    if (!(error instanceof OutcomeUnknown)) throw error;
    throw new Unavailable(
      "UNREACHABLE",
      `no session could be opened: ${error.message}`,
      error.attempts,
      error,
    );
  }
}

/** @throws {Unavailable} with `timeoutMessage` after the deadline, or the signal's reason when it aborts. */
function withDeadline<T>(
  { deadline, signal }: Wait,
  timeoutMessage: string,
  begin: (resolve: (value: T) => void, reject: (error: unknown) => void) => void,
  giveUp?: () => void,
): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    const end = (settle: () => void): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", abort);
      settle();
    };
    const abort = (): void => {
      giveUp?.();
      end(() => reject(signal?.reason));
    };
    const timer = setTimeout(
      () => {
        giveUp?.();
        end(() => reject(new Unavailable("OVERLOADED", timeoutMessage, [])));
      },
      Math.max(0, deadline - performance.now()),
    );
    signal?.addEventListener("abort", abort);
    if (signal?.aborted === true) abort();
    else
      begin(
        (value) => end(() => resolve(value)),
        (error) => end(() => reject(error)),
      );
  });
}

function sessionExpired(place: Place, cause: RaftallyError): OutcomeUnknown {
  const detail = "the session of this write has expired, so its outcome is no longer stored";
  return new OutcomeUnknown(undefined, detail, cause.attempts, cause, place);
}

interface Waiter {
  readonly resolve: (seq: number | undefined) => void;
  readonly hasFallback: boolean;
}

/** An open session, which allocates the sequence numbers of its writes. */
class Session {
  readonly id: number;
  #first = 1;
  #next = 1;
  /** The unanswered sequence numbers, in order. Each is still in flight, or its call ended with an unknown outcome. */
  readonly #pending = new Map<number, "inFlight" | "unknown">();
  readonly #waiting: Waiter[] = [];
  #stallTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(id: number) {
    this.id = id;
  }

  /** The lowest sequence number that may still be sent. */
  get first(): number {
    while (this.#first < this.#next && !this.#pending.has(this.#first)) this.#first++;
    return this.#first;
  }

  /** Whether a few slow writes keep all others waiting. */
  get #isStalled(): boolean {
    return !this.#hasRoom() && this.#pending.size < SESSION_PENDING_MAX / 2;
  }

  /** Allocates the sequence number for a new write, unless too many are in use. */
  takeNow(): number | undefined {
    return this.#waiting.length === 0 && this.#hasRoom() ? this.#allocate() : undefined;
  }

  /** Waits for a sequence number, after {@link takeNow} has found none. A write with a fallback gets none if the session stalls. */
  take({ deadline, signal }: Wait, hasFallback: boolean): Promise<number | undefined> {
    let waiter: Waiter | undefined;
    return withDeadline<number | undefined>(
      { deadline, signal },
      "too many writes of this session are still waiting for a response",
      (resolve) => {
        waiter = { resolve, hasFallback };
        this.#waiting.push(waiter);
        if (hasFallback) this.#wakeWaiters();
      },
      () => {
        const at = waiter === undefined ? -1 : this.#waiting.indexOf(waiter);
        if (at >= 0) this.#waiting.splice(at, 1);
      },
    );
  }

  /**
   * Returns the sequence number of an earlier write, in order to repeat that write.
   * @throws {OutcomeUnknown} if the cluster may have forgotten the outcome. The cluster would then refuse the repeat
   * whether or not the original write was applied.
   */
  retake(place: Place): number {
    const { session, seq } = place;
    if (session !== this.id || this.#pending.get(seq) !== "unknown") {
      const detail = "the outcome of this write is no longer stored, or another retry of it is in progress";
      throw new OutcomeUnknown(undefined, detail, [], undefined, place);
    }
    this.#pending.set(seq, "inFlight");
    return seq;
  }

  /** Releases a sequence number that will never be sent again. */
  end(seq: number): void {
    this.#pending.delete(seq);
    this.#wakeWaiters();
  }

  /**
   * Records that a write got no response. The write can be repeated until it is dropped to make room for newer writes.
   */
  markUnknown(seq: number): void {
    this.#pending.set(seq, "unknown");
    this.#wakeWaiters();
  }

  #wakeWaiters(): void {
    while (this.#waiting.length > 0 && this.#hasRoom()) this.#waiting.shift()?.resolve(this.#allocate());
    if (!this.#waiting[0]?.hasFallback || !this.#isStalled) return;
    // The results of a shared request arrive together, but in any order, so the oldest write may be about to end.
    const { first } = this;
    this.#stallTimer ??= setTimeout(() => {
      this.#stallTimer = undefined;
      if (first === this.first)
        while (this.#waiting[0]?.hasFallback) this.#waiting.shift()?.resolve(undefined);
      else this.#wakeWaiters();
    }, 0);
  }

  #allocate(): number {
    const seq = this.#next++;
    this.#pending.set(seq, "inFlight");
    return seq;
  }

  /** Whether a new sequence number is available. Drops the oldest writes with unknown outcomes to make room. */
  #hasRoom(): boolean {
    while (this.#next - this.first >= SESSION_PENDING_MAX) {
      if (this.#pending.get(this.first) !== "unknown") return false;
      this.#pending.delete(this.first);
    }
    return true;
  }
}

function isDecidedByState({ code }: Refused): boolean {
  return findError(code)?.byState || code === "SESSION_EXPIRED";
}
