/** The errors that prevent a node from being a member of its cluster. Each message tells the operator what to do. */

import { InvariantViolation } from "../base/index.ts";
import type { NodeId } from "../raft/index.ts";
import { LOST_ADVICE } from "../store/index.ts";

/** A member of the cluster has rejected this node's ID or data directory. */
export class RefusedByPeer extends Error {
  override readonly name: string = "RefusedByPeer";
}

/** This node has been permanently removed from its cluster. */
export class RemovedFromCluster extends Error {
  override readonly name: string = "RemovedFromCluster";
}

export function removedMessage(id: NodeId): string {
  return `${id} was removed from its cluster and cannot come back: its data directory can be deleted. To let this machine take part again, start it on an empty data directory under a new id, with --join.`;
}

/** The message for when `peer` has recorded a different data directory (incarnation) for this node's ID. */
export function disownedMessage(directory: string, self: NodeId, peer: NodeId): string {
  return `${directory} was wiped or replaced since ${peer} came to know ${self} (it holds another incarnation): ${LOST_ADVICE}.`;
}

interface PeerRefusal {
  readonly peer: NodeId;
  readonly refusal: string;
  /** The explanation that the peer sent. */
  readonly detail: string;
  /** This node's data directory. */
  readonly directory: string;
  readonly self: NodeId;
}

/** Returns the fatal error for a peer's refusal, or undefined if the refusal may be temporary. */
export function refusalError({ peer, refusal, detail, directory, self }: PeerRefusal): Error | undefined {
  switch (refusal) {
    case "removed":
      return new RemovedFromCluster(removedMessage(self));
    case "cluster":
      return new RefusedByPeer(`${peer} refuses the node in ${directory}: ${detail}`);
    case "unknownNode": {
      // Peers accept an unknown node that is already running, so this refusal means that this node is bootstrapping a
      // new cluster. The peer that it has reached belongs to a different cluster.
      const what = `${peer} belongs to a cluster of which ${self} is no member`;
      return new RefusedByPeer(
        `${what}. If the cluster is to be new, give all its nodes the same list of members; if it runs already, start this node on an empty data directory with --join, under an id that was never used.`,
      );
    }
    case "incarnation":
      return new RefusedByPeer(disownedMessage(directory, self, peer));
    default:
      return undefined;
  }
}

export function asError(error: unknown): Error {
  return error instanceof Error
    ? error
    : new InvariantViolation(`something that is no error was thrown: ${String(error)}`);
}
