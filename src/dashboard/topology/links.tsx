import type { VNode } from "preact";
import { formatDuration } from "../format.ts";
import { type Diagram, linkSegment } from "./diagram.ts";
import { labelPosition } from "./layout.ts";
import type { SceneEdge } from "./scene.ts";
import type { LinkRates } from "./traffic.ts";

/** In a cluster with more nodes than this, only the leader's links and broken links have labels. */
const LABELLED_NODES_MAX = 4;

interface LinksProps {
  readonly diagram: Diagram;
  readonly rates: LinkRates | undefined;
}

export function Links({ diagram, rates }: LinksProps): VNode {
  const { nodes, edges } = diagram.scene;
  const ids = nodes.map(({ id }) => id);
  const labelled = edges.filter(
    ({ touchesLeader, state }) =>
      ids.length <= LABELLED_NODES_MAX || touchesLeader || state === "cut" || state === "halfCut",
  );
  return (
    <g aria-hidden="true">
      {edges.map((edge) => {
        const [from, to] = linkSegment(diagram, edge);
        return (
          <line
            key={edge.key}
            class="topology-edge"
            data-state={edge.state}
            x1={from.x.toFixed(1)}
            y1={from.y.toFixed(1)}
            x2={to.x.toFixed(1)}
            y2={to.y.toFixed(1)}
          />
        );
      })}
      {labelled.map((edge) => {
        const [from, to] = linkSegment(diagram, edge);
        const along = labelPosition(ids.indexOf(edge.from), ids.indexOf(edge.to), ids.length);
        return (
          <text
            key={edge.key}
            class="topology-label"
            data-state={edge.state}
            x={from.x + (to.x - from.x) * along}
            y={from.y + (to.y - from.y) * along + 4}
          >
            {formatLabel(edge, rates, ids.length > LABELLED_NODES_MAX)}
          </text>
        );
      })}
    </g>
  );
}

function formatLabel(edge: SceneEdge, rates: LinkRates | undefined, isCrowded: boolean): string {
  if (edge.state === "cut") return "cut";
  if (edge.state === "halfCut") {
    const { blockedSender, from, to } = edge;
    return blockedSender === from ? `${from} → ${to} cut` : `${to} → ${from} cut`;
  }
  if (edge.state !== "open") return "";
  const trip = edge.roundTripMs === undefined ? "" : formatDuration(edge.roundTripMs);
  if (rates === undefined) return trip;
  const rate = `${rates[edge.key] ?? 0} msg/s`;
  return isCrowded ? rate : `${trip} · ${rate}`;
}
