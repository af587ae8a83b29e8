/** Keeps the result of a read up to date while a component is mounted and the page is visible. */

import { useCallback, useLayoutEffect, useRef, useState } from "preact/hooks";

interface PollPlan<T> {
  /** Polling starts over when this changes. Undefined sends no request. */
  readonly id: unknown;
  readonly read: (signal: AbortSignal) => Promise<T>;
  /** The minimum pause after a read that took `readMs`. */
  readonly pauseMs?: (readMs: number, hasFailed: boolean) => number;
  /** The delay from the end of the pause to the next read. Without it, only `refresh` causes a read. */
  readonly intervalMs?: number | undefined;
  /** By default, a failed read keeps the data, and is repeated after `intervalMs`. */
  readonly onError?: (error: Error) => { readonly keepsData: boolean; readonly retryMs: number | undefined };
  /** Renders only when the data or the error changes, so `atMs` and `isReading` are not current. */
  readonly skipsUnchanged?: true;
  readonly startsWhileHidden?: true;
}

interface PollState<T> {
  readonly id?: unknown;
  readonly data?: T | undefined;
  /** Set if the latest read failed. */
  readonly error?: Error | undefined;
  /** When `data` was read, Unix ms. */
  readonly atMs: number;
  readonly isReading: boolean;
}

export interface Polled<T> extends PollState<T> {
  /** True until the first read for the plan's `id` ends. Until then, the result is that of the previous `id`. */
  readonly isLoading: boolean;
  /** Requests a read after the current read and its pause. */
  readonly refresh: () => void;
  /** Cancels the current read, and reads at once. */
  readonly reload: () => void;
}

export function usePoll<T>(plan: PollPlan<T>): Polled<T> {
  const { id, read, pauseMs, intervalMs, onError, skipsUnchanged } = plan;
  const [state, setState] = useState<PollState<T>>({ atMs: 0, isReading: true });
  const [reloads, setReloads] = useState(0);
  const request = useRef<() => void>(undefined);
  useLayoutEffect(() => {
    if (id === undefined) return undefined;
    const stop = new AbortController();
    const { signal } = stop;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let isBusy = false;
    let isWanted = false;
    const show = (change: Partial<PollState<T>>): void =>
      setState((old) => {
        const next = { ...(old.id === id ? old : { atMs: 0 }), ...change, id, isReading: false };
        return skipsUnchanged && serialize(next) === serialize(old) ? old : next;
      });
    const run = async (evenIfHidden = false): Promise<void> => {
      isWanted = isBusy || (document.hidden && !evenIfHidden);
      if (isWanted) return;
      isBusy = true;
      clearTimeout(timer);
      if (!skipsUnchanged) setState((old) => ({ ...old, isReading: true }));
      const startMs = performance.now();
      let delayMs = intervalMs;
      let change: Partial<PollState<T>>;
      try {
        change = { data: await read(signal), error: undefined, atMs: Date.now() };
      } catch (thrown) {
        const error = thrown instanceof Error ? thrown : new Error(String(thrown));
        const { keepsData, retryMs } = onError?.(error) ?? { keepsData: true };
        change = keepsData ? { error } : { error, data: undefined };
        delayMs = retryMs ?? intervalMs;
      }
      if (signal.aborted) return;
      show(change);
      const endPause = (): void => {
        isBusy = false;
        if (isWanted) void run();
        else if (delayMs !== undefined) timer = setTimeout(() => void run(), delayMs);
      };
      timer = setTimeout(endPause, pauseMs?.(performance.now() - startMs, change.error !== undefined));
    };
    request.current = () => void run();
    document.addEventListener("visibilitychange", () => void (isWanted && run()), { signal });
    void run(plan.startsWhileHidden);
    return () => {
      stop.abort();
      clearTimeout(timer);
      request.current = undefined;
    };
  }, [id, reloads]);
  const refresh = useCallback(() => request.current?.(), []);
  return { ...state, isLoading: state.id !== id, refresh, reload: () => setReloads((count) => count + 1) };
}

function serialize({ id, data, error }: PollState<unknown>): string {
  return JSON.stringify([id, data, error?.message], (_, field: unknown) =>
    typeof field === "bigint" ? `${field}` : field,
  );
}
