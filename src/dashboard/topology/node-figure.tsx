import type { VNode } from "preact";
import { nodeHue } from "../format.ts";
import { type NodePosition, polygon, RING_GAP } from "./layout.ts";
import type { Appearance, SceneNode } from "./scene.ts";

interface NodeFigureProps {
  readonly node: SceneNode;
  readonly position: NodePosition;
  readonly radius: number;
  readonly onSelect?: ((id: string) => void) | undefined;
  readonly onEnter?: () => void;
  readonly onLeave?: () => void;
}

export function NodeFigure({ node, position, radius, onSelect, onEnter, onLeave }: NodeFigureProps): VNode {
  const { id, appearance, timer } = node;
  const reach = radius + RING_GAP;
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.key !== "Enter" && event.key !== " ") return;
    event.preventDefault();
    onSelect?.(id);
  };
  return (
    <g
      class="topology-node"
      role="img"
      {...(onSelect === undefined
        ? { "aria-label": node.description }
        : { role: "button", "aria-description": node.description, onClick: () => onSelect(id), onKeyDown })}
      tabindex={0}
      transform={`translate(${position.x.toFixed(1)} ${position.y.toFixed(1)})`}
      data-look={appearance}
      data-node={id}
      data-timed={timer !== undefined || undefined}
      style={{ "--hue": `var(--node-${nodeHue(id)})` }}
      onFocus={onEnter}
      onBlur={onLeave}
      onPointerEnter={onEnter}
      onPointerLeave={onLeave}
    >
      <circle class="topology-focus" r={reach + 5} />
      <circle class="topology-ring-track" r={reach} />
      <circle
        class="topology-ring"
        r={reach}
        pathLength={1}
        transform="rotate(-90)"
        style={{ "--left": (timer ?? 0).toFixed(3) }}
      />
      <Shape appearance={appearance} radius={radius} />
      <text class="topology-name" y={appearance === "leader" ? 12 : appearance === "silent" ? 10 : 5}>
        {node.label}
      </text>
      <text class="topology-role" y={position.labelAbove ? -reach - 24 : reach + 18}>
        {node.role}
      </text>
      <text class="topology-second" y={position.labelAbove ? -reach - 8 : reach + 34}>
        {node.secondLine}
      </text>
      {node.alarm && (
        <text class="topology-alarm" y={radius * 0.75}>
          ⚠
        </text>
      )}
    </g>
  );
}

const CROWN = "M-9,5 L-11,-5 L-5,-1 L0,-8 L5,-1 L11,-5 L9,5 Z";

function Shape({
  appearance,
  radius: r,
}: {
  readonly appearance: Appearance;
  readonly radius: number;
}): VNode {
  if (appearance === "candidate") return <polygon class="topology-body" points={polygon(6, r * 1.08)} />;
  if (appearance === "learner" || appearance === "joining")
    return (
      <rect class="topology-body" x={-r * 0.9} y={-r * 0.9} width={r * 1.8} height={r * 1.8} rx={r * 0.3} />
    );
  const hasCrown = appearance === "leader" || appearance === "formerLeader";
  return (
    <>
      <circle class="topology-body" r={r} />
      {appearance === "leader" && <circle class="topology-inner" r={r - 4} />}
      {hasCrown && <path class="topology-crown" d={CROWN} transform={`translate(0 ${-r * 0.38})`} />}
      {appearance === "formerLeader" && <path class="topology-strike" d={cross(r * 0.7)} />}
      {appearance === "down" && <path class="topology-strike" d={cross(r * 0.62)} />}
      {appearance === "silent" && <path class="topology-pause" d={bars(r)} />}
    </>
  );
}

function cross(size: number): string {
  const s = size.toFixed(1);
  return `M-${s},-${s} L${s},${s} M${s},-${s} L-${s},${s}`;
}

/** Two bars over the name, as on a pause button. */
function bars(radius: number): string {
  const top = (-radius * 0.72).toFixed(1);
  const end = (-radius * 0.3).toFixed(1);
  return `M-4,${top} V${end} M4,${top} V${end}`;
}
