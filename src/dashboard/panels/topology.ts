/** Draws the cluster: the nodes, the links between them, and the messages in transit. */

import { h, setAttribute, setText, svg, updateKeyedChildren } from "../dom.ts";
import { formatDuration } from "../format.ts";
import type { ClusterView } from "../model/view.ts";
import { isMotionAllowed } from "../motion.ts";
import type { ClusterStore } from "../store.ts";
import { DotCanvas, legendMarker } from "../topology/dot-canvas.ts";
import { drawNode, makeNode } from "../topology/draw-node.ts";
import {
  edgeSegment,
  type Layout,
  labelPosition,
  layOut,
  type NodePosition,
  RING_GAP,
} from "../topology/layout.ts";
import { type MessageDot, MessageTraffic } from "../topology/message-dots.ts";
import { buildScene, type Scene, type SceneEdge, type SceneNode } from "../topology/scene.ts";
import { keepDrawn } from "./keep-drawn.ts";

/** In a cluster with more nodes than this, only the leader's links and broken links have labels. */
const LABELLED_NODES_MAX = 4;
/**
 * The dots that represent messages travel this many px to the right of a link, so that the two directions do not
 * overlap.
 */
const DIRECTION_OFFSET = 5;

/** Mounts the cluster diagram in `root`. @returns a function that unmounts it. */
export function mountTopology(root: HTMLElement, store: ClusterStore): () => void {
  const diagram = new TopologyDiagram(root);
  const traffic = new MessageTraffic();
  const draw = (view: ClusterView): void => {
    const dots = traffic.dots(view);
    const moving = isMotionAllowed();
    diagram.draw(buildScene(view), moving ? undefined : traffic.rates());
    if (moving && document.visibilityState === "visible") diagram.animate(dots);
    root.dataset["ready"] = "true";
  };
  return keepDrawn(root, store, draw);
}

/** A node and its position. */
interface Placed {
  readonly node: SceneNode;
  readonly position: NodePosition;
}

class TopologyDiagram {
  readonly #root: HTMLElement;
  readonly #svg = svg("svg", {
    class: "topology-picture",
    role: "group",
    "aria-label": "The nodes and their links",
  });
  readonly #edges = svg("g", { "aria-hidden": "true" });
  /**
   * The message dots are drawn on a canvas behind the SVG, because an animation inside an SVG repaints the whole SVG in
   * every frame.
   */
  readonly #dots = new DotCanvas();
  readonly #labels = svg("g", { "aria-hidden": "true" });
  readonly #nodes = svg("g");
  readonly #descriptions = h("ul", { class: "topology-words" });
  readonly #hoverText = h("p", { class: "topology-told" });
  #layout: Layout = layOut(0, 0);
  #placed: ReadonlyMap<string, Placed> = new Map();
  /** The node that is hovered or has the focus. */
  #hovered: string | undefined;

  constructor(root: HTMLElement) {
    this.#root = root;
    this.#svg.append(this.#edges, this.#labels, this.#nodes);
    root.classList.add("topology");
    root.append(
      h("div", { class: "topology-stage" }, this.#dots.element, this.#svg),
      this.#hoverText,
      legend(),
      h(
        "details",
        { class: "topology-details" },
        h("summary", {}, "The picture in words"),
        this.#descriptions,
      ),
    );
  }

  /**
   * @param rates - messages per second, keyed by "sender recipient". Given only if animations are off, and shown as
   * numbers.
   */
  draw(scene: Scene, rates: ReadonlyMap<string, number> | undefined): void {
    const layout = layOut(scene.nodes.length, this.#root.clientWidth);
    this.#layout = layout;
    setAttribute(this.#svg, "viewBox", `0 0 ${layout.width} ${layout.height}`);
    setAttribute(this.#svg, "width", layout.width);
    setAttribute(this.#svg, "height", layout.height);
    this.#dots.resize(layout);
    const placed = scene.nodes.map((node, index) => ({ node, position: layout.positions[index] ?? NOWHERE }));
    this.#placed = new Map(placed.map((each) => [each.node.id, each]));
    updateKeyedChildren(this.#nodes, placed, {
      key: ({ node }) => node.id,
      make: ({ node }) => this.#node(node.id),
      update: (element, { node, position }) => drawNode(element, node, { position, radius: layout.radius }),
    });
    this.#drawEdges(scene, rates);
    updateKeyedChildren(this.#descriptions, scene.nodes, {
      key: ({ id }) => id,
      make: () => h("li"),
      update: (element, { description }) => setText(element, description),
    });
    this.#showHoverText();
  }

  #drawEdges(scene: Scene, rates: ReadonlyMap<string, number> | undefined): void {
    updateKeyedChildren(this.#edges, scene.edges, {
      key: ({ key }) => key,
      make: () => svg("line", { class: "topology-edge" }),
      update: (element, edge) => {
        const [from, to] = this.#segment(edge.from, edge.to, 0);
        setAttribute(element, "data-state", edge.state);
        setAttribute(element, "x1", from.x.toFixed(1));
        setAttribute(element, "y1", from.y.toFixed(1));
        setAttribute(element, "x2", to.x.toFixed(1));
        setAttribute(element, "y2", to.y.toFixed(1));
      },
    });
    const ids = scene.nodes.map(({ id }) => id);
    const few = scene.nodes.length <= LABELLED_NODES_MAX;
    const labelled = scene.edges.filter(
      ({ touchesLeader, state }) => few || touchesLeader || state.endsWith("ut"),
    );
    updateKeyedChildren(this.#labels, labelled, {
      key: ({ key }) => key,
      make: () => svg("text", { class: "topology-label" }),
      update: (element, edge) => {
        const [from, to] = this.#segment(edge.from, edge.to, 0);
        const along = labelPosition(ids.indexOf(edge.from), ids.indexOf(edge.to), ids.length);
        setAttribute(element, "data-state", edge.state);
        setAttribute(element, "x", (from.x + (to.x - from.x) * along).toFixed(1));
        setAttribute(element, "y", (from.y + (to.y - from.y) * along + 4).toFixed(1));
        setText(element, edgeText(edge, rates));
      },
    });
  }

  animate(dots: readonly MessageDot[]): void {
    this.#dots.start(
      dots.map(({ from, to, ...dot }) => {
        const [start, end] = this.#segment(from, to, DIRECTION_OFFSET);
        return { ...dot, from: start, to: end };
      }),
    );
  }

  #segment(from: string, to: string, offset: number): ReturnType<typeof edgeSegment> {
    const start = this.#placed.get(from)?.position ?? NOWHERE;
    const end = this.#placed.get(to)?.position ?? NOWHERE;
    return edgeSegment(start, end, this.#layout.radius + RING_GAP + 4, offset);
  }

  #node(id: string): SVGGElement {
    const element = makeNode();
    const point = (): void => {
      this.#hovered = id;
      this.#showHoverText();
    };
    const leave = (): void => {
      if (this.#hovered === id) this.#hovered = undefined;
      this.#showHoverText();
    };
    element.addEventListener("focus", point);
    element.addEventListener("blur", leave);
    element.addEventListener("pointerenter", point);
    element.addEventListener("pointerleave", leave);
    return element;
  }

  /** Shows the description of the hovered or focused node below the diagram. */
  #showHoverText(): void {
    const hovered = this.#hovered === undefined ? undefined : this.#placed.get(this.#hovered);
    setText(
      this.#hoverText,
      hovered?.node.description ?? "Point at a node, or move to it with Tab, to read how it is.",
    );
    setAttribute(this.#hoverText, "data-told", hovered !== undefined);
  }
}

const NOWHERE: NodePosition = { x: 0, y: 0, labelAbove: false };

function edgeText(edge: SceneEdge, rates: ReadonlyMap<string, number> | undefined): string {
  if (edge.state === "cut") return "cut";
  if (edge.state === "halfCut") {
    const { blockedSender, from, to } = edge;
    return blockedSender === from ? `${from} → ${to} cut` : `${to} → ${from} cut`;
  }
  if (edge.state !== "open") return "";
  const trip = edge.roundTripMs === undefined ? "" : formatDuration(edge.roundTripMs);
  if (rates === undefined) return trip;
  const both = (rates.get(`${edge.from} ${edge.to}`) ?? 0) + (rates.get(`${edge.to} ${edge.from}`) ?? 0);
  return `${trip} · ${Math.round(both)} msg/s`;
}

const LEGEND: readonly { readonly category: MessageDot["category"]; readonly text: string }[] = [
  { category: "append", text: "entries" },
  { category: "heartbeat", text: "heartbeat" },
  { category: "response", text: "answer" },
  { category: "vote", text: "vote" },
  { category: "read", text: "read" },
  { category: "snapshot", text: "snapshot" },
];

/** Creates the legend for the message dots and the election timer ring. */
function legend(): HTMLElement {
  const list = h("ul", { class: "topology-legend" });
  for (const { category, text } of LEGEND) {
    list.append(h("li", {}, legendMarker(category), text));
  }
  const ring = svg("svg", { viewBox: "-7 -7 14 14", width: 14, height: 14, "aria-hidden": "true" });
  ring.append(svg("path", { class: "topology-ring-sign", d: "M0,-5 A5,5 0 1 1 -5,0" }));
  list.append(h("li", {}, ring, "time left before it stands for election"));
  return list;
}
