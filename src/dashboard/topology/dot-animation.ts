/** Computes the positions of the message dots as they travel between nodes. */

import type { Point } from "./layout.ts";
import type { MessageCategory } from "./message-dots.ts";

export const DOTS_MAX = 64;
/** The time that a dot takes to reach its recipient, ms. A real message is about a thousand times faster. */
const TRAVEL_MS = 650;
/** A dot fades in over this fraction of its route, and fades out over the same fraction. */
const FADE = 0.15;

export interface DotRoute {
  readonly from: Point;
  readonly to: Point;
  readonly category: MessageCategory;
  /** A lost message disappears halfway. */
  readonly lost: boolean;
  /** The delay before the dot starts moving, ms. */
  readonly delayMs: number;
}

interface VisibleDot extends Point {
  readonly category: MessageCategory;
  readonly opacity: number;
}

export class DotAnimation {
  #dots: readonly (DotRoute & { readonly startMs: number })[] = [];

  /**
   * Adds dots until there are {@link DOTS_MAX}. Dots with the shortest delay are added first, so that one node's
   * messages do not crowd out those of other nodes.
   */
  add(routes: readonly DotRoute[], nowMs: number): void {
    const sorted = routes.toSorted((a, b) => a.delayMs - b.delayMs);
    const added = sorted.slice(0, Math.max(0, DOTS_MAX - this.#dots.length));
    this.#dots = [...this.#dots, ...added.map((dot) => ({ ...dot, startMs: nowMs + dot.delayMs }))];
  }

  get isOver(): boolean {
    return this.#dots.length === 0;
  }

  /** Returns the dots that are visible at `nowMs`, and removes the dots that have arrived. */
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
