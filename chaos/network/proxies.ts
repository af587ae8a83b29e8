/**
 * A proxy in front of each node's peer port. The configuration in the log has one address for each node, so all other
 * nodes connect to the same port. The proxy therefore asks the system which process has connected, before it forwards
 * any byte.
 */

import { connect, createServer, type Server, type Socket } from "node:net";
import { Random } from "../random.ts";
import { Link } from "./link.ts";
import { parseSender } from "./messages.ts";
import { ownerOf } from "./owner.ts";
import { Pipe } from "./pipe.ts";
import type { LinkFault, LinkTraffic } from "./types.ts";

const HOST = "127.0.0.1";
/** Maximum time until the process of a new connection is known, ms. It may have just started. */
const OWNER_TIMEOUT_MS = 500;
const OWNER_POLL_MS = 20;

interface Connection {
  readonly from: string;
  readonly to: string;
  readonly inbound: Socket;
  readonly outbound: Socket;
}

export class Proxies {
  readonly #links: Map<string, Link> = new Map();
  readonly #connections: Set<Connection> = new Set();
  readonly #servers: Server[] = [];
  /** The node of each process. */
  readonly #nodes: Map<number, string> = new Map();
  readonly #onUnreliable: (sentence: string) => void;
  readonly #random: Random;

  /** @param onUnreliable called if a connection was attributed to the wrong node. All counts are then unreliable. */
  constructor(seed: number, onUnreliable: (sentence: string) => void) {
    this.#random = new Random(seed);
    this.#onUnreliable = onUnreliable;
  }

  /** Listens on `port` for connections to the node `to`, whose real peer port is `target`. */
  async serve(to: string, port: number, target: number): Promise<void> {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (inbound) => {
      inbound.on("error", () => inbound.destroy());
      void this.#accept(inbound, port, to, target);
    });
    this.#servers.push(server);
    await new Promise<void>((resolve, reject) => {
      server.once("error", reject);
      server.listen({ host: HOST, port, exclusive: true }, resolve);
    });
  }

  /** Records that the process `pid` is the node `id`. */
  started(id: string, pid: number): void {
    this.#nodes.set(pid, id);
  }

  setFault(from: string, to: string, linkFault: LinkFault): void {
    this.#link(from, to).linkFault = linkFault;
  }

  traffic(from: string, to: string): LinkTraffic {
    return { ...this.#link(from, to).traffic };
  }

  reset(a: string, b: string): number {
    let count = 0;
    for (const connection of this.#connections) {
      const { from, to, inbound, outbound } = connection;
      if (!((from === a && to === b) || (from === b && to === a))) continue;
      count++;
      this.#connections.delete(connection);
      inbound.resetAndDestroy();
      outbound.resetAndDestroy();
    }
    return count;
  }

  /** Stops listening and breaks every connection. */
  close(): void {
    for (const server of this.#servers) server.close();
    for (const { inbound, outbound } of this.#connections) {
      inbound.destroy();
      outbound.destroy();
    }
  }

  #link(from: string, to: string): Link {
    const name = `${from} ${to}`;
    const link = this.#links.get(name) ?? new Link(from, to);
    this.#links.set(name, link);
    return link;
  }

  async #accept(inbound: Socket, port: number, to: string, target: number): Promise<void> {
    const gone = new AbortController();
    inbound.once("close", () => gone.abort());
    const from = await this.#ownerOf(inbound, port, gone.signal);
    if (from === undefined) {
      inbound.destroy();
      return;
    }
    // A connection over a cut link waits, and never learns whether the other side listens.
    if (!(await this.#link(from, to).open(gone.signal))) return;
    const outbound = connect({ host: HOST, port: target, allowHalfOpen: true, noDelay: true });
    outbound.on("error", () => inbound.resetAndDestroy());
    this.#join({ from, to, inbound, outbound });
  }

  async #ownerOf(inbound: Socket, port: number, signal: AbortSignal): Promise<string | undefined> {
    const { remotePort } = inbound;
    if (remotePort === undefined) return undefined;
    const until = performance.now() + OWNER_TIMEOUT_MS;
    while (!signal.aborted && performance.now() < until) {
      const pid = ownerOf(remotePort, port, this.#nodes.keys());
      if (pid !== undefined) return this.#nodes.get(pid);
      await new Promise((resolve) => setTimeout(resolve, OWNER_POLL_MS));
    }
    return undefined;
  }

  #join(connection: Connection): void {
    const { from, to, inbound, outbound } = connection;
    const random = (): number => this.#random.next();
    const forth = new Pipe({
      source: inbound,
      target: outbound,
      link: this.#link(from, to),
      random,
      onMessage: (bytes, position) => {
        const sender = position === 0 ? parseSender(bytes) : undefined;
        if (sender !== undefined && sender !== from)
          this.#onUnreliable(`a connection was taken for that of ${from}, and ${sender} spoke on it`);
      },
    });
    const back = new Pipe({ source: outbound, target: inbound, link: this.#link(to, from), random });
    this.#connections.add(connection);
    let open = 2;
    const closed = (): void => {
      if (--open > 0) return;
      forth.close();
      back.close();
      this.#connections.delete(connection);
    };
    inbound.once("close", closed);
    outbound.once("close", closed);
  }
}
