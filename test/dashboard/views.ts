/** Creates views of a cluster from recorded status snapshots, without a browser. */

import type { NodePicture } from "../../src/client/index.ts";
import { ClusterModel } from "../../src/dashboard/model/cluster.ts";
import type { ClusterView } from "../../src/dashboard/model/view.ts";
import { type Change, changed, healthy, type Seat } from "./recorded.ts";

const NOW = 1_800_000_000_000;

export function seats(count: number): readonly Seat[] {
  return Array.from({ length: count }, (_, at) => ({
    id: `n${at + 1}`,
    url: `http://127.0.0.1:${4_000 + at}`,
  }));
}

type Changes = Readonly<Record<string, Change | ((picture: NodePicture) => Change) | "unheard">>;

/** The view after each node of a healthy cluster has sent a picture, with these changes. */
export function viewOf(count: number, changes: Changes = {}): ClusterView {
  const all = seats(count);
  const model = new ClusterModel(all[0]?.url ?? "", NOW);
  for (const seat of all) {
    const change = changes[seat.id];
    if (change === "unheard") continue;
    const picture = healthy(all, seat, 0);
    model.addSnapshot(
      seat.url,
      changed(picture, typeof change === "function" ? change(picture) : change),
      NOW,
    );
  }
  return model.view(NOW);
}

/**
 * Like {@link viewOf}, but the nodes `ids` have been silent for a while. Those in `refused` also refuse connections.
 */
export function viewWithout(
  count: number,
  {
    silent = [],
    refused = [],
  }: { readonly silent?: readonly string[]; readonly refused?: readonly string[] },
): ClusterView {
  const all = seats(count);
  const model = new ClusterModel(all[0]?.url ?? "", NOW - 10_000);
  for (const seat of all) model.addSnapshot(seat.url, healthy(all, seat, 0), NOW - 9_000);
  for (const seat of all) {
    if (refused.includes(seat.id)) model.setLinkState(seat.url, "connecting", NOW);
    else if (!silent.includes(seat.id)) model.addSnapshot(seat.url, healthy(all, seat, 0), NOW);
  }
  return model.view(NOW);
}
