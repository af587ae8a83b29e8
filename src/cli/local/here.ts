/** Finds the other nodes of a local cluster, and its secret, for commands that were given the URL of one node. */

import { StartRefusal } from "../output.ts";
import { type ClusterPlan, storedPlan } from "./cluster-file.ts";
import { isLaunched } from "./control-file.ts";

/**
 * Returns `urls`. If one of them belongs to the local cluster that runs in `data`, adds the URLs of all its nodes, so that
 * the command works while one of them is down or busy.
 */
export function withLocalNodes(urls: readonly string[], data: string): readonly string[] {
  const nodes = planHere(urls, data)?.members.map(({ api }) => api) ?? [];
  return [...new Set([...urls, ...nodes])];
}

/** The secret of the local cluster that runs in `data`, if one of `urls` belongs to it. */
export function localSecret(urls: readonly string[], data: string): string | undefined {
  return planHere(urls, data)?.secret;
}

function planHere(urls: readonly string[], data: string): ClusterPlan | undefined {
  try {
    const plan = storedPlan(data);
    return plan?.members.some(({ api }) => urls.includes(api)) && isLaunched(data) ? plan : undefined;
  } catch (error) {
    // Ignore a damaged file here. `raftally cluster` reports it.
    if (error instanceof StartRefusal) return undefined;
    throw error;
  }
}
