/** A cluster of real processes that can reach each other only at their peer addresses, as in containers. */

import { onTestFinished } from "vitest";
import { freePorts, type Launch, ProcessCluster } from "../../chaos/index.ts";
import { NEWEST_VERSION, NO_CONNECTION_REASON } from "../../src/base/index.ts";
import { until } from "../support/until.ts";

/** Each node advertises an API URL on a port where nothing listens. */
export async function startWithDeadUrls(
  launch: (id: string) => Launch = () => ({}),
): Promise<ProcessCluster> {
  const urls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
  const cluster = await ProcessCluster.start({
    launch: (id) => ({ ...launch(id), flags: ["--advertise", urls[Number(id.slice(1)) - 1] ?? ""] }),
  });
  await until(async () => {
    const statuses = await Promise.all(cluster.urls.map(readStatus));
    return statuses.every(
      ({ configuration: { version, members } }) =>
        version === NEWEST_VERSION && members.every(({ api }) => urls.includes(api)),
    );
  }, "all nodes know the advertised URLs");
  return cluster;
}

interface Status {
  readonly configuration: {
    readonly version?: number;
    readonly members: readonly { readonly api: string }[];
  };
}

async function readStatus(url: string): Promise<Status> {
  return (await (await fetch(`${url}/v1/cluster`)).json()) as Status;
}

/** Uses `/readyz`, which needs no token. */
export async function findRoles(cluster: ProcessCluster): Promise<{ leader: string; follower: string }> {
  const leader = await until(async () => {
    for (const { id, url } of cluster.nodes) {
      const response = await fetch(`${url}/readyz?leader`);
      await response.body?.cancel();
      if (response.ok) return id;
    }
    return undefined;
  }, "a node leads");
  return { leader, follower: cluster.nodes.find(({ id }) => id !== leader)?.id ?? "" };
}

export async function makeLeader(cluster: ProcessCluster, id: string, token?: string): Promise<void> {
  await until(async () => {
    const { leader } = await findRoles(cluster);
    if (leader === id) return true;
    const client = cluster.clientOf(leader, { timeoutMs: 2_000, ...(token === undefined ? {} : { token }) });
    await client.transfer(id).catch(() => undefined);
    return false;
  }, `${id} leads`);
}

/** Collects, until the test ends, the nodes that are not ready for lack of a request connection. */
export function watchLostConnections(cluster: ProcessCluster): ReadonlySet<string> {
  const lost = new Set<string>();
  const timer = setInterval(() => {
    for (const { id, url } of cluster.nodes)
      fetch(`${url}/readyz`)
        .then(async (response) => (await response.text()).includes(NO_CONNECTION_REASON) && lost.add(id))
        .catch(() => undefined);
  }, 200);
  onTestFinished(() => clearInterval(timer));
  return lost;
}
