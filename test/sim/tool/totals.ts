/** Adds up and prints the results of a batch of runs. */

import { type Counted, Coverage } from "../engine/coverage.ts";
import type { Done } from "./worker.ts";

/**
 * Effective faults: those that hit something. For example, a partition alone proves nothing, but a leader cut off with
 * uncommitted entries does. They are reported beside the simulated hours, because idle time is cheap.
 */
const EFFECTIVE: readonly Counted[] = [
  "crashes with unsynced writes",
  "crashes that discarded unsynced writes",
  "crashes that tore a batch",
  "crashes between effects",
  "crashes during recovery",
  "crashes during an install",
  "crashes that took the state back",
  "installs finished by a recovery",
  "states restored by a recovery",
  "processes that ended on a failed flush",
  "processes that ended on a full disk",
  "damaged disks refused",
  "damaged snapshots sent",
  "clogged links that came free with messages",
  "messages of an earlier process",
  "messages of an earlier term",
  "leaders whose clock stood still",
  "leaders cut off with unreplicated entries",
  "leaders that lost their quorum",
  "disks that stalled a leader",
  "truncations",
  "snapshots received after a newer one",
  "installs over a conflicting suffix",
  "orders to take over that came late",
  "writes of unknown outcome",
  "writes that never got an answer",
  "writes that reached a deposed leader",
  "reads that reached a deposed leader",
  "keyed writes replayed",
  "session writes replayed",
  "configurations in flight when their leader died",
  "joint configurations across a change of leader",
  "configurations truncated",
  "leaders elected that were being removed",
  "disks wiped",
  "forwarded bundles resent in their term",
  "forwarded bundles superseded and sent again",
];

/** From this many seeds on, a batch fails if any counted event never happened. */
export const ENOUGH_SEEDS = 300;

export class Totals {
  readonly coverage: Coverage = new Coverage();
  readonly #now: () => number;
  readonly #startedMs: number;
  seeds = 0;
  events = 0;
  virtualMs = 0;
  cpuMs = 0;

  /** @param now a monotonic clock, ms. */
  constructor(now: () => number) {
    this.#now = now;
    this.#startedMs = now();
  }

  add({ result, cpuMs }: Done): void {
    if (result === undefined) return;
    this.seeds++;
    this.events += result.events;
    this.virtualMs += result.virtualMs;
    this.cpuMs += cpuMs;
    this.coverage.add(result.coverage);
  }

  get elapsedMs(): number {
    return this.#now() - this.#startedMs;
  }

  get effective(): number {
    return EFFECTIVE.reduce((sum, name) => sum + this.coverage.counts[name], 0);
  }

  /** Whether enough seeds have run to expect every event, and one is missing. */
  get lacks(): boolean {
    return this.seeds >= ENOUGH_SEEDS && this.coverage.missing.length > 0;
  }

  /** The progress on one line. */
  get line(): string {
    return `${this.#seeds} passed, ${count(this.events)} events checked, ${formatDuration(this.elapsedMs)}`;
  }

  get #seeds(): string {
    return this.seeds === 1 ? "1 seed" : `${count(this.seeds)} seeds`;
  }

  get summary(): readonly string[] {
    const sum = (...names: readonly Counted[]): string =>
      count(names.reduce((total, name) => total + this.coverage.counts[name], 0));
    const disks = sum(
      "flushes on a slow disk",
      "flushes that hung",
      "flushes that failed",
      "flushes on a full disk",
      "bits that rotted",
      "disks wiped",
    );
    const clocks = sum("clocks that stood still", "wall clocks set");
    return [
      `  simulated  ${this.#seeds}, ${formatDuration(this.virtualMs)} of cluster time in ${formatDuration(this.elapsedMs)}`,
      `  injected   ${sum("crashes")} crashes, ${sum("pauses")} pauses, ${sum("partitions")} partitions, ${sum("messages lost")} dropped messages,`,
      `             ${disks} disk faults, ${clocks} clock faults`,
      `  completed  ${sum("writes acknowledged")} writes, ${sum("linearizable reads", "stale reads")} reads, ${sum("elections")} leader elections`,
      `  checked    the invariants after each of ${count(this.events)} events, such as: one leader`,
      "             per term, no acknowledged write lost or applied twice, linearizable reads",
    ];
  }

  /** The output of `--coverage`. */
  get details(): readonly string[] {
    const hours = this.virtualMs / 3_600_000;
    const perHour = count(this.effective / Math.max(hours, 1e-9));
    const perCore = count(this.events / Math.max(this.cpuMs / 1_000, 1e-9));
    return [
      ...Object.entries(this.coverage.counts).map(([name, times]) => `${count(times).padStart(14)}  ${name}`),
      "",
      `${perCore} events per CPU second, with all checkers`,
      `${count(this.effective)} effective faults, ${perHour} per simulated hour`,
    ];
  }
}

function formatDuration(ms: number): string {
  if (ms < 120_000) return `${(ms / 1_000).toFixed(1)} s`;
  return ms < 7_200_000 ? `${(ms / 60_000).toFixed(1)} min` : `${(ms / 3_600_000).toFixed(1)} h`;
}

function count(value: number): string {
  return Math.round(value).toLocaleString("en-US");
}
