/** In a joint configuration, a decision by majority needs a majority of both the old and the new voters (§6). */

import { describe, expect, it } from "vitest";
import { Contact } from "../../src/node/decide/contact.ts";
import { DigestWatch } from "../../src/node/decide/divergence.ts";
import { type Configuration, index, type NodeId, nodeId } from "../../src/raft/index.ts";
import { hasQuorum } from "../sim/checkers/configurations.ts";

const IDS = ["n1", "n2", "n3", "n4", "n5"].map(nodeId);
const SELF = nodeId("n1");
const OTHERS = IDS.filter((id) => id !== SELF);
const SETS = Array.from({ length: 2 ** OTHERS.length }, (_, set) =>
  OTHERS.filter((_id, at) => Math.floor(set / 2 ** at) % 2 === 1),
);

function joint(voters: readonly number[], outgoing: readonly number[]): Configuration {
  const named = (numbers: readonly number[]): NodeId[] => numbers.map((at) => nodeId(`n${at}`));
  const members = IDS.map((id) => ({
    id,
    incarnation: "0".repeat(32),
    peer: `${id}:1`,
    api: `http://${id}`,
  }));
  return { voters: named(voters), outgoing: named(outgoing), learners: [], members, removed: [] };
}

describe.each([
  ["is both an old and a new voter", joint([1, 4, 5], [1, 2, 3])],
  ["is only a new voter", joint([1, 4, 5], [2, 3, 4])],
  ["is only an old voter", joint([3, 4, 5], [1, 2, 3])],
])("in a joint configuration in which n1 %s", (_, configuration) => {
  it.each(SETS.map((set) => [set.join(" ") || "nobody", set] as const))(
    "n1 trusts its own freshness, or blames its own state digest, only if old and new voters each have a majority, given responses from %s",
    (_who, set) => {
      const decided = hasQuorum(configuration, ({ id }) => id === SELF || set.includes(id));
      const contact = new Contact();
      for (const id of set) contact.recordContact(id, 10);
      const age = contact.ageMs(15, { leads: true, self: SELF, configuration });
      expect(age).toBe(decided ? 5 : undefined);

      const watch = new DigestWatch(SELF);
      for (const id of set) watch.add(id, { index: index(1), digest: 7 }, configuration);
      const agree = hasQuorum(configuration, ({ id }) => set.includes(id));
      const verdict = watch.add(SELF, { index: index(1), digest: 8 }, configuration);
      expect(verdict.kind === "differ" && verdict.ownIsWrong).toBe(agree);
    },
  );
});
