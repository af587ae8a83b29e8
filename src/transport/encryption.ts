/**
 * Encrypts a connection with TLS 1.3 after the handshake, on the same socket. It uses a pre-shared
 * key from the handshake (`deriveKey` in handshake.ts), so it needs no certificates. Each
 * connection also has its own key exchange, so captured traffic stays unreadable if the secret
 * leaks later (forward secrecy).
 */

import { constants } from "node:crypto";
import type { Duplex } from "node:stream";
import { connect, createServer, type SecureContextOptions, type TLSSocket } from "node:tls";

/** The dialler is the TLS client, and the acceptor is the TLS server. */
export type Side = "dialler" | "acceptor";

const OPTIONS: SecureContextOptions = {
  minVersion: "TLSv1.3",
  // This is the only cipher that OpenSSL supports when a callback supplies the pre-shared key
  // (SSL_CTX_set_psk_client_callback(3)).
  ciphers: "TLS_AES_128_GCM_SHA256",
  // Trust no certificate. By default Node.js trusts all well-known certificate authorities, so a dialler would accept a
  // server that has a certificate from one of them but does not know the pre-shared key.
  ca: [],
  // Links are never resumed, so disable session tickets.
  secureOptions: constants.SSL_OP_NO_TICKET,
};

interface Listeners {
  /** Called when the connection is encrypted. `socket` buffers incoming data until the caller reads it. */
  onSecure(socket: TLSSocket): void;
  onFailure(why: string): void;
}

/**
 * Starts TLS on `socket`, and calls `onSecure` or `onFailure`. Calls neither if the socket closes
 * first.
 */
export function encrypt(socket: Duplex, side: Side, key: Buffer, { onSecure, onFailure }: Listeners): void {
  const onError = ({ message, code = message }: NodeJS.ErrnoException): void =>
    onFailure(`the connection could not be encrypted (${code})`);
  const check = (secured: TLSSocket): void => {
    // In TLS 1.3, a "reused" session is one that was established with a pre-shared key.
    if (secured.isSessionReused() && secured.getPeerX509Certificate() === undefined) onSecure(secured);
    else onFailure("the other side did not use the key of the handshake");
  };
  if (side === "dialler") {
    const pskCallback = (): { psk: Buffer; identity: string } => ({ psk: key, identity: "raftally" });
    const secured = connect({ ...OPTIONS, socket, pskCallback, rejectUnauthorized: true }, () =>
      check(secured),
    );
    secured.on("error", onError);
  } else {
    // Create a server that never listens, because server-side TLS sockets report errors only to
    // their server.
    const server = createServer({ ...OPTIONS, pskCallback: () => key }, (secured) => {
      secured.on("error", onError);
      check(secured);
    });
    server.on("tlsClientError", onError);
    server.emit("connection", socket);
  }
}
