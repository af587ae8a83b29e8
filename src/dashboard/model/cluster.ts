/** Combines the status snapshots of all nodes into one view of the cluster. It uses neither a clock nor the DOM. */

import { judgeHealth } from "../../base/index.ts";
import type { ClusterEvent, NodePicture, PictureConfiguration } from "../../client/index.ts";
import { Connections, isAdvertisedUrl } from "./connections.ts";
import { PromiseTracker } from "./promises.ts";
import { judge } from "./verdict.ts";
import {
  type ClusterView,
  EVENTS_MAX,
  type FeedEvent,
  isStarting,
  type LinkState,
  type MemberRole,
  type Route,
  STALE_MS,
  type ViewedNode,
} from "./view.ts";

interface KnownNode {
  readonly id: string;
  /** The URL of the stream that delivered the status snapshot. */
  readonly url: string;
  /** Since when the node's snapshots have arrived through another node, Unix ms. Undefined if they arrive directly. */
  readonly relayedSinceMs: number | undefined;
  readonly statusSnapshot: NodePicture;
  readonly receivedAtMs: number;
  readonly snapshotCount: number;
  /** The p99 fsync durations of recent status snapshots. */
  readonly fsync: readonly { readonly atMs: number; readonly ms: number }[];
}

/** An fsync duration is kept for this many ms, so a warning about a slow fsync stays visible for that long. */
const FSYNC_MEMORY_MS = 5_000;
/** A node that is no longer a member is forgotten after it has been silent for this many ms. */
const FORMER_NODE_MS = 60_000;
/** A node counts as lagging if it has not applied the entries that were committed this many ms ago. */
const BEHIND_MS = 1_000;
/** If a node's stream has delivered no snapshot for this many ms, snapshots from another stream are used instead. */
const SWITCH_STREAM_MS = 600;
/** The page stops trying a URL that has never worked once the node's status has been relayed for this many ms. */
const GIVE_UP_URL_MS = 10_000;

/** Accumulates the status snapshots and events of all nodes. `nowMs` is always the browser's time, Unix ms. */
export class ClusterModel {
  readonly #homeUrl: string;
  /** When the page started or resumed listening to the nodes, Unix ms. */
  #listeningSinceMs: number;
  #homeId: string | undefined;
  #clusterId: string | undefined;
  readonly #known = new Map<string, KnownNode>();
  readonly #connections = new Connections();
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
  streamUrls(nowMs: number): readonly string[] {
    const isFutile = (id: string, url: string): boolean => {
      const known = this.#known.get(id);
      if (known?.relayedSinceMs === undefined || !this.#isFresh(known, nowMs)) return false;
      return (
        nowMs - known.relayedSinceMs > GIVE_UP_URL_MS && this.#connections.get(url)?.responder === undefined
      );
    };
    const others = (this.#configuration?.members ?? [])
      .filter(({ id, api }) => id !== this.#homeId && !isFutile(id, api))
      .map(({ api }) => api);
    return [...new Set([this.#homeUrl, ...others])];
  }

  setLinkState(url: string, state: LinkState, nowMs: number): void {
    this.#connections.setState(url, state, nowMs);
  }

  /**
   * Restarts the grace period before the page reports that no node responds. Call this while the streams are closed,
   * because silence then does not mean that nodes are down.
   */
  resetWait(nowMs: number): void {
    this.#listeningSinceMs = nowMs;
  }

  forget(url: string): void {
    this.#connections.forget(url);
  }

  /**
   * Records a status snapshot under the ID that it contains, whichever URL it came from.
   * @returns false if the snapshot was ignored because a member's URL leads to another cluster.
   */
  addSnapshot(url: string, statusSnapshot: NodePicture, nowMs: number): boolean {
    const { id, clusterId } = statusSnapshot.status;
    if (clusterId !== "" && clusterId !== this.#clusterId) {
      if (url !== this.#homeUrl && this.#clusterId !== undefined) return false;
      this.#switchCluster(clusterId);
    }
    if (statusSnapshot.via === undefined) {
      if (url === this.#homeUrl) this.#homeId = id;
      this.#connections.setState(url, "live", nowMs, { id, atMs: nowMs });
    }
    const isLatest = this.#promiseTracker.addSnapshot(statusSnapshot);
    if (isLatest && this.#isFromBestStream(url, statusSnapshot, nowMs))
      this.#record(url, statusSnapshot, nowMs);
    return true;
  }

  /**
   * A node's snapshots may arrive on several streams. Each snapshot counts what happened since the previous one on its
   * stream, so only one stream is used at a time, preferably a direct one.
   */
  #isFromBestStream(url: string, { status, via }: NodePicture, nowMs: number): boolean {
    const known = this.#known.get(status.id);
    if (known === undefined || (known.url === url && known.statusSnapshot.via === via)) return true;
    const ageMs = nowMs - known.receivedAtMs;
    if (known.url === url || ageMs > SWITCH_STREAM_MS || !this.#isFresh(known, nowMs)) return true;
    return via === undefined && known.relayedSinceMs !== undefined;
  }

  #record(url: string, statusSnapshot: NodePicture, nowMs: number): void {
    const { id } = statusSnapshot.status;
    const before = this.#known.get(id);
    const wasFresh = before !== undefined && this.#isFresh(before, nowMs);
    const relayedSinceMs =
      statusSnapshot.via === undefined
        ? undefined
        : ((wasFresh ? before.relayedSinceMs : undefined) ?? nowMs);
    const recent = (before?.fsync ?? []).filter(({ atMs }) => nowMs - atMs < FSYNC_MEMORY_MS);
    const fsync =
      statusSnapshot.fsync === undefined
        ? recent
        : [...recent, { atMs: nowMs, ms: statusSnapshot.fsync.p99 }];
    const snapshotCount = (before?.snapshotCount ?? 0) + 1;
    this.#known.set(id, {
      id,
      url,
      relayedSinceMs,
      statusSnapshot,
      receivedAtMs: nowMs,
      snapshotCount,
      fsync,
    });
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
    const leaderStatus = leader?.fresh === true ? leader.statusSnapshot?.status : undefined;
    const isCurrent = leaderStatus?.term === this.#promiseTracker.term;
    const home = this.#connections.get(this.#homeUrl);
    const homeKnown = this.#homeId === undefined ? undefined : this.#known.get(this.#homeId);
    return {
      nowMs,
      nodes,
      health,
      configuration: this.#configuration,
      leader,
      promises: this.#promiseTracker.promises(isCurrent ? leaderStatus : undefined, nowMs),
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
    const fresh = known !== undefined && this.#isFresh(known, nowMs);
    const { url, route } = this.#route(id, fresh, nowMs);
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
    const applied = isStarting(status) ? undefined : status?.applied;
    const commit = this.#commits.at(-1)?.commit;
    const fsync = (known?.fsync ?? []).filter(({ atMs }) => nowMs - atMs < FSYNC_MEMORY_MS);
    return {
      id,
      url,
      route,
      membership: memberRole(id, this.#configuration),
      link: fresh ? "live" : this.#staleLinkState(id, url, route),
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
      behind: fresh && applied !== undefined && applied < this.#commitAt(nowMs - BEHIND_MS),
      fsyncWorstMs: fsync.length === 0 ? undefined : Math.max(...fsync.map(({ ms }) => ms)),
      servedPage: id === this.#homeId,
    };
  }

  #staleLinkState(id: string, url: string, route: Route): LinkState {
    const state = this.#connections.get(route === "relayed" ? this.#homeUrl : url)?.state ?? "connecting";
    if (state !== "live") return state;
    return route === "relayed" && this.#isLostByHome(id) ? "connecting" : "silent";
  }

  #route(id: string, fresh: boolean, nowMs: number): Pick<ViewedNode, "url" | "route"> {
    const members = this.#configuration?.members ?? [];
    const advertised = members.find((member) => member.id === id)?.api ?? "";
    const url = this.#connections.findUrl(id, [this.#homeUrl, advertised]);
    if (url === undefined) return { url: advertised, route: this.#known.has(id) ? "relayed" : "none" };
    const respondedAtMs = this.#connections.get(url)?.responder?.atMs ?? 0;
    if (fresh && nowMs - respondedAtMs >= STALE_MS) return { url, route: "relayed" };
    return { url, route: isAdvertisedUrl(url, id, members) ? "advertised" : "other" };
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

  /**
   * Relayed data stays fresh for a short time after its stream has broken, so that the page does not report a failure of
   * all nodes while a load balancer connects it to another node.
   */
  #isFresh({ id, url, receivedAtMs, relayedSinceMs }: KnownNode, nowMs: number): boolean {
    if (nowMs - receivedAtMs >= STALE_MS) return false;
    const connection = this.#connections.get(url);
    const isDirect = relayedSinceMs === undefined && connection?.responder?.id === id;
    return isDirect ? connection.state === "live" : !this.#isLostByHome(id);
  }

  /** Whether the node that relays the other nodes' snapshots reports that it cannot reach the node `id`. */
  #isLostByHome(id: string): boolean {
    const peers = this.#known.get(this.#homeId ?? "")?.statusSnapshot.status.peers ?? [];
    return peers.some((peer) => peer.id === id && !peer.reachable);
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
