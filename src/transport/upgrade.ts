/** Connects to a peer port and upgrades the HTTP connection to the framed peer protocol (frame.ts). */

import { Socket } from "node:net";
import type { HostPort } from "./address.ts";
import { describeError, HandshakeFailure } from "./channel.ts";

// See transport/server.ts.
const { request } = process.getBuiltinModule("node:http");

export const LINK_PATH = "/raft/link";
export const REQUESTS_PATH = "/raft/requests";
export const JOIN_PATH = "/raft/join";
export const FETCH_PATH = "/raft/fetch";
export const LINK_PROTOCOL = "raftally/1";

interface Upgraded {
  readonly socket: Socket;
  /** Bytes that were received together with the HTTP response. */
  readonly head: Buffer;
}

/**
 * Connects and requests the HTTP upgrade.
 * @throws {HandshakeFailure} if the upgrade does not succeed within `millisecondsMax`, or `signal`
 *   aborts it.
 */
export function upgrade(
  target: HostPort & { readonly path: string },
  millisecondsMax: number,
  signal: AbortSignal,
): Promise<Upgraded> {
  if (signal.aborted) return Promise.reject(new HandshakeFailure(STOPPED));
  return new Promise((resolve, reject) => {
    const dialling = request({
      host: target.host,
      port: target.port,
      path: target.path,
      headers: { Connection: "Upgrade", Upgrade: LINK_PROTOCOL },
      agent: false,
    });
    const late = `no answer within ${millisecondsMax} ms`;
    const settle = (): void => {
      clearTimeout(deadline);
      signal.removeEventListener("abort", stop);
    };
    const fail = (why: string): void => {
      settle();
      dialling.destroy();
      reject(new HandshakeFailure(why));
    };
    const stop = (): void => fail(STOPPED);
    const deadline = setTimeout(() => fail(late), millisecondsMax);
    signal.addEventListener("abort", stop, { once: true });
    dialling.on("error", (error) => fail(describeError(error)));
    dialling.on("response", (response) => {
      response.on("error", () => undefined);
      fail(`the peer responded with HTTP status ${response.statusCode}`);
    });
    dialling.on("upgrade", (response, socket, head) => {
      settle();
      socket.on("error", () => undefined);
      if (!(socket instanceof Socket) || response.headers.upgrade !== LINK_PROTOCOL) {
        socket.destroy();
        fail("the peer responded with a different protocol");
        return;
      }
      socket.setNoDelay(true);
      resolve({ socket, head });
    });
    dialling.end();
  });
}

export const STOPPED = "this node canceled it";
