import type { VNode } from "preact";
import { useRef } from "preact/hooks";
import { Card } from "../app/card.tsx";
import { isSameJson } from "../app/same-json.ts";
import { useCluster } from "../app/services.ts";
import { useWidth } from "../app/width.ts";
import { formatInteger } from "../format.ts";
import { buildLanes, type Lane, type Lanes } from "../log/lanes.ts";
import { Legend, Strip } from "../log/strip.tsx";

const COLUMNS_MAX = 40;
const COLUMNS_MIN = 10;
/** Minimum width of a column, px. */
const COLUMN_WIDTH_MIN = 15;
const COLUMN_WIDTH_MAX = 34;

export function LogPanel(): VNode {
  const root = useRef<HTMLDivElement>(null);
  const width = useWidth(root);
  return (
    <Card name="log" title="The log" actions={<p class="log-live">Live, not part of the replay</p>}>
      <div id="log" class="log" ref={root}>
        <LaneList width={width} />
        <p class="small faint">
          An entry is <b>committed</b> once the leader has it on the disks of a <b>majority</b>, more than
          half of the nodes. Each election starts a <b>term</b>, which has at most one leader.
        </p>
        <Legend />
      </div>
    </Card>
  );
}

function LaneList({ width }: { readonly width: number }): VNode {
  const columns = Math.min(COLUMNS_MAX, Math.max(COLUMNS_MIN, Math.floor(width / COLUMN_WIDTH_MIN)));
  const step = Math.min(COLUMN_WIDTH_MAX, Math.max(6, Math.floor(width / columns)));
  const shown = useCluster((view) => buildLanes(view, columns), isSameJson);
  return (
    <>
      <p class="log-range">{rangeText(shown)}</p>
      <ul class="log-lanes">
        {shown.lanes.map((lane) => (
          <li key={lane.id} class="log-lane" data-node={lane.id} data-fresh={String(lane.fresh)}>
            <div class="log-head">
              <strong class="log-name">{lane.leads ? `${lane.id} leads` : lane.id}</strong>
              <span class="log-marks">{marksText(lane)}</span>
            </div>
            <Strip lane={lane} columns={columns} step={step} />
          </li>
        ))}
      </ul>
    </>
  );
}

function rangeText({ from, to }: Lanes): string {
  if (to === 0) return "No log has been seen yet.";
  return `Entries ${formatInteger(from)} to ${formatInteger(to)}, the newest at the right.`;
}

function marksText(lane: Lane): string {
  if (lane.placeholder !== undefined) return lane.placeholder;
  const parts = [`last ${formatInteger(lane.last)}`];
  if (lane.stable < lane.last) parts.push(`on disk ${formatInteger(lane.stable)}`);
  parts.push(`committed ${formatInteger(lane.commit)}`, `applied ${formatInteger(lane.applied)}`);
  if (lane.snapshot > 0) parts.push(`snapshot ${formatInteger(lane.snapshot)}`);
  if (lane.behind > 0) parts.push(`${formatInteger(lane.behind)} behind`);
  if (!lane.fresh) parts.push("last known state");
  return parts.join(" · ");
}
