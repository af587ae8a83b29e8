/** Connects to a peer port and upgrades the HTTP connection to the framed peer protocol (frame.ts). */

import { isIP, Socket } from "node:net";
import type { HostPort } from "./address.ts";
import { describeError, HandshakeFailure } from "./channel.ts";
import { type OnNotice, sharedLookup } from "./lookup.ts";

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
  /** The unused part of the time limit, at least 1. */
  readonly leftMs: number;
}

/**
 * Connects and requests the HTTP upgrade.
 * @throws {HandshakeFailure} if the upgrade does not succeed within `millisecondsMax` after the lookup of the host
 *   name, or `signal` aborts it.
 */
export function upgrade(
  target: HostPort & { readonly path: string },
  millisecondsMax: number,
  signal: AbortSignal,
  onNotice: OnNotice | undefined,
): Promise<Upgraded> {
  if (signal.aborted) return Promise.reject(new HandshakeFailure(STOPPED));
  return new Promise((resolve, reject) => {
    let deadline: NodeJS.Timeout | undefined;
    let endMs = 0;
    const startDeadline = (): void => {
      endMs = performance.now() + millisecondsMax;
      deadline = setTimeout(() => fail(`no answer within ${millisecondsMax} ms`), millisecondsMax);
    };
    const dialling = request({
      host: target.host,
      port: target.port,
      path: target.path,
      headers: { Connection: "Upgrade", Upgrade: LINK_PROTOCOL },
      agent: false,
      lookup: (host, options, callback) =>
        sharedLookup(onNotice)(host, options, (...result) => {
          if (!dialling.destroyed) startDeadline();
          callback(...result);
        }),
    });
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
    if (isIP(target.host) !== 0) startDeadline();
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
      resolve({ socket, head, leftMs: Math.max(1, endMs - performance.now()) });
    });
    dialling.end();
  });
}

export const STOPPED = "this node canceled it";
