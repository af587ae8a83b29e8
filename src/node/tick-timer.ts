/** Decides when the reducer gets its ticks. It sleeps through ticks without work, because wake-ups are most of an idle node's CPU use. */

import type { NodeReducer } from "./decide/reducer.ts";

/** A node becomes idle after this many ms without work. Any work that was deferred to later ticks is done by then. */
const IDLE_AFTER_MS = 100;
/** An idle node's timer may fire this many ticks late without any tick being dropped. */
const LATE_TICKS = 2;
/** Added to each timeout. Timers can fire up to 1 ms early, because Node.js rounds the current time down. */
const EARLY_MS = 1;

type TickDemand = Pick<NodeReducer, "nextTick" | "nextBusyTick" | "catchUpTicks">;

export class TickTimer {
  readonly #tickMs: number;
  readonly #demand: TickDemand;
  readonly #onTicks: (ticks: number, nowMs: number) => void;
  #timeout: NodeJS.Timeout | undefined;
  #tickedMs = performance.now();
  #workedMs = performance.now();
  /** Whether the node is idle or only follows. The timer then sleeps through several ticks, and delivers them together. */
  #skipsTicks = false;
  #dueMs = 0;
  #firesMs = 0;
  #isStopped = false;

  constructor(tickMs: number, demand: TickDemand, onTicks: (ticks: number, nowMs: number) => void) {
    this.#tickMs = tickMs;
    this.#demand = demand;
    this.#onTicks = onTicks;
  }

  /** When the next ticks must be delivered, on the clock of `performance.now`. */
  get dueMs(): number {
    return this.#dueMs;
  }

  start(): void {
    this.#tickedMs = performance.now();
    this.#wait(this.#tickedMs);
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timeout);
  }

  /** Call it after an event that an idle cluster does not have, because the reducer may now need an earlier tick. */
  worked(nowMs: number): void {
    this.#workedMs = nowMs;
    if (this.#skipsTicks) this.#wait(nowMs);
  }

  /**
   * Delivers the ticks that the node has slept through, before an incoming event is handled. Does nothing if the timer is
   * overdue: heartbeats may then be waiting in the sockets, and must be read before the ticks count their sender as silent.
   */
  catchUp(): void {
    if (this.#skipsTicks && performance.now() < this.#dueMs) this.#deliver();
  }

  #wait(nowMs: number): void {
    const isIdle = nowMs - this.#workedMs >= IDLE_AFTER_MS;
    const wanted = isIdle ? this.#demand.nextTick : this.#demand.nextBusyTick;
    const most = Math.min(wanted, this.#demand.catchUpTicks - LATE_TICKS);
    this.#skipsTicks = most > 1 || isIdle;
    this.#dueMs = this.#tickedMs + Math.max(1, most) * this.#tickMs;
    // Keep an existing timeout that fires earlier, because `#awake` then sets a new one. Clearing it would save
    // nothing: Node.js would still wake up at that time.
    if (this.#timeout !== undefined && this.#firesMs <= this.#dueMs) return;
    clearTimeout(this.#timeout);
    this.#firesMs = this.#dueMs;
    this.#timeout = setTimeout(() => this.#awake(), Math.max(0, Math.ceil(this.#dueMs - nowMs)) + EARLY_MS);
  }

  /**
   * Node.js runs timers before it reads from sockets, and immediates afterwards (nodejs.org, "The Node.js Event Loop").
   * After a delay of the event loop, waiting heartbeats are thus read before a tick can count the leader as silent.
   */
  #awake(): void {
    this.#timeout = undefined;
    const nowMs = performance.now();
    if (nowMs < this.#dueMs) this.#wait(nowMs);
    else setImmediate(() => this.#deliver());
  }

  /**
   * Up to `catchUpTicks` missed ticks are delivered late, which covers a busy machine. Any further ticks that were
   * missed in a long pause are dropped, so that the node does not wrongly conclude that its peers were silent.
   */
  #deliver(): void {
    if (this.#isStopped) return;
    const nowMs = performance.now();
    const most = this.#demand.catchUpTicks;
    const due = Math.floor((nowMs - this.#tickedMs) / this.#tickMs);
    if (due >= 1) {
      this.#tickedMs = due > most ? nowMs : this.#tickedMs + due * this.#tickMs;
      this.#onTicks(Math.min(due, most), nowMs);
    }
    if (!this.#isStopped) this.#wait(nowMs);
  }
}
