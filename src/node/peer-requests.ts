/** Serves the requests that other nodes send over their request connections, and tracks this node's own connections. */

import type { NodeId } from "../raft/index.ts";
import type { Responder } from "../transport/index.ts";
import { decodeWrite, respondToWrite } from "./peer-writes.ts";
import type { LocalService } from "./service.ts";

/** A request whose fields, other than `kind`, have not been validated yet. */
export type PeerRequest = { readonly kind: string } & Readonly<Record<string, unknown>>;

/** The response to a request of an unknown kind, or with invalid fields. The node did nothing. */
export const UNSUPPORTED = { kind: "unsupported" } as const;

type ConnectionListener = (peer: NodeId, isUp: boolean) => void;

export class PeerRequests {
  readonly #connected: Set<NodeId> = new Set();
  readonly #listeners: Set<ConnectionListener> = new Set();

  readonly #service: LocalService;

  constructor(service: LocalService) {
    this.#service = service;
  }

  /** Handles a request. Requests may arrive while the node is still starting, and the service then refuses them. */
  handle(_from: NodeId, body: unknown, responder: Responder): void {
    if (!hasKind(body)) return responder.end(UNSUPPORTED);
    switch (body.kind) {
      case "write": {
        const write = decodeWrite(body);
        if (write === undefined) return responder.end(UNSUPPORTED);
        return this.#service.writeForwarded(write, (result) => respondToWrite(responder, result));
      }
      default:
        return responder.end(UNSUPPORTED);
    }
  }

  /** Records that this node's request connection to `peer` has come up or gone down. */
  setConnection(peer: NodeId, isUp: boolean): void {
    if (isUp) this.#connected.add(peer);
    else this.#connected.delete(peer);
    for (const listener of this.#listeners) listener(peer, isUp);
  }

  /** Calls `listener` at once for each request connection that is up, and then for every change. */
  watchConnections(listener: ConnectionListener): void {
    this.#listeners.add(listener);
    for (const peer of this.#connected) listener(peer, true);
  }
}

function hasKind(body: unknown): body is PeerRequest {
  return typeof body === "object" && body !== null && "kind" in body && typeof body.kind === "string";
}
