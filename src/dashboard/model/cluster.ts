/** Combines the reports of all nodes: the members, the leader and the links. Uses neither a clock nor the document. */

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

/** The data of one node. */
interface KnownNode {
  readonly id: string;
  readonly url: string;
  readonly statusSnapshot: NodePicture;
  readonly receivedAtMs: number;
  readonly snapshotCount: number;
  /** Recent fsync times. */
  readonly fsync: readonly { readonly atMs: number; readonly ms: number }[];
}

/** The state of the page's connection to one URL. */
interface Connection {
  readonly state: LinkState;
  /** The time of the first attempt, Unix ms. */
  readonly firstAttemptAtMs: number;
  /** When the connection broke, Unix ms. Undefined if it is open or was never established. */
  readonly brokeAtMs: number | undefined;
}

/** A slow fsync is reported for this long, ms. */
const FSYNC_MEMORY_MS = 5_000;
/** A node that is neither a member nor heard from is dropped after this time, ms. */
const FORMER_NODE_MS = 60_000;
/** A node that lacks entries committed this long ago is behind, ms. */
const BEHIND_MS = 1_000;

/** Everything that the page has received. Each method takes the current time, Unix ms by the browser's clock. */
export class ClusterModel {
  readonly #homeUrl: string;
  /** Since when nodes are asked. */
  #listeningSinceMs: number;
  #homeId: string | undefined;
  #clusterId: string | undefined;
  readonly #known = new Map<string, KnownNode>();
  readonly #connections = new Map<string, Connection>();
  #configuration: PictureConfiguration | undefined;
  /** The recent commit indexes, newest last: those within {@link BEHIND_MS} and the one before. */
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

  /** Nobody is asked at this moment, so that silence says nothing about the nodes. */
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
    // A process that is started again numbers its events anew.
    const key = `${event.node}/${event.atMs}/${event.seq}`;
    if (this.#eventKeys.has(key)) return;
    this.#eventKeys.add(key);
    const all = [...this.#events, { ...event, key, heardAtMs: nowMs }];
    // A new node first sends old events, and clocks may differ, so events can arrive out of order.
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

  /** @param present the nodes with current data. */
  #nodeView(id: string, nowMs: number, present: readonly KnownNode[]): ViewedNode {
    const known = this.#known.get(id);
    const url = this.#nodeUrl(id) ?? known?.url ?? "";
    const fresh = known !== undefined && this.#isFresh(known, nowMs);
    const others = present.filter((other) => other.id !== id);
    const setLinkState = this.#connections.get(url);
    // If the page's connection broke after this picture, the picture does not prove that the node is alive.
    const lostAtMs = fresh ? 0 : (setLinkState?.brokeAtMs ?? 0);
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
      sinceFirstAttemptMs: setLinkState === undefined ? 0 : nowMs - setLinkState.firstAttemptAtMs,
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

  /** All members, and any other node that answers: one that is joining, or one that does not know of its removal. */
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

  /** Drops replaced nodes that have been silent for long, because a page may be open for days. */
  #forgetFormer(nowMs: number): void {
    const members = this.#configuration?.members ?? [];
    for (const [id, { receivedAtMs }] of this.#known) {
      if (nowMs - receivedAtMs > FORMER_NODE_MS && !members.some((member) => member.id === id))
        this.#known.delete(id);
    }
  }

  /** The configuration of the leader, or else that of the longest log in the highest term. */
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

  /** If a different cluster answers at the same addresses, everything known so far is invalid. */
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

  /** The commit index that was known at that time. */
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
