/** Keeps the result of a read up to date while a component is mounted and the page is visible. */

import { useCallback, useLayoutEffect, useRef, useState } from "preact/hooks";
import { type CallOptions, type RaftallyClient, Refused } from "../../client/index.ts";
import { useServices } from "../app/services.ts";
import { isDenied } from "../live/access.ts";

export interface Read<T> {
  /** The latest result. It stays while no node responds, but not after a refusal. */
  readonly data?: T | undefined;
  /** Set if the latest attempt failed. */
  readonly error?: string | undefined;
}

interface ReadPlan<T> {
  /** Identifies the request. When it changes, the result is discarded. Undefined sends no request. */
  readonly id: string | undefined;
  readonly read: (client: RaftallyClient, options: CallOptions) => Promise<T>;
  readonly pollMs?: number | undefined;
}

export const REQUEST_TIMEOUT_MS = 10_000;
/** The minimum pause between two reads, so that a busy counter causes few requests and renders. */
const PAUSE_MS = 400;
const RETRY_MS = 3_000;

/** Returns the result, and a function that requests another read. An unchanged result causes no render. */
export function useRead<T>({ id, read, pollMs }: ReadPlan<T>): readonly [Read<T>, () => void] {
  const { writer } = useServices();
  const [result, setResult] = useState<Read<T> & { readonly id?: string }>({});
  const request = useRef<() => void>(undefined);
  useLayoutEffect(() => {
    if (id === undefined) return undefined;
    const stopped = new AbortController();
    const { signal } = stopped;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let [isBusy, isWanted] = [false, false];
    let shown: Read<T> = {};
    const run = async (): Promise<void> => {
      isWanted = isBusy || document.hidden;
      if (isWanted) return;
      isBusy = true;
      clearTimeout(timer);
      let next: Read<T>;
      let delayMs = pollMs;
      try {
        next = { data: await read(writer.client(), { signal, timeoutMs: REQUEST_TIMEOUT_MS }) };
      } catch (error) {
        const isFinal = error instanceof Refused || error instanceof RangeError;
        next = { data: isFinal ? undefined : shown.data, error: describeError(error) };
        if (!isFinal || isDenied(error)) delayMs = RETRY_MS;
      }
      if (signal.aborted) return;
      if (serialize(next) !== serialize(shown)) setResult({ ...next, id });
      shown = next;
      timer = setTimeout(() => {
        isBusy = false;
        if (isWanted) void run();
        else if (delayMs !== undefined) timer = setTimeout(() => void run(), delayMs);
      }, PAUSE_MS);
    };
    request.current = () => void run();
    document.addEventListener("visibilitychange", () => void (isWanted && run()), { signal });
    void run();
    return () => {
      stopped.abort();
      clearTimeout(timer);
      request.current = undefined;
    };
  }, [id, pollMs, writer]);
  return [result.id === id ? result : {}, useCallback(() => request.current?.(), [])];
}

function serialize(value: unknown): string {
  return JSON.stringify(value, (_, field: unknown) => (typeof field === "bigint" ? `${field}` : field));
}

/** Formats an error as a sentence. */
export function describeError(error: unknown): string {
  const text = error instanceof Error ? error.message : String(error);
  return text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith(".") ? "" : ".");
}
