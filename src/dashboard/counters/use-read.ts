import { visible } from "../../base/index.ts";
import {
  BadResponse,
  type CallOptions,
  type FailureCode,
  NoResponse,
  type RaftallyClient,
  Refused,
  Unavailable,
} from "../../client/index.ts";
import { useServices } from "../app/services.ts";
import { usePoll } from "../app/use-poll.ts";
import { isDenied } from "../live/access.ts";

export interface Read<T> {
  /** The latest result. It stays while no node responds, but not after a refusal. */
  readonly data?: T | undefined;
  readonly error?: string | undefined;
}

export const REQUEST_TIMEOUT_MS = 10_000;
/** The minimum pause between two reads, so that a busy counter causes few requests and renders. */
const PAUSE_MS = 400;
const RETRY_MS = 3_000;

/** Returns the result for the current `id`, and a function that requests another read. */
export function useRead<T>(plan: {
  readonly id: string | undefined;
  readonly read: (client: RaftallyClient, options: CallOptions) => Promise<T>;
  readonly intervalMs?: number;
}): readonly [Read<T>, () => void] {
  const { writer } = useServices();
  const { data, error, isLoading, refresh } = usePoll({
    ...plan,
    read: (signal) => plan.read(writer.client(), { signal, timeoutMs: REQUEST_TIMEOUT_MS }),
    pauseMs: () => PAUSE_MS,
    onError(failure) {
      const isFinal = failure instanceof Refused || failure instanceof RangeError;
      return { keepsData: !isFinal, retryMs: !isFinal || isDenied(failure) ? RETRY_MS : undefined };
    },
    skipsUnchanged: true,
  });
  return [isLoading ? {} : { data, error: error && describeError(error) }, refresh];
}

const OUTAGE = "The cluster is unavailable: this page reaches no node that has a leader.";
const RATE_LIMITED = "This page has exceeded the request rate limit of its token or address.";

/** The client's own message lists each attempt with its URL, which suits a log but not a page. */
const UNAVAILABLE: Readonly<Partial<Record<FailureCode, string>>> = {
  UNREACHABLE: OUTAGE,
  UNEXPECTED_ANSWER: OUTAGE,
  NO_LEADER: OUTAGE,
  OVERLOADED: "The cluster is overloaded.",
  TOO_MANY_REQUESTS: RATE_LIMITED,
};

export function describeError(error: unknown): string {
  const known = error instanceof Unavailable ? UNAVAILABLE[error.code] : undefined;
  if (known !== undefined) return known;
  if (error instanceof BadResponse && error.status === 429) return RATE_LIMITED;
  if (error instanceof NoResponse || (error instanceof BadResponse && error.status > 500)) return OUTAGE;
  const text = visible(error instanceof Error ? error.message : String(error));
  return text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith(".") ? "" : ".");
}
