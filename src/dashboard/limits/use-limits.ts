import { type CallOptions, type RaftallyClient, Refused } from "../../client/index.ts";
import { useServices } from "../app/services.ts";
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
  const { writer } = useServices();
  const ifOldNode = (instead: () => Promise<T>) => (error: unknown) =>
    error instanceof Refused && error.code === "ROUTE_NOT_FOUND" ? instead() : Promise.reject(error);
  return useRead({
    id,
    read: (client, options) =>
      read(client, options)
        // The node that has served this page knows its routes, even if the leader does not.
        .catch(ifOldNode(() => read(writer.client("home"), options)))
        .catch(
          ifOldNode(() =>
            Promise.reject(new Error("limits are available once every node has been upgraded")),
          ),
        ),
    ...(intervalMs !== null && { intervalMs }),
  });
}
