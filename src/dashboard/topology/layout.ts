/** Places the nodes on a ring, with space for their labels. All sizes are in pixels. */

export interface Point {
  readonly x: number;
  readonly y: number;
}

export interface Layout {
  readonly width: number;
  readonly height: number;
  /** The radius of a node's shape, without the ring that shows its election timer. */
  readonly radius: number;
  readonly positions: readonly NodePosition[];
}

export interface NodePosition extends Point {
  /** Whether the label goes above the node, to keep it clear of the lines between nodes. */
  readonly labelAbove: boolean;
}

/** The gap between a node's shape and the ring that shows its election timer. */
export const RING_GAP = 6;
/** The height of a node's two lines of text. */
const LABEL_HEIGHT = 38;
const NARROW = 480;
const WIDTH_MIN = 240;

/**
 * Positions `count` nodes in a diagram of width `available`. Two nodes go side by side. Three or more go on an
 * ellipse, with the first at the top.
 */
export function layOut(count: number, available: number): Layout {
  const width = Math.max(WIDTH_MIN, Math.floor(available));
  const narrow = width < NARROW;
  const radius = count > 5 || narrow ? 27 : 38;
  const height = heightOf(count, width);
  const room = radius + RING_GAP + 4 + LABEL_HEIGHT;
  const angles = Array.from({ length: count }, (_, index) =>
    count === 2 ? Math.PI * (1 + index) : (2 * Math.PI * index) / count - Math.PI / 2,
  );
  // Stretch the layout vertically so that the nodes use the full height. Otherwise three nodes on a circle would leave
  // a gap at the bottom.
  const heights = angles.map((angle) => (count <= 2 ? 0 : Math.sin(angle)));
  const highest = Math.min(0, ...heights);
  const lowest = Math.max(0, ...heights);
  const down = Math.max(0, height / 2 - room);
  const stretch = lowest === highest ? 0 : (2 * down) / (lowest - highest);
  const widest = width / 2 - radius - (narrow ? 20 : 44);
  const across = count === 1 ? 0 : Math.max(0, Math.min(widest, count === 2 ? 190 : down * 2.1));
  const positions = angles.map((angle, index) => {
    const y = count <= 2 ? height / 2 : room + ((heights[index] ?? 0) - highest) * stretch;
    return { x: width / 2 + across * Math.cos(angle), y, labelAbove: count > 2 && y < height / 2 - 1 };
  });
  return { width, height, radius, positions };
}

function heightOf(count: number, width: number): number {
  if (count <= 2) return 190;
  if (width < NARROW) return Math.min(460, 300 + 30 * Math.max(0, count - 3));
  return count > 5 ? 480 : count > 3 ? 380 : 350;
}

/**
 * The position of a label along its edge, from 0 to 1. With four nodes the diagonals cross in the middle, so their
 * labels are moved off-centre.
 */
export function labelPosition(from: number, to: number, count: number): number {
  return count === 4 && Math.abs(from - to) === 2 ? 0.3 : 0.5;
}

/**
 * The visible part of the line between two nodes, which ends `gap` pixels from the centre of each. The line is shifted
 * `offset` pixels to the right, looking from `from` to `to`, so that opposite directions do not overlap.
 */
export function edgeSegment(from: Point, to: Point, gap: number, offset = 0): readonly [Point, Point] {
  const dx = to.x - from.x;
  const dy = to.y - from.y;
  const length = Math.hypot(dx, dy);
  if (length <= 2 * gap) return [from, to];
  const ux = dx / length;
  const uy = dy / length;
  const sx = -uy * offset;
  const sy = ux * offset;
  return [
    { x: from.x + ux * gap + sx, y: from.y + uy * gap + sy },
    { x: to.x - ux * gap + sx, y: to.y - uy * gap + sy },
  ];
}

/** The `points` attribute of an SVG polygon with one corner at the top. */
export function polygon(corners: number, radius: number): string {
  return Array.from({ length: corners }, (_, index) => {
    const angle = (2 * Math.PI * index) / corners - Math.PI / 2;
    return `${(radius * Math.cos(angle)).toFixed(1)},${(radius * Math.sin(angle)).toFixed(1)}`;
  }).join(" ");
}
