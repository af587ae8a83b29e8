/**
 * Measures how fast counters change, from the values that a watch reports. A watch merges rapid changes of a counter,
 * so the meter adds up the differences between values and does not count writes. Those differences also cover the
 * time in which nobody watched, so a counter that appears in every sample gets its true rate.
 */

export interface BusyKey {
  readonly key: string;
  readonly value: bigint;
  /** Increases and decreases per second, both positive. Both are 0 if the meter has seen only one value. */
  readonly up: number;
  readonly down: number;
  /** The number of watch events. */
  readonly events: number;
}

const BUSIEST_ROWS = 10;
/** The number of counters whose last value is remembered from one turn to the next. */
export const VALUES_MAX = 10_000;

interface Movement {
  value: bigint;
  up: number;
  down: number;
  events: number;
}

/** A stretch of time. The meter's window is a fixed number of turns. */
interface Turn {
  readonly startMs: number;
  readonly movements: Map<string, Movement>;
}

export class RateMeter {
  readonly #windowTurns: number;
  /** The last value of each counter and the number of its turn, least recently changed first. */
  readonly #values = new Map<string, { readonly value: bigint; readonly turn: number }>();
  #finished: readonly Turn[] = [];
  #current: Turn;
  #turn = 0;

  constructor(windowTurns: number, startMs: number) {
    this.#windowTurns = windowTurns;
    this.#current = { startMs, movements: new Map() };
  }

  /** A deletion or an expiry resets the value to 0, and does not count as a decrease. */
  record({ key, value, deleted }: { key: string; value: bigint; deleted: boolean }): void {
    const before = this.#values.get(key);
    this.#values.delete(key);
    this.#values.set(key, { value, turn: this.#turn });
    const movement = this.#current.movements.get(key) ?? { value, up: 0, down: 0, events: 0 };
    this.#current.movements.set(key, movement);
    movement.value = value;
    if (deleted) return;
    const difference = Number(value - (before?.value ?? value));
    movement.events++;
    if (difference > 0) movement.up += difference;
    else movement.down -= difference;
  }

  /**
   * Ends the current turn, and returns the busiest counters of the window.
   * @param hasGap - whether changes may be missed before the next turn. Values from before the window are then
   * forgotten, because a later difference from them could not be dated.
   */
  endTurn(nowMs: number, hasGap: boolean): readonly BusyKey[] {
    this.#finished = [...this.#finished, this.#current].slice(-this.#windowTurns);
    this.#current = { startMs: nowMs, movements: new Map() };
    this.#turn++;
    for (const [key, { turn }] of this.#values) {
      const isOutdated = hasGap && turn < this.#turn - this.#windowTurns;
      if (!isOutdated && this.#values.size <= VALUES_MAX) break;
      this.#values.delete(key);
    }
    const seconds = Math.max(1, nowMs - (this.#finished[0]?.startMs ?? nowMs)) / 1_000;
    const sums = new Map<string, BusyKey>();
    for (const { movements } of this.#finished) {
      for (const [key, { value, up, down, events }] of movements) {
        const sum = sums.get(key) ?? { up: 0, down: 0, events: 0 };
        const rates = { up: sum.up + up / seconds, down: sum.down + down / seconds };
        sums.set(key, { key, value, ...rates, events: sum.events + events });
      }
    }
    return pickBusiest([...sums.values()].filter(({ events }) => events > 0));
  }
}

export function pickBusiest(keys: readonly BusyKey[]): readonly BusyKey[] {
  return keys
    .toSorted((a, b) => b.up + b.down - (a.up + a.down) || b.events - a.events)
    .slice(0, BUSIEST_ROWS);
}
