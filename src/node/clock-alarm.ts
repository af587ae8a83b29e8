/** Decides when the log reports that the cluster time differs from the wall clocks. */

import { CLUSTER_TIME_OFF_MS, formatTimeSpan } from "../base/index.ts";
import type { NodeReducer } from "./decide/reducer.ts";

/** A difference is reported once it has lasted this many ms, because the nodes report their clocks once a second. */
const CONFIRM_MS = 3_000;
const REPEAT_MS = 600_000;

type Clocks = Pick<NodeReducer, "clusterTimeAheadMs" | "clockAheadMs">;

export class ClockAlarm {
  #kind: Difference["kind"] | undefined;
  #dueMs = 0;

  /** Returns the text of an alarm, if one is due. @param nowMs - the time on a monotonic clock. */
  check(clocks: Clocks, nowMs: number): string | undefined {
    const difference = findDifference(clocks, nowMs);
    if (difference?.kind !== this.#kind) this.#dueMs = nowMs + CONFIRM_MS;
    this.#kind = difference?.kind;
    if (nowMs < this.#dueMs) return undefined;
    this.#dueMs = nowMs + REPEAT_MS;
    return difference?.text;
  }
}

interface Difference {
  readonly kind: "cluster" | "node";
  readonly text: string;
}

function findDifference(clocks: Clocks, nowMs: number): Difference | undefined {
  const excessMs = clocks.clusterTimeAheadMs(nowMs);
  if (excessMs >= CLUSTER_TIME_OFF_MS) {
    const text =
      `The cluster time is ${formatTimeSpan(excessMs)} ahead of the clocks of a majority of the voters, so periods ` +
      "and expiries are wrong. If those clocks are correct, run raftally clock reset.";
    return { kind: "cluster", text };
  }
  const aheadMs = clocks.clockAheadMs(nowMs) ?? 0;
  if (Math.abs(aheadMs) < CLUSTER_TIME_OFF_MS) return undefined;
  const text =
    `This node's clock is ${formatTimeSpan(Math.abs(aheadMs))} ${aheadMs > 0 ? "ahead of" : "behind"} the cluster ` +
    "time, which follows the majority of the voters. Check the clocks of all nodes.";
  return { kind: "node", text };
}
