/**
 * Decides which requests a front end refuses under overload. HTTP and Redis share the decision.
 *
 * If 800 requests a second reach a node that serves 400, each waits longer than the one before. Once the wait exceeds the callers'
 * timeout, the node works only for callers that have left, and their reconnections keep it there. So while a queue stands and callers
 * abandon their requests, the node limits the requests in progress, and refuses the rest at once. As in TCP's congestion control,
 * abandoned requests lower the limit, and it grows again without them. It thus fits the callers' timeouts, which the node does not know.
 *
 * Requests are also slow if they wait for a disk or a distant node, and no refusal would speed them up. A queue therefore *stands* only
 * while requests are slow at a busy thread, or while connections wait to be accepted.
 */

/** The load is judged over windows of at least this many ms. A window lasts until a request finishes, so a pause is only one window. */
export const WINDOW_MS = 250;
/** Requests count as slow if they take more than this many ms on average. */
const QUEUE_MS = 100;
/** A burst or a cold start also causes a queue, but one that ends by itself. Shedding starts only after this many windows with a queue. */
const STANDING_WINDOWS_MIN = 3;
/** A few callers may have a very short timeout. Shedding starts only if this number and this share of the callers give up. */
const ABANDONED_MIN = 8;
const ABANDONED_SHARE_MIN = 0.05;
/** Concurrent requests share a log entry, and a small entry costs almost as much as a large one. The limit therefore stays above this. */
const LIMIT_MIN = 64;
/** Some requests take twice the mean duration, so the limit aims at a mean, the *target*, of this share of the callers' timeout. */
const TARGET_SHARE = 0.5;
/** The mean duration varies around its target. The node takes fewer new connections only once it exceeds the target by this factor. */
const TOLERANCE = 1.3;
/** The limit's growth in each window: fast while requests meet their target, and otherwise slow, in case callers now wait longer. */
const GROWTH = { fast: 1.25, slow: 1.01 } as const;
/** The node cannot see how long a caller has waited in the accept queue. If that queue starts the shedding, it assumes this timeout. */
const USUAL_TIMEOUT_MS = 1_000;
/** If callers still give up while the node sheds, the limit is multiplied by this. */
const LOWERED_SHARE = 0.6;
/** A new connection costs more than a response, and only the length of the accept queue limits their number. */
const ACCEPT_QUEUE = { min: 1, max: 32 } as const;
/** A TLS handshake costs about ten responses, so the handshakes of a window have a limit of their own, which starts here. */
const HANDSHAKES_MIN = 2;
/** Shedding ends after this many windows without a refusal. */
const CALM_WINDOWS = 4;
/**
 * The limit of each kind of request, as a factor. A middleware without a result may serve its request unchecked, and a refused release
 * leaves a slot taken, so both are shed last. A `required` request is never refused, but counts as load.
 */
const LIMIT_FACTORS: Readonly<Record<Work["kind"], number>> = {
  usual: 1,
  last: 2,
  required: Number.POSITIVE_INFINITY,
};
/** A refusal costs about half a response, so each response pays for one refusal. A burst may use what this many responses have saved. */
const SAVED_REFUSALS_MAX = 256;
/** Once the savings are used up, refusals take the time of responses. One in this many then closes its connection. */
const REFUSALS_PER_CLOSE = 16;

/** The state of the thread at the end of a window. */
export interface Conditions {
  /** Whether the thread has been short of CPU time. */
  readonly isBusy: boolean;
  /** Whether connections have been waiting to be accepted throughout the window. */
  readonly hasAcceptQueue: boolean;
  /** Without a leader, requests wait whatever the load. */
  readonly hasLeader: boolean;
}

export interface Work {
  readonly caller: string;
  readonly kind: "usual" | "last" | "required";
  /** How many increments or checks the request is worth; at least 1. The limit counts this weight. */
  readonly weight: number;
}

/** A request in progress. */
export interface Admission {
  readonly work: Work;
  readonly startedMs: number;
  isTakenBack: boolean;
}

interface Window {
  readonly startedMs: number;
  /** The weight of the finished requests, and the weighted sum of their durations. */
  finished: number;
  waitedMs: number;
  pendingMax: number;
  refused: number;
  handshakes: number;
}

export class Overload {
  /** The number of requests refused so far. */
  refused = 0;
  readonly #now: () => number;
  readonly #limitMin: number;
  /** The weight in progress of each caller that has any. */
  readonly #callers = new Map<string, number>();
  #pending = 0;
  #limit = Number.POSITIVE_INFINITY;
  #loweredMs = Number.NEGATIVE_INFINITY;
  #window: Window;
  #standingWindows = 0;
  #calmWindows = 0;
  #refusalBudget = 0;
  /* The requests that were admitted under the current limit, and have finished or were abandoned in the latest windows. */
  #finished = 0;
  #abandoned = 0;
  /** The longest that one of those callers has waited. */
  #timeoutMs = 0;
  #targetMs = 0;
  #acceptQueue: number = ACCEPT_QUEUE.min;
  #handshakesMax = HANDSHAKES_MIN;

  constructor(now: () => number, limitMin: number = LIMIT_MIN) {
    this.#now = now;
    this.#limitMin = limitMin;
    this.#window = this.#openWindow(now());
  }

  get isShedding(): boolean {
    return this.#limit !== Number.POSITIVE_INFINITY;
  }

  get isActive(): boolean {
    return this.#pending > 0 || this.#window.finished > 0 || this.isShedding || this.hasQueue;
  }

  /** How many connections should wait to be accepted while the node sheds. */
  get acceptQueue(): number {
    return Math.round(this.#acceptQueue);
  }

  get hasQueue(): boolean {
    return this.#standingWindows > 0;
  }

  /** Returns undefined if the request must be refused. Otherwise call {@link finish} or {@link withdraw}. */
  admit(work: Work): Admission | undefined {
    if (!this.hasRoom(work)) return void this.#countRefusal();
    this.#addPending(work.caller, work.weight);
    this.#window.pendingMax = Math.max(this.#window.pendingMax, this.#pending);
    return { work, startedMs: this.#now(), isTakenBack: false };
  }

  /**
   * Takes back a request that has waited in a queue, if it is not worth starting. Returns whether to refuse it.
   * @param hasEnded - whether its caller has closed the connection, or only half of it.
   */
  withdraw(admission: Admission, hasEnded: boolean): boolean {
    if (!this.isShedding) return false;
    const isExcess = admission.startedMs < this.#loweredMs && !this.hasRoom(admission.work);
    // Without a queue, the caller cannot have timed out, and has only half-closed its connection.
    if (isExcess || (hasEnded && this.hasQueue)) this.takeBack(admission);
    return admission.isTakenBack;
  }

  /** Counts an admitted request as refused. */
  takeBack(admission: Admission): void {
    admission.isTakenBack = true;
    this.#addPending(admission.work.caller, -admission.work.weight);
    this.#countRefusal();
  }

  finish({ work: { caller, weight }, startedMs, isTakenBack }: Admission): void {
    if (isTakenBack) return;
    this.#addPending(caller, -weight);
    this.#refusalBudget = Math.min(SAVED_REFUSALS_MAX, this.#refusalBudget + weight);
    this.#window.finished += weight;
    this.#window.waitedMs += weight * (this.#now() - startedMs);
    if (startedMs >= this.#loweredMs) this.#finished += 1;
  }

  /**
   * Returns whether a refusal should close its connection. At twice its capacity, a node would spend all its time on refusals. With fewer
   * connections, the operating system drops the excess instead.
   */
  chargeRefusal(): boolean {
    if (--this.#refusalBudget >= 0) return false;
    this.#refusalBudget += REFUSALS_PER_CLOSE;
    return true;
  }

  /** Returns whether to start a TLS handshake. Otherwise the connection must be closed. */
  admitHandshake(): boolean {
    return ++this.#window.handshakes <= this.#handshakesMax || !this.isShedding;
  }

  /** Reports that a caller, whose request or handshake began at `startedMs`, left at `leftMs` without its response. */
  abandon(startedMs: number, leftMs: number): void {
    if (startedMs < this.#loweredMs) return;
    this.#abandoned += 1;
    this.#timeoutMs = Math.max(this.#timeoutMs, leftMs - startedMs);
  }

  /** Call this every {@link WINDOW_MS} while {@link isActive}. */
  endWindow({ isBusy, hasAcceptQueue, hasLeader }: Conditions): void {
    const window = this.#window;
    // During a pause no request finishes, and the window continues. But one hung request must not keep an idle node shedding.
    if (window.finished === 0 && this.#pending > 0 && !(this.isShedding && !isBusy && window.refused === 0))
      return;
    const nowMs = this.#now();
    this.#window = this.#openWindow(nowMs);
    const waitMs = window.waitedMs / Math.max(1, window.finished);
    const isSlow = isBusy && waitMs > QUEUE_MS;
    this.#standingWindows = hasLeader && (isSlow || hasAcceptQueue) ? this.#standingWindows + 1 : 0;
    const isAbandoned = this.#abandoned >= Math.max(ABANDONED_MIN, ABANDONED_SHARE_MIN * this.#finished);
    // If the admitted requests are fast, their callers gave up in the accept queue, which a lower limit would not shorten.
    const mayHelp = isSlow || !this.isShedding;
    if (this.#standingWindows >= STANDING_WINDOWS_MIN && isAbandoned && mayHelp)
      return this.#lower(window, hasAcceptQueue, nowMs);
    if (this.isShedding) this.#adjust(window, isSlow ? waitMs : 0, hasAcceptQueue);
    if (!this.hasQueue) this.#timeoutMs = 0;
    const kept = this.hasQueue ? 0.5 : 0;
    this.#finished *= kept;
    this.#abandoned *= kept;
  }

  /** @param waitMs - the mean duration of the window's requests, or 0 if they met no queue. */
  #adjust(
    { finished, refused, pendingMax, handshakes }: Window,
    waitMs: number,
    hasAcceptQueue: boolean,
  ): void {
    // A short accept queue drops connections without the node seeing them. Shedding therefore ends only once that queue has grown back.
    const isCalm = refused === 0 && handshakes <= this.#handshakesMax && !hasAcceptQueue;
    this.#calmWindows = isCalm ? this.#calmWindows + 1 : 0;
    if (this.#calmWindows >= CALM_WINDOWS && this.#acceptQueue === ACCEPT_QUEUE.max)
      this.#limit = Number.POSITIVE_INFINITY;
    else if (pendingMax >= this.#limit) this.#limit *= waitMs <= this.#targetMs ? GROWTH.fast : GROWTH.slow;
    // If requests have been slow for a while and none was refused, their callers are patient, and more of them may connect.
    const isTolerated = waitMs <= TOLERANCE * this.#targetMs || this.#calmWindows >= 2 * CALM_WINDOWS;
    const factor = isTolerated && refused <= finished / 2 ? GROWTH.fast : LOWERED_SHARE;
    this.#acceptQueue = Math.min(ACCEPT_QUEUE.max, Math.max(ACCEPT_QUEUE.min, factor * this.#acceptQueue));
    this.#handshakesMax = HANDSHAKES_MIN + factor * Math.min(handshakes, this.#handshakesMax);
  }

  /** A caller within its equal share is admitted even beyond the limit, so that one tenant's flood is refused first. */
  hasRoom({ caller, kind }: Omit<Work, "weight">): boolean {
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
    return { startedMs, finished: 0, waitedMs: 0, pendingMax: this.#pending, refused: 0, handshakes: 0 };
  }

  #lower({ startedMs, finished, pendingMax }: Window, hasAcceptQueue: boolean, nowMs: number): void {
    const isHidden = hasAcceptQueue && !this.isShedding;
    this.#targetMs = TARGET_SHARE * Math.max(this.#timeoutMs, isHidden ? USUAL_TIMEOUT_MS : 0);
    const served = (finished * this.#targetMs) / (nowMs - startedMs);
    // The first limit is what the node has served within the target. A later one only corrects its predecessor.
    const limit = this.isShedding ? LOWERED_SHARE * Math.min(this.#limit, pendingMax) : served;
    this.#limit = Math.max(this.#limitMin, limit);
    this.#handshakesMax = HANDSHAKES_MIN;
    this.#acceptQueue = ACCEPT_QUEUE.min;
    this.#timeoutMs = 0;
    this.#loweredMs = nowMs;
    this.#calmWindows = 0;
    this.#finished = 0;
    this.#abandoned = 0;
  }
}
