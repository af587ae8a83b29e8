/** One port for plain and encrypted connections, told apart by their first byte. */

import type { Socket } from "node:net";
import { createSecureContext, type SecureContext, TLSSocket } from "node:tls";

/** A certificate with those that lead to its authority, and its private key, in PEM form. */
export interface Certificate {
  readonly cert: string;
  readonly key: string;
  /** When it ends, ms since 1970. */
  readonly expiresMs: number;
}

export interface SecurePortOptions {
  readonly certificate: Certificate;
  /** By then a connection must be ready for requests, ms. */
  readonly handshakeMs: number;
  /** Whether a client may stay silent for longer before it says anything. */
  readonly mayStaySilent?: true;
  /** Takes a connection whose bytes can be read as they come. */
  readonly onPlain: (socket: Socket) => void;
  /** Takes a connection after the handshake. */
  readonly onSecure: (socket: TLSSocket) => void;
}

/** The type of a TLS record that begins a handshake (RFC 8446, section 5.1). Neither HTTP nor Redis begins with it. */
const HANDSHAKE = 0x16;

/** Sorts the connections of one server. */
export class SecurePort {
  readonly #options: SecurePortOptions;
  #context: SecureContext;
  /** Connections that neither side has taken yet. */
  readonly #waiting = new Set<Socket>();

  constructor(options: SecurePortOptions) {
    this.#options = options;
    this.#context = createSecureContext(options.certificate);
  }

  /** For new connections. Open ones go on. */
  renew(certificate: Certificate): void {
    this.#context = createSecureContext(certificate);
  }

  /** To be called with each new connection. */
  readonly accept = (socket: Socket): void => {
    const { handshakeMs, mayStaySilent, onPlain } = this.#options;
    const end = (): void => void socket.destroy();
    const limit = (): NodeJS.Timeout => setTimeout(end, handshakeMs);
    let timer = mayStaySilent === true ? undefined : limit();
    const release = (): void => {
      clearTimeout(timer);
      this.#waiting.delete(socket);
    };
    this.#waiting.add(socket);
    socket.on("error", ignore);
    socket.on("end", end);
    socket.once("close", release);
    socket.once("data", (bytes: Buffer) => {
      socket.pause();
      socket.unshift(bytes);
      socket.off("end", end);
      if (bytes[0] === HANDSHAKE) {
        timer ??= limit();
        this.#handshake(socket, release);
        return;
      }
      release();
      socket.off("close", release);
      onPlain(socket);
      socket.off("error", ignore);
      socket.resume();
    });
  };

  #handshake(socket: Socket, release: () => void): void {
    const secure = new TLSSocket(socket, {
      isServer: true,
      secureContext: this.#context,
      ALPNProtocols: ["http/1.1"],
    });
    // A TLSSocket without a tls.Server reports errors after the handshake, such as a damaged record or too many
    // renegotiations, only with this event, and stays open (https://github.com/nodejs/node/issues/8803).
    secure.on("_tlsError", () => secure.destroy());
    secure.on("error", ignore);
    const end = (): void => void socket.destroy();
    secure.once("end", end);
    secure.once("secure", () => {
      release();
      secure.off("end", end);
      this.#options.onSecure(secure);
      secure.off("error", ignore);
    });
  }

  /** Ends connections that have not sent a request yet. */
  dropWaiting(): void {
    for (const socket of this.#waiting) socket.destroy();
  }
}

function ignore(): void {
  // `close` follows.
}
