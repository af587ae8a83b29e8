/**
 * Decides who accepts whose messages, like the handshake of the transport. A node refuses senders with another data
 * directory than the one known for their id, and those that it knows to be removed. It accepts unknown nodes: a node
 * that was away learns about new members that way.
 */

import { NEWEST_VERSION, OLDEST_PEER_VERSION } from "../../../src/base/index.ts";
import type { Configuration, NodeId } from "../../../src/raft/index.ts";
import { hasRemoved, memberOf } from "../checkers/configurations.ts";
import type { Coverage } from "./coverage.ts";
import type { Network } from "./network.ts";
import type { SimNode } from "./sim-node.ts";
import type { View, Views } from "./views.ts";

export interface LinksOptions {
  readonly network: Network;
  readonly coverage: Coverage;
  readonly views: Views;
  /** The current process with this id. */
  readonly node: (id: NodeId) => SimNode | undefined;
}

export class Links {
  readonly #options: LinksOptions;

  /** Whether links to removed nodes still exist, as before their next handshake. */
  #lenient = false;
  #old: ReadonlySet<NodeId> = new Set();
  #isUpgraded = false;

  constructor(options: LinksOptions) {
    this.#options = options;
  }

  /** From now on removed nodes are accepted: the core must cope with them. */
  keepRemoved(): void {
    this.#lenient = true;
  }

  /**
   * Notifies each node of its links to the others, and of their versions.
   * @param upgraded - the number of nodes, from the first, that speak the newest version.
   */
  makeAll(nodes: readonly SimNode[], upgraded: number = nodes.length): void {
    this.keepOld(nodes.slice(Math.ceil(upgraded)));
    for (const node of nodes) for (const { id } of nodes) if (id !== node.id) this.make(node, id);
  }

  /** These nodes speak only `OLDEST_PEER_VERSION`. */
  keepOld(nodes: readonly SimNode[]): void {
    this.#old = new Set(nodes.map(({ id }) => id));
  }

  /** All later links have the newest version. */
  endUpgrade(): void {
    this.#isUpgraded = true;
  }

  make(node: SimNode, peer: NodeId): void {
    const isOld = !this.#isUpgraded && (this.#old.has(node.id) || this.#old.has(peer));
    node.feed({ kind: "linked", peer, version: isOld ? OLDEST_PEER_VERSION : NEWEST_VERSION });
  }

  /** `arrive` gets the receiver, if there is one. */
  send(from: SimNode, to: NodeId, arrive: (receiver: SimNode) => void, isAnswer: boolean = false): void {
    const deliver = this.#delivery(from, to, arrive);
    this.#options.network.send(from.id, to, deliver, isAnswer);
  }

  /** Delivers a message that was delayed on its way. */
  arrive(from: SimNode, to: NodeId, arrive: (receiver: SimNode) => void): void {
    this.#delivery(from, to, arrive)();
  }

  /** Whether a handshake between these processes succeeds now. */
  accepts(from: SimNode, to: SimNode): boolean {
    const { views } = this.#options;
    const knows = (node: SimNode, peer: SimNode): boolean =>
      (incarnationIn(views.of(node), peer.id) ?? peer.incarnation) === peer.incarnation;
    return knows(from, to) && knows(to, from) && (this.#lenient || !hasRemoved(views.of(to).committed, from));
  }

  #delivery(from: SimNode, to: NodeId, arrive: (receiver: SimNode) => void): () => void {
    const { coverage, views, node } = this.#options;
    // A link belongs to the data directory that the sender knew when it connected.
    const meant = incarnationIn(views.of(from), to);
    const { boot } = from;
    return () => {
      const receiver = node(to);
      if (receiver === undefined) return;
      const view = views.of(receiver);
      const known = incarnationIn(view, from.id);
      const isOther = meant !== undefined && meant !== receiver.incarnation;
      if (isOther || (known !== undefined && known !== from.incarnation)) {
        coverage.count("wiped disks refused");
      } else if (!this.#lenient && hasRemoved(view.committed, from)) coverage.count("removed nodes refused");
      else {
        if (from.boot !== boot) coverage.count("messages of an earlier process");
        arrive(receiver);
      }
    };
  }
}

function incarnationIn({ effective, committed }: View, id: NodeId): string | undefined {
  return (memberOf(effective, id) ?? memberOf(committed, id))?.incarnation;
}

/** All nodes that a node with this view talks to. */
export function peersIn({ effective, committed }: View, self: NodeId): readonly NodeId[] {
  const ids = [...members(effective), ...members(committed)];
  return [...new Set(ids)].filter((id) => id !== self);
}

function members(configuration: Configuration): readonly NodeId[] {
  return configuration.members.map(({ id }) => id);
}
