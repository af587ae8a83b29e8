/**
 * Divides --stop-timeout among the phases of a graceful stop. The leadership transfer and the two steps before the HTTP port closes
 * share half of it. A quarter is for the last responses, an eighth for a running snapshot, and the rest for closing files.
 */

/** The example configuration of HAProxy needs up to 400 ms to notice that /readyz fails. */
const STEP_MS_MAX = 500;

interface Phases {
  drain(graceMs: number): Promise<void>;
  close(graceMs: number, stepMs: number): Promise<void>;
}

interface StoppingNode {
  readonly id: string;
  readonly voters: readonly string[];
}

export async function stopServing(
  phases: Phases,
  timeoutMs: number,
  { id, voters }: StoppingNode,
): Promise<void> {
  const halfTimeMs = performance.now() + timeoutMs / 2;
  await phases.drain(timeoutMs / 2);
  const leftMs = Math.max(0, halfTimeMs - performance.now());
  // Without another voter, no node can take over, so waiting would only refuse the callers' writes for longer.
  const hasOtherVoter = voters.some((voter) => voter !== id);
  const stepMs = hasOtherVoter ? Math.min(leftMs / 2, timeoutMs / 16, STEP_MS_MAX) : 0;
  await phases.close(timeoutMs / 4, stepMs);
}

/** Aborts when the stop should abandon a running snapshot, which can take minutes. */
export function snapshotDeadline(timeoutMs: number): AbortSignal {
  return AbortSignal.timeout(Math.ceil(timeoutMs / 8));
}
