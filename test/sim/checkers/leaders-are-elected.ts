/**
 * Election safety with membership changes (§5.2, §6). A new leader has the votes of a majority of the voters on their
 * disks, and of both halves in a joint configuration. Only a voter of the configuration in force, or of the latest
 * committed one, may campaign (R4).
 */

import type { Member } from "../../../src/raft/index.ts";
import type { Observer } from "../engine/observer.ts";
import type { SimNode } from "../engine/sim-node.ts";
import { Violation } from "../engine/violation.ts";
import { configurationIn, configurationsOf, hasQuorum, names } from "./configurations.ts";

export function leadersAreElected(): Partial<Observer> {
  /** The durable votes, by voter and term. */
  const votes = new Map<string, string>();

  function note({ id, incarnation, disk }: SimNode): void {
    const states = disk.arrived.flatMap(({ hardState }) => hardState ?? []);
    for (const { term, vote } of [...states, disk.synced.hardState]) {
      if (vote !== undefined) votes.set(`${id} ${incarnation} ${term}`, vote);
    }
  }

  function checkElected(node: SimNode, term: number): void {
    const { index, configuration } = configurationIn(node.disk.latest);
    const votedFor = ({ id, incarnation }: Member): boolean =>
      votes.get(`${id} ${incarnation} ${term}`) === node.id;
    if (!hasQuorum(configuration, votedFor)) {
      fail(`${node.id} leads term ${term} without a majority of the configuration at ${index}`);
    }
    if (!mayCampaign(node)) fail(`${node.id} leads term ${term} and is no voter`);
  }

  return {
    synced: note,
    started: note,
    acted(node, { trace }) {
      for (const event of trace) {
        if (event.kind === "role" && event.role === "leader") checkElected(node, event.term);
      }
    },
  };
}

/** Whether the node is a voter in the committed configuration that it knows, or in a later one. */
function mayCampaign(node: SimNode): boolean {
  const { latest, synced } = node.disk;
  const known = configurationIn(latest, synced.hardState.commit).index;
  return configurationsOf(latest).some(({ index, configuration }) => {
    const { voters, outgoing } = configuration;
    return index >= known && names(configuration, node) && [...voters, ...outgoing].includes(node.id);
  });
}

function fail(text: string): never {
  throw new Violation("I1 leaders are elected by the configuration in force", text);
}
