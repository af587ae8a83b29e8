import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useAccess, useCluster } from "../app/services.ts";
import type { ControlAddress } from "../chaos/control.ts";
import { useChaos } from "../chaos/use-chaos.ts";
import { ChaosPanel } from "../panels/chaos.tsx";
import { ChartsPanel } from "../panels/charts.tsx";
import { CounterPanel } from "../panels/counter.tsx";
import { EventsPanel } from "../panels/events.tsx";
import { FaultsPanel, NodeFaults } from "../panels/faults.tsx";
import { FindingsPanel } from "../panels/findings.tsx";
import { LogPanel } from "../panels/log.tsx";
import { NodesPanel } from "../panels/nodes.tsx";
import { PromisesPanel } from "../panels/promises.tsx";
import { TopologyPanel } from "../panels/topology.tsx";
import { TrafficPanel } from "../panels/traffic.tsx";
import { VerdictPanel } from "../panels/verdict.tsx";

/** After this many status snapshots (2 s), the view no longer waits to learn whether the cluster is a demo. */
const SNAPSHOTS_AWAITED = 8;

export function ClusterPage(): VNode {
  const { caller, control } = useAccess();
  const isOverdue = useCluster(({ nodes }) =>
    nodes.some(({ snapshotCount }) => snapshotCount > SNAPSHOTS_AWAITED),
  );
  return (
    <>
      <VerdictPanel />
      {control !== undefined ? (
        <Demo control={control} />
      ) : (
        (caller !== undefined || isOverdue) && <Production />
      )}
    </>
  );
}

/** The view of a cluster that was started with `--chaos`. */
function Demo({ control }: { readonly control: ControlAddress }): VNode {
  const chaos = useChaos(control);
  const [selected, select] = useState<string>();
  return (
    <>
      <div class="demo">
        <CounterPanel />
        <FaultsPanel chaos={chaos} />
        <TopologyPanel onSelect={select} />
        <LogPanel />
      </div>
      {selected !== undefined && <NodeFaults chaos={chaos} id={selected} onClose={() => select(undefined)} />}
      <PromisesPanel isDemo />
      <ChaosPanel chaos={chaos} />
      <ChartsPanel />
      <NodesPanel />
      <EventsPanel />
    </>
  );
}

function Production(): VNode {
  return (
    <>
      <TrafficPanel />
      <FindingsPanel />
      <NodesPanel />
      <ChartsPanel showsRequests />
      <EventsPanel />
      <TopologyPanel />
      <CounterPanel />
      <PromisesPanel />
      <LogPanel />
    </>
  );
}
