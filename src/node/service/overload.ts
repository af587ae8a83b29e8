/**
 * Decides which requests a front end refuses under overload. HTTP and Redis share the decision.
 *
 * If 800 requests a second reach a node that serves 400, each waits longer than the one before. Once the wait exceeds the callers'
 * timeout, the node works only for callers that have left, and their reconnections keep it there. So while a queue stands and callers
 * abandon their requests, the node limits the requests in progress, and refuses the rest at once. As in TCP's congestion control,
 * abandoned requests halve the limit, and it grows again without them. It thus fits the callers' timeouts, which the node does not know.
 */

/** The load is judged over windows of at least this many ms. A window lasts until a request finishes, so a pause is only one window. */
export const WINDOW_MS = 250;
/** A queue stands if requests take this many ms longer than `BASE_FACTOR` times as long as without a queue. */
const QUEUE_MS = 100;
const BASE_FACTOR = 1.5;
/** A shorter queue is a burst or a cold start. */
const STANDING_WINDOWS_MIN = 3;
/** A few callers that give up must not cause refusals for many that wait. */
const ABANDONED_MIN = 8;
const ABANDONED_SHARE_MIN = 0.05;
/** Fewer requests in progress would make small log entries, which cost almost as much as large ones. */
const LIMIT_MIN = 64;
/** A lowered limit is at most the work of this many ms. */
const LOWERED_MS_MAX = 300;
/** The limit's growth in each window. While requests are slow, it doubles in 17 s, because it soon reaches the callers' timeout again. */
const GROWTH = { slow: 1.01, fast: 1.5 } as const;
/** Shedding ends after this many windows without a refusal. */
const CALM_WINDOWS = 4;
/**
 * The limit of each kind of request, as a factor. Limit checks are shed last, because a middleware without a result may serve its request
 * unchecked. A required request is never refused, but shows the load too.
 */
const LIMIT_FACTORS: Readonly<Record<Work["kind"], number>> = {
  usual: 1,
  check: 2,
  required: Number.POSITIVE_INFINITY,
};
/** Refusals may cost about as much CPU time as responses. A burst of refusals may use what this many responses have saved. */
const SAVED_RESPONSES_MAX = 256;
/** Beyond that, one connection is closed for refusals that cost as much as this many responses. A new connection costs over one. */
const RESPONSES_PER_CLOSE = 4;

/** The state of the thread at the end of a window. */
export interface Conditions {
  /** Whether the thread has had CPU time to spare. */
  readonly isIdle: boolean;
  /** Whether connections have been waiting to be accepted throughout the window. */
  readonly hasAcceptQueue: boolean;
  /** Without a leader, requests wait whatever the load. */
  readonly hasLeader: boolean;
}

export interface Work {
  readonly caller: string;
  readonly kind: "usual" | "check" | "required";
  /** How many increments or checks the request is worth; at least 1. The limit counts this weight. */
  readonly weight: number;
}

/** A request in progress. */
export interface Admission {
  readonly work: Work;
  readonly startedMs: number;
}

interface Window {
  readonly startedMs: number;
  /** The weight of the finished requests, and the weighted sum of their durations. */
  finished: number;
  waitedMs: number;
  pendingMax: number;
  refused: number;
}

export class Overload {
  /** The number of requests refused so far. */
  refused = 0;
  readonly #now: () => number;
  /** The weight in progress of each caller that has any. */
  readonly #callers = new Map<string, number>();
  #pending = 0;
  #limit = Number.POSITIVE_INFINITY;
  #loweredMs = Number.NEGATIVE_INFINITY;
  /** How long a request takes without a queue, which depends on the disks and the distance between the nodes. */
  #baseMs = 0;
  #window: Window;
  #standingWindows = 0;
  #calmWindows = 0;
  /** The CPU time that is left for refusals, in responses. */
  #refusalBudget = 0;
  /* The requests that were admitted under the current limit, and have finished or were abandoned in the latest windows. */
  #finished = 0;
  #abandoned = 0;

  constructor(now: () => number) {
    this.#now = now;
    this.#window = this.#openWindow(now());
  }

  get isShedding(): boolean {
    return this.#limit !== Number.POSITIVE_INFINITY;
  }

  get isActive(): boolean {
    return this.#pending > 0 || this.#window.finished > 0 || this.isShedding || this.hasQueue;
  }

  get hasQueue(): boolean {
    return this.#standingWindows > 0;
  }

  /** Returns undefined if the request must be refused. Otherwise call {@link finish} or {@link withdraw}. */
  admit(work: Work): Admission | undefined {
    if (!this.#hasRoom(work)) return void this.#countRefusal();
    this.#addPending(work.caller, work.weight);
    this.#window.pendingMax = Math.max(this.#window.pendingMax, this.#pending);
    return { work, startedMs: this.#now() };
  }

  /**
   * Takes back a request that has waited in a queue, if it is not worth starting. Returns whether to refuse it.
   * @param hasEnded - whether its caller has closed the connection, or only half of it.
   */
  withdraw({ work, startedMs }: Admission, hasEnded: boolean): boolean {
    if (!this.isShedding) return false;
    const isExcess = startedMs < this.#loweredMs && !this.#hasRoom(work);
    if (!hasEnded && !isExcess) return false;
    this.#addPending(work.caller, -work.weight);
    this.#countRefusal();
    return true;
  }

  finish({ work: { caller, weight }, startedMs }: Admission): void {
    this.#addPending(caller, -weight);
    this.#refusalBudget = Math.min(SAVED_RESPONSES_MAX, this.#refusalBudget + weight);
    this.#window.finished += weight;
    this.#window.waitedMs += weight * (this.#now() - startedMs);
    if (startedMs >= this.#loweredMs) this.#finished += 1;
  }

  /**
   * Returns whether a refusal should close its connection. At four times its capacity, a node would spend all its time on refusals.
   * With fewer connections, the operating system drops the excess instead.
   * @param cost - the CPU time of the refusal, as a share of that of a response.
   */
  chargeRefusal(cost: number): boolean {
    this.#refusalBudget -= cost;
    if (this.#refusalBudget >= 0) return false;
    this.#refusalBudget += RESPONSES_PER_CLOSE;
    return true;
  }

  /** Reports that the caller had left before its response. */
  abandon({ startedMs }: Admission): void {
    if (startedMs >= this.#loweredMs) this.#abandoned += 1;
  }

  /** Call this every {@link WINDOW_MS} while {@link isActive}. */
  endWindow({ isIdle, hasAcceptQueue, hasLeader }: Conditions): void {
    const window = this.#window;
    // One stalled request must not keep the node shedding.
    if (window.finished === 0 && this.#pending > 0 && (!this.isShedding || window.refused > 0)) return;
    const nowMs = this.#now();
    this.#window = this.#openWindow(nowMs);
    const waitMs = window.waitedMs / Math.max(1, window.finished);
    // If few requests are slow at an idle thread, refusing more would not speed them up.
    if (isIdle && window.finished > 0 && window.pendingMax <= LIMIT_FACTORS.check * LIMIT_MIN)
      this.#baseMs = waitMs;
    const isSlow = waitMs > QUEUE_MS + BASE_FACTOR * this.#baseMs;
    this.#standingWindows = hasLeader && (isSlow || hasAcceptQueue) ? this.#standingWindows + 1 : 0;
    this.#calmWindows = window.refused > 0 || hasAcceptQueue ? 0 : this.#calmWindows + 1;
    const isAbandoned = this.#abandoned >= Math.max(ABANDONED_MIN, ABANDONED_SHARE_MIN * this.#finished);
    // Once requests are shed, a lower limit would not help callers that have spent their time in the accept queue.
    const mayHelp = isSlow || !this.isShedding;
    if (this.#standingWindows >= STANDING_WINDOWS_MIN && isAbandoned && mayHelp)
      return this.#lower(window, nowMs);
    if (this.#calmWindows >= CALM_WINDOWS) this.#limit = Number.POSITIVE_INFINITY;
    else if (window.pendingMax >= this.#limit) this.#limit *= isSlow ? GROWTH.slow : GROWTH.fast;
    const kept = this.hasQueue ? 0.5 : 0;
    this.#finished *= kept;
    this.#abandoned *= kept;
  }

  /** A caller within its equal share is admitted even beyond the limit, so that one tenant's flood is refused first. */
  #hasRoom({ caller, kind }: Work): boolean {
    const limit = LIMIT_FACTORS[kind] * this.#limit;
    if (this.#pending < limit) return true;
    const own = this.#callers.get(caller) ?? 0;
    return own + 1 <= limit / (this.#callers.size + Number(own === 0));
  }

  #countRefusal(): void {
    this.refused += 1;
    this.#window.refused += 1;
  }

  #addPending(caller: string, weight: number): void {
    const own = (this.#callers.get(caller) ?? 0) + weight;
    if (own > 0) this.#callers.set(caller, own);
    else this.#callers.delete(caller);
    this.#pending += weight;
  }

  #openWindow(startedMs: number): Window {
    return { startedMs, finished: 0, waitedMs: 0, pendingMax: this.#pending, refused: 0 };
  }

  #lower({ startedMs, finished, pendingMax }: Window, nowMs: number): void {
    const served = (finished * LOWERED_MS_MAX) / (nowMs - startedMs);
    this.#limit = Math.max(LIMIT_MIN, Math.min(this.#limit / 2, pendingMax / 2, served));
    this.#loweredMs = nowMs;
    this.#calmWindows = 0;
    this.#finished = 0;
    this.#abandoned = 0;
  }
}
