/**
 * A second implementation of the wire format, written from its description. It plays both sides of a handshake on raw
 * sockets, and can send anything.
 */

import { createHmac, randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { createServer as createSecureServer, connect as secure, type TLSSocket } from "node:tls";
import { crc32c } from "../../src/base/index.ts";
import { VERSIONS } from "../../src/transport/handshake.ts";

const SECRET = "a secret for tests";

/** A raw peer sends no pings, and a node closes a link after three silent intervals. This is the longest valid one. */
export const MUTE_KEEPALIVE_MS = 600_000;

export function frame(payload: Uint8Array): Buffer {
  const header = Buffer.alloc(8);
  header.writeUInt32BE(payload.length, 0);
  header.writeUInt32BE(crc32c(payload), 4);
  return Buffer.concat([header, payload]);
}

export function macOf(secret: string, role: string, parts: readonly Buffer[]): Buffer {
  const hmac = createHmac("sha256", secret);
  hmac.update(`raftally handshake ${role}\n`);
  for (const part of parts) hmac.update(`${part.length}\n`).update(part);
  return hmac.digest();
}

function upgradeTo(path: string): string {
  return `GET ${path} HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: raftally/1\r\n\r\n`;
}

export const UPGRADE: string = upgradeTo("/raft/link");
export const UPGRADE_TO_JOIN: string = upgradeTo("/raft/join");

/** The purpose of a connection: its path, and the roles of the two sides. */
interface Purpose {
  readonly upgrade: string;
  readonly says: string;
  readonly hears: string;
}

export const LINK: Purpose = { upgrade: UPGRADE, says: "hello", hears: "answer" };
export const REQUESTS: Purpose = { ...LINK, upgrade: upgradeTo("/raft/requests") };
export const FETCH: Purpose = { ...LINK, upgrade: upgradeTo("/raft/fetch") };
export const JOIN: Purpose = { upgrade: UPGRADE_TO_JOIN, says: "join", hears: "joinAnswer" };

/** A raw connection. It reads text up to a blank line, and frames after that. */
export class RawPeer {
  socket: Socket;
  #bytes: Buffer = Buffer.alloc(0);
  closed = false;
  #wake = (): void => undefined;

  constructor(socket: Socket) {
    this.socket = socket;
    socket.setNoDelay(true);
    socket.on("data", this.#onData);
    socket.on("error", () => undefined);
    socket.on("close", () => {
      this.closed = true;
      this.#wake();
    });
  }

  readonly #onData = (chunk: Buffer): void => {
    this.#bytes = Buffer.concat([this.#bytes, chunk]);
    this.#wake();
  };

  /** Continues in TLS 1.3 with this key, as the side that dialled or that was dialled. */
  async encrypt(side: "dialler" | "acceptor", key: Buffer): Promise<TLSSocket> {
    this.socket.off("data", this.#onData);
    const options = { minVersion: "TLSv1.3", ciphers: "TLS_AES_128_GCM_SHA256" } as const;
    const secured = await new Promise<TLSSocket>((resolve, reject) => {
      if (side === "dialler") {
        const pskCallback = () => ({ psk: key, identity: "x" });
        const client = secure({ ...options, socket: this.socket, pskCallback }, () => resolve(client));
        client.on("error", reject);
      } else {
        const server = createSecureServer({ ...options, pskCallback: () => key }, resolve);
        server.on("tlsClientError", reject).emit("connection", this.socket);
      }
    });
    secured.on("error", () => undefined);
    secured.on("data", this.#onData);
    this.socket = secured;
    return secured;
  }

  static async dial(port: number): Promise<RawPeer> {
    const socket = connect(port, "127.0.0.1");
    await once(socket, "connect");
    return new RawPeer(socket);
  }

  /** All received bytes that have not been read. */
  get unread(): Buffer {
    return this.#bytes;
  }

  async head(): Promise<string> {
    await this.#until(() => this.#bytes.includes("\r\n\r\n"));
    const end = this.#bytes.indexOf("\r\n\r\n") + 4;
    const text = this.#bytes.subarray(0, end).toString();
    this.#bytes = this.#bytes.subarray(end);
    return text;
  }

  async payload(): Promise<Buffer> {
    await this.#until(() => this.#bytes.length >= 8 && this.#bytes.length >= 8 + this.#bytes.readUInt32BE(0));
    const length = this.#bytes.readUInt32BE(0);
    const payload = Buffer.from(this.#bytes.subarray(8, 8 + length));
    if (crc32c(payload) !== this.#bytes.readUInt32BE(4)) throw new Error("a wrong checksum came");
    this.#bytes = this.#bytes.subarray(8 + length);
    return payload;
  }

  /** Resolves when the other side has closed the connection. */
  async end(): Promise<void> {
    await this.#until(() => this.closed);
  }

  async #until(condition: () => boolean): Promise<void> {
    while (!condition()) {
      if (this.closed) throw new Error(`closed too early, after ${this.#bytes.toString("latin1")}`);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }
}

export interface HelloFields {
  readonly [field: string]: unknown;
}

/** Connects, receives the challenge, and sends a hello with these fields. Returns the answer. */
export async function introduce(
  port: number,
  fields: HelloFields,
  secret: string,
  purpose: Purpose = LINK,
): Promise<{
  peer: RawPeer;
  answer: Record<string, unknown>;
  proved: boolean;
  challenge: Record<string, unknown>;
  /** The encrypted socket after a welcome. */
  secured: TLSSocket | undefined;
}> {
  const peer = await RawPeer.dial(port);
  peer.socket.write(purpose.upgrade);
  const head = await peer.head();
  if (!head.startsWith("HTTP/1.1 101 ")) throw new Error(`no upgrade: ${head}`);
  const challenge = await peer.payload();
  const json = Buffer.from(JSON.stringify(fields));
  const hello = Buffer.concat([macOf(secret, purpose.says, [challenge, json]), json]);
  peer.socket.write(frame(hello));
  const payload = await peer.payload();
  const answer = payload.subarray(32);
  const said = JSON.parse(answer.toString());
  const key = macOf(secret, "encryption", [challenge, hello, payload]);
  const secured = said.kind === "welcome" ? await peer.encrypt("dialler", key) : undefined;
  return {
    peer,
    answer: said,
    proved: macOf(secret, purpose.hears, [challenge, hello, answer]).equals(payload.subarray(0, 32)),
    challenge: JSON.parse(challenge.toString()),
    secured,
  };
}

type Encrypt = (peer: RawPeer, key: Buffer) => unknown;

/**
 * A fake peer that listens, and answers each hello with the result of `answer`. If that is a welcome to a link, it
 * calls `encrypt`, which by default does what a peer must do. It encrypts a request to join before that request is sent.
 */
export class RawAcceptor {
  readonly hellos: Record<string, unknown>[] = [];
  readonly peers: RawPeer[] = [];
  readonly #server: Server;

  private constructor(server: Server) {
    this.#server = server;
  }

  /** `answer` returns the payload of the last frame, or undefined to send nothing. */
  static async open(
    answer: (challenge: Buffer, hello: Buffer) => Buffer | undefined,
    challengeFields: Record<string, unknown> = { ...VERSIONS },
    encrypt: Encrypt = (peer, key) => peer.encrypt("acceptor", key),
  ): Promise<RawAcceptor> {
    const acceptor: RawAcceptor = new RawAcceptor(
      createServer((socket) => {
        const peer = new RawPeer(socket);
        acceptor.peers.push(peer);
        void acceptor.#converse(peer, answer, { challengeFields, encrypt }).catch(() => undefined);
      }),
    );
    acceptor.#server.listen(0, "127.0.0.1");
    await once(acceptor.#server, "listening");
    return acceptor;
  }

  get port(): number {
    const address = this.#server.address();
    if (address === null || typeof address === "string") throw new Error("closed");
    return address.port;
  }

  async close(): Promise<void> {
    for (const peer of this.peers) peer.socket.destroy();
    this.#server.close();
    await once(this.#server, "close");
  }

  async #converse(
    peer: RawPeer,
    answer: (challenge: Buffer, hello: Buffer) => Buffer | undefined,
    { challengeFields, encrypt }: { challengeFields: Record<string, unknown>; encrypt: Encrypt },
  ): Promise<void> {
    const isJoin = (await peer.head()).startsWith("GET /raft/join ");
    peer.socket.write(
      "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: raftally/1\r\n\r\n",
    );
    const challenge = Buffer.from(
      JSON.stringify({ ...challengeFields, nonce: randomBytes(16).toString("hex") }),
    );
    peer.socket.write(frame(challenge));
    if (isJoin) {
      const asked = await peer.payload();
      const agreed = sealedAnswer(SECRET, { kind: "encryption" }, JOIN)(challenge, asked);
      peer.socket.write(frame(agreed));
      await peer.encrypt("acceptor", macOf(SECRET, "encryption", [challenge, asked, agreed]));
    }
    const hello = await peer.payload();
    this.hellos.push(JSON.parse(hello.subarray(32).toString()));
    const payload = answer(challenge, hello);
    if (payload === undefined) return;
    peer.socket.write(frame(payload));
    if (isJoin || JSON.parse(payload.subarray(32).toString()).kind !== "welcome") return;
    await encrypt(peer, macOf(SECRET, "encryption", [challenge, hello, payload]));
  }
}

/** A sealed answer, for {@link RawAcceptor}. */
export function sealedAnswer(secret: string, fields: Record<string, unknown>, { hears }: Purpose = LINK) {
  return (challenge: Buffer, hello: Buffer): Buffer => {
    const json = Buffer.from(JSON.stringify(fields));
    return Buffer.concat([macOf(secret, hears, [challenge, hello, json]), json]);
  };
}
