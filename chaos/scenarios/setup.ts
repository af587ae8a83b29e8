/** Starts the cluster and the nemesis of a scenario. Spread the result of an `on…` function into a `Scenario`. */

import { type ClusterOptions, ProcessCluster } from "../cluster/process-cluster.ts";
import { Nemesis } from "../nemesis/nemesis.ts";
import { ProxiedNetwork } from "../network/proxied.ts";
import type { FaultableNetwork } from "../network/types.ts";
import type { Harness, Scenario } from "./scenario.ts";

/** The argument of a scenario that injects its faults through the nemesis. */
export interface ScenarioContext {
  readonly cluster: ProcessCluster;
  readonly nemesis: Nemesis;
  readonly harness: Harness;
  /** The duration of scenarios that have no end of their own, ms. */
  readonly durationMs: number;
}

type ScenarioSetup = Pick<Scenario, "expectsNoFailures" | "skipReason" | "setup">;

/** Nodes that are connected directly. */
export function onNodes(
  run: (context: ScenarioContext) => Promise<void>,
  options: ClusterOptions = {},
): ScenarioSetup {
  return {
    expectsNoFailures: false,
    setup: async ({ durationMs }) => {
      const cluster = await ProcessCluster.start(options);
      return {
        cluster,
        run: (harness) => run({ cluster, nemesis: new Nemesis(cluster, harness), harness, durationMs }),
      };
    },
  };
}

/** Nodes behind proxies, whose links can be disturbed without root. */
export function onProxies(
  run: (context: ScenarioContext) => Promise<void>,
  options: ClusterOptions = {},
): ScenarioSetup {
  return {
    ...onNetwork(run, (seed) => new ProxiedNetwork(seed), options),
    skipReason: async () => ProxiedNetwork.skipReason(),
  };
}

/** Nodes on a network whose links can be disturbed. */
export function onNetwork(
  run: (context: ScenarioContext) => Promise<void>,
  createNetwork: (seed: number) => FaultableNetwork | Promise<FaultableNetwork>,
  options: ClusterOptions = {},
): ScenarioSetup {
  return {
    expectsNoFailures: false,
    setup: async ({ random, durationMs }) => {
      const network = await createNetwork(random.below(2 ** 31));
      const cluster = await ProcessCluster.start({ ...options, network });
      return {
        cluster,
        run: async (harness) => {
          await run({ cluster, nemesis: new Nemesis(cluster, harness, network.links), harness, durationMs });
          for (const reason of network.inconclusiveReasons) harness.faults.markInconclusive(reason);
        },
      };
    },
  };
}
