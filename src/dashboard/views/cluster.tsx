import type { VNode } from "preact";
import { ChaosPanel } from "../panels/chaos.tsx";
import { ChartsPanel } from "../panels/charts.tsx";
import { CounterPanel } from "../panels/counter.tsx";
import { EventsPanel } from "../panels/events.tsx";
import { LogPanel } from "../panels/log.tsx";
import { NodesPanel } from "../panels/nodes.tsx";
import { PromisesPanel } from "../panels/promises.tsx";
import { TopologyPanel } from "../panels/topology.tsx";
import { VerdictPanel } from "../panels/verdict.tsx";

export function ClusterPage(): VNode {
  return (
    <>
      <VerdictPanel />
      <CounterPanel />
      <TopologyPanel />
      <ChaosPanel />
      <PromisesPanel />
      <LogPanel />
      <ChartsPanel />
      <NodesPanel />
      <EventsPanel />
    </>
  );
}
