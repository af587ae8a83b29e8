import { edgeSegment, type Layout, type NodePosition, type Point, RING_GAP } from "./layout.ts";
import type { Scene } from "./scene.ts";

export interface Diagram {
  readonly scene: Scene;
  readonly layout: Layout;
}

const NOWHERE: NodePosition = { x: 0, y: 0, labelAbove: false };

export function findPosition({ scene, layout }: Diagram, id: string): NodePosition {
  return layout.positions[scene.nodes.findIndex((node) => node.id === id)] ?? NOWHERE;
}

/** The ends of the line between two nodes, shifted `offset` px to the right. */
export function linkSegment(
  diagram: Diagram,
  { from, to }: { readonly from: string; readonly to: string },
  offset = 0,
): readonly [Point, Point] {
  const gap = diagram.layout.radius + RING_GAP + 4;
  return edgeSegment(findPosition(diagram, from), findPosition(diagram, to), gap, offset);
}
