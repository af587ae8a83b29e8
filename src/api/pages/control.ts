/** Decides which requests may learn the URL and token of a local cluster's control server, which injects faults. */

import type { ApiContext, Call } from "../http/call.ts";

/**
 * The fault-injection server of a local cluster. The dashboard uses this server to kill nodes and to break the network
 * links between them.
 */
export interface PageControl {
  /** The URL, in the form `http://127.0.0.1:port`. */
  readonly url: string;
  readonly token: string;
}

export const LOOPBACK: ReadonlySet<string> = new Set(["127.0.0.1", "localhost", "[::1]"]);

/**
 * Whether both the client's address and the Host header are loopback. Checking only the header is not enough, because
 * any client can forge it. Checking only the address would admit a web page whose host name resolves to this machine
 * (DNS rebinding).
 */
export function isLocalRequest(context: ApiContext, call: Call): boolean {
  const env: Partial<ApiContext["env"]> | undefined = context.env;
  const address = env?.incoming?.socket.remoteAddress;
  const here = address !== undefined && /^(?:::ffff:)?127\.|^::1$/.test(address);
  const host = (call.header("host") ?? "").replace(/:\d+$/, "").toLowerCase();
  return here && LOOPBACK.has(host);
}
