/**
 * Judges the health of a cluster from its nodes' reports. `raftally doctor`, the dashboard and the rolling restart
 * share this code, and each writes its own messages. The code is small and does no I/O, so that it can run in a
 * browser.
 */

/** One node as seen by an observer, which is a CLI command or the dashboard. */
export interface ObservedNode {
  readonly id: string;
  /** The node's own status; undefined if the node does not respond to the observer. */
  readonly report: NodeReport | undefined;
  /** The IDs of the other nodes whose status reports a connection to this node. */
  readonly reachedBy: readonly string[];
  /**
   * Checksums of the node's state, each taken at a log index. A checksum for an earlier index stays valid, because
   * applied entries are never undone.
   */
  readonly digests: readonly DigestAt[];
}

interface NodeReport {
  readonly state: string;
  readonly role: string;
  readonly term: number;
  readonly leader?: { readonly id: string } | undefined;
  readonly peers: readonly { readonly id: string; readonly reachable: boolean }[];
}

interface DigestAt {
  readonly index: number;
  readonly digest: number;
}

/**
 * The voters of a configuration. During a membership change, `outgoing` holds the previous voters, and both `voters`
 * and `outgoing` need a majority.
 */
interface Electorate {
  readonly voters: readonly string[];
  readonly outgoing: readonly string[];
}

export interface ClusterHealth {
  /**
   * The cluster's condition: the first of these values that applies. `silent`: no node responds. `forming`: no
   * responding node has joined the cluster yet. `noQuorum`: no majority of the voters can reach each other. `noLeader`:
   * there is a majority, but no leader. `led`: the cluster has a leader and serves requests.
   */
  readonly state: "silent" | "forming" | "noQuorum" | "noLeader" | "led";
  /** The node that claims to be the leader, even if it has lost its majority. */
  readonly leader: string | undefined;
  readonly quorum: Quorum;
}

/** @param electorate - the voters of the newest known configuration. */
export function judgeHealth(
  nodes: readonly ObservedNode[],
  electorate: Electorate | undefined,
): ClusterHealth {
  const quorum = quorumOf(nodes, electorate);
  const leader = leaderOf(nodes);
  return { state: stateOf(nodes, quorum, leader), leader, quorum };
}

function stateOf(
  nodes: readonly ObservedNode[],
  { best, reach, spare }: Quorum,
  leader: string | undefined,
): ClusterHealth["state"] {
  const reports = nodes.flatMap(({ report }) => report ?? []);
  if (reports.length === 0) return "silent";
  if (reports.every(({ state }) => state !== "running")) return "forming";
  if (spare(best) < 0) return "noQuorum";
  return leader === undefined || spare(reach(leader)) < 0 ? "noLeader" : "led";
}

/**
 * Returns the likely leader: the node that claims leadership in the highest term. If no responding node claims
 * leadership, the leader may just be unreachable from here. So a node that did not respond is returned if a follower in
 * the newest term names that node as leader and is connected to it.
 */
function leaderOf(nodes: readonly ObservedNode[]): string | undefined {
  const termOf = ({ report }: ObservedNode): number => report?.term ?? 0;
  const claimants = nodes.filter(({ report }) => report?.role === "leader");
  const [first] = claimants.toSorted((a, b) => termOf(b) - termOf(a));
  if (first !== undefined) return first.id;
  const newest = Math.max(0, ...nodes.map(termOf));
  const witnesses = nodes.filter((node) => node.report !== undefined && termOf(node) === newest);
  const isFollowed = ({ id, report, reachedBy }: ObservedNode): boolean =>
    report === undefined &&
    witnesses.some((node) => node.report?.leader?.id === id && reachedBy.includes(node.id));
  return nodes.find(isFollowed)?.id;
}

/** Whether the node is running: either it responded with its status, or another node reports a connection to it. */
export function isUp({ report, reachedBy }: ObservedNode): boolean {
  return report !== undefined || reachedBy.length > 0;
}

/** Whether `from` reports that its messages reach `to`; undefined if `from` does not respond. */
export function reaches(from: ObservedNode, to: ObservedNode): boolean | undefined {
  return from.report?.peers.find(({ id }) => id === to.id)?.reachable;
}

/** Whether two nodes reach each other, according to their reports; undefined if neither responds. */
export function areLinked(a: ObservedNode, b: ObservedNode): boolean | undefined {
  const reports = [reaches(a, b), reaches(b, a)];
  if (reports.includes(false)) return false;
  return reports.includes(true) ? true : undefined;
}

/** Which voters can reach each other, and how far they are above or below a majority. */
interface Quorum {
  /** All voters, including the outgoing voters during a membership change. */
  readonly voters: readonly string[];
  /** The sets that each need a majority: one, or two while the voters are being changed. */
  readonly halves: readonly (readonly string[])[];
  /** The voters that the node `id` can reach, including itself if it is up. */
  readonly reach: (id: string) => readonly string[];
  /**
   * Returns how many of the voters `ids` may fail while the rest still form a majority. A negative result is the number
   * of voters that `ids` is short of a majority.
   */
  readonly spare: (ids: readonly string[]) => number;
  /** The largest group of voters that any one node can reach. */
  readonly best: readonly string[];
}

function quorumOf(nodes: readonly ObservedNode[], electorate: Electorate | undefined): Quorum {
  const { voters = [], outgoing = [] } = electorate ?? {};
  const halves = outgoing.length > 0 ? [voters, outgoing] : [voters];
  const all = [...new Set([...voters, ...outgoing])].sort();
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const reach = (id: string): readonly string[] => {
    const self = byId.get(id);
    if (self === undefined) return [];
    return all.filter((other) => {
      const node = byId.get(other);
      if (node === undefined || !isUp(node)) return false;
      const link = areLinked(self, node);
      // If neither node has responded with a status, the state of their link is unknown. Assume that it works.
      const isUnknown = link === undefined && self.report === undefined && node.report === undefined;
      return other === id || link === true || isUnknown;
    });
  };
  const spare = (ids: readonly string[]): number =>
    Math.min(
      ...halves.map((half) => {
        const majority = Math.floor(half.length / 2) + 1;
        return half.filter((id) => ids.includes(id)).length - majority;
      }),
    );
  const groups = all.map(reach);
  const best = groups.reduce((most, group) => (spare(group) > spare(most) ? group : most), groups[0] ?? []);
  return { voters: all, halves, reach, spare, best };
}

interface DigestComparison {
  /** The highest index at which at least two nodes can be compared; undefined if there is none yet. */
  readonly index: number | undefined;
  /** The nodes that were compared at `index`. */
  readonly nodes: readonly string[];
  readonly digest: number | undefined;
  /**
   * The lowest index at which nodes are known to differ, with the nodes grouped by their digest there, largest group
   * first.
   */
  readonly fault:
    | { readonly index: number; readonly sides: readonly { digest: number; nodes: readonly string[] }[] }
    | undefined;
}

/** Detects diverged replicas by comparing digests at each log index for which at least two nodes have one. */
export function compareDigests(nodes: readonly Pick<ObservedNode, "id" | "digests">[]): DigestComparison {
  const at = new Map<number, Map<string, number>>();
  for (const { id, digests } of nodes) {
    for (const { index, digest } of digests) {
      if (index === 0) continue;
      const known = at.get(index) ?? new Map<string, number>();
      at.set(index, known.set(id, digest));
    }
  }
  const compared = [...at].filter(([, known]) => known.size > 1).sort(([a], [b]) => a - b);
  const wrong = compared.find(([, known]) => new Set(known.values()).size > 1);
  const [index, known] = compared.at(-1) ?? [];
  return {
    index,
    nodes: [...(known?.keys() ?? [])],
    digest: known?.values().next().value,
    fault: wrong === undefined ? undefined : { index: wrong[0], sides: sidesOf(wrong[1]) },
  };
}

/** Groups nodes by digest, largest group first: a group with a majority is most likely right. */
function sidesOf(
  known: ReadonlyMap<string, number>,
): readonly { digest: number; nodes: readonly string[] }[] {
  return [...new Set(known.values())]
    .map((digest) => ({ digest, nodes: [...known].filter(([, own]) => own === digest).map(([id]) => id) }))
    .sort((a, b) => b.nodes.length - a.nodes.length);
}
