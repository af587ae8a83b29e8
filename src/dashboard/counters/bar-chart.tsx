/** A bar for each period. The pointer or the arrow keys select a bar, and a click or Enter opens its counter. */

import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { PeriodValue } from "../../client/index.ts";
import { formatInteger } from "../format.ts";

interface BarChartProps {
  /** At least one period. */
  readonly periods: readonly PeriodValue[];
  /** The name of the period to highlight. */
  readonly marked: string | undefined;
  readonly label: string;
  readonly onChoose: (period: string) => void;
}

const TICK = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const STEPS: Readonly<Record<string, number>> = {
  ArrowLeft: -1,
  ArrowDown: -1,
  ArrowRight: 1,
  ArrowUp: 1,
  Home: -Infinity,
  End: Infinity,
};
const TIME_LABELS_MAX = 5;
/** With more bars than this, there is no room for gaps between them. */
const SPACED_BARS_MAX = 200;

export function BarChart({ periods, marked, label, onChoose }: BarChartProps): VNode {
  const [hovered, setHovered] = useState<number>();
  const count = periods.length;
  const { ticks, y, bars } = useMemo(() => layOut(periods), [periods]);
  const indexAt = (event: MouseEvent): number => {
    const { left, width } = (event.currentTarget as Element).getBoundingClientRect();
    return Math.max(0, Math.min(count - 1, Math.floor(((event.clientX - left) / width) * count)));
  };
  const markedAt = periods.findIndex(({ period }) => period === marked);
  const describedAt = Math.min(count - 1, hovered ?? (markedAt < 0 ? count : markedAt));
  const { period = "", value = 0n } = periods[describedAt] ?? {};
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = STEPS[event.key];
    if (event.key === "Enter") onChoose(period);
    if (step === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    setHovered(Math.max(0, Math.min(count - 1, describedAt + step)));
  };
  return (
    <figure class="bars">
      <figcaption>
        <span class="mono faint">{period}</span> <strong>{formatInteger(value)}</strong>
      </figcaption>
      <div class="bars-values" aria-hidden="true">
        {ticks.map((tick) => (
          <span key={tick} style={{ top: `${y(tick)}%` }}>
            {TICK.format(tick)}
          </span>
        ))}
      </div>
      <div
        class="bars-plot"
        role="slider"
        tabIndex={0}
        aria-label={label}
        aria-valuemin={1}
        aria-valuemax={count}
        aria-valuenow={describedAt + 1}
        aria-valuetext={`${period}: ${formatInteger(value)}`}
        onPointerMove={(event) => setHovered(indexAt(event))}
        onPointerLeave={() => setHovered(undefined)}
        onClick={(event) => onChoose(periods[indexAt(event)]?.period ?? "")}
        onKeyDown={onKeyDown}
      >
        <svg viewBox={`0 0 ${count} 100`} preserveAspectRatio="none" aria-hidden="true">
          {hovered !== undefined && <rect class="bars-hover" x={describedAt} width={1} height={100} />}
          <path class="bars-grid" d={ticks.map((tick) => `M0 ${y(tick)}H${count}`).join("")} />
          <path class="bars-all" d={bars.join("")} />
          {markedAt >= 0 && <path class="bars-marked" d={bars[markedAt]} />}
        </svg>
      </div>
      <TimeAxis periods={periods} />
    </figure>
  );
}

function TimeAxis({ periods }: Pick<BarChartProps, "periods">): VNode {
  const count = periods.length;
  const stride = Math.ceil(count / TIME_LABELS_MAX);
  const labelled = periods.flatMap(({ period }, at) => (at % stride === stride >> 1 ? [{ period, at }] : []));
  return (
    <div class="bars-times" aria-hidden="true">
      {labelled.map(({ period, at }) => (
        <span key={at} style={{ left: `${((at + 0.5) / count) * 100}%` }}>
          {shorten(period)}
        </span>
      ))}
    </div>
  );
}

/** Drops the date of a minute, the year of an hour, and the anchor of a billing month. */
function shorten(period: string): string {
  return period
    .replace(/@.*/, "")
    .replace(/^.*T(\d\d)b?(\d\d)$/, "$1:$2")
    .replace(/^\d+-(.*)T(\d\d)b?$/, "$1 $2:00");
}

interface Layout {
  readonly ticks: readonly number[];
  /** The distance of a value from the top, in percent. */
  readonly y: (value: number) => number;
  readonly bars: readonly string[];
}

/** The axis includes 0, and its ticks are 1, 2 or 5 times a power of ten apart. */
function layOut(periods: readonly PeriodValue[]): Layout {
  const values = periods.map(({ value }) => Number(value));
  const low = Math.min(0, ...values);
  const high = Math.max(low === 0 ? 1 : 0, ...values);
  const rough = Math.max(1, (high - low) / 5);
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = power * ([1, 2, 5].find((factor) => factor * power >= rough) ?? 10);
  const [first, last] = [Math.floor(low / step), Math.ceil(high / step)];
  const ticks = Array.from({ length: last - first + 1 }, (_, at) => (first + at) * step);
  const y = (value: number): number => ((last - value / step) / (last - first)) * 100;
  const gap = values.length > SPACED_BARS_MAX ? 0 : 0.12;
  const bars = values.map((value, at) => {
    // A small value keeps a visible height, so that it differs from 0.
    const height = Math.sign(value) * Math.max(0.5, Math.abs(y(value) - y(0)));
    return value === 0 ? "" : `M${at + gap} ${y(0)}v${-height}h${1 - 2 * gap}v${height}z`;
  });
  return { ticks, y, bars };
}
