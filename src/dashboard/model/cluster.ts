/** Combines the status snapshots of all nodes into one view of the cluster. It uses neither a clock nor the DOM. */

import { judgeHealth } from "../../base/index.ts";
import type { ClusterEvent, NodePicture, PictureConfiguration } from "../../client/index.ts";
import { PromiseTracker } from "./promises.ts";
import { judge } from "./verdict.ts";
import {
  type ClusterView,
  EVENTS_MAX,
  type FeedEvent,
  type LinkState,
  type MemberRole,
  STALE_MS,
  type ViewedNode,
} from "./view.ts";

/** The latest data received from one node. */
interface KnownNode {
  readonly id: string;
  readonly url: string;
  readonly statusSnapshot: NodePicture;
  readonly receivedAtMs: number;
  readonly snapshotCount: number;
  /** The p99 fsync durations of recent status snapshots. */
  readonly fsync: readonly { readonly atMs: number; readonly ms: number }[];
}

/** The state of the page's connection to one URL. */
interface Connection {
  readonly state: LinkState;
  /** When the page first tried to connect, Unix ms. */
  readonly firstAttemptAtMs: number;
  /** When the connection broke, Unix ms. Undefined if it is open or was never established. */
  readonly brokeAtMs: number | undefined;
}

/** An fsync duration is kept for this many ms, so a warning about a slow fsync stays visible for that long. */
const FSYNC_MEMORY_MS = 5_000;
/** A node that is no longer a member is forgotten after it has been silent for this many ms. */
const FORMER_NODE_MS = 60_000;
/** A node counts as lagging if it has not applied the entries that were committed this many ms ago. */
const BEHIND_MS = 1_000;

/** Accumulates the status snapshots and events of all nodes. `nowMs` is always the browser's time, Unix ms. */
export class ClusterModel {
  readonly #homeUrl: string;
  /** When the page started or resumed listening to the nodes, Unix ms. */
  #listeningSinceMs: number;
  #homeId: string | undefined;
  #clusterId: string | undefined;
  readonly #known = new Map<string, KnownNode>();
  readonly #connections = new Map<string, Connection>();
  #configuration: PictureConfiguration | undefined;
  /** The commit indexes seen within the last {@link BEHIND_MS}, plus the last index seen before that. Oldest first. */
  #commits: { readonly atMs: number; readonly commit: number }[] = [];
  #promiseTracker: PromiseTracker = new PromiseTracker();
  #events: readonly FeedEvent[] = [];
  readonly #eventKeys = new Set<string>();

  constructor(homeUrl: string, nowMs: number) {
    this.#homeUrl = homeUrl;
    this.#listeningSinceMs = nowMs;
  }

  /** The URLs to subscribe to. The page's own origin comes first. */
  streamUrls(): readonly string[] {
    const others = (this.#configuration?.members ?? [])
      .filter(({ id }) => id !== this.#homeId)
      .map(({ api }) => api);
    return [...new Set([this.#homeUrl, ...others])];
  }

  setLinkState(url: string, state: LinkState, nowMs: number): void {
    const before = this.#connections.get(url);
    const broke = before?.state === "live" ? nowMs : before?.brokeAtMs;
    const brokeAtMs = state === "live" ? undefined : broke;
    this.#connections.set(url, { state, firstAttemptAtMs: before?.firstAttemptAtMs ?? nowMs, brokeAtMs });
  }

  /**
   * Restarts the grace period before the page reports that no node responds. Call this while the streams are closed,
   * because silence then does not mean that nodes are down.
   */
  resetWait(nowMs: number): void {
    this.#listeningSinceMs = nowMs;
  }

  /** Drops a URL that is no longer used. */
  forget(url: string): void {
    this.#connections.delete(url);
  }

  addSnapshot(url: string, statusSnapshot: NodePicture, nowMs: number): void {
    const { id, clusterId } = statusSnapshot.status;
    if (clusterId !== "" && clusterId !== this.#clusterId) this.#switchCluster(clusterId);
    this.#promiseTracker.addSnapshot(statusSnapshot);
    if (url === this.#homeUrl) this.#homeId = id;
    this.setLinkState(url, "live", nowMs);
    const before = this.#known.get(id);
    const recent = (before?.fsync ?? []).filter(({ atMs }) => nowMs - atMs < FSYNC_MEMORY_MS);
    const fsync =
      statusSnapshot.fsync === undefined
        ? recent
        : [...recent, { atMs: nowMs, ms: statusSnapshot.fsync.p99 }];
    const snapshotCount = (before?.snapshotCount ?? 0) + 1;
    this.#known.set(id, { id, url, statusSnapshot, receivedAtMs: nowMs, snapshotCount, fsync });
    this.#configuration = this.#newestConfiguration(nowMs) ?? this.#configuration;
    this.#forgetFormer(nowMs);
    this.#recordCommit(statusSnapshot.status.commit, nowMs);
  }

  addEvent(event: ClusterEvent, nowMs: number): void {
    // A restarted node reuses sequence numbers, so the key includes the timestamp.
    const key = `${event.node}/${event.atMs}/${event.seq}`;
    if (this.#eventKeys.has(key)) return;
    this.#eventKeys.add(key);
    const all = [...this.#events, { ...event, key, heardAtMs: nowMs }];
    // Events can arrive out of order, because a new stream begins with past events and the nodes' clocks may differ.
    if (all.length > 1 && event.atMs < (all.at(-2)?.atMs ?? 0)) all.sort((a, b) => a.atMs - b.atMs);
    for (const gone of all.slice(0, -EVENTS_MAX)) this.#eventKeys.delete(gone.key);
    this.#events = all.slice(-EVENTS_MAX);
  }

  view(nowMs: number): ClusterView {
    const facts = this.#facts(nowMs);
    const verdict = judge({ ...facts, waitedMs: nowMs - this.#listeningSinceMs });
    return { ...facts, verdict };
  }

  #facts(nowMs: number): Omit<ClusterView, "verdict"> {
    const present = [...this.#known.values()].filter((known) => this.#isFresh(known, nowMs));
    const term = Math.max(0, ...present.map(({ statusSnapshot }) => statusSnapshot.status.term));
    const seen = this.#ids(nowMs).map((id) => this.#nodeView(id, nowMs, present));
    const health = judgeHealth(seen, this.#configuration);
    const nodes = seen.map((node) => (node.id === health.leader ? { ...node, leads: true } : node));
    const leader = nodes.find(({ leads }) => leads);
    const home = this.#connections.get(this.#homeUrl);
    const homeKnown = this.#homeId === undefined ? undefined : this.#known.get(this.#homeId);
    return {
      nowMs,
      nodes,
      health,
      configuration: this.#configuration,
      leader,
      promises: this.#promiseTracker.promises(
        leader?.fresh === true ? leader.statusSnapshot?.status.revision : undefined,
        nowMs,
      ),
      term,
      commit: this.#commits.at(-1)?.commit ?? 0,
      events: this.#events,
      home: {
        id: this.#homeId,
        url: this.#homeUrl,
        responds: home?.state === "live" && homeKnown !== undefined && this.#isFresh(homeKnown, nowMs),
      },
    };
  }

  /** @param present - the nodes with current data. */
  #nodeView(id: string, nowMs: number, present: readonly KnownNode[]): ViewedNode {
    const known = this.#known.get(id);
    const url = this.#nodeUrl(id) ?? known?.url ?? "";
    const fresh = known !== undefined && this.#isFresh(known, nowMs);
    const others = present.filter((other) => other.id !== id);
    const connection = this.#connections.get(url);
    // If the page has lost its connection to this node, ignore earlier reports from peers that the node is reachable,
    // because they are out of date.
    const lostAtMs = fresh ? 0 : (connection?.brokeAtMs ?? 0);
    const reportsReachable = (other: KnownNode): boolean | undefined => {
      const reachable = other.statusSnapshot.status.peers.find((peer) => peer.id === id)?.reachable;
      return reachable === true && other.receivedAtMs < lostAtMs ? undefined : reachable;
    };
    const { status, digests = [] } = known?.statusSnapshot ?? {};
    const applied = status?.applied;
    const commit = this.#commits.at(-1)?.commit;
    const fsync = (known?.fsync ?? []).filter(({ atMs }) => nowMs - atMs < FSYNC_MEMORY_MS);
    return {
      id,
      url,
      membership: memberRole(id, this.#configuration),
      link: this.#linkState(url, fresh),
      statusSnapshot: known?.statusSnapshot,
      snapshotCount: known?.snapshotCount ?? 0,
      sinceFirstAttemptMs: connection === undefined ? 0 : nowMs - connection.firstAttemptAtMs,
      ageMs: known === undefined ? undefined : Math.max(0, nowMs - known.receivedAtMs),
      fresh,
      report: fresh ? status : undefined,
      digests:
        status?.digest === undefined ? [] : [...digests, { index: status.applied, digest: status.digest }],
      reachedBy: others.filter((other) => reportsReachable(other) === true).map((other) => other.id),
      missedBy: others.filter((other) => reportsReachable(other) === false).map((other) => other.id),
      leads: false,
      lag: applied === undefined || commit === undefined ? undefined : Math.max(0, commit - applied),
      behind: fresh && (applied ?? 0) < this.#commitAt(nowMs - BEHIND_MS),
      fsyncWorstMs: fsync.length === 0 ? undefined : Math.max(...fsync.map(({ ms }) => ms)),
      servedPage: id === this.#homeId,
    };
  }

  #linkState(url: string, fresh: boolean): LinkState {
    if (fresh) return "live";
    const state = this.#connections.get(url)?.state ?? "connecting";
    return state === "live" ? "silent" : state;
  }

  #nodeUrl(id: string): string | undefined {
    if (id === this.#homeId) return this.#homeUrl;
    return this.#configuration?.members.find((member) => member.id === id)?.api;
  }

  /**
   * The IDs of all members, and of any other node that responds, such as a joining node or a node unaware of its
   * removal.
   */
  #ids(nowMs: number): readonly string[] {
    const members = (this.#configuration?.members ?? []).map(({ id }) => id);
    const unknownPeers = [...this.#known.values()]
      .filter((known) => this.#isFresh(known, nowMs))
      .map(({ id }) => id);
    return [...new Set([...members, ...unknownPeers])].sort();
  }

  #isFresh({ url, receivedAtMs }: KnownNode, nowMs: number): boolean {
    return nowMs - receivedAtMs < STALE_MS && this.#connections.get(url)?.state === "live";
  }

  /**
   * Forgets former members that have long been silent, so that memory does not grow while the page stays open for
   * days.
   */
  #forgetFormer(nowMs: number): void {
    const members = this.#configuration?.members ?? [];
    for (const [id, { receivedAtMs }] of this.#known) {
      if (nowMs - receivedAtMs > FORMER_NODE_MS && !members.some((member) => member.id === id))
        this.#known.delete(id);
    }
  }

  /**
   * The leader's configuration. Without a leader, it is taken from the node with the highest term and the longest
   * log.
   */
  #newestConfiguration(nowMs: number): PictureConfiguration | undefined {
    const rank = ({ statusSnapshot: { status } }: KnownNode): readonly number[] => [
      status.role === "leader" ? 1 : 0,
      status.term,
      status.last,
    ];
    const running = [...this.#known.values()].filter(
      (known) => this.#isFresh(known, nowMs) && known.statusSnapshot.status.configuration.members.length > 0,
    );
    running.sort((a, b) => compare(rank(b), rank(a)));
    return running[0]?.statusSnapshot.status.configuration;
  }

  /**
   * Records the cluster ID. If a different cluster now responds at the same URLs, the old cluster's data is
   * discarded.
   */
  #switchCluster(clusterId: string): void {
    if (this.#clusterId !== undefined) {
      this.#known.clear();
      this.#promiseTracker = new PromiseTracker();
      this.#commits = [];
      this.#configuration = undefined;
    }
    this.#clusterId = clusterId;
  }

  #recordCommit(commit: number, nowMs: number): void {
    if (commit <= (this.#commits.at(-1)?.commit ?? -1)) return;
    this.#commits.push({ atMs: nowMs, commit });
    const old = this.#commits.findLastIndex(({ atMs }) => atMs <= nowMs - BEHIND_MS);
    if (old > 0) this.#commits = this.#commits.slice(old);
  }

  /** The highest commit index that the page had seen by `atMs`. */
  #commitAt(atMs: number): number {
    return this.#commits.findLast((record) => record.atMs <= atMs)?.commit ?? 0;
  }
}

function memberRole(id: string, configuration: PictureConfiguration | undefined): MemberRole {
  if (configuration === undefined) return "outside";
  const { voters, outgoing, learners } = configuration;
  if (learners.includes(id)) return "learner";
  if (voters.includes(id)) return outgoing.length > 0 && !outgoing.includes(id) ? "joining" : "voter";
  return outgoing.includes(id) ? "leaving" : "outside";
}

function compare(a: readonly number[], b: readonly number[]): number {
  const first = a.findIndex((value, position) => value !== b[position]);
  return first < 0 ? 0 : (a[first] ?? 0) - (b[first] ?? 0);
}
