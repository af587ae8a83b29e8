/** Decides which requests may learn the URL and token of a local cluster's control server, which injects faults. */

import { isStranger } from "../../node/access/index.ts";
import type { ApiContext } from "../http/call.ts";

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

/** Whether the request comes from this machine, whatever `--anonymous-from` allows. */
export function isLocalRequest(context: ApiContext): boolean {
  const incoming = context.env?.incoming;
  return incoming !== undefined && !isStranger("loopback", incoming.socket.remoteAddress, incoming.headers);
}
