/** Builds status snapshots from short descriptions of nodes, and feeds them to the page's model. */

import type { NodePicture, NodeRole, PictureConfiguration } from "../../src/client/index.ts";
import { ClusterModel } from "../../src/dashboard/model/cluster.ts";
import type { ClusterView } from "../../src/dashboard/model/view.ts";

export function urlOf(id: string): string {
  return `http://${id}.test:4000`;
}

/** What a test specifies about a node. Everything else is as on a healthy follower. */
export interface Sketch {
  readonly role?: NodeRole;
  readonly term?: number;
  /** The leader that it follows. */
  readonly leader?: string;
  readonly commit?: number;
  readonly applied?: number;
  readonly digest?: number;
  readonly digests?: NodePicture["digests"];
  readonly alarm?: string;
  readonly state?: "joining" | "forming" | "running";
  /** The nodes that it cannot reach. */
  readonly misses?: readonly string[];
  readonly clockAheadMs?: number;
  readonly fsyncMs?: number;
  readonly health?: Pick<NodePicture["status"], "slowParts" | "sick">;
  readonly peerHealth?: Readonly<Record<string, Pick<NodePicture["status"], "slowParts">>>;
  readonly checks?: NodePicture["checks"];
  readonly configuration?: PictureConfiguration;
  readonly clusterId?: string;
  readonly matches?: Readonly<Record<string, number>>;
  readonly tally?: Partial<NodePicture["tally"]>;
  readonly revision?: number;
  readonly uptimeMs?: number;
}

export function configurationOf(
  voters: readonly string[],
  {
    outgoing = [],
    learners = [],
  }: { readonly outgoing?: readonly string[]; readonly learners?: readonly string[] } = {},
): PictureConfiguration {
  const members = [...new Set([...voters, ...outgoing, ...learners])].sort();
  return {
    voters,
    outgoing,
    learners,
    members: members.map((id) => ({ id, incarnation: "", peer: `${id}:1`, api: urlOf(id) })),
  };
}

export function pictureOf(id: string, configuration: PictureConfiguration, sketch: Sketch = {}): NodePicture {
  const own = sketch.configuration ?? configuration;
  const { commit = 100, term = 7, misses = [], fsyncMs, matches = {} } = sketch;
  const status: NodePicture["status"] = {
    id,
    clusterId: sketch.clusterId ?? "c",
    apiUrl: urlOf(id),
    state: sketch.state ?? "running",
    version: "0.1.0",
    clockAheadMs: sketch.clockAheadMs ?? 0,
    role: sketch.role ?? "follower",
    term,
    commit,
    applied: sketch.applied ?? commit,
    last: commit,
    first: 1,
    snapshot: 0,
    revision: sketch.revision ?? commit,
    counters: 1,
    digest: sketch.digest ?? commit * 31,
    configuration: own,
    peers: own.members
      .filter((member) => member.id !== id)
      .map((member) => ({
        id: member.id,
        api: member.api,
        reachable: !misses.includes(member.id),
        ...sketch.peerHealth?.[member.id],
        ...(matches[member.id] === undefined ? {} : { match: matches[member.id] ?? 0 }),
      })),
    uptimeMs: sketch.uptimeMs ?? 60_000,
    ...sketch.health,
    ...(sketch.leader === undefined ? {} : { leader: { id: sketch.leader, url: urlOf(sketch.leader) } }),
    ...(sketch.alarm === undefined ? {} : { alarm: sketch.alarm }),
  };
  const tally = {
    acknowledgedWrites: 0,
    acknowledgedChanges: 0,
    replays: 0,
    reads: 0,
    refused: 0,
    unknown: 0,
    revisionAtStart: 0,
  };
  return {
    status,
    atMs: 0,
    checks: sketch.checks ?? [],
    tail: [],
    stable: commit,
    messages: [],
    digests: sketch.digests ?? [],
    tally: { ...tally, ...sketch.tally },
    memoryBytes: 1,
    ...(fsyncMs === undefined ? {} : { fsync: { count: 1, p50: fsyncMs, p99: fsyncMs, max: fsyncMs } }),
  };
}

/** The browser's time at the beginning of a test, Unix ms. */
export const START: number = 1_000_000;

export interface Scene {
  /** The node that the page was loaded from; the first one by default. */
  readonly home?: string;
  readonly configuration: PictureConfiguration;
  /** The nodes that send pictures. */
  readonly nodes: Readonly<Record<string, Sketch>>;
  /** Nodes that have fallen silent, with the time since then, ms. */
  readonly gone?: Readonly<Record<string, number>>;
  /** Nodes that the page has only just begun to ask, with the time since then, ms. */
  readonly asked?: Readonly<Record<string, number>>;
  /** Nodes that the page's security policy blocks. */
  readonly blocked?: readonly string[];
}

/** The view of a page that has listened to this cluster for a while. */
export function sceneView({
  configuration,
  nodes,
  gone = {},
  asked = {},
  blocked = [],
  home,
}: Scene): ClusterView {
  const [first = "n1"] = [...Object.keys(nodes), ...Object.keys(gone)].sort();
  const model = new ClusterModel(urlOf(home ?? first), START);
  const now = START + 100_000;
  for (const { id } of configuration.members) {
    model.setLinkState(urlOf(id), "connecting", now - (asked[id] ?? 100_000));
  }
  for (const [id, ago] of Object.entries(gone)) {
    model.addSnapshot(urlOf(id), pictureOf(id, configuration, { commit: 90 }), now - ago);
    model.setLinkState(urlOf(id), "connecting", now - ago);
  }
  for (const id of blocked) model.setLinkState(urlOf(id), "blocked", START);
  // Show the state twice. A node that lacked entries a second ago as well is really behind.
  for (const atMs of [now - 1_200, now]) {
    for (const [id, sketch] of Object.entries(nodes)) {
      model.addSnapshot(urlOf(id), pictureOf(id, configuration, sketch), atMs);
    }
  }
  return model.view(now);
}
