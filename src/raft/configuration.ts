/**
 * Pure functions for the quorums of a configuration, and for the steps from one configuration to the next (§6).
 *
 * A change of voters takes two steps. The first creates a joint configuration with two halves: the new `voters` and
 * the old, `outgoing` voters. Decisions then need a majority of each half. The second step, `leaveJoint`, drops the old
 * voters.
 */

import { FIRST_VERSION, insertSorted } from "../base/index.ts";
import {
  type Configuration,
  type ConfigurationChange,
  type Index,
  index,
  type Member,
  minIndex,
  type NodeId,
  type RemovedMember,
} from "./types.ts";

/**
 * The configuration of a joining node that has received neither log nor snapshot. There are no voters and no quorum, so
 * the node can neither campaign nor commit. This configuration occurs only at log index 0.
 */
export const NO_CONFIGURATION: Configuration = {
  voters: [],
  outgoing: [],
  learners: [],
  members: [],
  removed: [],
};

export function isNoConfiguration({ voters, outgoing, learners, members }: Configuration): boolean {
  return voters.length + outgoing.length + learners.length + members.length === 0;
}

/** The cluster version: the newest protocol version that every member supports. */
export function versionOf({ version }: Configuration): number {
  return version ?? FIRST_VERSION;
}

export function memberOf(configuration: Configuration, id: NodeId): Member | undefined {
  return configuration.members.find((member) => member.id === id);
}

/** Whether `id` is a voter. During a membership change, the outgoing voters count too. */
export function isVoter(configuration: Configuration, id: NodeId): boolean {
  return configuration.voters.includes(id) || configuration.outgoing.includes(id);
}

/** All members except `self`, learners included: the log is replicated to them. */
export function peersOf(configuration: Configuration, self: NodeId): readonly NodeId[] {
  return configuration.members.map((member) => member.id).filter((id) => id !== self);
}

/**
 * Whether `holds` is true for a majority of the voters and, in a joint configuration, for a majority of the outgoing
 * voters.
 */
export function isQuorum(configuration: Configuration, holds: (id: NodeId) => boolean): boolean {
  return (
    halfHolds(configuration.voters, holds) &&
    (configuration.outgoing.length === 0 || halfHolds(configuration.outgoing, holds))
  );
}

function halfHolds(half: readonly NodeId[], holds: (id: NodeId) => boolean): boolean {
  let count = 0;
  for (const id of half) if (holds(id)) count++;
  return count >= majority(half.length) && half.length > 0;
}

/** Returns how many of `size` voters form a majority; 0 if there are no voters. */
export function majority(size: number): number {
  return size === 0 ? 0 : Math.floor(size / 2) + 1;
}

type VoteTally = "won" | "lost" | "pending";

/**
 * Returns the result of an election, given the votes so far. The election is lost as soon as the candidate can no
 * longer win a majority of the voters, or a majority of the outgoing voters.
 */
export function tally(configuration: Configuration, votes: ReadonlyMap<NodeId, boolean>): VoteTally {
  if (isQuorum(configuration, (id) => votes.get(id) === true)) return "won";
  const stillPossible = isQuorum(configuration, (id) => votes.get(id) !== false);
  return stillPossible ? "pending" : "lost";
}

/** The highest index stored by a majority of the voters, and by a majority of any outgoing voters (§5.3, §5.4). */
export function quorumIndex(configuration: Configuration, matchOf: (id: NodeId) => Index): Index {
  const incoming = halfIndex(configuration.voters, matchOf);
  if (configuration.outgoing.length === 0) return incoming;
  const outgoing = halfIndex(configuration.outgoing, matchOf);
  return minIndex(incoming, outgoing);
}

function halfIndex(half: readonly NodeId[], matchOf: (id: NodeId) => Index): Index {
  if (half.length === 0) return index(0);
  const matches: Index[] = [];
  for (const id of half) insertSorted(matches, matchOf(id));
  return matches[half.length - majority(half.length)] ?? index(0);
}

/**
 * Validates a configuration, and returns the problem if there is one. There must be at least one voter, no list may
 * name a node twice, and a learner must not be a voter. `members` must contain exactly the nodes in `voters`,
 * `outgoing` and `learners`, and no removed node.
 */
export function configurationProblem(configuration: Configuration): string | undefined {
  const { voters, outgoing, learners, members, removed } = configuration;
  if (voters.length === 0) return "a configuration needs at least one voter";
  for (const set of [voters, outgoing, learners]) {
    if (new Set(set).size !== set.length) return "a node is named twice in one set of the configuration";
  }
  if (learners.some((id) => voters.includes(id) || outgoing.includes(id))) {
    return "a node is both a voter and a learner";
  }
  const named = new Set([...voters, ...outgoing, ...learners]);
  const known = new Set(members.map((member: Member) => member.id));
  if (known.size !== members.length) return "a member is listed twice";
  for (const id of named) if (!known.has(id)) return `voter or learner ${id} has no member record`;
  for (const id of known) if (!named.has(id)) return `member ${id} is neither voter nor learner`;
  const gone = new Set(removed.map(({ id }) => id));
  if (gone.size !== removed.length) return "a removed node is listed twice";
  for (const id of gone) if (known.has(id)) return `${id} is a member and was removed`;
  return undefined;
}

/** Returns the reason why `change` is invalid, or undefined if it is valid. */
export function changeProblem(current: Configuration, change: ConfigurationChange): string | undefined {
  const { add, promote, remove, move, version } = change;
  if (version !== undefined && version <= versionOf(current)) return "the version is never lowered";
  if (add.length + promote.length + remove.length + move.length === 0 && version === undefined)
    return "nothing would change";
  const named = [...add, ...move].map(({ id }) => id).concat(promote, remove);
  if (new Set(named).size < named.length) return "a node is named twice";
  if (new Set(add.map(({ incarnation }) => incarnation)).size < add.length) {
    return "two nodes have the same incarnation";
  }
  for (const member of add) {
    const reason = additionProblem(current, member);
    if (reason !== undefined) return reason;
  }
  for (const id of promote) if (!current.learners.includes(id)) return `${id} is no learner`;
  for (const id of remove) if (memberOf(current, id) === undefined) return `${id} is no member`;
  for (const { id, incarnation } of move) {
    const known = memberOf(current, id);
    if (known === undefined) return `${id} is no member`;
    if (known.incarnation !== incarnation) return `${id} has another incarnation`;
  }
  if (nextVoters(current, change).length === 0) return "no voter would be left";
  return undefined;
}

function additionProblem(current: Configuration, { id, incarnation }: Member): string | undefined {
  if (memberOf(current, id) !== undefined) return `${id} is a member already`;
  if (current.removed.some((gone) => gone.id === id)) return `${id} was removed from this cluster`;
  const other = [...current.members, ...current.removed].find((one) => one.incarnation === incarnation);
  return other === undefined ? undefined : `its data directory was that of ${other.id}`;
}

/** Whether `change` adds or removes voters, which requires a joint configuration. */
export function changesVoters(current: Configuration, change: ConfigurationChange): boolean {
  return change.promote.length > 0 || change.remove.some((id) => isVoter(current, id));
}

/** Applies `change` to `current`, which must not be a joint configuration. The result is joint if the voters change. */
export function configurationAfter(current: Configuration, change: ConfigurationChange): Configuration {
  const voters = nextVoters(current, change);
  const outgoing = changesVoters(current, change) ? current.voters : [];
  const learners = sorted(
    [...current.learners, ...change.add.map(({ id }) => id)].filter(
      (id) => !change.promote.includes(id) && !change.remove.includes(id),
    ),
  );
  const moved = new Map(change.move.map((member) => [member.id, member]));
  const known = [...current.members, ...change.add].map((member) => moved.get(member.id) ?? member);
  const next = { ...current, voters, outgoing, learners, members: known };
  if (change.version !== undefined && change.databases === true)
    return narrowed({ ...next, version: change.version, databases: true });
  return narrowed(change.version === undefined ? next : { ...next, version: change.version });
}

/** Drops the outgoing voters. This is the second step of a change of voters. */
export function leaveJoint(joint: Configuration): Configuration {
  return narrowed({ ...joint, outgoing: [] });
}

function nextVoters(current: Configuration, { promote, remove }: ConfigurationChange): NodeId[] {
  return sorted([...current.voters, ...promote].filter((id) => !remove.includes(id)));
}

/** Moves the members that are no longer in `voters`, `outgoing` or `learners` to `removed`. */
function narrowed(wide: Configuration): Configuration {
  const named = new Set([...wide.voters, ...wide.outgoing, ...wide.learners]);
  const gone: RemovedMember[] = wide.members
    .filter(({ id }) => !named.has(id))
    .map(({ id, incarnation }) => ({ id, incarnation }));
  return {
    ...wide,
    members: byId(wide.members.filter(({ id }) => named.has(id))),
    removed: byId([...wide.removed, ...gone]),
  };
}

function sorted(ids: readonly NodeId[]): NodeId[] {
  return [...ids].sort();
}

function byId<T extends { readonly id: NodeId }>(list: readonly T[]): T[] {
  return [...list].sort((a, b) => (a.id < b.id ? -1 : 1));
}
