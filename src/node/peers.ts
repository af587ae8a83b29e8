/**
 * Follows the configuration of the log: tells the transport which peers there are, tells the leader what the
 * configuration should say of this node, and notices when this node was removed.
 */

import { FIRST_VERSION } from "../base/index.ts";
import {
  type Configuration,
  isNoConfiguration,
  type Member,
  memberOf,
  type NodeId,
  type RemovedMember,
  versionOf,
} from "../raft/index.ts";
import type { Packet, Peer, Transport } from "../transport/index.ts";
import { isSameMember } from "./decide/membership-plan.ts";

interface PeersOptions {
  readonly transport: Pick<Transport, "setPeers" | "send">;
  /** This node as it should stand in the configuration. */
  readonly own: Member;
  /** Whether it wants a vote while it is a learner. */
  readonly wantsVote: boolean;
  /**
   * Other addresses of members, host:port, from the command line. Tried where the configuration's address does not
   * answer: if all nodes moved at once, none can tell the others through the log.
   */
  readonly hints: ReadonlyMap<NodeId, string>;
  /** The cluster has a later version than the first. Called for each configuration that says so. */
  readonly onLaterVersion: (version: number) => void;
  /** This node leads, and has something to announce of itself. */
  readonly onOwnAnnouncement: (member: Member) => void;
}

/** The configuration in force, and the latest that cannot be undone. */
interface Configurations {
  readonly configuration: Configuration;
  readonly committedConfiguration: Configuration;
}

export class Peers {
  readonly #options: PeersOptions;
  #followed: Configurations | undefined;
  /** Peers that are tried at their hint. */
  readonly #usingHint: Set<NodeId> = new Set();
  #removed = false;

  constructor(options: PeersOptions) {
    this.#options = options;
  }

  /** Whether this node was removed, for good. */
  get isRemoved(): boolean {
    return this.#removed;
  }

  /** Called whenever the configuration may have changed. */
  follow({ configuration, committedConfiguration }: Configurations): void {
    const before = this.#followed;
    if (before?.configuration === configuration && before.committedConfiguration === committedConfiguration) {
      return;
    }
    this.#followed = { configuration, committedConfiguration };
    const { own } = this.#options;
    this.#removed = committedConfiguration.removed.some((gone) => isSameNode(gone, own));
    const version = versionOf(committedConfiguration);
    if (version > FIRST_VERSION) this.#options.onLaterVersion(version);
    this.#updateTransport(this.#followed);
  }

  /** Tries each unreachable peer at its hint and at its configured address in turn. */
  alternateAddresses(reachable: { has(peer: NodeId): boolean }): void {
    if (this.#followed === undefined) return;
    const { own, hints } = this.#options;
    const lost = (wantedPeers(this.#followed, own.id) ?? []).filter(({ id, address }) => {
      const hint = hints.get(id);
      return hint !== undefined && hint !== address && !reachable.has(id);
    });
    for (const { id } of lost) if (!this.#usingHint.delete(id)) this.#usingHint.add(id);
    if (lost.length > 0) this.#updateTransport(this.#followed);
  }

  #updateTransport(configurations: Configurations): void {
    const { own, hints, transport } = this.#options;
    const peers = wantedPeers(configurations, own.id);
    // A node that has only begun to join keeps the peers that it was told of.
    if (peers === undefined) return;
    const resolved = peers.map((peer) => {
      const hint = this.#usingHint.has(peer.id) ? hints.get(peer.id) : undefined;
      return hint === undefined ? peer : { ...peer, address: hint };
    });
    const { committedConfiguration } = configurations;
    transport.setPeers(resolved, committedConfiguration.removed, versionOf(committedConfiguration));
  }

  /** Tells the leader what the configuration should say of this node, if it says something else. */
  announce(leader: NodeId | undefined): void {
    const { own, wantsVote, transport, onOwnAnnouncement } = this.#options;
    const { configuration } = this.#followed ?? {};
    const known = configuration === undefined ? undefined : memberOf(configuration, own.id);
    if (leader === undefined || known?.incarnation !== own.incarnation) return;
    const asksForVote = wantsVote && configuration?.learners.includes(own.id) === true;
    if (isSameMember(known, own) && !asksForVote) return;
    const announcement: Packet = { kind: "announce", member: own, wantsVote: asksForVote };
    if (leader === own.id) onOwnAnnouncement(own);
    else transport.send(leader, announcement);
  }
}

function isSameNode(a: RemovedMember, b: RemovedMember): boolean {
  return a.id === b.id && a.incarnation === b.incarnation;
}

/**
 * All members of the configuration in force and of the committed one, except this node. An appended configuration
 * counts at once; while it can still be undone, the members that it removes are needed too. Undefined if there is no
 * configuration.
 */
export function wantedPeers(
  { configuration, committedConfiguration }: Configurations,
  self: NodeId,
): readonly Peer[] | undefined {
  if (isNoConfiguration(configuration)) return undefined;
  const members = new Map(
    [...committedConfiguration.members, ...configuration.members].map((member) => [member.id, member]),
  );
  members.delete(self);
  return [...members.values()].map(({ id, peer, incarnation }) => ({ id, address: peer, incarnation }));
}

/**
 * Whether this node is the only voter of both configurations, so that no other voter could keep it from answering. That
 * is also the state of a node that was wiped and then founded its cluster a second time.
 */
export function isOnlyVoter(
  { configuration, committedConfiguration }: Configurations,
  self: NodeId,
): boolean {
  return [configuration, committedConfiguration].every(({ voters, outgoing }) => {
    const deciding = [...voters, ...outgoing];
    return deciding.length > 0 && deciding.every((id) => id === self);
  });
}
