import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Card } from "../app/card.tsx";
import { usePermissions } from "../app/permissions.ts";
import { counterAddress } from "../app/route.ts";
import { Link } from "../app/router.tsx";
import { useAccess, useServices } from "../app/services.ts";
import { useShortcuts } from "../app/shortcuts.tsx";
import { DEMO_KEY, startHammer } from "../live/demo.ts";
import { isMotionAllowed } from "../motion.ts";
import { ActionButton } from "./action-button.tsx";
import { CounterClicks } from "./counter-clicks.tsx";
import { CounterValue } from "./counter-value.tsx";
import { focusCard } from "./focus-card.ts";

/** "Hammer" mode stops automatically after this many ms. */
const HAMMER_MS = 120_000;

export function CounterPanel(): VNode {
  const { writer } = useServices();
  const permissions = usePermissions();
  const mayRead = permissions?.may("read", DEMO_KEY);
  const mayAdd = permissions?.may("increment", DEMO_KEY);
  // Only a cluster that was started with `--chaos` has a control server.
  const mayHammer = useAccess().control !== undefined && mayAdd === true;
  const [isHammering, toggleHammer] = useHammer(mayHammer);
  const [sparks, addSpark] = useSparks();
  const body = useRef<HTMLDivElement>(null);
  const add = (by: bigint): void => {
    void writer.increment(DEMO_KEY, by);
    addSpark(`+${by}`);
  };
  const addShortcuts = [
    { key: "i", description: "add 1 to the demo counter", run: () => add(1n) },
    { key: "I", description: "add 10 to the demo counter", run: () => add(10n) },
  ];
  useShortcuts([
    ...(mayAdd ? addShortcuts : []),
    ...(mayHammer ? [{ key: "h", description: "start or stop hammering", run: toggleHammer }] : []),
    { key: "c", description: "go to the demo counter", run: () => focusCard(body.current) },
  ]);
  const key = <code class="counter-key">{DEMO_KEY}</code>;
  return (
    <Card
      name="counter"
      title="Demo counter"
      span={5}
      actions={mayRead ? <Link href={counterAddress(DEMO_KEY)}>{key}</Link> : key}
    >
      <div id="counter" ref={body}>
        <CounterValue mayRead={mayRead}>{sparks}</CounterValue>
        {mayAdd === false ? (
          <p class="faint">
            The demo buttons need a token that may increment this counter. The{" "}
            <Link href="/counters">counters view</Link> lists the counters that you may read.
          </p>
        ) : (
          <>
            <div class="counter-buttons">
              <ActionButton kind="primary counter-one" disabled={!mayAdd} onPress={() => add(1n)}>
                +1
              </ActionButton>
              <ActionButton kind="counter-ten" disabled={!mayAdd} onPress={() => add(10n)}>
                +10
              </ActionButton>
              {mayHammer && (
                <button
                  class="button"
                  type="button"
                  role="switch"
                  aria-checked={isHammering}
                  onClick={toggleHammer}
                >
                  Hammer
                </button>
              )}
            </div>
            <CounterClicks />
          </>
        )}
      </div>
    </Card>
  );
}

/** Returns whether "Hammer" mode is on, and a function that toggles it. It stops when the component is unmounted. */
function useHammer(isAllowed: boolean): readonly [boolean, () => void] {
  const { writer } = useServices();
  const [isOn, setOn] = useState(false);
  useLayoutEffect(() => {
    if (!isAllowed) setOn(false);
    if (!isAllowed || !isOn) return undefined;
    const stop = startHammer(writer);
    const timer = setTimeout(() => setOn(false), HAMMER_MS);
    return () => {
      stop();
      clearTimeout(timer);
    };
  }, [writer, isAllowed, isOn]);
  return [isOn, () => setOn((wasOn) => !wasOn)];
}

interface Spark {
  readonly id: number;
  readonly text: string;
  readonly driftPx: number;
}

/** Returns the small numbers that rise from the digits and fade, and a function that adds one. */
function useSparks(): readonly [VNode[], (text: string) => void] {
  const [sparks, setSparks] = useState<readonly Spark[]>([]);
  const add = (text: string): void => {
    if (!isMotionAllowed()) return;
    const driftPx = Math.round(Math.random() * 60 - 30);
    setSparks((all) => [...all, { id: (all.at(-1)?.id ?? 0) + 1, text, driftPx }]);
  };
  const elements = sparks.map(({ id, text, driftPx }) => (
    <span
      key={id}
      class="spark"
      aria-hidden="true"
      style={{ "--drift": `${driftPx}px` }}
      onAnimationEnd={() => setSparks((all) => all.filter((spark) => spark.id !== id))}
    >
      {text}
    </span>
  ));
  return [elements, add];
}
