import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { useWidth } from "../app/width.ts";
import { formatTime } from "../format.ts";
import type { ChartSeries } from "../model/history.ts";
import { cssVariable, currentTheme, onThemeChange } from "../theme.ts";

const WIDTH_MIN = 120;
const HEIGHT = 150;
/** The width of a time label below the chart, px. */
const CLOCK_WIDTH = 52;

export interface ChartLine {
  readonly label: string;
  /** The name of the colour in tokens.css. */
  readonly colour: string;
  readonly dash?: readonly number[];
  readonly fill?: true;
  readonly values: readonly (number | null)[];
}

interface PlotProps {
  readonly series: Pick<ChartSeries, "times" | "leaders">;
  readonly lines: readonly ChartLine[];
  readonly seconds: number;
  readonly format: (value: number) => string;
}

/** The uPlot instance is recreated when the set of lines or the theme changes, and otherwise only gets new data. */
export function Plot(props: PlotProps): VNode {
  const { series, lines, seconds, format } = props;
  const field = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const width = Math.max(useWidth(field), WIDTH_MIN);
  const leaders = useRef(series.leaders);
  leaders.current = series.leaders;
  const [theme, setTheme] = useState(currentTheme);
  useLayoutEffect(() => onThemeChange(() => setTheme(currentTheme())), []);
  const data = [series.times, ...lines.map(({ values }) => values)] as uPlot.AlignedData;
  const labels = lines.map(({ label }) => label).join();
  useLayoutEffect(() => {
    if (field.current === null) return undefined;
    const options = buildOptions(props, width, (drawn) => markLeaderChanges(drawn, leaders.current));
    const created = new uPlot(options, data, field.current);
    plot.current = created;
    return () => created.destroy();
  }, [labels, theme, format]);
  useLayoutEffect(() => {
    const newest = series.times.at(-1) ?? Date.now() / 1_000;
    plot.current?.batch((drawn: uPlot) => {
      if (drawn.width !== width) drawn.setSize({ width, height: HEIGHT });
      drawn.setData(data, false);
      drawn.setScale("x", { min: newest - seconds, max: newest });
    });
  });
  return <div class="chart-field" ref={field} />;
}

function buildOptions(
  { lines, format }: PlotProps,
  width: number,
  draw: (plot: uPlot) => void,
): uPlot.Options {
  const faint = cssVariable("--ink-faint");
  const grid = { stroke: cssVariable("--line"), width: 1 };
  const font = "11px system-ui, sans-serif";
  const axis = { stroke: faint, font, ticks: { show: false }, grid };
  return {
    width,
    height: HEIGHT,
    padding: [8, 4, 0, 0],
    legend: { show: false },
    cursor: { sync: { key: "raftally" }, drag: { x: false, y: false }, points: { size: 6 } },
    scales: { x: { time: true, auto: false }, y: { range: (_plot, _min, max) => [0, ceiling(max)] } },
    axes: [
      {
        ...axis,
        size: 26,
        grid: { show: false },
        space: 70,
        values: (plot, ticks) =>
          ticks.map((time) => (labelFits(plot.valToPos(time, "x"), plot) ? formatTime(time * 1_000) : "")),
      },
      { ...axis, size: 52, space: 32, values: (_plot, ticks) => ticks.map((value) => format(value)) },
    ],
    series: [
      {},
      ...lines.map(({ label, colour, dash, fill }) => ({
        label,
        stroke: cssVariable(colour),
        width: 2,
        points: { show: false },
        ...(dash === undefined ? {} : { dash: [...dash] }),
        ...(fill === undefined
          ? {}
          : { fill: `color-mix(in srgb, ${cssVariable(colour)} 16%, transparent)` }),
      })),
    ],
    hooks: { draw: [draw] },
  };
}

/** Draws a vertical line at each leader change, labelled with the new leader's ID. */
function markLeaderChanges({ ctx, bbox, valToPos }: uPlot, leaders: ChartSeries["leaders"]): void {
  if (leaders.length === 0) return;
  ctx.save();
  ctx.strokeStyle = cssVariable("--ink-faint");
  ctx.fillStyle = cssVariable("--ink-soft");
  ctx.lineWidth = devicePixelRatio;
  ctx.textAlign = "left";
  ctx.setLineDash([2 * devicePixelRatio, 3 * devicePixelRatio]);
  ctx.font = `${10 * devicePixelRatio}px system-ui, sans-serif`;
  for (const { time, id } of leaders) {
    const x = valToPos(time, "x", true);
    if (x < bbox.left || x > bbox.left + bbox.width) continue;
    ctx.beginPath();
    ctx.moveTo(x, bbox.top);
    ctx.lineTo(x, bbox.top + bbox.height);
    ctx.stroke();
    ctx.fillText(id, x + 3 * devicePixelRatio, bbox.top + 9 * devicePixelRatio);
  }
  ctx.restore();
}

/** Whether a time label at `x` px fits inside the chart. */
function labelFits(x: number, { bbox }: uPlot): boolean {
  return x >= 0 && x <= bbox.width / devicePixelRatio - CLOCK_WIDTH / 2;
}

/** The upper end of the y axis: slightly above the highest value, and at least 1 so that noise does not look large. */
function ceiling(max: number | null): number {
  return Math.max((max ?? 0) * 1.15, 1);
}
