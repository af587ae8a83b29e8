/** The state of the cluster as the page knows it at one moment. It is plain data, recreated after every update. */

import type { ClusterHealth, ObservedNode } from "../../base/index.ts";
import type { ClusterEvent, NodePicture, PictureConfiguration, PictureStatus } from "../../client/index.ts";
import type { Promises } from "./promises.ts";

/** The state of the page's connection to a node. */
export type LinkState =
  /** Pictures arrive. */
  | "live"
  /** Not connected yet, or reconnecting. */
  | "connecting"
  /** No picture for {@link STALE_MS}, although the connection may be open. */
  | "silent"
  /** The page's security policy forbids the connection, because the node joined after the page was loaded. */
  | "blocked";

/** A picture older than this is out of date, ms. Pictures arrive every 250 ms. */
export const STALE_MS = 1_500;

export type MemberRole = "voter" | "learner" | "joining" | "leaving" | "outside";

/** One node, as reported by itself and by the other nodes. */
export interface ViewedNode extends ObservedNode {
  /** From the last picture, if that is current. */
  readonly report: PictureStatus | undefined;
  /** The URL that the page uses for this node, without a trailing slash. */
  readonly url: string;
  /**
   * `joining` and `leaving`: the node votes in only one half of a joint configuration. `outside`: it is not a member.
   */
  readonly membership: MemberRole;
  readonly link: LinkState;
  /** The last picture, of any age. Undefined if there was none. */
  readonly statusSnapshot: NodePicture | undefined;
  /** The number of pictures received from this node. It changes with every new picture. */
  readonly snapshotCount: number;
  /** The time since the page first tried to reach the node, ms. 0 before that. */
  readonly sinceFirstAttemptMs: number;
  /** The age of the last picture, ms. Undefined if there was none. */
  readonly ageMs: number | undefined;
  /** Whether the picture is current. Otherwise the role, the term and other values may be out of date. */
  readonly fresh: boolean;
  /** The nodes that answer the page and have no link to this one. */
  readonly missedBy: readonly string[];
  /** Whether this is the leader, as far as the page knows. */
  readonly leads: boolean;
  /** The number of committed entries that the node has not applied. Undefined if it is not known. */
  readonly lag: number | undefined;
  /** Whether the node lacks entries that were committed a second ago. */
  readonly behind: boolean;
  /** The highest 99th percentile of its recent fsync times, ms. Undefined if there was no fsync. */
  readonly fsyncWorstMs: number | undefined;
  /** Whether the page was loaded from this node. */
  readonly servedPage: boolean;
}

/** An event with a key that is unique on this page. */
export interface FeedEvent extends ClusterEvent {
  /** Made of the node, the event's time, and its number. */
  readonly key: string;
  /** When the page received it, Unix ms. */
  readonly heardAtMs: number;
}

export interface ClusterView {
  /** By the browser's clock, Unix ms. */
  readonly nowMs: number;
  /** The members of the newest known configuration, and any other node of this cluster that answers. In order of id. */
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
  readonly verdict: Verdict;
  readonly promises: Promises;
  /** Oldest first; at most {@link EVENTS_MAX}. */
  readonly events: readonly FeedEvent[];
  /** The node that the page was loaded from, and whether it still answers. */
  readonly home: { readonly id: string | undefined; readonly url: string; readonly responds: boolean };
}

export const EVENTS_MAX = 500;

/**
 * `good`: nothing is wrong. `busy`: something is in progress and will finish by itself. `warn`: the cluster serves, but
 * an operator should act. `bad`: it does not serve, or its data cannot be trusted. `none`: nothing is known yet.
 */
export type Tone = "good" | "busy" | "warn" | "bad" | "none";

/** The health of the cluster in words. */
export interface Verdict {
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

/** The cluster that answers. Another one at the same addresses counts its revisions anew. */
export function currentClusterId({ nodes }: ClusterView): string | undefined {
  return nodes.find(({ statusSnapshot }) => statusSnapshot !== undefined)?.statusSnapshot?.status.clusterId;
}
