/** Turns authentication off in a cluster of real nodes. */

import type { ProcessCluster } from "../../chaos/index.ts";
import type { RaftallyClient } from "../../src/client/index.ts";
import { until } from "./until.ts";

/** Resolves when every node serves anonymous clients. A follower refuses them until it has applied the change. */
export async function openAccess(cluster: ProcessCluster, operator: RaftallyClient): Promise<void> {
  await operator.setAccess("everything");
  for (const { id, url } of cluster.nodes) {
    const isOpen = async (): Promise<boolean> => {
      const response = await fetch(`${url}/v1/cluster`);
      await response.text();
      return response.ok;
    };
    await until(isOpen, `${id} serves anonymous clients`);
  }
}
