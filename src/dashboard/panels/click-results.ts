import { formatDuration, formatInteger } from "../format.ts";
import type { ClickResult } from "../live/writer.ts";
import type { Tone } from "../model/view.ts";

/** The chart's scale reaches at least this many ms, so that the jitter of fast clicks does not look large. */
const SCALE_MS_MIN = 50;

export interface ResultLine {
  readonly tone: Tone;
  readonly text: string;
}

/** The scale is linear, from 0 to the slowest click. `heights` are in percent of the chart's height. */
export function scaleBars(durationsMs: readonly number[]): { topMs: number; heights: number[] } {
  const topMs = Math.max(SCALE_MS_MIN, ...durationsMs);
  return { topMs, heights: durationsMs.map((ms) => Math.round((100 * ms) / topMs)) };
}

/** Names no node, because the node that responded may be a follower that only forwarded the write. */
export function describeResult(result: ClickResult): ResultLine {
  if (result.kind === "failed") return { tone: "bad", text: result.text };
  const { by, value, ms, retries } = result;
  const text = `+${by} → ${formatInteger(value)} · in ${formatDuration(ms)}`;
  if (retries === 0) return { tone: "good", text };
  const times = retries === 1 ? "once" : retries === 2 ? "twice" : `${retries} times`;
  return { tone: "busy", text: `${text} · retried ${times}` };
}
