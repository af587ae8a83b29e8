/**
 * The one watch of the counters view. It tells the list when to read again, and measures the busiest keys.
 *
 * Time is divided into turns. Normally the watch stays open from turn to turn. It only samples the changes in two
 * cases: it is closed for the rest of a turn that has had too many events, and several prefixes take turns, because a
 * browser has too few connections for one watch each.
 */

import type { WatchChange, WatchEvent } from "../../client/index.ts";
import type { WatchListener } from "../live/watcher.ts";
import { type BusyKey, pickBusiest, RateMeter } from "./busiest-meter.ts";
import { compileScope, type Scope } from "./list-query.ts";

export const TURN_MS = 2_000;
/** More than the 4,096 changes that a node sends at once, of which the busiest counters come last. */
export const TURN_EVENTS_MAX = 5_000;
export const WATCHED_PREFIXES_MAX = 10;
const WINDOW_TURNS = 5;

export interface Busiest {
  readonly state: "measuring" | "live" | "disconnected";
  readonly keys: readonly BusyKey[];
  /** The time over which the rates are averaged. */
  readonly windowMs: number;
  /** Whether changes within the window were skipped because there were too many. */
  readonly isOverloaded: boolean;
}

/** Opens a watch, and returns the function that closes it. */
export type OpenWatch = (prefix: string, listener: WatchListener) => () => void;

/** Gets a change in the scope, or undefined if any counter may have changed unnoticed. */
type ChangeListener = (change: WatchChange | undefined) => void;

interface Lane {
  readonly prefix: string;
  /** Created when the prefix is first watched. */
  meter?: RateMeter;
  keys: readonly BusyKey[];
}

export class ChangeFeed {
  readonly #scope: Scope;
  readonly #isInScope: (key: string) => boolean;
  readonly #openWatch: OpenWatch;
  readonly #listeners = new Set<ChangeListener>();
  #closeWatch: (() => void) | undefined;
  #isLive = false;
  #events = 0;
  /** When the watch was closed in this turn for having too many events. */
  #closedMs: number | undefined;
  #overloadedMs = Number.NEGATIVE_INFINITY;

  constructor(scope: Scope, openWatch: OpenWatch) {
    this.#scope = scope;
    this.#isInScope = compileScope(scope);
    this.#openWatch = openWatch;
  }

  subscribe(listener: ChangeListener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Watches until the returned function is called, and reports the busiest keys at once and after each turn. */
  start(report: (busiest: Busiest) => void): () => void {
    const lanes = this.#scope.prefixes
      .slice(0, WATCHED_PREFIXES_MAX)
      .map((prefix): Lane => ({ prefix, keys: [] }));
    let lane = lanes[0];
    if (lane === undefined) return () => undefined;
    const windowTurns = Math.max(2, Math.ceil(WINDOW_TURNS / lanes.length));
    const windowMs = windowTurns * lanes.length * TURN_MS;
    report({ state: "measuring", keys: [], windowMs, isOverloaded: false });
    this.#open(lane, windowTurns);
    const timer = setInterval(() => {
      if (lane === undefined) return;
      const nowMs = performance.now();
      const isLive = this.#isLive;
      const hasGap = lanes.length > 1 || this.#closedMs !== undefined;
      lane.keys = lane.meter?.endTurn(this.#closedMs ?? nowMs, hasGap || !isLive) ?? [];
      const keys = isLive ? pickBusiest(lanes.flatMap(({ keys }) => keys)) : [];
      const isOverloaded = nowMs - this.#overloadedMs <= windowMs;
      report({ state: isLive ? "live" : "disconnected", keys, windowMs, isOverloaded });
      this.#events = 0;
      if (!isLive) this.#emit(undefined);
      lane = lanes[(lanes.indexOf(lane) + 1) % lanes.length];
      if (hasGap && lane !== undefined) this.#open(lane, windowTurns);
    }, TURN_MS);
    return () => {
      clearInterval(timer);
      this.#closeWatch?.();
    };
  }

  #open(lane: Lane, windowTurns: number): void {
    this.#closeWatch?.();
    this.#isLive = false;
    this.#events = 0;
    this.#closedMs = undefined;
    // A closed watch may still deliver the events that it has already received.
    let isOpen = true;
    const close = this.#openWatch(lane.prefix, {
      event: (event) => {
        if (!isOpen) return;
        lane.meter ??= new RateMeter(windowTurns, performance.now());
        this.#handle(event, lane.meter);
      },
      state: (state) => {
        if (isOpen) this.#isLive = state === "live";
      },
      denied: () => this.#emit(undefined),
    });
    this.#closeWatch = () => {
      if (isOpen) close();
      isOpen = false;
    };
  }

  #handle(event: WatchEvent, meter: RateMeter): void {
    if (event.kind === "resync") this.#overloadedMs = performance.now();
    if (event.kind !== "change") return this.#emit(undefined);
    if (this.#isInScope(event.key)) {
      meter.record(event);
      this.#emit(event);
    }
    if (++this.#events < TURN_EVENTS_MAX) return;
    this.#closeWatch?.();
    this.#closedMs = performance.now();
    this.#overloadedMs = this.#closedMs;
  }

  #emit(change: WatchChange | undefined): void {
    for (const listener of this.#listeners) listener(change);
  }
}
