/**
 * The connections over which followers forward writes: one for each ordered pair of processes. Like a TCP connection,
 * each delivers its messages in order and at most once, and holds them back while the network is cut. A broken
 * connection loses its pending responses and a suffix of its requests. The other requests still arrive, possibly after
 * the requests of the next connection.
 */

import type { Prng } from "../../../src/base/index.ts";
import type { Forward } from "../../../src/node/index.ts";
import type { NodeId } from "../../../src/raft/index.ts";
import type { Coverage } from "./coverage.ts";
import type { EventQueue } from "./event-queue.ts";
import type { Fault } from "./faults.ts";
import { type Links, peersIn } from "./links.ts";
import type { Network } from "./network.ts";
import type { Profile } from "./profile.ts";
import type { Roster } from "./roster.ts";
import type { SimNode } from "./sim-node.ts";
import type { Views } from "./views.ts";

/** The interval at which nodes reconnect, retransmit, and check their connections, ms. */
const POLL_MS = 20;
/** The chance that one poll notices a dead peer, and that it gives up on a peer that is cut off. */
const CHANCE_OF_NOTICE = { dead: 0.5, cut: 0.1 } as const;

interface RequestConnectionsOptions {
  readonly queue: EventQueue;
  readonly prng: Prng;
  readonly profile: Profile;
  readonly network: Network;
  readonly links: Links;
  readonly roster: Roster;
  readonly views: Views;
  readonly coverage: Coverage;
}

/** One direction of a connection. */
interface Stream {
  readonly from: NodeId;
  readonly to: NodeId;
  /** The messages in flight, oldest first. */
  readonly messages: { dueMs: number; readonly arrive: () => void }[];
}

interface Process {
  readonly node: SimNode;
  readonly boot: number;
}

interface Connection {
  readonly client: Process;
  readonly server: Process;
  readonly requests: Stream;
  readonly responses: Stream;
  isBroken: boolean;
}

export class RequestConnections {
  readonly #options: RequestConnectionsOptions;
  /** The connections that their clients consider up. */
  readonly #open: Map<string, Connection> = new Map();
  /** The streams whose first message is held back by the network. */
  readonly #stalled: Set<Stream> = new Set();
  #calm = false;

  constructor(options: RequestConnectionsOptions) {
    this.#options = options;
  }

  start(): void {
    this.#poll();
    this.#options.queue.after(POLL_MS, () => this.start());
  }

  /** From now on all messages arrive quickly. */
  calm(): void {
    this.#calm = true;
  }

  /** Sends nothing if the connection is down. */
  send(from: SimNode, forward: Forward): void {
    const connection = this.#open.get(keyOf(from, forward.to));
    if (connection === undefined || !isAlive(connection.client)) return;
    const { seq } = forward.origin;
    this.#push(connection.requests, () => {
      if (!isAlive(connection.server)) return;
      if (connection.isBroken && this.#open.has(keyOf(from, forward.to)))
        this.#options.coverage.count("forwarded bundles that arrived after a reconnect");
      connection.server.node.serve(forward, (result) => {
        if (connection.isBroken) return;
        this.#push(connection.responses, () => {
          if (isAlive(connection.client)) from.feed({ kind: "forwardResult", seq, result });
        });
      });
    });
  }

  /** Breaks one connection while the Raft link stays up. It prefers a connection with messages in flight. */
  breakSome({ prng, note }: Fault): void {
    const open = [...this.#open.values()].filter(({ client }) => isAlive(client) && !client.node.isPaused);
    const busy = open.filter(
      ({ requests, responses }) => requests.messages.length + responses.messages.length > 0,
    );
    const toLeader = open.filter(({ server }) => server.node.reducer?.isLeader === true);
    const candidates = [busy, toLeader].find(({ length }) => length > 0);
    if (candidates === undefined) return;
    const connection = prng.pick(candidates);
    note(`the request connection from ${connection.client.node.id} to ${connection.server.node.id} breaks`);
    this.#break(connection, prng);
  }

  breakBetween(from: SimNode, to: SimNode): void {
    const connection = this.#open.get(keyOf(from, to.id));
    if (connection !== undefined) this.#break(connection, this.#options.prng);
  }

  #poll(): void {
    const { roster, views } = this.#options;
    for (const stream of [...this.#stalled]) this.#deliver(stream);
    for (const connection of this.#open.values())
      if (this.#hasFailed(connection)) this.#break(connection, this.#options.prng);
    for (const node of roster.nodes) {
      if (!node.isUp || node.isPaused) continue;
      for (const peer of peersIn(views.of(node), node.id))
        if (!this.#open.has(keyOf(node, peer))) this.#connect(node, peer);
    }
  }

  #hasFailed({ client, server }: Connection): boolean {
    const { prng } = this.#options;
    if (!isAlive(client)) return true;
    if (client.node.isPaused) return false;
    if (!isAlive(server)) return prng.chance(CHANCE_OF_NOTICE.dead);
    return this.#isCut(client.node.id, server.node.id) && prng.chance(CHANCE_OF_NOTICE.cut);
  }

  #isCut(one: NodeId, other: NodeId): boolean {
    const { network } = this.#options;
    return network.isCut(one, other) || network.isCut(other, one);
  }

  #connect(client: SimNode, peer: NodeId): void {
    const server = this.#options.roster.node(peer);
    if (server === undefined || !server.isUp || server.isPaused || this.#isCut(client.id, peer)) return;
    if (!this.#options.links.accepts(client, server)) return;
    this.#open.set(keyOf(client, peer), {
      client: { node: client, boot: client.boot },
      server: { node: server, boot: server.boot },
      requests: { from: client.id, to: peer, messages: [] },
      responses: { from: peer, to: client.id, messages: [] },
      isBroken: false,
    });
    client.feed({ kind: "requestConnection", peer, isUp: true });
  }

  #break(connection: Connection, prng: Prng): void {
    const { profile, coverage } = this.#options;
    const { client, server, requests, responses } = connection;
    connection.isBroken = true;
    this.#open.delete(keyOf(client.node, server.node.id));
    const lost = requests.messages.splice(prng.between(0, requests.messages.length));
    coverage.count("forwarded bundles lost", lost.length);
    coverage.count("responses to forwarded bundles lost", responses.messages.splice(0).length);
    const [first] = requests.messages;
    if (first !== undefined && !this.#calm && prng.chance(0.5)) {
      const lateMs = prng.real() * prng.pick([3 * POLL_MS, profile.replayMs]);
      first.dueMs = this.#options.queue.now + lateMs;
      this.#options.queue.after(lateMs, () => this.#deliver(requests));
    }
    if (isAlive(client)) client.node.feed({ kind: "requestConnection", peer: server.node.id, isUp: false });
  }

  #push(stream: Stream, arrive: () => void): void {
    const { queue, prng, profile } = this.#options;
    const isLate = !this.#calm && prng.chance(profile.tail / 5);
    const delayMs =
      prng.real() * (this.#calm ? 1 : 2 * profile.delayMs) + (isLate ? prng.real() * profile.replayMs : 0);
    stream.messages.push({ dueMs: queue.now + delayMs, arrive });
    queue.after(delayMs, () => this.#deliver(stream));
  }

  /** Delivers the messages that are due. A late message delays all later ones. */
  #deliver(stream: Stream): void {
    const { queue, network } = this.#options;
    const { from, to, messages } = stream;
    this.#stalled.delete(stream);
    while (messages[0] !== undefined && messages[0].dueMs <= queue.now) {
      if (network.isCut(from, to) || network.isClogged(from, to)) return void this.#stalled.add(stream);
      messages.shift()?.arrive();
    }
  }
}

function keyOf(client: SimNode, server: NodeId): string {
  return `${client.incarnation} ${server}`;
}

function isAlive({ node, boot }: Process): boolean {
  return node.isUp && node.boot === boot;
}
