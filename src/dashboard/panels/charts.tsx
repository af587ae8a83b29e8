import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { Card } from "../app/card.tsx";
import { formatCompact, formatDuration, nodeHue } from "../format.ts";
import type { ChartSeries } from "../model/history.ts";
import { type ChartLine, Plot } from "./charts-plot.tsx";
import { useSeries } from "./use-series.ts";

const RANGES: readonly { readonly name: string; readonly seconds: number }[] = [
  { name: "1 min", seconds: 60 },
  { name: "5 min", seconds: 300 },
  { name: "15 min", seconds: 900 },
];

interface ChartKind {
  readonly title: string;
  readonly format: (value: number) => string;
  readonly lines: (series: ChartSeries) => readonly ChartLine[];
}

const KINDS: readonly ChartKind[] = [
  {
    title: "Changes a second",
    format: formatCompact,
    lines: ({ increments }) => [{ label: "changes", colour: "--blue", fill: true, values: increments }],
  },
  {
    title: "Commit latency",
    format: formatDuration,
    lines: ({ commitP50, commitP99 }) => [
      { label: "p50", colour: "--green", values: commitP50 },
      { label: "p99", colour: "--vermillion", dash: [5, 3], values: commitP99 },
    ],
  },
  { title: "fsync p99", format: formatDuration, lines: ({ fsync }) => nodeLines(fsync) },
  { title: "Entries behind", format: formatCompact, lines: ({ lag }) => nodeLines(lag) },
];

const REQUEST_KINDS: readonly ChartKind[] = [
  {
    title: "Requests a second",
    format: formatCompact,
    lines: ({ requests }) => [
      { label: "writes", colour: "--blue", values: requests.map((rates) => rates?.writes ?? null) },
      {
        label: "reads",
        colour: "--green",
        dash: [5, 3],
        values: requests.map((rates) => rates?.reads ?? null),
      },
    ],
  },
  {
    title: "Refused writes a second",
    format: formatCompact,
    lines: ({ requests }) => [
      {
        label: "refused",
        colour: "--vermillion",
        fill: true,
        values: requests.map((rates) => rates?.refused ?? null),
      },
    ],
  },
];

/** Each node has its own dash pattern as well as its own colour. */
const DASHES: readonly (readonly number[])[] = [[], [6, 3], [2, 3], [8, 3, 2, 3], [1, 4]];

function nodeLines(columns: ReadonlyMap<string, readonly (number | null)[]>): readonly ChartLine[] {
  return [...columns].map(([id, values], index) => ({
    label: id,
    colour: `--node-${nodeHue(id)}`,
    dash: DASHES[index % DASHES.length] ?? [],
    values,
  }));
}

export function ChartsPanel({ showsRequests = false }: { readonly showsRequests?: boolean }): VNode {
  const [seconds, setSeconds] = useState(60);
  const actions = (
    <>
      <p class="marks">a new leader</p>
      <div class="chips" role="group" aria-label="Time range">
        {RANGES.map((range) => (
          <button
            key={range.name}
            class="button quiet small"
            type="button"
            aria-pressed={range.seconds === seconds}
            onClick={() => setSeconds(range.seconds)}
          >
            {range.name}
          </button>
        ))}
      </div>
    </>
  );
  return (
    <Card name="charts" title="Over time" actions={actions}>
      <Charts seconds={seconds} kinds={showsRequests ? [...REQUEST_KINDS, ...KINDS] : KINDS} />
    </Card>
  );
}

function Charts({
  seconds,
  kinds,
}: {
  readonly seconds: number;
  readonly kinds: readonly ChartKind[];
}): VNode {
  const series = useSeries(seconds);
  return (
    <div id="charts" class="charts">
      {kinds.map(({ title, format, lines: select }) => {
        const lines = select(series);
        return (
          <figure key={title} class="chart">
            <figcaption>
              <h3>{title}</h3>
              <LatestValues lines={lines} format={format} />
            </figcaption>
            <Plot series={series} lines={lines} seconds={seconds} format={format} />
          </figure>
        );
      })}
    </div>
  );
}

/** A line's latest value is shown only if it is among the last this many samples. */
const RECENT_SAMPLES = 3;

/** Shows the latest value of each line as text, which also serves users who cannot see the chart. */
function LatestValues({
  lines,
  format,
}: {
  readonly lines: readonly ChartLine[];
  readonly format: ChartKind["format"];
}): VNode {
  return (
    <p class="chart-now">
      {lines.map(({ label, colour, values }) => {
        const latest = values.slice(-RECENT_SAMPLES).findLast((value) => value !== null);
        const text = latest === undefined ? "–" : format(latest);
        if (lines.length === 1) return <span key={label}>{text}</span>;
        return (
          <span key={label}>
            <i class="key" style={{ "--hue": `var(${colour})` }} />
            {label} <b>{text}</b>
          </span>
        );
      })}
    </p>
  );
}
