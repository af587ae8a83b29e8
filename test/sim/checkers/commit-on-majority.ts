/**
 * I8: a newly committed entry is on the disks of a majority of the voters, or of both halves in a joint configuration.
 * An entry of the leader's own term commits it (§5.4.2, §6). The voters are those of the last configuration in the log
 * of the node that commits.
 */

import type { Configuration, Entry, Member } from "../../../src/raft/index.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";
import type { CommittedLog } from "./committed-log.ts";
import { configurationIn, hasQuorum } from "./configurations.ts";

export function commitOnMajority(log: CommittedLog, nodes: () => readonly SimNode[]): Partial<Observer> {
  function isHeld(entry: Entry, configuration: Configuration): boolean {
    return hasQuorum(configuration, (member) => {
      const disk = diskOf(nodes(), member);
      if (disk === undefined) return false;
      return disk.synced.base.index >= entry.index || disk.synced.chainAt(entry.index) === entry.chain;
    });
  }

  function checkQuorum(node: SimNode, entry: Entry, inForce: readonly Configuration[]): void {
    if (inForce.some((configuration) => isHeld(entry, configuration))) return;
    throw new Violation(
      "I8 committed is on a majority's disks",
      `${node.id} commits ${entry.index} too early`,
    );
  }

  return {
    acted(node, { trace, write }) {
      const commits = trace.filter((event) => event.kind === "commit" && event.index > log.last);
      if (commits.length === 0) return;
      const { latest } = node.disk;
      // If a configuration was appended in the same turn, the votes may have been counted before or after it.
      const first = write?.append[0]?.index;
      const before = first === undefined ? Number.POSITIVE_INFINITY : first - 1;
      const inForce = [configurationIn(latest, before), configurationIn(latest)].map(
        (at) => at.configuration,
      );
      for (const event of commits) {
        if (event.kind !== "commit") continue;
        for (let index = log.last + 1; index <= event.index; index++) {
          const entry = latest.entry(index);
          if (entry === undefined) continue;
          checkQuorum(node, entry, inForce);
          if (index === event.index && entry.term !== event.term) {
            const what = `${node.id} commits ${index} of term ${entry.term} in term ${event.term}`;
            throw new Violation("I8 commit by own term", what);
          }
        }
      }
    },
  };
}

/** The disk of exactly this member, and not of a later node with the same id. */
function diskOf(nodes: readonly SimNode[], { id, incarnation }: Member): SimNode["disk"] | undefined {
  return nodes.find((node) => node.id === id && node.incarnation === incarnation)?.disk;
}
