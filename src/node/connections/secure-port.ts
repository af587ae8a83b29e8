/** One port for plain and encrypted connections, told apart by their first byte. */

import type { Socket } from "node:net";
import { createSecureContext, type SecureContext, TLSSocket } from "node:tls";

/** A certificate chain and its private key, in PEM format. */
export interface Certificate {
  readonly cert: string;
  readonly key: string;
  /** When the certificate expires, ms since 1970. */
  readonly expiresMs: number;
}

export interface SecurePortOptions {
  readonly certificate: Certificate;
  /** The time that a connection has to send its first byte and finish any TLS handshake, ms. */
  readonly handshakeMs: number;
  /**
   * If set, a client may stay silent indefinitely after connecting: the `handshakeMs` timeout starts with its first
   * byte.
   */
  readonly mayStaySilent?: true;
  /** See `Shedding.admitHandshake`. */
  readonly admitHandshake: () => (() => void) | undefined;
  readonly onPlain: (socket: Socket) => void;
  readonly onSecure: (secure: TLSSocket, socket: Socket) => void;
}

/**
 * The first byte of a TLS handshake: its record type (RFC 8446, section 5.1). No HTTP request or Redis command begins
 * with this byte.
 */
const HANDSHAKE = 0x16;

export class SecurePort {
  readonly #options: SecurePortOptions;
  #context: SecureContext;
  /** Connections that have not been passed to `onPlain` or `onSecure` yet. */
  readonly #waiting = new Set<Socket>();

  constructor(options: SecurePortOptions) {
    this.#options = options;
    this.#context = createSecureContext(options.certificate);
  }

  /** Replaces the certificate for new connections. Open connections are not affected. */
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
    const abandon = this.#options.admitHandshake();
    if (abandon === undefined) return void socket.destroy();
    const secure = new TLSSocket(socket, {
      isServer: true,
      secureContext: this.#context,
      ALPNProtocols: ["http/1.1"],
    });
    // A TLSSocket without a tls.Server emits only `_tlsError` for errors after the handshake, such as a damaged record
    // or too many renegotiations. The socket stays open unless it is destroyed here
    // (https://github.com/nodejs/node/issues/8803).
    secure.on("_tlsError", () => secure.destroy());
    secure.on("error", ignore);
    const end = (): void => void socket.destroy();
    secure.once("end", end).once("close", abandon);
    secure.once("secure", () => {
      release();
      secure.off("end", end).off("close", abandon);
      this.#options.onSecure(secure, socket);
      secure.off("error", ignore);
    });
  }

  /** Closes the connections that have sent nothing yet or are still in the handshake. */
  dropWaiting(): void {
    for (const socket of this.#waiting) socket.destroy();
  }
}

function ignore(): void {
  // A socket error needs no handling, because the socket's `close` event follows.
}
