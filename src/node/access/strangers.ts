/** Decides who needs no token until `raftally access require`. Every other client is a *stranger*, whose token is enforced. */

import type { IncomingHttpHeaders } from "node:http";
import type { AnonymousFrom } from "../../base/index.ts";

/** A client as a request or a connection presents it. */
export interface Credentials {
  /** Not verified yet. */
  readonly token: string | undefined;
  readonly isStranger: boolean;
}

const LOOPBACK_ADDRESS = /^(?:(?:::ffff:)?127(?:\.\d{1,3}){3}|::1)$/;
const LOOPBACK_HOST = /^(?:localhost|127(?:\.\d{1,3}){3}|\[::1\])(?::\d+)?$/i;
/** A web page cannot point an IP address, or a name without a dot, at this node (DNS rebinding). */
const UNBINDABLE_HOST = /^(?:[\w-]+|[\d.]+|\[[\da-f:.]+\])(?::\d+)?$/i;

/** Tells a stranger without a token why it is refused, with one sentence for each remedy. */
export function adviseStranger(from: AnonymousFrom): string {
  const who =
    from === "network" ? "behind a proxy, or that use a host name with a dot," : "that are not local";
  return (
    `Clients ${who} need a token. Send one from raftally token create. ` +
    "Or, on a private network, start the nodes with RAFTALLY_ANONYMOUS_FROM=anywhere."
  );
}

/**
 * @param address - the client's IP address, which a closed socket lacks.
 * @param headers - omitted for Redis, and for a gateway, which passes on the headers of its own client.
 */
export function isStranger(
  from: AnonymousFrom,
  address: string = "",
  { host = "localhost", forwarded, "x-forwarded-for": clients }: IncomingHttpHeaders = {},
): boolean {
  if (from === "anywhere") return false;
  // The address of a proxy says nothing about its client.
  if (forwarded !== undefined) return true;
  if (clients !== undefined && !`${clients}`.split(",").every((one) => LOOPBACK_ADDRESS.test(one.trim())))
    return true;
  if (from === "network") return !UNBINDABLE_HOST.test(host);
  return !LOOPBACK_ADDRESS.test(address) || !LOOPBACK_HOST.test(host);
}
