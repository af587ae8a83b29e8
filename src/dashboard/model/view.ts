/** The page's current view of the cluster. It is plain data, and is rebuilt after every update. */

import type { ClusterHealth, ObservedNode } from "../../base/index.ts";
import type { ClusterEvent, NodePicture, PictureConfiguration, PictureStatus } from "../../client/index.ts";
import type { Promises } from "./promises.ts";

/** The state of the page's connection to a node. */
export type LinkState =
  /** Status snapshots are arriving. */
  | "live"
  /** Not connected yet, or reconnecting. */
  | "connecting"
  /** No status snapshot has arrived for {@link STALE_MS}, although the connection may be open. */
  | "silent"
  /** The Content Security Policy forbids the connection, because the node joined after the page was loaded. */
  | "blocked";

export const SNAPSHOT_INTERVAL_MS = 250;
/** A status snapshot is stale after this many ms. */
export const STALE_MS = 1_500;
/** A node that has never responded is reported as down after this many ms, or sooner if a peer cannot reach it either. */
export const FIRST_RESPONSE_MS = 4_000;

/** How the page reaches a node. */
export type Route =
  /** The node has responded at the URL that it advertises. */
  | "advertised"
  /** The node has responded at another URL. That may be a load balancer, which sends the next request elsewhere. */
  | "other"
  /** The node's status arrives only through the node that serves the page. */
  | "relayed"
  /** Nothing has arrived from the node. */
  | "none";

export type MemberRole = "voter" | "learner" | "joining" | "leaving" | "outside";

/** One node, as reported by itself and by the other nodes. */
export interface ViewedNode extends ObservedNode {
  /** The node's status from its last snapshot. Undefined if that snapshot is stale. */
  readonly report: PictureStatus | undefined;
  /** The URL at which the node has responded, or else the URL that it advertises. It has no trailing slash. */
  readonly url: string;
  readonly route: Route;
  /**
   * The node's role in the configuration. During a membership change, a `joining` node is only among the new voters,
   * and a `leaving` node only among the old voters. An `outside` node is not a member.
   */
  readonly membership: MemberRole;
  readonly link: LinkState;
  /** The last status snapshot, even if it is stale. Undefined if none has arrived. */
  readonly statusSnapshot: NodePicture | undefined;
  /** The number of status snapshots received from this node. Panels compare it to detect a new snapshot. */
  readonly snapshotCount: number;
  /** The time since the page first tried to connect to the node, ms. It is 0 before the first attempt. */
  readonly sinceFirstAttemptMs: number;
  /** The age of the last status snapshot, ms. Undefined if none has arrived. */
  readonly ageMs: number | undefined;
  /** Whether the last status snapshot is current. If not, the role, the term and other values may be out of date. */
  readonly fresh: boolean;
  /** The IDs of the responding nodes that report this node as unreachable. */
  readonly missedBy: readonly string[];
  readonly leads: boolean;
  /** The number of committed entries that the node has not applied. Undefined if it is not known. */
  readonly lag: number | undefined;
  /** Whether the node has not yet applied entries that were committed a second ago. */
  readonly behind: boolean;
  /** The node's highest recent p99 fsync duration, ms. Undefined if it did no fsync recently. */
  readonly fsyncWorstMs: number | undefined;
  readonly servedPage: boolean;
}

/** A node that is still reading its data directory reports the state `forming`, and 0 for every index. */
export function isStarting(status: PictureStatus | undefined): boolean {
  return status?.state === "forming" && status.incarnation === "";
}

export interface FeedEvent extends ClusterEvent {
  /** Combines the node ID with the event's timestamp and sequence number. */
  readonly key: string;
  /** When the page received the event, Unix ms. */
  readonly heardAtMs: number;
}

export interface ClusterView {
  /** When this view was built, Unix ms by the browser's clock. */
  readonly nowMs: number;
  /** The members of the newest known configuration, and any other responding node of this cluster, sorted by ID. */
  readonly nodes: readonly ViewedNode[];
  /** The newest configuration that any node reports. */
  readonly configuration: PictureConfiguration | undefined;
  /** The node whose {@link ViewedNode.leads} is true. The page may not be able to reach it. */
  readonly leader: ViewedNode | undefined;
  /** The highest term among the nodes with current data. */
  readonly term: number;
  /** The highest commit index that any node has reported. */
  readonly commit: number;
  readonly health: ClusterHealth;
  readonly verdict: ClusterVerdict;
  readonly promises: Promises;
  /** The last {@link EVENTS_MAX} events, oldest first. */
  readonly events: readonly FeedEvent[];
  /** The node that served the page, and whether it still responds. */
  readonly home: { readonly id: string | undefined; readonly url: string; readonly responds: boolean };
}

/** Whether the node has responded at {@link ViewedNode.url}, so that the page may send requests there. */
export function hasWorkingUrl({ route }: ViewedNode): boolean {
  return route === "advertised" || route === "other";
}

/** The base of links that load a page. It names another node while the node that served this page is down. */
export function respondingBase({ home, nodes }: ClusterView): string {
  return home.responds ? "." : (nodes.find((node) => node.fresh && hasWorkingUrl(node))?.url ?? ".");
}

/**
 * Returns the ID of the node at the page's origin, if the page sees the rest of the cluster only through that node. The
 * page then cannot distinguish a node that is down from a node that is cut off from that node.
 */
export function soleRelay(nodes: readonly ViewedNode[]): string | undefined {
  const [only, ...others] = nodes.filter(hasWorkingUrl);
  if (only === undefined || others.length > 0 || !only.fresh || !only.servedPage) return undefined;
  return only.route === "other" || nodes.some(({ route }) => route === "relayed") ? only.id : undefined;
}

export const EVENTS_MAX = 500;

/**
 * `good`: nothing is wrong. `busy`: something is in progress and will finish by itself. `warn`: the cluster serves, but
 * an operator should act. `bad`: it does not serve, or its data cannot be trusted. `none`: nothing is known yet.
 */
export type Tone = "good" | "busy" | "warn" | "bad" | "none";

export interface ClusterVerdict {
  readonly kind: VerdictKind;
  readonly tone: Tone;
  /** One line: "3 of 3 nodes, n2 leads term 7, can lose 1 more". */
  readonly sentence: string;
  /** Further information, one sentence each. The most urgent comes first. */
  readonly notes: readonly string[];
  /** The nodes that the sentence and the notes are about. */
  readonly concerns: readonly string[];
}

export type VerdictKind =
  | "unheard"
  | "lost"
  | "forming"
  | "digests"
  | "noQuorum"
  | "electing"
  | "twoLeaders"
  | "healthy"
  | "degraded"
  | "changing";

/** The ID of the responding cluster. Revisions are comparable only while this ID stays the same. */
export function currentClusterId({ nodes }: ClusterView): string | undefined {
  return nodes.find(({ statusSnapshot }) => statusSnapshot !== undefined)?.statusSnapshot?.status.clusterId;
}

/** Whether the cluster is known to have no leader. False if the page may not read the nodes' status. */
export function isLeaderless({ nodes, leader }: ClusterView): boolean {
  return nodes.length > 0 && leader === undefined;
}
