import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { isSameJson } from "../app/same-json.ts";
import { useServices } from "../app/services.ts";

/** A value that may change hundreds of times a second. */
export interface Source<T> {
  /** Returns plain data without bigints. */
  readonly read: () => T;
  /** Calls `onChange` whenever the value may have changed. @returns a function that unsubscribes it. */
  readonly subscribe: (onChange: () => void) => () => void;
}

/**
 * Reads the source when it or the cluster's state has changed, but at most once per animation frame. The component
 * renders again only if the value differs. The caller must memoise `source`.
 */
export function useSampled<T>(source: Source<T>): T {
  const { store } = useServices();
  const [, setVersion] = useState(0);
  const value = source.read();
  const shown = useRef(value);
  shown.current = value;
  useLayoutEffect(() => {
    let frame = 0;
    let isActive = true;
    const sample = (): void => {
      cancelAnimationFrame(frame);
      frame = 0;
      if (isActive && !isSameJson(shown.current, source.read())) setVersion((version) => version + 1);
    };
    const subscriptions = [
      store.subscribe(sample),
      source.subscribe(() => {
        frame ||= requestAnimationFrame(sample);
      }),
    ];
    return () => {
      isActive = false;
      for (const unsubscribe of subscriptions) unsubscribe();
    };
  }, [store, source]);
  return value;
}
