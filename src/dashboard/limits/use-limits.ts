import { type CallOptions, type RaftallyClient, Refused } from "../../client/index.ts";
import { type Read, useRead } from "../counters/use-read.ts";

const POLL_MS = 2_000;

/** Polls one of the limiter's routes. Returns the same as {@link useRead}. */
export function useLimits<T>(
  id: string,
  read: (client: RaftallyClient, options: CallOptions) => Promise<T>,
): readonly [Read<T>, () => void] {
  const explain = (error: unknown): never => {
    const isOldNode = error instanceof Refused && error.code === "ROUTE_NOT_FOUND";
    throw isOldNode ? new Error("limits are available once every node has been upgraded") : error;
  };
  return useRead({
    id,
    read: (client, options) => read(client, options).catch(explain),
    intervalMs: POLL_MS,
  });
}
