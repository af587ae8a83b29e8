import type { VNode } from "preact";
import { formatInteger } from "../format.ts";
import type { Lane, LogCell } from "./lanes.ts";

const CELL_HEIGHT = 24;
/** The height of the term labels below the cells, px. */
const RUN_HEIGHT = 17;
/** A term that spans fewer columns than this gets a short label, such as "7" instead of "term 7". */
const RUN_LABEL_COLUMNS = 4;
/** The number of colours that successive terms cycle through. */
const TINTS = 4;

interface StripProps {
  readonly lane: Lane;
  readonly columns: number;
  /** The width of a column, px. */
  readonly step: number;
}

export function Strip({ lane, columns, step }: StripProps): VNode {
  const width = columns * step;
  const height = CELL_HEIGHT + RUN_HEIGHT;
  return (
    <svg
      class="log-strip"
      role="img"
      aria-label={lane.description}
      viewBox={`0 0 ${width} ${height}`}
      width={width}
      height={height}
    >
      <rect class="log-compacted" width={lane.compacted * step} height={CELL_HEIGHT} />
      {lane.runs.map((run) => (
        <Term key={run.term} run={run} step={step} />
      ))}
      {lane.cells.map((cell) => (
        <Cell key={cell.index} cell={cell} step={step} tint={cell.term % TINTS} />
      ))}
      {lane.snapshotColumn !== undefined && (
        <SnapshotFlag x={(lane.snapshotColumn + 1) * step} height={CELL_HEIGHT + 3} />
      )}
      {lane.offLeft > 0 && (
        <text class="log-away" x={4} y={CELL_HEIGHT - 7}>
          {`◀ ends at ${formatInteger(lane.last)}, ${formatInteger(lane.behind)} ${lane.behind === 1 ? "entry" : "entries"} behind`}
        </text>
      )}
    </svg>
  );
}

interface CellProps {
  readonly cell: LogCell;
  readonly step: number;
  readonly tint?: number;
}

function Cell({ cell, step, tint }: CellProps): VNode {
  return (
    <g
      class="log-cell"
      data-state={cell.state}
      data-tint={tint}
      data-conflict={cell.conflict || undefined}
      style={{ "--x": `${cell.column * step}px` }}
    >
      <rect class="log-box" x={1.5} y={1.5} width={step - 3} height={CELL_HEIGHT - 3} rx={3} />
      <path class="log-mark" d={markPath(cell, step)} />
      {cell.kind !== "command" && <path class="log-kind" d={kindPath(cell, step)} />}
    </g>
  );
}

/**
 * The SVG path for an entry's state: a line if it is committed, a tick if it is applied, and a cross if it will be
 * overwritten.
 */
function markPath(cell: LogCell, step: number): string {
  const x = step / 2;
  if (cell.conflict) return `M${x - 3},8 l6,8 M${x + 3},8 l-6,8`;
  if (cell.state === "applied") return `M${x - 3.5},15.5 l2.5,3 l4.5,-6`;
  if (cell.state === "committed") return `M${x - 3.5},18 h7`;
  return "";
}

/** A bar marks the no-op entry that begins a leader's term, and a diamond marks a configuration change. */
function kindPath(cell: LogCell, step: number): string {
  const x = step / 2;
  return cell.kind === "noop" ? `M${x - 3},7 h6` : `M${x},3.5 l3.5,3.5 l-3.5,3.5 l-3.5,-3.5 z`;
}

function Term({ run, step }: { readonly run: Lane["runs"][number]; readonly step: number }): VNode {
  const { term, column, columns } = run;
  const from = column * step + 2;
  return (
    <g class="log-run" data-tint={term % TINTS}>
      <path class="log-run-line" d={`M${from},${CELL_HEIGHT + 2} H${from + columns * step - 4}`} />
      <text class="log-run-term" x={from} y={CELL_HEIGHT + RUN_HEIGHT - 2}>
        {columns < RUN_LABEL_COLUMNS ? term : `term ${term}`}
      </text>
    </g>
  );
}

function SnapshotFlag({ x, height }: { readonly x: number; readonly height: number }): VNode {
  return <path class="log-snapshot" d={`M${x},${height} V0 h-8 l2.5,3.5 l-2.5,3.5 h8`} />;
}

const LEGEND: readonly (Pick<LogCell, "state" | "kind"> & { text: string; conflict?: true })[] = [
  { state: "appended", kind: "command", text: "appended" },
  { state: "stable", kind: "command", text: "on disk" },
  { state: "committed", kind: "command", text: "committed" },
  { state: "applied", kind: "command", text: "applied" },
  { state: "stable", kind: "command", text: "to be overwritten", conflict: true },
  { state: "stable", kind: "noop", text: "a term begins" },
  { state: "stable", kind: "configuration", text: "membership change" },
];
const LEGEND_STEP = 18;

export function Legend(): VNode {
  return (
    <ul class="log-legend">
      {LEGEND.map(({ state, kind, text, conflict = false }) => (
        <li key={text}>
          <svg width={LEGEND_STEP} height={CELL_HEIGHT} aria-hidden="true">
            <Cell cell={{ index: 0, column: 0, term: 0, kind, state, conflict }} step={LEGEND_STEP} />
          </svg>
          {text}
        </li>
      ))}
      <li>
        <svg width={LEGEND_STEP} height={CELL_HEIGHT} aria-hidden="true">
          <SnapshotFlag x={14} height={CELL_HEIGHT} />
        </svg>
        snapshot up to here
      </li>
    </ul>
  );
}
