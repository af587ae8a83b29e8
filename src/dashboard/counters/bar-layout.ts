import type { PeriodValue } from "../../client/index.ts";

/** With more bars than this, there is no room for gaps between them. */
const SPACED_BARS_MAX = 200;

export type Bar = Pick<PeriodValue, "period" | "value" | "held">;

interface Layout {
  readonly ticks: readonly number[];
  /** The distance of a value from the top, in percent. */
  readonly y: (value: number) => number;
  readonly bars: readonly string[];
  /** One path with the held parts. Each reaches from the value without holds to the value. */
  readonly heldBars: string;
}

/** The axis includes 0, and its ticks are 1, 2 or 5 times a power of ten apart. */
export function layOut(periods: readonly Bar[]): Layout {
  const values = periods.map(({ value }) => Number(value));
  const settled = periods.map(({ value, held = 0n }) => Number(value - held));
  const low = Math.min(0, ...values, ...settled);
  const high = Math.max(low === 0 ? 1 : 0, ...values, ...settled);
  const rough = Math.max(1, (high - low) / 5);
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = power * ([1, 2, 5].find((factor) => factor * power >= rough) ?? 10);
  const first = Math.floor(low / step);
  const last = Math.ceil(high / step);
  const ticks = Array.from({ length: last - first + 1 }, (_, at) => (first + at) * step);
  const y = (value: number): number => ((last - value / step) / (last - first)) * 100;
  const gap = values.length > SPACED_BARS_MAX ? 0 : 0.12;
  const bar = (at: number, from: number, amount: number): string => {
    // A small amount keeps a visible height, so that it differs from 0.
    const height = Math.sign(amount) * Math.max(0.5, Math.abs(y(amount) - y(0)));
    return amount === 0 ? "" : `M${at + gap} ${y(from)}v${-height}h${1 - 2 * gap}v${height}z`;
  };
  const heldBars = periods.map(({ held = 0n }, at) => bar(at, settled[at] ?? 0, Number(held))).join("");
  return { ticks, y, bars: values.map((value, at) => bar(at, 0, value)), heldBars };
}
