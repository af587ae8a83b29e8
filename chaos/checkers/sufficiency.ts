/** Checks whether a history has enough events for a verdict. Otherwise the result is inconclusive and not a pass. */

import type { History } from "../history-reader.ts";
import { isAnswered } from "./calls.ts";

export interface Demands {
  /** Answered operations per second, on average. */
  readonly rate: number;
  /** Faults that began. */
  readonly faults: number;
  /** New leaders that were observed. */
  readonly leaders: number;
  /** The share of operations that were answered, 0 to 1. */
  readonly answered: number;
}

export const DEMANDS: Demands = { rate: 50, faults: 1, leaders: 1, answered: 0.5 };

/** What the history has too little of, one sentence each. Empty if it is sufficient. */
export function insufficiencies(history: History, demands: Demands = DEMANDS): readonly string[] {
  const { calls, notes, durationNs } = history;
  const seconds = durationNs / 1e9;
  const answered = calls.filter(isAnswered).length;
  const rate = seconds === 0 ? 0 : answered / seconds;
  const share = calls.length === 0 ? 0 : answered / calls.length;
  const leaders = notes.filter(({ f }) => f === "leader").length;
  const faults = notes.filter(({ f, phase }) => f !== "leader" && phase !== "end").length;
  const found: string[] = [];
  if (rate < demands.rate) {
    found.push(
      `${answered} operations were answered in ${seconds.toFixed(1)} s, fewer than ${demands.rate} a second`,
    );
  }
  if (share < demands.answered) {
    found.push(`${percent(share)} of the operations were answered, less than ${percent(demands.answered)}`);
  }
  if (faults < demands.faults) found.push(`there were ${faults} faults, fewer than ${demands.faults}`);
  if (leaders < demands.leaders) found.push(`${leaders} leaders were seen, fewer than ${demands.leaders}`);
  return found;
}

function percent(share: number): string {
  return `${Math.floor(share * 100)} %`;
}
