/** Loads a value at an interval, while the page is visible. */

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";

interface PollState<T> {
  /** The last value that was loaded. It is kept if a later attempt fails. */
  readonly value: T | undefined;
  /** When the value was loaded, Unix ms. */
  readonly atMs: number;
  /** Why the last attempt failed. */
  readonly problem: string | undefined;
  readonly isLoading: boolean;
}

export interface Polled<T> extends PollState<T> {
  /** Loads the value now, and cancels an attempt that is in progress. */
  readonly reload: () => void;
}

/** @param intervalMs - the delay between the end of one attempt and the start of the next. */
export function usePolled<T>(load: (signal: AbortSignal) => Promise<T>, intervalMs: number): Polled<T> {
  const [state, setState] = useState<PollState<T>>({
    value: undefined,
    atMs: 0,
    problem: undefined,
    isLoading: true,
  });
  const [attempt, setAttempt] = useState(0);
  const reload = (): void => setAttempt((count) => count + 1);
  useEffect(() => {
    const stop = new AbortController();
    const { signal } = stop;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const reloadWhenVisible = (): void => {
      if (document.visibilityState === "visible") reload();
      else document.addEventListener("visibilitychange", reloadWhenVisible, { once: true, signal });
    };
    const finish = (change: Partial<PollState<T>>): void => {
      if (signal.aborted) return;
      setState((before) => ({ ...before, ...change, isLoading: false }));
      timer = setTimeout(reloadWhenVisible, intervalMs);
    };
    setState((before) => ({ ...before, isLoading: true }));
    load(signal).then(
      (value) => finish({ value, atMs: Date.now(), problem: undefined }),
      (error: unknown) => finish({ problem: describeError(error) }),
    );
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, [attempt, intervalMs]);
  return { ...state, reload };
}

export function describeError(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Shows that the first attempt is in progress, or that the last attempt failed. */
export function PollStatus({ polled }: { readonly polled: Polled<unknown> }): VNode | null {
  const { value, problem, reload } = polled;
  if (problem === undefined) return value === undefined ? <p class="faint">Loading…</p> : null;
  return (
    <p class="ops-problem" role="alert">
      {value === undefined ? "Loading failed" : "This may be out of date"}: {problem}{" "}
      <button class="button small" type="button" onClick={reload}>
        Try again
      </button>
    </p>
  );
}
