/** Collects the nodes' reports of elections, and the page's own observations. It uses neither a clock nor the DOM. */

import type { ClusterEvent } from "../../client/index.ts";
import type { ClickResult } from "../live/writer.ts";
import type { ClusterView, ViewedNode } from "../model/view.ts";

/** Equals the number of events that a node keeps, so a reconnected stream cannot repeat a forgotten report. */
const REPORTS_PER_NODE_MAX = 200;
const CLICKS_MAX = 1_000;

export interface Report extends Pick<ClusterEvent, "node" | "peer"> {
  readonly term: number;
  readonly step: string;
  /** Undefined for `start`, which is no step of an election. */
  readonly voters?: readonly string[];
}

/** How the page saw a leader fail. An `isolated` leader reported that it did not reach a majority. */
type Fault =
  { readonly kind: "down" | "silent" } | { readonly kind: "isolated"; readonly from: readonly string[] };

interface Leadership {
  readonly id: string;
  readonly term: number;
  fault?: Fault | undefined;
}

interface Click {
  /** The latest leader's term when the click was sent, and when it ended. */
  readonly fromTerm: number;
  toTerm: number;
  result?: ClickResult;
}

export interface Election {
  readonly previous: Readonly<Leadership>;
  readonly winner: Readonly<Leadership>;
  /** The reports of the terms after `previous`, up to the winner's. Each node's reports are in the node's own order. */
  readonly reports: readonly Report[];
  /** The nodes that started after they had last known `previous` as the leader, and before they entered the winner's term. */
  readonly restarted: readonly string[];
  /** The clicks that were in flight, oldest first. A click that is still waiting has no result. */
  readonly clicks: readonly (ClickResult | undefined)[];
}

export class ElectionRecord {
  #clusterId = "";
  readonly #reports = new Map<string, Map<string, Report>>();
  /** The last two leaders, newest first. */
  #leaders: Leadership[] = [];
  #clicks: Click[] = [];
  /** The latest term that has had a leader. A click's response can reveal it before any event does. */
  #term = 0;
  #hasLeader = false;

  /** Forgets everything if another cluster now responds at the same URLs. */
  setCluster(id: string): void {
    if (id === "" || id === this.#clusterId) return;
    this.#clusterId = id;
    this.#reports.clear();
    this.#leaders = [];
    this.#clicks = [];
    this.#term = 0;
  }

  addEvent(event: ClusterEvent): void {
    const { node, peer, election, kind } = event;
    if (election === undefined && kind !== "leader" && kind !== "started") return;
    const step = kind === "started" ? "start" : peer === undefined ? "win" : "follow";
    const report = { ...event, step, ...election };
    const reports = this.#reports.get(node) ?? new Map<string, Report>();
    // A restarted node reuses sequence numbers, so the key includes the timestamp.
    this.#reports.set(node, reports.set(`${event.atMs}/${event.seq}`, report));
    if (reports.size > REPORTS_PER_NODE_MAX) reports.delete(reports.keys().next().value ?? "");
    if (kind === "leader") this.#addLeader(peer ?? node, report.term);
  }

  observe({ nodes, leader }: ClusterView): void {
    this.#hasLeader = leader !== undefined;
    if (leader?.report?.role === "leader") this.#addLeader(leader.id, leader.report.term);
    for (const leadership of this.#leaders) {
      const node = nodes.find(({ id }) => id === leadership.id);
      // A fault in a later term did not end this leadership.
      if (node?.statusSnapshot?.status.term !== leadership.term) continue;
      if (node.report?.role === "leader" && leadership.term === this.#term) leadership.fault = undefined;
      leadership.fault ??= findFault(node);
    }
  }

  /** Records that a click was sent. @returns a function to call with its result. */
  addClick(): (result: ClickResult) => void {
    const click: Click = { fromTerm: this.#term, toTerm: Number.POSITIVE_INFINITY };
    if (this.#term > 0) this.#clicks = [...this.#clicks, click].slice(-CLICKS_MAX);
    return (result) => {
      if (result.kind === "counted") this.#term = Math.max(this.#term, result.term);
      click.result = result;
      click.toTerm = result.kind === "failed" && !this.#hasLeader ? this.#term + 1 : this.#term;
      if (click.toTerm === click.fromTerm) this.#clicks = this.#clicks.filter((other) => other !== click);
    };
  }

  get hasElection(): boolean {
    return this.#leaders.length > 1;
  }

  /** The election that followed the previous leader. Undefined if only one leader is known. */
  latest(): Election | undefined {
    const [winner, previous] = this.#leaders;
    if (winner === undefined || previous === undefined) return undefined;
    const recent = [...this.#reports.keys()].sort().flatMap((node) => {
      const own = [...(this.#reports.get(node)?.values() ?? [])];
      // A pre-vote after which the node returned to the previous leader is no part of this election.
      const start =
        own.findLastIndex(({ step, term }) => ["follow", "win"].includes(step) && term <= previous.term) + 1;
      return own.slice(start).filter(({ term }) => term <= winner.term);
    });
    const reports = recent.filter(({ step, term }) => step !== "start" && term > previous.term);
    // A node that starts in term 0 is new.
    const starts = recent.filter(({ step, term }) => step === "start" && term > 0 && term < winner.term);
    const restarted = [...new Set(starts.map(({ node }) => node))];
    const clicks = this.#clicks.filter(
      ({ fromTerm, toTerm }) => fromTerm < winner.term && toTerm > previous.term,
    );
    return { previous, winner, reports, restarted, clicks: clicks.map(({ result }) => result) };
  }

  #addLeader(id: string, term: number): void {
    this.#term = Math.max(this.#term, term);
    if (this.#leaders.some((known) => known.term === term)) return;
    this.#leaders = [...this.#leaders, { id, term }].sort((a, b) => b.term - a.term).slice(0, 2);
  }
}

function findFault({ report, link, missedBy }: ViewedNode): Fault | undefined {
  if (link === "silent") return { kind: "silent" };
  // A hidden page closes its own connections, so another node must confirm the loss.
  if (report === undefined) return missedBy.length > 0 ? { kind: "down" } : undefined;
  const { voters } = report.configuration;
  const from = report.peers.flatMap(({ id, reachable }) => (reachable || !voters.includes(id) ? [] : id));
  return from.length >= voters.length / 2 ? { kind: "isolated", from } : undefined;
}
