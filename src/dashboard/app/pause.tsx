import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { sleep } from "../../client/doctor/index.ts";
import { ManualLink } from "./manual-link.tsx";
import { useAccess, useCluster, useServices } from "./services.ts";

const POLL_MS = 2_000;

/** Says that the cluster waits for `raftally resume`. Renders nothing otherwise. */
export function PauseCard(): VNode | null {
  const { lockedOut } = useAccess();
  const restoredFrom = useRestoredFrom();
  if (!lockedOut && restoredFrom === undefined) return null;
  return (
    <div class="card access access-pause" id="pause" role="status">
      <h2>This cluster is paused</h2>
      <p>
        It was restored or recovered, and may lack its latest writes
        {restoredFrom !== undefined && `, from ${restoredFrom} on`}. It serves only the operator token, and
        sends no webhook, until the operator has{" "}
        <ManualLink path="/docs/operations/backups#repair-and-resume">repaired it</ManualLink> and runs{" "}
        <code>raftally resume</code>.
      </p>
    </div>
  );
}

/** Status snapshots do not show a pause, so the operator's page polls the status until the cluster is not paused. */
function useRestoredFrom(): string | undefined {
  const { writer } = useServices();
  const isOperator = useAccess().caller?.operator === true;
  // A pause begins only with a restart of the cluster, which elects a leader.
  const election = useCluster(({ leader }) => `${leader?.report?.clusterId} ${leader?.report?.term}`);
  const [restoredFrom, setRestoredFrom] = useState<string | undefined>(undefined);
  useEffect(() => {
    if (!isOperator) return setRestoredFrom(undefined);
    const stopped = new AbortController();
    const poll = async ({ signal }: AbortController): Promise<void> => {
      for (; !signal.aborted; await sleep(POLL_MS)) {
        const status = await writer
          .client()
          .status({ signal })
          .catch(() => undefined);
        if (status === undefined) continue;
        setRestoredFrom(status.paused?.restoredFrom);
        if (status.paused === undefined) return;
      }
    };
    void poll(stopped);
    return () => stopped.abort();
  }, [writer, isOperator, election]);
  return restoredFrom;
}
