import { sleep } from "../connection/sleep.ts";
import type { LimitOptions, LimitResult, LimitVerdict } from "./limit.ts";

export interface WaitForLimitOptions extends Omit<LimitOptions, "idempotencyKey" | "place"> {
  /** The longest wait, 60,000 by default. A check in flight is still awaited, for up to `timeoutMs`. */
  readonly waitMs?: number;
}

/** The pause while holds are in the way, which can be released at any time. A concurrency limit advises the same. */
const POLL_MS = 1_000;
/** A longer timer would fire at once. */
const SLEEP_MS_MAX = 2 ** 31 - 1;

function pauseMs({ held, retryAfterMs }: LimitVerdict): number {
  return held && retryAfterMs < Infinity ? Math.min(retryAfterMs, POLL_MS) : retryAfterMs;
}

/** Repeats `check` only after a refusal, because a check that has failed may have counted. */
export async function waitForLimit(
  check: (options: LimitOptions) => Promise<LimitResult>,
  { waitMs = 60_000, ...options }: WaitForLimitOptions,
): Promise<LimitResult> {
  if (typeof waitMs !== "number" || !(waitMs >= 0))
    throw new RangeError("waitMs must be a number, 0 or more");
  const deadline = performance.now() + waitMs;
  for (;;) {
    const result = await check(options);
    const leftMs = deadline - performance.now();
    const ms = Math.max(...(result.limits ?? [result]).map(pauseMs));
    if (result.allowed || leftMs <= 0 || ms === Infinity || ms > Math.max(leftMs, POLL_MS)) return result;
    await sleep(
      Math.min(leftMs, SLEEP_MS_MAX, ms + Math.random() * Math.min(ms / 4, POLL_MS)),
      options.signal,
    );
    if (options.signal?.aborted) throw options.signal.reason;
  }
}
