import type { CallOptions, RaftallyClient } from "../../client/index.ts";
import { type Read, useRead } from "../counters/use-read.ts";

export const POLL_MS = 2_000;
/** For reads that are scans, or have many rows. */
export const SLOW_POLL_MS = 10_000;

/** Polls one of the limiter's routes, or reads it once if `intervalMs` is null. Returns the same as {@link useRead}. */
export function useLimits<T>(
  id: string,
  read: (client: RaftallyClient, options: CallOptions) => Promise<T>,
  intervalMs: number | null = POLL_MS,
): readonly [Read<T>, () => void] {
  return useRead({ id, read, ...(intervalMs !== null && { intervalMs }) });
}
