/** The cluster view: the state of the nodes, and a demonstration of Raft. */

import type { VNode } from "preact";
import { Card } from "../app/card.tsx";
import { Mounted } from "../app/mounted.tsx";
import { useServices } from "../app/services.ts";
import { ChaosPanel } from "../panels/chaos.tsx";
import { mountCharts } from "../panels/charts.ts";
import { CounterPanel } from "../panels/counter.tsx";
import { EventsPanel } from "../panels/events.tsx";
import { mountLog } from "../panels/log.ts";
import { mountNodes } from "../panels/nodes.ts";
import { PromisesPanel } from "../panels/promises.tsx";
import { mountTopology } from "../panels/topology.ts";
import { VerdictPanel } from "../panels/verdict.tsx";

export function ClusterPage(): VNode {
  const { store } = useServices();
  return (
    <>
      <VerdictPanel />

      <CounterPanel />

      <Card name="topology" title="The cluster, live" span={7}>
        <Mounted id="topology" mount={(root) => mountTopology(root, store)} />
      </Card>

      <ChaosPanel />

      <PromisesPanel />

      <Card name="log" title="The log">
        <Mounted id="log" mount={(root) => mountLog(root, store)} />
      </Card>

      <Card name="charts" title="Over time">
        <Mounted id="charts" mount={(root) => mountCharts(root, store)} />
      </Card>

      <Card name="nodes" title="Nodes">
        <Mounted id="nodes" mount={(root) => mountNodes(root, store)} />
      </Card>

      <EventsPanel />
    </>
  );
}
