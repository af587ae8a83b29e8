/**
 * Decides which nodes may connect to this node: its peers, and a limited number of unknown peers. An unknown peer is an
 * authenticated node that this node's configuration does not list, perhaps because that configuration is out of date.
 * Each node is accepted with only one incarnation.
 */

import type { NodeId, RemovedMember } from "../raft/index.ts";
import type { Peer } from "./types.ts";

/**
 * The maximum number of connected nodes that are not in this node's configuration. A low limit is enough: a node with
 * an outdated configuration needs to admit only the leader.
 */
const UNKNOWN_PEERS_MAX = 16;

export type RosterStatus = "peer" | "removed" | "admissible" | "unknown";

export class Roster {
  readonly pins: Pins;
  #peers: ReadonlySet<NodeId>;
  #removed: ReadonlyMap<NodeId, string> = new Map();
  readonly #unknownPeers = new Set<NodeId>();
  readonly #refused = new Set<NodeId>();
  /**
   * Whether the list of peers may be out of date. That is the case if it comes from the log rather than from the
   * operator.
   */
  #mayLag: boolean;

  /**
   * @param learn - persists a peer's incarnation at the first contact; see {@link Pins}.
   * @param mayLag - whether nodes that are not in `peers` are admitted from the start.
   */
  constructor(
    peers: readonly Peer[],
    learn: (peer: NodeId, incarnation: string) => Promise<void>,
    mayLag = false,
  ) {
    this.pins = new Pins(peers, learn);
    this.#peers = new Set(peers.map(({ id }) => id));
    this.#mayLag = mayLag;
  }

  get size(): number {
    return this.#peers.size;
  }

  isUnknownPeer(node: NodeId): boolean {
    return this.#unknownPeers.has(node);
  }

  /**
   * Replaces the peers and the removed nodes. Returns an error message for each peer whose incarnation contradicts the
   * one already recorded for it.
   */
  replace(peers: readonly Peer[], removed: readonly RemovedMember[]): string[] {
    this.#mayLag = true;
    this.#peers = new Set(peers.map(({ id }) => id));
    this.#removed = new Map(removed.map(({ id, incarnation }) => [id, incarnation]));
    for (const unknownPeer of this.#unknownPeers) {
      if (this.#peers.has(unknownPeer) || this.#removed.has(unknownPeer))
        this.#unknownPeers.delete(unknownPeer);
    }
    this.pins.forgetAdopted((node) => this.#peers.has(node) || this.#unknownPeers.has(node));
    const faults: string[] = [];
    for (const { id, incarnation } of peers) {
      const fault = incarnation === undefined ? undefined : this.pins.adopt(id, incarnation);
      if (fault !== undefined) faults.push(fault);
    }
    return faults;
  }

  rosterStatus(node: NodeId, incarnation: string): RosterStatus {
    if (this.#removed.get(node) === incarnation) return "removed";
    if (this.#peers.has(node)) return "peer";
    if (!this.#mayLag || this.#removed.has(node)) return "unknown";
    return this.#unknownPeers.has(node) || this.#unknownPeers.size < UNKNOWN_PEERS_MAX
      ? "admissible"
      : "unknown";
  }

  /**
   * Records that `node` was refused. Returns true only the first time, so that a removed node that keeps dialling is
   * logged only once.
   */
  recordRefusal(node: NodeId): boolean {
    const isFirst = !this.#refused.has(node);
    this.#refused.add(node);
    return isFirst;
  }

  /** Like {@link Pins.verify}, but does not persist the incarnation of a node that is not in the configuration. */
  async verify(node: NodeId, incarnation: string): Promise<string | undefined> {
    const isKnown = this.#peers.has(node) || this.pins.of(node) !== undefined;
    return isKnown ? await this.pins.verify(node, incarnation) : undefined;
  }

  /**
   * Returns whether an authenticated node may open a link to this one. A node that is not in the configuration may be
   * admitted temporarily, until {@link leave} is called for it.
   */
  admit(node: NodeId, incarnation: string): boolean {
    if (
      this.rosterStatus(node, incarnation) === "admissible" &&
      this.pins.adopt(node, incarnation) === undefined
    ) {
      this.#unknownPeers.add(node);
    }
    return this.allows(node, incarnation);
  }

  /**
   * Forgets a node that was admitted without being in the configuration. Returns false if `node` is not such a node.
   */
  leave(node: NodeId): boolean {
    if (!this.#unknownPeers.delete(node)) return false;
    this.pins.forgetAdopted((other) => other !== node);
    return true;
  }

  allows(node: NodeId, incarnation: string): boolean {
    return (this.#peers.has(node) || this.#unknownPeers.has(node)) && this.pins.of(node) === incarnation;
  }
}

interface Pin {
  readonly incarnation: string;
  /**
   * True if the incarnation is certain, because the node was contacted or a committed configuration names that
   * incarnation. If false, a later configuration may replace the incarnation.
   */
  readonly met: boolean;
}

/**
 * Records one incarnation for each node. Such a record is called a pin. A pin that is learnt at the first contact is
 * persisted before it is relied on, and never changes afterwards.
 */
class Pins {
  readonly #pins = new Map<NodeId, Pin>();
  readonly #learning = new Map<NodeId, Promise<void>>();
  readonly #learn: (peer: NodeId, incarnation: string) => Promise<void>;

  /** @param learn - persists a peer's incarnation, or rejects. This is `TransportHandlers.onFirstContact`. */
  constructor(peers: readonly Peer[], learn: (peer: NodeId, incarnation: string) => Promise<void>) {
    this.#learn = learn;
    for (const { id, incarnation, met = true } of peers) {
      if (incarnation !== undefined) this.#pins.set(id, { incarnation, met });
    }
  }

  of(node: NodeId): string | undefined {
    return this.#pins.get(node)?.incarnation;
  }

  /**
   * Provisionally records a node's incarnation, as named by a configuration or presented by the node itself. A later
   * call may replace a provisional incarnation, but never a certain one (see `Pin.met`).
   * @returns an error message if `node` already has a different, certain incarnation. That incarnation is kept.
   */
  adopt(node: NodeId, incarnation: string): string | undefined {
    const pin = this.#pins.get(node);
    if (pin?.met === true)
      return pin.incarnation === incarnation ? undefined : this.#mismatch(node, incarnation);
    this.#pins.set(node, { incarnation, met: false });
    return undefined;
  }

  /** Forgets the incarnations that {@link adopt} recorded provisionally, except for the nodes that `keep` selects. */
  forgetAdopted(keep: (node: NodeId) => boolean): void {
    for (const [node, pin] of this.#pins) if (!pin.met && !keep(node)) this.#pins.delete(node);
  }

  /**
   * Checks `incarnation` against the one recorded for the peer, or records it at the first contact. Resolves to an
   * error message, or to undefined on success. If this node and the peer dial each other at once, the incarnation is
   * persisted only once.
   */
  async verify(peer: NodeId, incarnation: string): Promise<string | undefined> {
    for (;;) {
      const pinned = this.of(peer);
      if (pinned === incarnation) return undefined;
      if (pinned !== undefined) return this.#mismatch(peer, incarnation);
      const waiting = this.#learning.get(peer);
      if (waiting !== undefined) {
        // Another handshake with this peer is persisting an incarnation. Wait for that handshake, then check again.
        // Ignore its error, which it reports itself.
        await waiting.catch(() => undefined);
        continue;
      }
      const learning = this.#learnOnce(peer, incarnation);
      this.#learning.set(peer, learning);
      try {
        await learning;
      } catch (error) {
        return `${peer} with incarnation ${incarnation} was not accepted: ${error instanceof Error ? error.message : String(error)}`;
      } finally {
        this.#learning.delete(peer);
      }
    }
  }

  async #learnOnce(peer: NodeId, incarnation: string): Promise<void> {
    await this.#learn(peer, incarnation);
    // A new configuration may have set another incarnation for the peer while `learn` was running.
    const adopted = this.of(peer) ?? incarnation;
    if (adopted !== incarnation) throw new Error(this.#mismatch(peer, incarnation));
    this.#pins.set(peer, { incarnation, met: true });
  }

  #mismatch(node: NodeId, incarnation: string): string {
    return `${node} is known with incarnation ${this.of(node)}, not ${incarnation}: its data directory was wiped or replaced.`;
  }
}
