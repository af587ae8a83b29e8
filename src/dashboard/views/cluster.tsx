/** The cluster view: the state of the nodes, and a demonstration of Raft. */

import type { VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { Card } from "../app/card.tsx";
import { Mounted } from "../app/mounted.tsx";
import { useServices } from "../app/services.ts";
import { useShortcuts } from "../app/shortcuts.tsx";
import { mountChaos } from "../panels/chaos.ts";
import { mountCharts } from "../panels/charts.ts";
import { type CounterPanel, mountCounter } from "../panels/counter.ts";
import { mountEvents } from "../panels/events.ts";
import { mountLog } from "../panels/log.ts";
import { mountNodes } from "../panels/nodes.ts";
import { mountPromises } from "../panels/promises.ts";
import { mountTopology } from "../panels/topology.ts";
import { mountVerdict } from "../panels/verdict.ts";

export function ClusterPage(): VNode {
  const { store, access, writer } = useServices();
  const counter = useRef<CounterPanel>(undefined);
  const showCounter = (root: HTMLElement): void => {
    counter.current = mountCounter(root, store, writer);
  };
  useShortcuts([
    { key: "i", description: "add 1", run: () => counter.current?.click(1n) },
    { key: "I", description: "add 10", run: () => counter.current?.click(10n) },
    { key: "h", description: "hammer, or stop it", run: () => counter.current?.toggleHammer() },
  ]);
  useLayoutEffect(() => mountVerdict(document.getElementById("verdict") as HTMLElement, store), [store]);
  return (
    <>
      <section id="verdict" aria-labelledby="verdict-heading" tabIndex={-1}>
        <h2 id="verdict-heading" class="sr">
          State of the cluster
        </h2>
      </section>

      <Card name="counter" title="Counter" span={5}>
        <Mounted id="counter" mount={showCounter} />
      </Card>

      <Card name="topology" title="The cluster, live" span={7}>
        <Mounted id="topology" mount={(root) => mountTopology(root, store)} />
      </Card>

      <Card name="chaos" title="Break it" hidden>
        <Mounted id="chaos" mount={(root) => mountChaos(root, store, access)} />
      </Card>

      <Card name="promises" title="What we promised">
        <Mounted id="promises" mount={(root) => mountPromises(root, store, writer)} />
      </Card>

      <Card name="log" title="The log">
        <Mounted id="log" mount={(root) => mountLog(root, store)} />
      </Card>

      <Card name="charts" title="Over time">
        <Mounted id="charts" mount={(root) => mountCharts(root, store)} />
      </Card>

      <Card name="nodes" title="Nodes">
        <Mounted id="nodes" mount={(root) => mountNodes(root, store)} />
      </Card>

      <Card name="events" title="Events">
        <Mounted id="events" mount={(root) => mountEvents(root, store)} />
      </Card>
    </>
  );
}
