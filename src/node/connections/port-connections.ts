/**
 * Charges the connections of one port and thread to the descriptor budget. A connection beyond the budget is an *excess* connection: it
 * stays open briefly, so that its client can finish a TLS handshake and read a refusal, or so that an operator can read the status.
 */

import type { Socket } from "node:net";
import type { ClientPort, DescriptorBudget } from "./descriptors.ts";

export interface ConnectionUse {
  readonly port: ClientPort;
  readonly open: number;
  /** How many more connections the port can take, in all threads together. */
  readonly available: number;
  readonly refused: number;
  /** The address with the most connections, and their number. Empty without connections. */
  readonly top: ReadonlyMap<string, number>;
}

/** An excess connection is closed after this many ms. */
const EXCESS_MS = 10_000;

export class PortConnections {
  readonly #budget: DescriptorBudget;
  readonly #port: ClientPort;
  readonly #byAddress = new Map<string, number>();
  /** The function that closes each excess connection, oldest first. */
  readonly #excess = new Map<Socket, () => void>();
  readonly #preferred = new WeakSet<Socket>();
  /** The TCP socket below each TLS socket. */
  readonly #below = new WeakMap<Socket, Socket>();
  #open = 0;
  #refused = 0;

  constructor(budget: DescriptorBudget, port: ClientPort) {
    this.#budget = budget;
    this.#port = port;
  }

  /**
   * To be called with each new TCP connection, before anything else uses it.
   * @param refusal - returns the text for an excess connection that is closed before it got a response. A port with TLS has none, because
   * it does not know the protocol of a silent client.
   */
  admit(socket: Socket, refusal?: () => string): void {
    if (!this.#budget.take(this.#port)) return this.#keepBriefly(socket, refusal);
    const address = socket.remoteAddress ?? "";
    this.#count(address, 1);
    socket.once("close", () => {
      this.#count(address, -1);
      this.#budget.release(this.#port);
    });
  }

  /** Lets `isExcess` and `prefer` take the TLS socket of a connection. */
  alias(secure: Socket, socket: Socket): void {
    this.#below.set(secure, socket);
  }

  isExcess(socket: Socket): boolean {
    return this.#excess.size > 0 && this.#excess.has(this.#below.get(socket) ?? socket);
  }

  /** Marks an excess connection that is served after all. Other excess connections are closed first. */
  prefer(socket: Socket): void {
    this.#preferred.add(this.#below.get(socket) ?? socket);
  }

  use(): ConnectionUse {
    let top: [string, number] | undefined;
    for (const entry of this.#byAddress) if (entry[1] > (top?.[1] ?? 0)) top = entry;
    const available = this.#budget.available(this.#port);
    return {
      port: this.#port,
      open: this.#open,
      available,
      refused: this.#refused,
      top: new Map(top && [top]),
    };
  }

  #count(address: string, change: 1 | -1): void {
    this.#open += change;
    const count = (this.#byAddress.get(address) ?? 0) + change;
    if (count === 0) this.#byAddress.delete(address);
    else this.#byAddress.set(address, count);
  }

  /** The newest connection displaces the oldest, so that silent clients cannot lock an operator out. */
  #keepBriefly(socket: Socket, refusal: (() => string) | undefined): void {
    this.#refused += 1;
    if (this.#excess.size >= this.#budget.pools.excess) {
      const waiting = [...this.#excess];
      const [, closeOldest] = waiting.find(([other]) => !this.#preferred.has(other)) ?? waiting[0] ?? [];
      closeOldest?.();
    }
    const close = (): void => {
      if (refusal !== undefined && socket.writable && socket.bytesWritten === 0) socket.write(refusal());
      // This frees the descriptor at once, although the `close` event comes later.
      socket.destroy();
      forget();
    };
    const timer = setTimeout(close, EXCESS_MS).unref();
    const forget = (): void => {
      clearTimeout(timer);
      this.#excess.delete(socket);
    };
    this.#excess.set(socket, close);
    socket.once("close", forget);
  }
}
