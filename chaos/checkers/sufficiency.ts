/** Checks whether a history has enough events for a verdict. Otherwise the result is inconclusive and not a pass. */

import type { History } from "../history/reader.ts";
import { isAnswered } from "./calls.ts";

export interface Minimums {
  /** Answered operations per second, on average. */
  readonly rate: number;
  /** Faults that began. */
  readonly faults: number;
  /** New leaders that were observed. */
  readonly leaders: number;
  /** The share of operations that were answered, 0 to 1. */
  readonly answered: number;
}

export const MINIMUMS: Minimums = { rate: 50, faults: 1, leaders: 1, answered: 0.5 };

/** One sentence for each minimum that the history misses. Empty if it is sufficient. */
export function insufficiencies(history: History, minimums: Minimums = MINIMUMS): readonly string[] {
  const { calls, notes, durationNs } = history;
  const seconds = durationNs / 1e9;
  const answered = calls.filter(isAnswered).length;
  const rate = seconds === 0 ? 0 : answered / seconds;
  const share = calls.length === 0 ? 0 : answered / calls.length;
  const leaders = notes.filter(({ f }) => f === "leader").length;
  const faults = notes.filter(({ f, phase }) => f !== "leader" && phase !== "end").length;
  const found: string[] = [];
  if (rate < minimums.rate) {
    found.push(
      `${answered} operations were answered in ${seconds.toFixed(1)} s, fewer than ${minimums.rate} a second`,
    );
  }
  if (share < minimums.answered) {
    found.push(`${percent(share)} of the operations were answered, less than ${percent(minimums.answered)}`);
  }
  if (faults < minimums.faults) found.push(`there were ${faults} faults, fewer than ${minimums.faults}`);
  if (leaders < minimums.leaders) found.push(`${leaders} leaders were seen, fewer than ${minimums.leaders}`);
  return found;
}

function percent(share: number): string {
  return `${Math.floor(share * 100)} %`;
}
