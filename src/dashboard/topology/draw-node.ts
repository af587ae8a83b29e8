/** Draws one node of the diagram: a shape for its role, its ID, a label, and a ring for its election timer. */

import { setAttribute, setCssVariables, setText, svg } from "../dom.ts";
import { nodeHue } from "../format.ts";
import { type NodePosition, polygon, RING_GAP } from "./layout.ts";
import type { Appearance, SceneNode } from "./scene.ts";

export function makeNode(): SVGGElement {
  return svg(
    "g",
    { class: "topology-node", role: "img", tabindex: 0 },
    svg("circle", { class: "topology-focus" }),
    svg("circle", { class: "topology-ring-track" }),
    svg("circle", { class: "topology-ring", pathLength: 1, transform: "rotate(-90)" }),
    svg("g", { class: "topology-shape" }),
    svg("text", { class: "topology-name" }),
    svg("text", { class: "topology-role" }),
    svg("text", { class: "topology-second" }),
    svg("text", { class: "topology-alarm" }),
  );
}

export function drawNode(
  element: SVGGElement,
  node: SceneNode,
  { position, radius }: { readonly position: NodePosition; readonly radius: number },
): void {
  setAttribute(element, "transform", `translate(${position.x.toFixed(1)} ${position.y.toFixed(1)})`);
  setAttribute(element, "data-look", node.appearance);
  setAttribute(element, "data-node", node.id);
  setAttribute(element, "aria-label", node.description);
  setCssVariables(element, { "--hue": `var(--node-${nodeHue(node.id)})` });
  const [focus, track, ring, shape, name, role, second, alarm] = [...element.children];
  if (!(ring instanceof SVGElement) || shape === undefined) return;
  setAttribute(focusable(focus), "r", radius + RING_GAP + 5);
  for (const circle of [focusable(track), ring]) setAttribute(circle, "r", radius + RING_GAP);
  setAttribute(element, "data-timed", node.timer !== undefined);
  setCssVariables(ring, { "--left": (node.timer ?? 0).toFixed(3) });
  drawShape(shape, node.appearance, radius);
  write(name, node.label, node.appearance === "leader" ? 12 : node.appearance === "silent" ? 10 : 5);
  const reach = radius + RING_GAP;
  write(role, node.role, position.labelAbove ? -reach - 24 : reach + 18);
  write(second, node.secondLine, position.labelAbove ? -reach - 8 : reach + 34);
  write(alarm, node.alarm ? "⚠" : "", radius * 0.75);
}

function focusable(element: Element | undefined): Element {
  return element ?? svg("circle");
}

function write(element: Element | undefined, text: string, y: number): void {
  if (element === undefined) return;
  setAttribute(element, "y", y);
  setText(element, text);
}

/** Recreates the shape only when the role changes. */
function drawShape(parent: Element, appearance: Appearance, radius: number): void {
  const wanted = `${appearance} ${radius}`;
  if (parent.getAttribute("data-shape") === wanted) return;
  parent.setAttribute("data-shape", wanted);
  parent.replaceChildren(...makeShapes(appearance, radius));
}

function makeShapes(appearance: Appearance, radius: number): readonly SVGElement[] {
  const r = radius;
  switch (appearance) {
    case "leader":
      return [
        svg("circle", { r, class: "topology-body" }),
        svg("circle", { r: r - 4, class: "topology-inner" }),
        crown(r),
      ];
    case "formerLeader":
      return [
        svg("circle", { r, class: "topology-body" }),
        crown(r),
        svg("path", { class: "topology-strike", d: cross(r * 0.7) }),
      ];
    case "follower":
      return [svg("circle", { r, class: "topology-body" })];
    case "candidate":
      return [svg("polygon", { points: polygon(6, r * 1.08), class: "topology-body" })];
    case "learner":
    case "joining":
      return [
        svg("rect", {
          x: -r * 0.9,
          y: -r * 0.9,
          width: r * 1.8,
          height: r * 1.8,
          rx: r * 0.3,
          class: "topology-body",
        }),
      ];
    case "down":
      return [
        svg("circle", { r, class: "topology-body" }),
        svg("path", { class: "topology-strike", d: cross(r * 0.62) }),
      ];
    case "silent":
      return [
        svg("circle", { r, class: "topology-body" }),
        svg("path", { class: "topology-pause", d: bars(r) }),
      ];
    case "unheard":
      return [svg("circle", { r, class: "topology-body" })];
  }
}

function crown(radius: number): SVGElement {
  const d = "M-9,5 L-11,-5 L-5,-1 L0,-8 L5,-1 L11,-5 L9,5 Z";
  return svg("path", { d, class: "topology-crown", transform: `translate(0 ${-radius * 0.38})` });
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
