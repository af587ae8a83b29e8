/** The acceptor's side of the handshake. */

import { randomBytes } from "node:crypto";
import type { Socket } from "node:net";
import type { NodeId } from "../raft/index.ts";
import { addressFault, type HostPort, parseAddress } from "./address.ts";
import { HandshakeChannel, HandshakeFailure } from "./channel.ts";
import type { Context } from "./context.ts";
import {
  checkHello,
  commonVersion,
  conflictingIncarnation,
  decodeHello,
  deriveKey,
  encodeJson,
  type HandshakeReply,
  type Hello,
  isEncrypted,
  type RefusedHandshake,
  seal,
  unsealAny,
  unsealed,
} from "./handshake.ts";
import type { RosterStatus } from "./roster.ts";

/** A peer that has proved itself and is welcome. */
export interface Accepted {
  readonly peer: NodeId;
  readonly incarnation: string;
  /** Where it says that it can be dialled; undefined if it does not, or if that address is not allowed. */
  readonly address: HostPort | undefined;
  /** Of the protocol on this link. */
  readonly version: number;
  /** Whether it could also speak a version of the protocol that this node does not know. */
  readonly newer: boolean;
  /** How often the peer pings, in ms. */
  readonly keepaliveMs: number;
  /** The one that it has proved. */
  readonly secret: string;
  /** From here on, what the peer sends. */
  readonly socket: Socket;
}

/**
 * Carries out the handshake on a connection that has just been upgraded.
 * @returns undefined if it did not succeed; then the connection is closed and the reason has been noted.
 */
export async function acceptLink(
  socket: Socket,
  head: Buffer,
  context: Context,
): Promise<Accepted | undefined> {
  const remote = `${socket.remoteAddress}:${socket.remotePort}`;
  const channel = new HandshakeChannel(socket, head, context.settings.handshakeMsMax);
  try {
    const challenge = encodeJson({ ...context.versions, nonce: randomBytes(16).toString("hex") });
    channel.send(challenge);
    const payload = await channel.next();
    const { json, secret } = unsealAny(context.secret, "hello", [challenge], payload);
    if (secret === undefined) {
      channel.end(unsealed(encodeJson({ kind: "refused", refusal: "secret", detail: "refused" })));
      const detail = "A handshake without the right secret was refused.";
      context.handlers.onNotice({ event: "strangerRefused", remote, detail });
      return undefined;
    }
    const sealReply = (answer: HandshakeReply): Buffer =>
      seal(secret, "answer", [challenge, payload, encodeJson(answer)]);
    const hello = decodeHello(json);
    const refusal = hello === undefined ? MALFORMED : await findRefusal(hello, context);
    if (hello === undefined || refusal !== undefined) {
      channel.end(sealReply({ kind: "refused", ...(refusal ?? MALFORMED) }));
      const { refusal: reason, detail } = refusal ?? MALFORMED;
      // A removed node that does not stop must not fill the log of those that stay.
      if (reason === "removed" && hello !== undefined && !context.roster.recordRefusal(hello.from))
        return undefined;
      context.handlers.onNotice({ event: "handshakeRefused", remote, detail: `${reason}: ${detail}` });
      return undefined;
    }
    const version = commonVersion(hello, context.versions) ?? context.versions.max;
    const { id, incarnation } = context.self;
    const welcome = sealReply({ kind: "welcome", version, from: id, incarnation });
    channel.send(welcome);
    const key = deriveKey(secret, [challenge, payload, welcome]);
    const open = isEncrypted(version) ? await channel.encrypt("acceptor", key) : channel.release();
    return {
      peer: hello.from,
      incarnation: hello.fromIncarnation,
      address: advertisedAddress(hello, context),
      version,
      newer: hello.max > context.versions.max,
      keepaliveMs: hello.keepaliveMs,
      secret,
      socket: open,
    };
  } catch (error) {
    if (!(error instanceof HandshakeFailure)) throw error;
    context.handlers.onNotice({ event: "handshakeFailed", remote, detail: error.message });
    return undefined;
  }
}

const MALFORMED: RefusedHandshake = {
  refusal: "malformed",
  detail: "The handshake could not be understood.",
};

function advertisedAddress({ address }: Hello, { secret }: Context): HostPort | undefined {
  if (address === undefined || addressFault(address, secret) !== undefined) return undefined;
  return parseAddress(address);
}

/** Checks the pin last: nothing is learnt from a hello that is refused for another reason. */
async function findRefusal(hello: Hello, context: Context): Promise<RefusedHandshake | undefined> {
  const { clusterId, self, versions, roster, handlers } = context;
  const rosterStatus = (id: NodeId, incarnation: string): RosterStatus =>
    roster.rosterStatus(id, incarnation);
  const acceptor = { clusterId, ...self, versions, rosterStatus };
  const refusal = checkHello(hello, acceptor);
  const other = conflictingIncarnation(hello, acceptor);
  if (other !== undefined) handlers.onDisowned?.(hello.from, other);
  if (refusal !== undefined) return refusal;
  const detail = await roster.verify(hello.from, hello.fromIncarnation);
  return detail === undefined ? undefined : { refusal: "incarnation", detail };
}
