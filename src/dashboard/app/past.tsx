import type { VNode } from "preact";
import { useCallback } from "preact/hooks";
import { useCluster } from "./services.ts";

/** The time at which the clock of `raftally dev --from-backup` stands. Undefined for any other cluster. */
export function useStoppedAt(): string | undefined {
  return useCluster(({ nodes }) => nodes[0]?.report?.stoppedAt);
}

/** Returns the browser's clock, or the stopped clock of a node that shows the past. */
export function useClock(): () => number {
  const stoppedAt = useStoppedAt();
  return useCallback(() => (stoppedAt === undefined ? Date.now() : Date.parse(stoppedAt)), [stoppedAt]);
}

/** Says that the page shows a copy of the past. Renders nothing otherwise. */
export function PastCard(): VNode | null {
  const stoppedAt = useStoppedAt();
  if (stoppedAt === undefined) return null;
  return (
    <div class="card access access-pause" id="past" role="status">
      <h2>This is a copy of the past</h2>
      <p>
        This throwaway node was started from a backup, and its clock stands at {stoppedAt}. Changes do not
        reach the real cluster, and no webhook is sent.
      </p>
    </div>
  );
}
