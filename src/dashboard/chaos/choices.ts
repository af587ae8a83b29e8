/** Computes the fault buttons and the status text for each node of a local cluster. It does not use the DOM. */

import type { ChaosAction, Cut, LocalNode, LocalState, NodeVerb } from "./control.ts";

export interface Choice {
  readonly verb: NodeVerb;
  readonly text: string;
  readonly enabled: boolean;
}

/** The buttons for a node. There are always four, so that their positions do not change. */
export function nodeChoices({ state }: LocalNode): readonly Choice[] {
  const alive = state === "running" || state === "paused";
  const exists = state !== "gone";
  return [
    { verb: "kill", text: "Kill", enabled: alive || state === "starting" },
    state === "paused"
      ? { verb: "resume", text: "Resume", enabled: true }
      : { verb: "pause", text: "Pause", enabled: state === "running" },
    state === "stopped"
      ? { verb: "start", text: "Start", enabled: true }
      : { verb: "restart", text: "Restart", enabled: alive },
    { verb: "wipe", text: "Wipe and replace…", enabled: exists },
  ];
}

/** Describes a node's process and any blocked network links, for example "stopped, back by itself in 8 s". */
export function stateText(node: LocalNode, { links }: LocalState): string {
  const parts: string[] = [node.state === "gone" ? "replaced" : node.state];
  if (node.pid !== undefined && (node.state === "running" || node.state === "paused"))
    parts.push(`pid ${node.pid}`);
  if (node.state === "stopped" && node.backInMs !== undefined) {
    parts.push(`back by itself in ${Math.max(0, Math.ceil(node.backInMs / 1_000))} s`);
  }
  if (node.progress !== undefined) parts.push(node.progress);
  const others = links.cut.filter((pair) => pair.includes(node.id)).map(([a, b]) => (a === node.id ? b : a));
  if (others.length > 0) parts.push(`cut off from ${[...new Set(others)].sort().join(", ")}`);
  const blockedSenders = (links.oneWay ?? []).filter(([, to]) => to === node.id).map(([from]) => from);
  if (blockedSenders.length > 0) parts.push(`does not hear ${blockedSenders.join(", ")}`);
  return parts.join(", ");
}

/** Which traffic of the selected nodes is dropped: all of it, outgoing only (`mute`), or incoming only (`deaf`). */
export type Direction = "both" | "mute" | "deaf";

export const DIRECTIONS: readonly { readonly direction: Direction; readonly text: string }[] = [
  { direction: "both", text: "in both directions" },
  { direction: "mute", text: "only what they say" },
  { direction: "deaf", text: "only what they hear" },
];

/** The network partition between the selected nodes and the others. Undefined if either group is empty. */
export function cutForSelection(
  nodes: readonly LocalNode[],
  checked: ReadonlySet<string>,
  direction: Direction,
): Cut | undefined {
  const present = nodes.filter(({ state }) => state !== "gone").map(({ id }) => id);
  const groups = [present.filter((id) => checked.has(id)), present.filter((id) => !checked.has(id))];
  if (groups.some((group) => group.length === 0)) return undefined;
  return { groups: direction === "deaf" ? groups.toReversed() : groups, oneWay: direction !== "both" };
}

/** The actions that undo every fault. */
export function repairs({ nodes, links: { cut, oneWay = [] } }: LocalState): readonly ChaosAction[] {
  const starts = nodes
    .filter(({ state }) => state === "stopped" || state === "paused")
    .map(
      ({ id, state }): ChaosAction => ({ kind: "node", id, verb: state === "paused" ? "resume" : "start" }),
    );
  return cut.length + oneWay.length === 0
    ? starts
    : [{ kind: "links", groups: [], oneWay: false }, ...starts];
}
