/** Shows the messages between the nodes: as moving dots, or as rates if the user prefers reduced motion. */

import type { RefObject } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { isSameJson } from "../app/same-json.ts";
import { useServices } from "../app/services.ts";
import { isMotionAllowed } from "../motion.ts";
import { type Diagram, linkSegment } from "./diagram.ts";
import type { DotRoute } from "./dot-animation.ts";
import { DotCanvas } from "./dot-canvas.ts";
import { type MessageDot, MessageTraffic, type Rates } from "./message-dots.ts";

/** Dots travel this many px to the right of a link, so that the two directions do not overlap. */
const DIRECTION_OFFSET = 5;

/** Messages per second in both directions, by the key of the link. */
export type LinkRates = Readonly<Record<string, number>>;

/** Animates the messages on `canvas`. If animations are off, returns the message rates instead. */
export function useTraffic(
  canvas: RefObject<HTMLCanvasElement | null>,
  diagram: Diagram,
): LinkRates | undefined {
  const { store } = useServices();
  const [rates, setRates] = useState<LinkRates>();
  const latest = useRef(diagram);
  latest.current = diagram;
  useLayoutEffect(() => {
    if (canvas.current === null) return undefined;
    const animation = new DotCanvas(canvas.current);
    const traffic = new MessageTraffic();
    const unsubscribe = store.subscribe((view) => {
      const dots = traffic.dots(view);
      const next = isMotionAllowed() ? undefined : sumRates(latest.current, traffic.rates());
      setRates((shown) => (isSameJson(shown, next) ? shown : next));
      if (next === undefined) animation.start(dots.flatMap((dot) => routeDot(latest.current, dot)));
    });
    return () => {
      unsubscribe();
      animation.close();
    };
  }, [store, canvas]);
  return rates;
}

/** Returns no route if the sender or the recipient has just joined and is not in the diagram yet. */
function routeDot(diagram: Diagram, dot: MessageDot): readonly DotRoute[] {
  const isShown = (id: string): boolean => diagram.scene.nodes.some((node) => node.id === id);
  if (!isShown(dot.from) || !isShown(dot.to)) return [];
  const [from, to] = linkSegment(diagram, dot, DIRECTION_OFFSET);
  return [{ ...dot, from, to }];
}

function sumRates({ scene }: Diagram, rates: Rates): LinkRates {
  const rate = (from: string, to: string): number => rates.get(`${from} ${to}`) ?? 0;
  return Object.fromEntries(
    scene.edges.map(({ key, from, to }) => [key, Math.round(rate(from, to) + rate(to, from))]),
  );
}
