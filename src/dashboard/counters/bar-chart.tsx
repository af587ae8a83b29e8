/** A bar for each period. The pointer or the arrow keys select a bar, and a click or Enter opens its counter. */

import type { VNode } from "preact";
import { useMemo, useState } from "preact/hooks";
import { formatInteger } from "../format.ts";
import { type Bar, layOut } from "./bar-layout.ts";

interface BarChartProps {
  /** At least one period. */
  readonly periods: readonly Bar[];
  /** The name of the period to highlight. */
  readonly marked: string | undefined;
  readonly label: string;
  readonly onChoose?: (period: string) => void;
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

export function BarChart({ periods, marked, label, onChoose }: BarChartProps): VNode {
  const [hovered, setHovered] = useState<number>();
  const count = periods.length;
  const { ticks, y, bars, heldBars } = useMemo(() => layOut(periods), [periods]);
  const indexAt = (event: MouseEvent): number => {
    const { left, width } = (event.currentTarget as Element).getBoundingClientRect();
    return Math.max(0, Math.min(count - 1, Math.floor(((event.clientX - left) / width) * count)));
  };
  const markedAt = periods.findIndex(({ period }) => period === marked);
  const describedAt = Math.min(count - 1, hovered ?? (markedAt < 0 ? count : markedAt));
  const { period = "", value = 0n, held } = periods[describedAt] ?? {};
  const heldText = held === undefined ? "" : `, including ${formatInteger(held)} held`;
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = STEPS[event.key];
    if (event.key === "Enter") onChoose?.(period);
    if (step === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    setHovered(Math.max(0, Math.min(count - 1, describedAt + step)));
  };
  return (
    <figure class="bars">
      <figcaption>
        {heldBars !== "" && <span class="bars-legend">held</span>}
        <span class="mono faint">{period}</span> <strong>{formatInteger(value)}</strong>
        {heldText}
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
        aria-valuetext={`${period}: ${formatInteger(value)}${heldText}`}
        onPointerMove={(event) => setHovered(indexAt(event))}
        onPointerLeave={() => setHovered(undefined)}
        onClick={(event) => onChoose?.(periods[indexAt(event)]?.period ?? "")}
        onKeyDown={onKeyDown}
      >
        <svg viewBox={`0 0 ${count} 100`} preserveAspectRatio="none" aria-hidden="true">
          {hovered !== undefined && <rect class="bars-hover" x={describedAt} width={1} height={100} />}
          <path class="bars-grid" d={ticks.map((tick) => `M0 ${y(tick)}H${count}`).join("")} />
          <path class="bars-all" d={bars.join("")} />
          {markedAt >= 0 && <path class="bars-marked" d={bars[markedAt]} />}
          <path class="bars-held" d={heldBars} />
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

/** Drops the date of a minute, the year of an hour, and an anchor. */
function shorten(period: string): string {
  return period
    .replace(/@.*/, "")
    .replace(/^.*T(\d\d)b?(\d\d)$/, "$1:$2")
    .replace(/^\d+-(.*)T(\d\d)b?$/, "$1 $2:00");
}
