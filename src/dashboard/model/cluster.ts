/** Combines the reports of all nodes: the members, the leader and the links. Uses neither a clock nor the document. */

import { judgeHealth } from "../../base/index.ts";
import type { ClusterEvent, NodePicture, PictureConfiguration } from "../../client/index.ts";
import { PromiseLedger } from "./promises.ts";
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
  readonly picture: NodePicture;
  readonly heardAtMs: number;
  readonly pictures: number;
  /** Recent fsync times. */
  readonly fsync: readonly { readonly atMs: number; readonly ms: number }[];
}

/** The state of the page's connection to one URL. */
interface LineState {
  readonly state: LinkState;
  /** The time of the first attempt, Unix ms. */
  readonly askedAtMs: number;
  /** When the connection broke, Unix ms. Undefined if it is open or was never established. */
  readonly brokeAtMs: number | undefined;
}

/** A slow fsync is reported for this long, ms. */
const FSYNC_MEMORY_MS = 5_000;
/** A node that is neither a member nor heard from is dropped after this time, ms. */
const FORMER_MS = 60_000;
/** A node that lacks entries committed this long ago is behind, ms. */
const BEHIND_MS = 1_000;

/** Everything that the page has received. Each method takes the current time, Unix ms by the browser's clock. */
export class ClusterModel {
  readonly #homeUrl: string;
  /** Since when nodes are asked. */
  #askingSinceMs: number;
  #homeId: string | undefined;
  #clusterId: string | undefined;
  readonly #known = new Map<string, KnownNode>();
  readonly #lines = new Map<string, LineState>();
  #configuration: PictureConfiguration | undefined;
  /** The recent commit indexes, newest last: those within {@link BEHIND_MS} and the one before. */
  #commits: { readonly atMs: number; readonly commit: number }[] = [];
  #ledger: PromiseLedger = new PromiseLedger();
  #events: readonly FeedEvent[] = [];
  readonly #eventKeys = new Set<string>();

  constructor(homeUrl: string, nowMs: number) {
    this.#homeUrl = homeUrl;
    this.#askingSinceMs = nowMs;
  }

  /** The URLs to subscribe to. The page's own origin comes first. */
  wanted(): readonly string[] {
    const others = (this.#configuration?.members ?? [])
      .filter(({ id }) => id !== this.#homeId)
      .map(({ api }) => api);
    return [...new Set([this.#homeUrl, ...others])];
  }

  line(url: string, state: LinkState, nowMs: number): void {
    const before = this.#lines.get(url);
    const broke = before?.state === "live" ? nowMs : before?.brokeAtMs;
    const brokeAtMs = state === "live" ? undefined : broke;
    this.#lines.set(url, { state, askedAtMs: before?.askedAtMs ?? nowMs, brokeAtMs });
  }

  /** Nobody is asked at this moment, so that silence says nothing about the nodes. */
  rests(nowMs: number): void {
    this.#askingSinceMs = nowMs;
  }

  /** Drops a URL that is no longer used. */
  forget(url: string): void {
    this.#lines.delete(url);
  }

  heard(url: string, picture: NodePicture, nowMs: number): void {
    const { id, clusterId } = picture.status;
    if (clusterId !== "" && clusterId !== this.#clusterId) this.#meet(clusterId);
    this.#ledger.heard(picture);
    if (url === this.#homeUrl) this.#homeId = id;
    this.line(url, "live", nowMs);
    const before = this.#known.get(id);
    const recent = (before?.fsync ?? []).filter(({ atMs }) => nowMs - atMs < FSYNC_MEMORY_MS);
    const fsync = picture.fsync === undefined ? recent : [...recent, { atMs: nowMs, ms: picture.fsync.p99 }];
    const pictures = (before?.pictures ?? 0) + 1;
    this.#known.set(id, { id, url, picture, heardAtMs: nowMs, pictures, fsync });
    this.#configuration = this.#newestConfiguration(nowMs) ?? this.#configuration;
    this.#forgetFormer(nowMs);
    this.#note(picture.status.commit, nowMs);
  }

  happened(event: ClusterEvent, nowMs: number): void {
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
    const verdict = judge({ ...facts, waitedMs: nowMs - this.#askingSinceMs });
    return { ...facts, verdict };
  }

  #facts(nowMs: number): Omit<ClusterView, "verdict"> {
    const present = [...this.#known.values()].filter((known) => this.#isFresh(known, nowMs));
    const term = Math.max(0, ...present.map(({ picture }) => picture.status.term));
    const seen = this.#ids(nowMs).map((id) => this.#nodeView(id, nowMs, present));
    const health = judgeHealth(seen, this.#configuration);
    const nodes = seen.map((node) => (node.id === health.leader ? { ...node, leads: true } : node));
    const leader = nodes.find(({ leads }) => leads);
    const home = this.#lines.get(this.#homeUrl);
    const homeKnown = this.#homeId === undefined ? undefined : this.#known.get(this.#homeId);
    return {
      nowMs,
      nodes,
      health,
      configuration: this.#configuration,
      leader,
      promises: this.#ledger.promises(
        leader?.fresh === true ? leader.picture?.status.revision : undefined,
        nowMs,
      ),
      term,
      commit: this.#commits.at(-1)?.commit ?? 0,
      events: this.#events,
      home: {
        id: this.#homeId,
        url: this.#homeUrl,
        answers: home?.state === "live" && homeKnown !== undefined && this.#isFresh(homeKnown, nowMs),
      },
    };
  }

  /** @param present the nodes with current data. */
  #nodeView(id: string, nowMs: number, present: readonly KnownNode[]): ViewedNode {
    const known = this.#known.get(id);
    const url = this.#urlOf(id) ?? known?.url ?? "";
    const fresh = known !== undefined && this.#isFresh(known, nowMs);
    const others = present.filter((other) => other.id !== id);
    const line = this.#lines.get(url);
    // If the page's connection broke after this picture, the picture does not prove that the node is alive.
    const lostAtMs = fresh ? 0 : (line?.brokeAtMs ?? 0);
    const sees = (other: KnownNode): boolean | undefined => {
      const reachable = other.picture.status.peers.find((peer) => peer.id === id)?.reachable;
      return reachable === true && other.heardAtMs < lostAtMs ? undefined : reachable;
    };
    const { status, digests = [] } = known?.picture ?? {};
    const applied = status?.applied;
    const commit = this.#commits.at(-1)?.commit;
    const fsync = (known?.fsync ?? []).filter(({ atMs }) => nowMs - atMs < FSYNC_MEMORY_MS);
    return {
      id,
      url,
      membership: membershipOf(id, this.#configuration),
      link: this.#linkOf(url, fresh),
      picture: known?.picture,
      pictures: known?.pictures ?? 0,
      askedMs: line === undefined ? 0 : nowMs - line.askedAtMs,
      ageMs: known === undefined ? undefined : Math.max(0, nowMs - known.heardAtMs),
      fresh,
      report: fresh ? status : undefined,
      digests:
        status?.digest === undefined ? [] : [...digests, { index: status.applied, digest: status.digest }],
      reachedBy: others.filter((other) => sees(other) === true).map((other) => other.id),
      missedBy: others.filter((other) => sees(other) === false).map((other) => other.id),
      leads: false,
      lag: applied === undefined || commit === undefined ? undefined : Math.max(0, commit - applied),
      behind: fresh && (applied ?? 0) < this.#commitAt(nowMs - BEHIND_MS),
      fsyncWorstMs: fsync.length === 0 ? undefined : Math.max(...fsync.map(({ ms }) => ms)),
      served: id === this.#homeId,
    };
  }

  #linkOf(url: string, fresh: boolean): LinkState {
    if (fresh) return "live";
    const state = this.#lines.get(url)?.state ?? "connecting";
    return state === "live" ? "silent" : state;
  }

  #urlOf(id: string): string | undefined {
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

  #isFresh({ url, heardAtMs }: KnownNode, nowMs: number): boolean {
    return nowMs - heardAtMs < STALE_MS && this.#lines.get(url)?.state === "live";
  }

  /** Drops replaced nodes that have been silent for long, because a page may be open for days. */
  #forgetFormer(nowMs: number): void {
    const members = this.#configuration?.members ?? [];
    for (const [id, { heardAtMs }] of this.#known) {
      if (nowMs - heardAtMs > FORMER_MS && !members.some((member) => member.id === id))
        this.#known.delete(id);
    }
  }

  /** The configuration of the leader, or else that of the longest log in the highest term. */
  #newestConfiguration(nowMs: number): PictureConfiguration | undefined {
    const rank = ({ picture: { status } }: KnownNode): readonly number[] => [
      status.role === "leader" ? 1 : 0,
      status.term,
      status.last,
    ];
    const running = [...this.#known.values()].filter(
      (known) => this.#isFresh(known, nowMs) && known.picture.status.configuration.members.length > 0,
    );
    running.sort((a, b) => compare(rank(b), rank(a)));
    return running[0]?.picture.status.configuration;
  }

  /** If a different cluster answers at the same addresses, everything known so far is invalid. */
  #meet(clusterId: string): void {
    if (this.#clusterId !== undefined) {
      this.#known.clear();
      this.#ledger = new PromiseLedger();
      this.#commits = [];
      this.#configuration = undefined;
    }
    this.#clusterId = clusterId;
  }

  #note(commit: number, nowMs: number): void {
    if (commit <= (this.#commits.at(-1)?.commit ?? -1)) return;
    this.#commits.push({ atMs: nowMs, commit });
    const old = this.#commits.findLastIndex(({ atMs }) => atMs <= nowMs - BEHIND_MS);
    if (old > 0) this.#commits = this.#commits.slice(old);
  }

  /** The commit index that was known at that time. */
  #commitAt(atMs: number): number {
    return this.#commits.findLast((one) => one.atMs <= atMs)?.commit ?? 0;
  }
}

function membershipOf(id: string, configuration: PictureConfiguration | undefined): MemberRole {
  if (configuration === undefined) return "outside";
  const { voters, outgoing, learners } = configuration;
  if (learners.includes(id)) return "learner";
  if (voters.includes(id)) return outgoing.length > 0 && !outgoing.includes(id) ? "joining" : "voter";
  return outgoing.includes(id) ? "leaving" : "outside";
}

function compare(a: readonly number[], b: readonly number[]): number {
  const at = a.findIndex((value, position) => value !== b[position]);
  return at < 0 ? 0 : (a[at] ?? 0) - (b[at] ?? 0);
}
