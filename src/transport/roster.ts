/** Who may link with this node: its peers and some guests, each with one incarnation. */

import type { NodeId, RemovedMember } from "../raft/index.ts";
import type { Peer } from "./types.ts";

/** Guests at one time. A lagging node needs one: the leader. */
const UNKNOWN_PEERS_MAX = 16;

export type RosterStatus = "peer" | "removed" | "admissible" | "unknown";

export class Roster {
  readonly pins: Pins;
  #peers: ReadonlySet<NodeId>;
  #removed: ReadonlyMap<NodeId, string> = new Map();
  readonly #unknownPeers = new Set<NodeId>();
  readonly #refused = new Set<NodeId>();
  /** Whether the peers come from a log, which may lag, and not from the operator. */
  #mayLag: boolean;

  /**
   * @param learn as of {@link Pins}.
   * @param mayLag whether guests are let in from the start.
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

  /** Replaces peers and removed nodes. Returns a sentence for each incarnation that contradicts a known one. */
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

  /** What this node knows of a dialler. */
  rosterStatus(node: NodeId, incarnation: string): RosterStatus {
    if (this.#removed.get(node) === incarnation) return "removed";
    if (this.#peers.has(node)) return "peer";
    if (!this.#mayLag || this.#removed.has(node)) return "unknown";
    return this.#unknownPeers.has(node) || this.#unknownPeers.size < UNKNOWN_PEERS_MAX
      ? "admissible"
      : "unknown";
  }

  /** Whether `node` is turned away for the first time. A removed node may dial again and again. */
  recordRefusal(node: NodeId): boolean {
    const isFirst = !this.#refused.has(node);
    this.#refused.add(node);
    return isFirst;
  }

  /** Like {@link Pins.verify}, except that the incarnation of a guest is not remembered. */
  async verify(node: NodeId, incarnation: string): Promise<string | undefined> {
    const isKnown = this.#peers.has(node) || this.pins.of(node) !== undefined;
    return isKnown ? await this.pins.verify(node, incarnation) : undefined;
  }

  /**
   * Whether a dialler that has proved itself may link. One that is no peer becomes a guest, until {@link leave}.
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

  /** Ends the visit of a guest; false if the node was none. */
  leave(node: NodeId): boolean {
    if (!this.#unknownPeers.delete(node)) return false;
    this.pins.forgetAdopted((other) => other !== node);
    return true;
  }

  /** Whether a link with this node, proved to be this incarnation, may stand. */
  allows(node: NodeId, incarnation: string): boolean {
    return (this.#peers.has(node) || this.#unknownPeers.has(node)) && this.pins.of(node) === incarnation;
  }
}

interface Pin {
  readonly incarnation: string;
  /**
   * Whether the node was met, or a committed configuration names it. Otherwise a later configuration may replace the
   * pin.
   */
  readonly met: boolean;
}

/** The incarnation of each node: learnt once, durable before anyone relies on it, and then never changed. */
class Pins {
  readonly #pins = new Map<NodeId, Pin>();
  readonly #learning = new Map<NodeId, Promise<void>>();
  readonly #learn: (peer: NodeId, incarnation: string) => Promise<void>;

  /** @param learn makes a pin durable, or rejects: `TransportHandlers.onFirstContact`. */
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
   * Takes an incarnation from a configuration or a guest. A later one may replace it, but never that of a node that
   * was met.
   * @returns a sentence if `node` was met with another incarnation, which stays.
   */
  adopt(node: NodeId, incarnation: string): string | undefined {
    const pin = this.#pins.get(node);
    if (pin?.met === true)
      return pin.incarnation === incarnation ? undefined : this.#mismatch(node, incarnation);
    this.#pins.set(node, { incarnation, met: false });
    return undefined;
  }

  /** Forgets what {@link adopt} took over, of every node that `keep` does not name. */
  forgetAdopted(keep: (node: NodeId) => boolean): void {
    for (const [node, pin] of this.#pins) if (!pin.met && !keep(node)) this.#pins.delete(node);
  }

  /**
   * Resolves to undefined once `incarnation` is the pinned one of `peer`, or to a sentence why it is not.
   * Several first contacts at the same time (both sides dial) lead to one question to `learn`.
   */
  async verify(peer: NodeId, incarnation: string): Promise<string | undefined> {
    for (;;) {
      const pinned = this.of(peer);
      if (pinned === incarnation) return undefined;
      if (pinned !== undefined) return this.#mismatch(peer, incarnation);
      const waiting = this.#learning.get(peer);
      if (waiting !== undefined) {
        // The other call reports how it ended.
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
    // A configuration may have come meanwhile.
    const adopted = this.of(peer) ?? incarnation;
    if (adopted !== incarnation) throw new Error(this.#mismatch(peer, incarnation));
    this.#pins.set(peer, { incarnation, met: true });
  }

  #mismatch(node: NodeId, incarnation: string): string {
    return `${node} is known with incarnation ${this.of(node)}, not ${incarnation}: its data directory is another one than before.`;
  }
}
