import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { useShortcuts } from "../app/shortcuts.tsx";
import { isMotionAllowed } from "../motion.ts";
import { type Diagram, findPosition, linkSegment } from "../topology/diagram.ts";
import { layOut } from "../topology/layout.ts";
import { Links } from "../topology/links.tsx";
import { NodeFigure } from "../topology/node-figure.tsx";
import { buildReplayScene } from "./scene.ts";
import type { Step } from "./steps.ts";

/** A step stays for as long as it takes to read its sentence. */
const CHARACTER_MS = 55;

export interface Replay {
  readonly steps: readonly Step[];
  readonly members: readonly string[];
}

interface PlayerProps extends Replay {
  readonly width: number;
  readonly onClose: () => void;
}

export function Player({ steps, members, width, onClose }: PlayerProps): VNode {
  const [{ position, plays }, setState] = useState({ position: 0, plays: isMotionAllowed() });
  const last = steps.length - 1;
  const step = steps[position];
  const move = (by: number, keepsPlaying = false): void =>
    setState((state) => {
      const next = Math.max(0, Math.min(last, state.position + by));
      return { position: next, plays: keepsPlaying && next < last };
    });
  const toggle = (): void => move(position === last ? -last : 0, !plays);
  useLayoutEffect(() => {
    if (!plays) return undefined;
    const timer = setTimeout(() => move(1, true), (step?.text.length ?? 0) * CHARACTER_MS);
    return () => clearTimeout(timer);
  }, [plays, step]);
  const playButton = useRef<HTMLButtonElement>(null);
  useLayoutEffect(() => {
    playButton.current?.closest(".card")?.scrollIntoView({ block: "nearest" });
    playButton.current?.focus({ preventScroll: true });
  }, []);
  useShortcuts([
    { key: "ArrowLeft", description: "go back a step in the replay", run: () => move(-1) },
    { key: "ArrowRight", description: "go to the next step of the replay", run: () => move(1) },
    { key: "Escape", description: "leave the replay", run: onClose },
  ]);
  const scene = buildReplayScene(steps, position, members);
  return (
    <div class="replay" data-step={step?.kind}>
      <Picture diagram={{ scene, layout: layOut(scene.nodes.length, width) }} step={step} />
      <p id="replay-text" aria-live="polite" aria-atomic="true">
        {step?.text}
      </p>
      <div class="replay-controls">
        <button class="button small" type="button" aria-disabled={position === 0} onClick={() => move(-1)}>
          Back
        </button>
        <button
          class="button small"
          type="button"
          ref={playButton}
          aria-describedby="replay-text"
          onClick={toggle}
        >
          {plays ? "Pause" : "Play"}
        </button>
        <button class="button small" type="button" aria-disabled={position === last} onClick={() => move(1)}>
          Step
        </button>
        <span class="faint">{`${position + 1} of ${steps.length}`}</span>
      </div>
    </div>
  );
}

function Picture({ diagram, step }: { readonly diagram: Diagram; readonly step: Step | undefined }): VNode {
  const { width, height, radius } = diagram.layout;
  const { nodes = [], message } = step ?? {};
  const routes = diagram.scene.edges
    .filter(({ state }) => state === "open")
    .flatMap((edge) => [edge, { ...edge, from: edge.to, to: edge.from }])
    .filter(({ from, to }) => nodes.includes(from) && message?.to.includes(to));
  return (
    <svg
      class="topology-picture"
      role="group"
      aria-label="The nodes at this step"
      viewBox={`0 0 ${width} ${height}`}
      width={width}
      height={height}
    >
      <marker
        id="replay-head"
        viewBox="0 0 6 6"
        refX={4}
        refY={3}
        markerWidth={4}
        markerHeight={4}
        orient="auto"
      >
        <path d="M0,0 L6,3 L0,6 Z" />
      </marker>
      <Links diagram={diagram} rates={undefined} />
      {routes.map((route) => {
        const [from, to] = linkSegment(diagram, route);
        return (
          <g key={`${step?.kind} ${route.from} ${route.to}`} class="replay-message">
            <line x1={from.x} y1={from.y} x2={to.x} y2={to.y} pathLength={1} marker-end="url(#replay-head)" />
            <text class="topology-label" x={(from.x + to.x) / 2} y={(from.y + to.y) / 2 + 4}>
              {message?.label}
            </text>
          </g>
        );
      })}
      {diagram.scene.nodes.map((node) => (
        <g key={node.id} data-acts={nodes.includes(node.id) || undefined}>
          <NodeFigure node={node} position={findPosition(diagram, node.id)} radius={radius} />
        </g>
      ))}
    </svg>
  );
}
