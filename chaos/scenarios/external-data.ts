/** Wraps a cluster whose nodes have their data outside the cluster's directory. */

import { cpSync, existsSync } from "node:fs";
import { join } from "node:path";
import type { ProcessCluster } from "../cluster/process-cluster.ts";
import type { ScenarioCluster } from "./scenario.ts";

/**
 * Returns the cluster for use in a scenario. `halt` also copies `folder` into the cluster's directory, and `stop` also
 * calls `cleanUp`.
 */
export function withExternalData(
  cluster: ProcessCluster,
  folder: string,
  cleanUp: () => void,
): ScenarioCluster {
  return {
    get nodes() {
      return cluster.nodes;
    },
    get crashes() {
      return cluster.crashes;
    },
    client: (first, options) => cluster.client(first, options),
    clientOf: (id, options) => cluster.clientOf(id, options),
    directory: cluster.directory,
    halt: async () => {
      await cluster.halt();
      const copy = join(cluster.directory, "disks");
      if (!existsSync(copy)) cpSync(folder, copy, { recursive: true });
    },
    stop: async () => {
      await cluster.stop();
      cleanUp();
    },
  };
}
