/** The listening socket of a client port, and its queue of connections that wait to be accepted. Accepted connections are not affected. */

import { type AddressInfo, Server } from "node:net";
import { ListenError } from "../../base/index.ts";

export interface ListenerOptions {
  readonly host: string;
  readonly port: number;
  readonly reusePort?: boolean;
  readonly onError: (failure: Error) => void;
}

/**
 * The length of the accept queue, which the OS may cap (net.core.somaxconn). When a leader dies, all of its clients connect to the other
 * nodes at once, and a connection that overflows the queue is retried only after a second. Under overload the queue is short, because a
 * connection costs as much as several requests, and the callers at the front of a long queue have left.
 */
const BACKLOG = { usual: 4_096, short: 8 } as const;
/** The pause between two attempts to reopen a port that another process has taken, ms. */
const REOPEN_RETRY_MS = 500;

export class Listener {
  /** The port that was opened first. It stays the same, even if the system has chosen it. */
  readonly port: number;
  readonly #server: Server;
  readonly #options: ListenerOptions;
  #retry: NodeJS.Timeout | undefined;
  /** Whether the last attempt to reopen the port failed. Only the first of consecutive failures is reported. */
  #isFailing = false;
  #backlog: number = BACKLOG.usual;
  /** Since when each turn of the event loop has accepted a connection. */
  #acceptingSinceMs: number | undefined;
  #hasAccepted = false;

  private constructor(server: Server, options: ListenerOptions) {
    const { address: host, port } = server.address() as AddressInfo;
    this.port = port;
    this.#server = server;
    this.#options = { ...options, host, port };
    server.on("connection", this.#onConnection);
    server.on("error", (cause) => {
      if (server.listening) return options.onError(cause);
      if (!this.#isFailing) options.onError(new ListenError(this.#options, cause));
      this.#isFailing = true;
      this.#retry = setTimeout(() => listen(server, this.#options, this.#backlog), REOPEN_RETRY_MS).unref();
    });
  }

  /** @throws {ListenError} */
  static open(server: Server, options: ListenerOptions): Promise<Listener> {
    return new Promise((resolve, reject) => {
      const refuse = (cause: Error): void => reject(new ListenError(options, cause));
      server.once("error", refuse).once("listening", () => {
        server.off("error", refuse);
        resolve(new Listener(server, options));
      });
      listen(server, options, BACKLOG.usual);
    });
  }

  /** Opens the port after `close`, and keeps trying while that fails. */
  reopen(): void {
    this.#isFailing = false;
    listen(this.#server, this.#options, this.#backlog);
  }

  /**
   * For how many ms connections have been waiting, or undefined if none are. libuv accepts only one connection in each turn of its loop,
   * so the queue is empty when a turn accepts none.
   */
  get queueMs(): number | undefined {
    return this.#acceptingSinceMs === undefined ? undefined : performance.now() - this.#acceptingSinceMs;
  }

  readonly #onConnection = (): void => {
    this.#hasAccepted = true;
    if (this.#acceptingSinceMs !== undefined) return;
    this.#acceptingSinceMs = performance.now();
    setImmediate(this.#endTurn);
  };

  readonly #endTurn = (): void => {
    if (this.#hasAccepted) setImmediate(this.#endTurn);
    else this.#acceptingSinceMs = undefined;
    this.#hasAccepted = false;
  };

  /** Resets all waiting connections in one system call, and keeps the queue short from then on. Their requests were never read. */
  shortenQueue(): void {
    if (!this.#server.listening || this.#backlog === BACKLOG.short) return;
    this.#backlog = BACKLOG.short;
    // An HTTP server's own `close` would close its idle connections too.
    Server.prototype.close.call(this.#server);
    this.reopen();
  }

  restoreQueue(): void {
    if (this.#backlog === BACKLOG.usual) return;
    this.#backlog = BACKLOG.usual;
    // A second listen(2) changes the backlog without closing the port, but Node.js has no public method for that.
    const { _handle: handle } = this.#server as { _handle?: { listen(backlog: number): number } | null };
    handle?.listen(this.#backlog);
  }

  /** Makes the system refuse new connections. `onDrained` is called when no accepted connection is left. */
  close(onDrained?: () => void): void {
    clearTimeout(this.#retry);
    this.#server.close(onDrained);
  }
}

function listen(server: Server, { host, port, reusePort = false }: ListenerOptions, backlog: number): void {
  server.listen({ host, port, reusePort, backlog });
}
