import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import { Card } from "../app/card.tsx";
import { isSameJson } from "../app/same-json.ts";
import { useCluster, useServices } from "../app/services.ts";
import { useWidth } from "../app/width.ts";
import { Player, type Replay } from "../replay/player.tsx";
import { buildSteps } from "../replay/steps.ts";
import { findPosition } from "../topology/diagram.ts";
import { MARKERS } from "../topology/dot-canvas.ts";
import { layOut } from "../topology/layout.ts";
import { Links } from "../topology/links.tsx";
import type { MessageDot } from "../topology/message-dots.ts";
import { NodeFigure } from "../topology/node-figure.tsx";
import { buildScene } from "../topology/scene.ts";
import { useTraffic } from "../topology/traffic.ts";

interface TopologyProps {
  /** Offers the faults of a node. Without it, the nodes are not buttons. */
  readonly onSelect?: ((id: string) => void) | undefined;
}

export function TopologyPanel({ onSelect }: TopologyProps): VNode {
  const root = useRef<HTMLDivElement>(null);
  const width = useWidth(root);
  const { store, elections } = useServices();
  const hasElection = useCluster(() => elections.hasElection);
  const [replay, setReplay] = useState<Replay>();
  const button = useRef<HTMLButtonElement>(null);
  const toggle = (): void => {
    const { nodes, configuration } = store.get();
    const election = replay === undefined ? elections.latest() : undefined;
    const steps = election && buildSteps(election, configuration?.voters ?? []);
    setReplay(steps && { steps, members: nodes.map(({ id }) => id) });
    button.current?.focus();
  };
  const actions = (hasElection || replay) && (
    <button class="button primary small replay-button" type="button" ref={button} onClick={toggle}>
      {replay ? "Return to live" : "Replay the election"}
    </button>
  );
  return (
    <Card name="topology" title={replay ? "Replay" : "The cluster, live"} span={7} actions={actions}>
      <div class="replay-stack">
        {replay && <Player {...replay} width={width} onClose={toggle} />}
        <div id="topology" class="topology" ref={root}>
          <Picture availableWidth={width} onSelect={onSelect} />
          <Legend />
          <details class="topology-details">
            <summary>The picture in words</summary>
            <Descriptions />
          </details>
        </div>
      </div>
    </Card>
  );
}

/**
 * The message dots are drawn on a canvas behind the SVG, because an animation inside an SVG repaints the whole SVG in
 * every frame.
 */
function Picture({ availableWidth, onSelect }: TopologyProps & { readonly availableWidth: number }): VNode {
  const scene = useCluster(buildScene, isSameJson);
  const diagram = { scene, layout: layOut(scene.nodes.length, availableWidth) };
  const { width, height, radius } = diagram.layout;
  const canvas = useRef<HTMLCanvasElement>(null);
  const rates = useTraffic(canvas, diagram);
  const [activeId, setActiveId] = useState<string>();
  const active = scene.nodes.find(({ id }) => id === activeId);
  return (
    <>
      <div class="topology-stage">
        <canvas
          ref={canvas}
          class="topology-flight"
          aria-hidden="true"
          width={Math.round(width * devicePixelRatio)}
          height={Math.round(height * devicePixelRatio)}
        />
        <svg
          class="topology-picture"
          role="group"
          aria-label="The nodes and their links"
          viewBox={`0 0 ${width} ${height}`}
          width={width}
          height={height}
        >
          <Links diagram={diagram} rates={rates} />
          {scene.nodes.map((node) => (
            <NodeFigure
              key={node.id}
              node={node}
              position={findPosition(diagram, node.id)}
              radius={radius}
              onSelect={onSelect}
              onEnter={() => setActiveId(node.id)}
              onLeave={() => setActiveId((id) => (id === node.id ? undefined : id))}
            />
          ))}
        </svg>
      </div>
      <p class="topology-told" data-told={active !== undefined || undefined}>
        {active?.description ??
          `Point at a node to see its status${onSelect ? ", or click it to break it" : ""}.`}
      </p>
    </>
  );
}

function Descriptions(): VNode {
  const nodes = useCluster(
    (view) => buildScene(view).nodes.map(({ id, description }) => ({ id, description })),
    isSameJson,
  );
  return (
    <ul class="topology-words">
      {nodes.map(({ id, description }) => (
        <li key={id}>{description}</li>
      ))}
    </ul>
  );
}

const LEGEND: readonly { readonly category: MessageDot["category"]; readonly text: string }[] = [
  { category: "append", text: "entries" },
  { category: "heartbeat", text: "heartbeat" },
  { category: "response", text: "response" },
  { category: "vote", text: "vote" },
  { category: "read", text: "read" },
  { category: "snapshot", text: "snapshot" },
];

function Legend(): VNode {
  return (
    <ul class="topology-legend">
      {LEGEND.map(({ category, text }) => (
        <li key={category}>
          <svg class="topology-sign" viewBox="-6 -6 12 12" width={12} height={12} aria-hidden="true">
            <path
              d={MARKERS[category].shape}
              fill-rule="evenodd"
              style={{ "--subject": `var(${MARKERS[category].colour})` }}
            />
          </svg>
          {text}
        </li>
      ))}
      <li>
        <svg viewBox="-7 -7 14 14" width={14} height={14} aria-hidden="true">
          <path class="topology-ring-sign" d="M0,-5 A5,5 0 1 1 -5,0" />
        </svg>
        election timer
      </li>
    </ul>
  );
}
