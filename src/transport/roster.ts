/**
 * Decides which nodes may connect to this node: its peers and a limited number of unknown peers,
 * each with one incarnation. An unknown peer is an authenticated node that this node's
 * configuration does not list, perhaps because that configuration is out of date.
 */

import type { NodeId, RemovedMember } from "../raft/index.ts";
import type { Peer } from "./types.ts";

/** The maximum number of unknown peers at a time. A lagging node needs only one: the leader. */
const UNKNOWN_PEERS_MAX = 16;

export type RosterStatus = "peer" | "removed" | "admissible" | "unknown";

export class Roster {
  readonly pins: Pins;
  #peers: ReadonlySet<NodeId>;
  #removed: ReadonlyMap<NodeId, string> = new Map();
  readonly #unknownPeers = new Set<NodeId>();
  readonly #refused = new Set<NodeId>();
  /**
   * Whether the peers come from the log, which may be out of date, rather than from the operator.
   */
  #mayLag: boolean;

  /**
   * @param learn persists a pin; see {@link Pins}.
   * @param mayLag whether unknown peers are admitted from the start.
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

  isPeer(node: NodeId): boolean {
    return this.#peers.has(node);
  }

  isUnknownPeer(node: NodeId): boolean {
    return this.#unknownPeers.has(node);
  }

  /**
   * Replaces the peers and the removed nodes. Returns an error message for each incarnation that
   * contradicts a pinned one.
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

  /** Classifies a node that dials this one. */
  rosterStatus(node: NodeId, incarnation: string): RosterStatus {
    if (this.#removed.get(node) === incarnation) return "removed";
    if (this.#peers.has(node)) return "peer";
    if (!this.#mayLag || this.#removed.has(node)) return "unknown";
    return this.#unknownPeers.has(node) || this.#unknownPeers.size < UNKNOWN_PEERS_MAX
      ? "admissible"
      : "unknown";
  }

  /**
   * Records that `node` was refused, and returns true the first time. A removed node may keep
   * dialling.
   */
  recordRefusal(node: NodeId): boolean {
    const isFirst = !this.#refused.has(node);
    this.#refused.add(node);
    return isFirst;
  }

  /** Like {@link Pins.verify}, but does not persist the incarnation of an unknown peer. */
  async verify(node: NodeId, incarnation: string): Promise<string | undefined> {
    const isKnown = this.#peers.has(node) || this.pins.of(node) !== undefined;
    return isKnown ? await this.pins.verify(node, incarnation) : undefined;
  }

  /**
   * Whether an authenticated dialler may link. A node that is not a peer is admitted as an unknown
   * peer, until {@link leave}.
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

  /** Forgets an unknown peer. Returns false if the node was not one. */
  leave(node: NodeId): boolean {
    if (!this.#unknownPeers.delete(node)) return false;
    this.pins.forgetAdopted((other) => other !== node);
    return true;
  }

  /** Whether a link with this authenticated node and incarnation is allowed. */
  allows(node: NodeId, incarnation: string): boolean {
    return (this.#peers.has(node) || this.#unknownPeers.has(node)) && this.pins.of(node) === incarnation;
  }
}

interface Pin {
  readonly incarnation: string;
  /**
   * Whether the incarnation is certain, because the node was contacted or a committed configuration
   * names it. Otherwise a later configuration may replace the pin.
   */
  readonly met: boolean;
}

/**
 * Pins each node to one incarnation. A pin is learnt at the first contact, is persisted before it
 * is relied on, and never changes afterwards.
 */
class Pins {
  readonly #pins = new Map<NodeId, Pin>();
  readonly #learning = new Map<NodeId, Promise<void>>();
  readonly #learn: (peer: NodeId, incarnation: string) => Promise<void>;

  /** @param learn persists a pin, or rejects. This is `TransportHandlers.onFirstContact`. */
  constructor(peers: readonly Peer[], learn: (peer: NodeId, incarnation: string) => Promise<void>) {
    this.#learn = learn;
    for (const { id, incarnation, met = true } of peers) {
      if (incarnation !== undefined) this.#pins.set(id, { incarnation, met });
    }
  }

  /** The pinned incarnation of `node`, undefined before the first contact. */
  of(node: NodeId): string | undefined {
    return this.#pins.get(node)?.incarnation;
  }

  /**
   * Provisionally pins an incarnation from a configuration or an unknown peer. A later call may
   * replace a provisional pin, but never a certain one (see `Pin.met`).
   * @returns an error message if `node` has a different, certain incarnation, which is kept.
   */
  adopt(node: NodeId, incarnation: string): string | undefined {
    const pin = this.#pins.get(node);
    if (pin?.met === true)
      return pin.incarnation === incarnation ? undefined : this.#mismatch(node, incarnation);
    this.#pins.set(node, { incarnation, met: false });
    return undefined;
  }

  /** Removes the provisional pins from {@link adopt}, except for the nodes that `keep` selects. */
  forgetAdopted(keep: (node: NodeId) => boolean): void {
    for (const [node, pin] of this.#pins) if (!pin.met && !keep(node)) this.#pins.delete(node);
  }

  /**
   * Checks `incarnation` against the peer's pin, and pins it on first contact. Resolves to an error
   * message, or to undefined on success. Concurrent first contacts (both sides dial) share one call
   * to `learn`.
   */
  async verify(peer: NodeId, incarnation: string): Promise<string | undefined> {
    for (;;) {
      const pinned = this.of(peer);
      if (pinned === incarnation) return undefined;
      if (pinned !== undefined) return this.#mismatch(peer, incarnation);
      const waiting = this.#learning.get(peer);
      if (waiting !== undefined) {
        // Ignore the error here, because the concurrent call reports it.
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
    // A configuration may have pinned another incarnation in the meantime.
    const adopted = this.of(peer) ?? incarnation;
    if (adopted !== incarnation) throw new Error(this.#mismatch(peer, incarnation));
    this.#pins.set(peer, { incarnation, met: true });
  }

  #mismatch(node: NodeId, incarnation: string): string {
    return `${node} is known with incarnation ${this.of(node)}, not ${incarnation}: its data directory is another one than before.`;
  }
}
