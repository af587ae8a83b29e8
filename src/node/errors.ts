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
  return `${id} was removed from its cluster and cannot rejoin, so you can delete its data directory. To add this machine again, start it on an empty data directory under a new id, with --join.`;
}

/** The message for when `peer` has recorded a different data directory for this node's ID. */
export function disownedMessage(directory: string, self: NodeId, peer: NodeId): string {
  return `${directory} was wiped or replaced after ${peer} first connected to ${self} (its incarnation has changed): ${LOST_ADVICE}.`;
}

interface PeerRefusal {
  readonly peer: NodeId;
  readonly refusal: string;
  readonly detail: string;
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
      const what = `${peer} belongs to a cluster that does not include ${self}`;
      return new RefusedByPeer(
        `${what}. To create a new cluster, give all its nodes the same list of members. To join a running cluster, start this node with --join, an empty data directory and an unused id.`,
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
    : new InvariantViolation(`a value that is not an Error was thrown: ${String(error)}`);
}
