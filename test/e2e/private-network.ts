/** Clusters whose nodes listen beyond loopback, each in a network namespace. The test is a stranger to all of them. */

import { onTestFinished, type TestContext } from "vitest";
import {
  type ClusterOptions,
  type Launch,
  mergedLaunch,
  NamespaceNetwork,
  ProcessCluster,
} from "../../chaos/index.ts";
import { requires } from "../support/capability.ts";
import { LONG_TIMEOUTS } from "../support/timeouts.ts";
import { SECRET } from "./mixed-cluster.ts";

/** An empty variable counts as unset, so the nodes run with the default of `--anonymous-from`. */
export const DEFAULTS: Launch = { env: { RAFTALLY_SECRET: SECRET, RAFTALLY_ANONYMOUS_FROM: "" } };

export async function startOnPrivateNetwork(
  context: TestContext,
  { launch = () => ({}), flags = LONG_TIMEOUTS, ...options }: ClusterOptions,
): Promise<ProcessCluster> {
  requires(context, "namespaces");
  const reason = await NamespaceNetwork.skipReason();
  if (reason !== undefined) context.skip(reason);
  const cluster = await ProcessCluster.start({
    ...options,
    flags,
    network: await NamespaceNetwork.open(),
    launch: (id, directory) => mergedLaunch(DEFAULTS, launch(id, directory)),
  });
  onTestFinished(() => cluster.stop());
  return cluster;
}
