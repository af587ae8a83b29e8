import type { VNode } from "preact";
import { formatTimeSpan } from "../../base/index.ts";
import type { ClusterView } from "../model/view.ts";
import { useCluster } from "./services.ts";

export function Footer(): VNode {
  return (
    <footer class="foot" id="foot">
      <span>{useCluster(describeCluster)}</span>
      <span>{useCluster(describeSource)}</span>
    </footer>
  );
}

function describeCluster({ nodes }: ClusterView): string {
  const status = nodes.find((node) => node.fresh)?.statusSnapshot?.status;
  return status === undefined ? "" : `Cluster ${status.clusterId} · raftally ${status.version}`;
}

function describeSource({ nodes, home }: ClusterView): string {
  const source = `Page from ${home.id ?? new URL(home.url).host}`;
  if (nodes.length === 0) return source;
  const fresh = nodes.filter((node) => node.fresh);
  const oldest = Math.max(0, ...fresh.map(({ ageMs }) => ageMs ?? 0));
  const age = oldest < 1_000 ? "" : `, the oldest status is ${formatTimeSpan(oldest)} old`;
  return `${source} · listening to ${fresh.length} of ${nodes.length} nodes${age}`;
}
