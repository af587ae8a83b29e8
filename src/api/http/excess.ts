/** What the HTTP port does with a connection beyond the descriptor budget. */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { PortConnections } from "../../node/connections/index.ts";

export const TOO_MANY_CONNECTIONS = {
  code: "OVERLOADED",
  detail:
    "This node has too many open connections. Nothing was applied; close idle connections, or retry later.",
} as const;

/** The probes, and the routes that `raftally status` and `raftally doctor` read. */
const DIAGNOSIS =
  /^\/(?:livez|readyz|metrics|v1\/(?:cluster(?:\/events|\/members)?|tokens|webhooks))(?:\?|$)/;

/** Whether the request must be refused. An excess connection serves one request, and only if that helps to find the leak. */
export function refusesExcess(
  connections: PortConnections | undefined,
  { socket, method, url = "" }: IncomingMessage,
  outgoing: ServerResponse,
): boolean {
  if (connections?.isExcess(socket) !== true) return false;
  outgoing.shouldKeepAlive = false;
  if ((method !== "GET" && method !== "HEAD") || !DIAGNOSIS.test(url)) return true;
  connections.prefer(socket);
  return false;
}
