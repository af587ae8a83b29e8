export const RATE_REQUESTS_MAX = 1_000_000;
export const RATE_SECONDS_MAX = 86_400;

export interface RateLimit {
  /** The number of requests that a client may make in each window, from 1 to {@link RATE_REQUESTS_MAX}. */
  readonly requests: number;
  /** The length of the window in seconds, from 1 to {@link RATE_SECONDS_MAX}. */
  readonly seconds: number;
}

export function isRateLimit(value: unknown): value is RateLimit {
  if (typeof value !== "object" || value === null || !("requests" in value && "seconds" in value))
    return false;
  return isInRange(value.requests, RATE_REQUESTS_MAX) && isInRange(value.seconds, RATE_SECONDS_MAX);
}

function isInRange(value: unknown, max: number): boolean {
  return typeof value === "number" && Number.isInteger(value) && value >= 1 && value <= max;
}
