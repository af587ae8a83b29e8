/** Decides which requests may learn about the control server of a local cluster. */

import type { ApiContext, Call } from "./call.ts";

/** The control server of a local cluster, which breaks nodes and links. */
export interface PageControl {
  /** `http://127.0.0.1:port`. */
  readonly url: string;
  readonly token: string;
}

export const LOOPBACK: ReadonlySet<string> = new Set(["127.0.0.1", "localhost", "[::1]"]);

/**
 * Whether the request comes from this machine and was meant for it. By the name alone it could come from anywhere, and
 * by the address alone a foreign page could have had its own name resolved to this machine.
 */
export function isLocalRequest(context: ApiContext, call: Call): boolean {
  const env: Partial<ApiContext["env"]> | undefined = context.env;
  const address = env?.incoming?.socket.remoteAddress;
  const here = address !== undefined && /^(?:::ffff:)?127\.|^::1$/.test(address);
  const host = (call.header("host") ?? "").replace(/:\d+$/, "").toLowerCase();
  return here && LOOPBACK.has(host);
}
