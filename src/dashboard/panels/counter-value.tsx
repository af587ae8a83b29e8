import type { ComponentChildren, VNode } from "preact";
import { useMemo } from "preact/hooks";
import { useServices } from "../app/services.ts";
import { formatInteger } from "../format.ts";
import { type DemoReading, DemoValue } from "../live/demo-value.ts";
import { isLeaderless } from "../model/view.ts";
import { type Source, useSampled } from "./use-sampled.ts";

interface Display {
  readonly digits: string;
  readonly spoken: string;
  readonly isStale: boolean;
  readonly caption: string;
}

const UNKNOWN = { digits: "–", spoken: "not known", isStale: true };

interface CounterValueProps {
  /** Undefined until the permissions are known. */
  readonly mayRead: boolean | undefined;
  /** Drawn over the digits. */
  readonly children: ComponentChildren;
}

export function CounterValue({ mayRead, children }: CounterValueProps): VNode {
  const { digits, spoken, isStale, caption } = useDisplay(mayRead);
  // A comma takes half the width of a digit.
  const width = [...digits].reduce((sum, letter) => sum + (/\d/.test(letter) ? 1 : 0.5), 0);
  return (
    <>
      <p class="counter-value">
        <span
          class="digits"
          aria-hidden="true"
          data-stale={isStale || undefined}
          style={{ "--width": Math.max(width, 2) }}
        >
          {[...digits].map((letter, index) => (
            <span key={digits.length - index} class={/\d/.test(letter) ? "digit" : "comma"}>
              {letter}
            </span>
          ))}
        </span>
        <span class="sr">{spoken}</span>
        {children}
      </p>
      <p class="counter-under faint">{caption}</p>
    </>
  );
}

function useDisplay(mayRead: boolean | undefined): Display {
  const { store, writer } = useServices();
  const source = useMemo((): Source<Display> => {
    if (mayRead !== true) {
      const caption = mayRead === false ? "You may not read the demo counter." : "waiting for a node …";
      return { read: () => ({ ...UNKNOWN, caption }), subscribe: () => () => undefined };
    }
    const counter = new DemoValue(store, writer);
    return {
      read: () => formatReading(counter.read(), isLeaderless(store.get())),
      subscribe: (onChange) => counter.follow(onChange),
    };
  }, [store, writer, mayRead]);
  return useSampled(source);
}

function formatReading(
  { value, revision, isStale, rate, denied }: DemoReading,
  leaderless: boolean,
): Display {
  const waiting = denied || (leaderless ? "last known value: no node leads" : "waiting for a node …");
  if (value === undefined) return { ...UNKNOWN, caption: waiting };
  const state = isStale ? waiting : `revision ${formatInteger(revision)}`;
  const caption =
    isStale || rate === 0 ? state : `${state} · ${rate > 0 ? "+" : ""}${formatInteger(rate)} a second`;
  return { digits: formatInteger(value), spoken: String(value), isStale, caption };
}
