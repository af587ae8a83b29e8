/** A socket during the handshake: frames are awaited one by one, all within one deadline. */

import type { Socket } from "node:net";
import { encrypt, type Side } from "./encryption.ts";
import { FrameReader, toFrame } from "./frame.ts";
import { HANDSHAKE_BYTES_MAX } from "./handshake.ts";

/** A handshake that did not come to an end; the message says why. Never leaves this folder. */
export class HandshakeFailure extends Error {
  override readonly name: string = "HandshakeFailure";
}

/**
 * Why a connection failed, in the same words at each attempt: without the address, and whether it was reading or
 * writing.
 */
export function describeError(error: Error): string {
  const code = "code" in error ? String(error.code) : undefined;
  if (code === "ECONNREFUSED") return `nothing listens there (${code})`;
  return code === undefined ? error.message : `the connection broke (${code})`;
}

export class HandshakeChannel {
  #socket: Socket;
  readonly #reader: FrameReader;
  #deadline: NodeJS.Timeout;
  #unread: Buffer | undefined;
  #failure: HandshakeFailure | undefined;
  #waiting: { resolve(payload: Buffer): void; reject(failure: HandshakeFailure): void } | undefined;

  /**
   * @param head bytes that came along with the upgrade.
   * @param bytesMax the longest payload that is accepted.
   */
  constructor(socket: Socket, head: Buffer, millisecondsMax: number, bytesMax: number = HANDSHAKE_BYTES_MAX) {
    this.#socket = socket;
    this.#reader = new FrameReader(bytesMax);
    this.#attach();
    this.#deadline = this.#startDeadline(millisecondsMax);
    if (head.length > 0) this.#onData(head);
  }

  /** Gives the rest of the conversation this long from now. */
  extend(millisecondsMax: number): void {
    clearTimeout(this.#deadline);
    if (this.#failure === undefined) this.#deadline = this.#startDeadline(millisecondsMax);
  }

  /**
   * The payload of the next frame.
   * @throws {HandshakeFailure} when none comes.
   */
  next(): Promise<Buffer> {
    const payload = this.#unread;
    this.#unread = undefined;
    if (payload !== undefined) return Promise.resolve(payload);
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject };
    });
  }

  send(payload: Uint8Array): void {
    if (this.#failure === undefined) this.#socket.write(toFrame(payload));
  }

  /** Ends the connection; everything that waits, or will, fails with this reason. */
  fail(why: string): void {
    if (this.#failure !== undefined) return;
    this.#failure = new HandshakeFailure(why);
    this.#detach();
    // An error on a socket without a listener would end the process.
    this.#socket.on("error", () => undefined);
    this.#socket.destroy();
    this.#waiting?.reject(this.#failure);
  }

  /** Sends a last payload and closes once it has left. */
  end(payload: Uint8Array): void {
    if (this.#failure !== undefined) return;
    this.#failure = new HandshakeFailure("the handshake was refused");
    this.#detach();
    this.#socket.on("error", () => undefined);
    this.#socket.end(toFrame(payload), () => this.#socket.destroy());
  }

  /**
   * Gives up the socket after a successful handshake.
   * @throws {HandshakeFailure} when the connection is gone, or the peer spoke out of turn.
   */
  release(): Socket {
    this.#expectNoData();
    this.#detach();
    return this.#socket;
  }

  /**
   * Like {@link release}, but what follows is encrypted with `key`. The socket holds what comes until somebody listens.
   * @throws {HandshakeFailure} (rejects) also when the other side has another key.
   */
  async encrypt(side: Side, key: Buffer): Promise<Socket> {
    this.#expectNoData();
    // TLS reads from here on.
    this.#socket.off("data", this.#onData);
    // It does not report a peer that has only ended its side, so this closes the connection.
    this.#socket.allowHalfOpen = false;
    return await new Promise((resolve, reject) => {
      this.#waiting = { resolve: () => undefined, reject };
      encrypt(this.#socket, side, key, {
        onSecure: (secured) => {
          if (this.#failure !== undefined) return;
          this.#detach();
          resolve(secured);
        },
        onFailure: (why) => this.fail(why),
      });
    });
  }

  /**
   * Goes on with the conversation, encrypted with `key`.
   * @throws {HandshakeFailure} (rejects) when the other side has another key.
   */
  async encryptRest(side: Side, key: Buffer, millisecondsMax: number): Promise<void> {
    this.#socket = await this.encrypt(side, key);
    this.#attach();
    this.#deadline = this.#startDeadline(millisecondsMax);
  }

  /** Bytes that came too early were not sent by a peer that keeps to the handshake, and must not count as its first. */
  #expectNoData(): void {
    if (this.#unread !== undefined || this.#reader.heldBytes > 0) this.fail("the peer spoke before its turn");
    if (this.#failure !== undefined) throw this.#failure;
  }

  readonly #onData = (chunk: Buffer): void => {
    const fault = this.#reader.push(chunk, (payload) => this.#take(Buffer.from(payload)));
    if (fault !== undefined) this.fail(fault);
  };

  readonly #onClose = (): void => this.fail("the connection closed during the handshake");

  readonly #onError = (error: Error): void => this.fail(describeError(error));

  /** Takes one frame; a second one before the first was asked for breaks the order of the handshake. */
  #take(payload: Buffer): boolean {
    const waiting = this.#waiting;
    this.#waiting = undefined;
    if (waiting !== undefined) waiting.resolve(payload);
    else if (this.#unread === undefined) this.#unread = payload;
    else this.fail("the peer spoke before its turn");
    return this.#failure === undefined;
  }

  #startDeadline(millisecondsMax: number): NodeJS.Timeout {
    const late = (): void => this.fail(`the handshake took longer than ${millisecondsMax} ms`);
    return setTimeout(late, millisecondsMax);
  }

  #attach(): void {
    this.#socket.on("data", this.#onData);
    this.#socket.on("close", this.#onClose);
    // The server's sockets stay half open. A peer that ends its side during a handshake has left.
    this.#socket.on("end", this.#onClose);
    this.#socket.on("error", this.#onError);
  }

  #detach(): void {
    clearTimeout(this.#deadline);
    this.#socket.off("data", this.#onData);
    this.#socket.off("close", this.#onClose);
    this.#socket.off("end", this.#onClose);
    this.#socket.off("error", this.#onError);
  }
}
