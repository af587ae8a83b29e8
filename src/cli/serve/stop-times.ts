/** Divides --stop-timeout among the phases of a graceful stop. At least an eighth remains for closing files. */

/** The example configuration of HAProxy needs up to 400 ms to notice that /readyz fails. */
const STEP_MS_MAX = 500;

interface StopTimes {
  readonly transferMs: number;
  /** For each of the two steps in which callers move to other nodes, before the HTTP port closes. */
  readonly stepMs: number;
  readonly lastResponsesMs: number;
}

export function divideStopTimeout(timeoutMs: number, memberCount: number): StopTimes {
  // The callers of a single node have nowhere else to go.
  const stepMs = memberCount > 1 ? Math.min(timeoutMs / 16, STEP_MS_MAX) : 0;
  return { transferMs: timeoutMs / 2, stepMs, lastResponsesMs: timeoutMs / 4 };
}
