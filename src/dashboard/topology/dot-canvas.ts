/**
 * Draws the message dots on one canvas. As separate DOM elements, they would use half a CPU core for as long as the
 * page is open.
 */

import { cssVariable, onThemeChange } from "../theme.ts";
import { DotAnimation, type DotRoute } from "./dot-animation.ts";
import type { MessageCategory } from "./message-dots.ts";

/** The minimum time between redraws, ms. At 60 Hz, every second frame is drawn. */
const DRAW_MS = 25;

interface Marker {
  /** An SVG path centred on the origin, in px. */
  readonly shape: string;
  /** The name of a colour variable in tokens.css. */
  readonly colour: string;
}

/** The shape and colour of each message category, used in both the diagram and the legend. */
export const MARKERS: Readonly<Record<MessageCategory, Marker>> = {
  append: { shape: circle(5.5), colour: "--vermillion" },
  heartbeat: { shape: circle(2.5), colour: "--ink-faint" },
  response: { shape: `${circle(4)} ${circle(2)}`, colour: "--green" },
  vote: { shape: "M0,-6 L6,0 L0,6 L-6,0 Z", colour: "--violet" },
  read: { shape: "M0,-5.5 L5.5,5.5 L-5.5,5.5 Z", colour: "--blue" },
  snapshot: { shape: "M-5,-5 H5 V5 H-5 Z", colour: "--purple" },
};

function circle(radius: number): string {
  const half = `a${radius},${radius} 0 1 1`;
  return `M${-radius},0 ${half} ${2 * radius},0 ${half} ${-2 * radius},0 Z`;
}

export class DotCanvas {
  readonly #element: HTMLCanvasElement;
  readonly #unsubscribe: () => void;
  readonly #animation = new DotAnimation();
  readonly #pens: Map<MessageCategory, { readonly path: Path2D; readonly colour: string }> = new Map();
  #frame = 0;
  #drawnMs = 0;

  /** @param element - a canvas whose size is in device pixels. */
  constructor(element: HTMLCanvasElement) {
    this.#element = element;
    this.#unsubscribe = onThemeChange(() => this.#pens.clear());
  }

  close(): void {
    cancelAnimationFrame(this.#frame);
    this.#unsubscribe();
  }

  start(departures: readonly DotRoute[]): void {
    this.#animation.add(departures, performance.now());
    this.#scheduleFrame();
  }

  #scheduleFrame(): void {
    if (this.#frame !== 0 || this.#animation.isOver) return;
    this.#frame = requestAnimationFrame((nowMs) => {
      this.#frame = 0;
      if (nowMs - this.#drawnMs >= DRAW_MS) this.#draw(nowMs);
      this.#scheduleFrame();
    });
  }

  #draw(nowMs: number): void {
    this.#drawnMs = nowMs;
    const context = this.#element.getContext("2d");
    if (context === null) return;
    context.resetTransform();
    context.clearRect(0, 0, this.#element.width, this.#element.height);
    for (const { x, y, category, opacity } of this.#animation.advanceTo(nowMs)) {
      const { path, colour } = this.#pen(category);
      context.setTransform(
        devicePixelRatio,
        0,
        0,
        devicePixelRatio,
        x * devicePixelRatio,
        y * devicePixelRatio,
      );
      context.globalAlpha = opacity;
      context.fillStyle = colour;
      context.fill(path, "evenodd");
    }
  }

  #pen(category: MessageCategory): { readonly path: Path2D; readonly colour: string } {
    const known = this.#pens.get(category);
    if (known !== undefined) return known;
    const { shape, colour } = MARKERS[category];
    const pen = { path: new Path2D(shape), colour: cssVariable(colour) };
    this.#pens.set(category, pen);
    return pen;
  }
}
