/** I11: every message claims only what its sender's disk already has (P2 to P5). */

import type { Message } from "../../../src/raft/index.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";

export function messagesAreDurable(): Partial<Observer> {
  return {
    acted(node, { send }) {
      for (const message of send) {
        const problem = problemOf(node, message);
        if (problem !== undefined)
          throw new Violation("I11 only what is durable is said", `${node.id}: ${problem}`);
      }
    },
  };
}

function problemOf({ id, disk, reducer }: SimNode, message: Message): string | undefined {
  const { hardState, last } = disk.synced;
  const bearsNewTerm =
    message.kind === "requestPreVote" || (message.kind === "preVoteResponse" && message.granted);
  if (!bearsNewTerm && message.term > hardState.term)
    return `${message.kind} bears term ${message.term} (P2)`;
  switch (message.kind) {
    case "requestVote":
      if (hardState.term === message.term && hardState.vote !== id)
        return "a vote request without an own vote (P3)";
      // A candidate that has given up, because another node leads the term, cannot win with this request.
      if (hardState.term !== message.term || reducer?.status().role !== "candidate") return undefined;
      return last.index < message.last.index ? "an undurable log (P3)" : undefined;
    case "voteResponse":
      if (message.granted && hardState.term === message.term && hardState.vote !== message.to) {
        return `a grant to ${message.to} that is not on disk (P4)`;
      }
      return undefined;
    case "appendResponse":
      // If a later term has truncated the entries in the same turn, they were never written. The message does no harm:
      // its receiver is no longer the leader, and the disk has the entries of the later term.
      if (hardState.term > message.term) return undefined;
      if (message.ok && disk.synced.chainAt(message.match) === undefined && message.match > last.index) {
        return `match ${message.match}, but the disk ends at ${last.index} (P5)`;
      }
      return undefined;
    default:
      return undefined;
  }
}
