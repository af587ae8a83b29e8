/** A connection pool without a maximum: a call takes an idle connection or opens one, and closes it at its timeout. */

import type { Socket } from "node:net";

/**
 * `refused`: the server has declined the call and changed nothing. `failed`: the connection broke, or the server reported
 * another error. A call that has failed or timed out may have been applied.
 */
export type Outcome = "served" | "refused" | "timedOut" | "failed";

export type Call = (timeoutMs: number) => Promise<Outcome>;

export interface Reply {
  readonly outcome: Outcome;
  readonly closesConnection?: boolean;
}

/** The protocol of one connection, which has one request at a time. */
export interface Protocol {
  request(): Uint8Array | string;
  /** Returns undefined while the reply is incomplete. */
  read(bytes: Buffer): Reply | undefined;
}

interface Connection {
  readonly socket: Socket;
  readonly protocol: Protocol;
  onReply: ((reply: Reply) => void) | undefined;
}

const BROKEN: Reply = { outcome: "failed", closesConnection: true };
const TIMED_OUT: Reply = { outcome: "timedOut", closesConnection: true };
/** These errors are limits of the generator, and must not count against the server. */
const EXHAUSTED: ReadonlySet<string | undefined> = new Set(["EMFILE", "ENFILE", "EADDRNOTAVAIL"]);

export class Pool {
  /** The calls for which this process had no file descriptor or no port. */
  unsent = 0;
  readonly #connect: () => Socket;
  readonly #createProtocol: (socket: Socket) => Protocol;
  readonly #idle: Connection[] = [];

  constructor(connect: () => Socket, createProtocol: (socket: Socket) => Protocol) {
    this.#connect = connect;
    this.#createProtocol = createProtocol;
  }

  readonly call: Call = (timeoutMs) =>
    new Promise((resolve) => {
      const connection = this.#take();
      const timer = setTimeout(() => connection.onReply?.(TIMED_OUT), timeoutMs);
      connection.onReply = ({ outcome, closesConnection }) => {
        connection.onReply = undefined;
        clearTimeout(timer);
        if (closesConnection) connection.socket.destroy();
        else this.#idle.push(connection);
        resolve(outcome);
      };
      connection.socket.write(connection.protocol.request());
    });

  closeIdle(): void {
    for (const { socket } of this.#idle.splice(0)) socket.destroy();
  }

  #take(): Connection {
    for (let idle = this.#idle.pop(); idle !== undefined; idle = this.#idle.pop())
      if (idle.socket.writable) return idle;
    const socket = this.#connect();
    const connection: Connection = { socket, protocol: this.#createProtocol(socket), onReply: undefined };
    socket.on("data", (bytes: Buffer) => {
      const reply = connection.protocol.read(bytes);
      if (reply !== undefined) connection.onReply?.(reply);
    });
    socket.on("error", ({ code }: NodeJS.ErrnoException) => {
      if (EXHAUSTED.has(code)) this.unsent += 1;
    });
    socket.on("close", () => connection.onReply?.(BROKEN));
    return connection;
  }
}
