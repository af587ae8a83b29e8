/** The dots on their way between the nodes: where each of them is at a moment. */

import type { Point } from "./layout.ts";
import type { MessageCategory } from "./message-dots.ts";

/** Maximum number of moving dots. */
export const DOTS_MAX = 64;
/** The time for which a message is shown moving, ms. Real messages take about a thousandth of it. */
const TRAVEL_MS = 650;
/** The share of its way in which a dot appears, and in which it disappears. */
const FADE = 0.15;

/** One dot before it starts. */
export interface DotRoute {
  readonly from: Point;
  readonly to: Point;
  readonly category: MessageCategory;
  /** A lost message disappears halfway. */
  readonly lost: boolean;
  /** The time until it starts, ms. */
  readonly delayMs: number;
}

interface VisibleDot extends Point {
  readonly category: MessageCategory;
  /** 1 is opaque. */
  readonly opacity: number;
}

export class DotAnimation {
  #dots: readonly (DotRoute & { readonly startMs: number })[] = [];

  /** Takes as many dots as fit, in the order of their start, so that no node's messages displace those of another. */
  add(routes: readonly DotRoute[], nowMs: number): void {
    const sorted = routes.toSorted((a, b) => a.delayMs - b.delayMs);
    const added = sorted.slice(0, Math.max(0, DOTS_MAX - this.#dots.length));
    this.#dots = [...this.#dots, ...added.map((dot) => ({ ...dot, startMs: nowMs + dot.delayMs }))];
  }

  /** Whether nothing is on its way, or will be. */
  get isOver(): boolean {
    return this.#dots.length === 0;
  }

  /** The dots that can be seen now. Forgets those that have arrived. */
  advanceTo(nowMs: number): readonly VisibleDot[] {
    const progressOf = ({ startMs }: { readonly startMs: number }): number => (nowMs - startMs) / TRAVEL_MS;
    this.#dots = this.#dots.filter((dot) => progressOf(dot) < (dot.lost ? 0.5 : 1));
    return this.#dots.flatMap((dot) => {
      const progress = progressOf(dot);
      if (progress < 0) return [];
      const { from, to, category, lost } = dot;
      const left = (lost ? 0.5 : 1) - progress;
      return {
        category,
        x: from.x + (to.x - from.x) * progress,
        y: from.y + (to.y - from.y) * progress,
        opacity: Math.min(1, progress / FADE, left / FADE),
      };
    });
  }
}
