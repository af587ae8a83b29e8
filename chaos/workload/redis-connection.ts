/** A minimal Redis client that returns raw RESP replies, so that tests can compare them byte for byte. */

import { connect, type Socket } from "node:net";

export class RedisConnection {
  readonly socket: Socket;
  /** False until the connection is established. A request on a refused connection was never sent. */
  hasConnected = false;
  #received = "";
  #wake: (() => void) | undefined;
  #isClosed = false;

  constructor(port: number, host: string = "127.0.0.1") {
    this.socket = connect({ host, port, noDelay: true });
    this.socket.once("connect", () => {
      this.hasConnected = true;
    });
    this.socket.on("data", (chunk: Buffer) => {
      this.#received += chunk.toString("latin1");
      this.#wake?.();
    });
    this.socket.on("close", () => {
      this.#isClosed = true;
      this.#wake?.();
    });
    this.socket.on("error", () => undefined);
  }

  send(...requests: readonly (readonly string[])[]): void {
    this.socket.write(requests.map(encode).join(""), "latin1");
  }

  write(bytes: string): void {
    this.socket.write(bytes, "latin1");
  }

  /** The next complete reply, or "" if the connection has ended. */
  async reply(): Promise<string> {
    for (;;) {
      const end = replyEnd(this.#received, 0);
      if (end !== undefined) {
        const reply = this.#received.slice(0, end);
        this.#received = this.#received.slice(end);
        return reply;
      }
      if (this.#isClosed) return "";
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  async ask(...request: readonly string[]): Promise<string> {
    this.send(request);
    return await this.reply();
  }
}

export function encode(request: readonly string[]): string {
  const words = request.map((word) => `$${word.length}\r\n${word}\r\n`);
  return `*${request.length}\r\n${words.join("")}`;
}

/** The end offset of the reply that begins at `at`, or undefined if the reply is incomplete. */
export function replyEnd(text: string, at: number): number | undefined {
  const line = text.indexOf("\r\n", at);
  if (line === -1) return undefined;
  const count = Number(text.slice(at + 1, line));
  const kind = text[at] ?? "";
  if ("$=".includes(kind)) {
    const end = count < 0 ? line + 2 : line + 2 + count + 2;
    return end <= text.length ? end : undefined;
  }
  if (!"*%~>".includes(kind)) return line + 2;
  let end: number | undefined = line + 2;
  for (let left = kind === "%" ? 2 * count : count; left > 0 && end !== undefined; left--)
    end = replyEnd(text, end);
  return end;
}
