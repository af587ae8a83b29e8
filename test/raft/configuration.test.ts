/** Property tests of configuration changes, against the definition of a quorum. */

import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  type Configuration,
  type ConfigurationChange,
  changeProblem,
  changesVoters,
  configurationAfter,
  configurationProblem,
  leaveJoint,
  memberOf,
  type NodeId,
  nodeId,
} from "../../src/raft/index.ts";
import { cases } from "../support/cases.ts";
import { buildChange, buildConfiguration, memberNamed } from "./builders.ts";

const IDS = ["a", "b", "c", "d", "e", "f", "g"];

/** Any configuration that is not joint: some voters, some learners, some who have left. */
const anyConfiguration: fc.Arbitrary<Configuration> = fc
  .array(fc.constantFrom("voter", "learner", "removed", "unknown"), {
    minLength: IDS.length,
    maxLength: IDS.length,
  })
  .map((kinds) => {
    const of = (kind: string): string[] => IDS.filter((_, at) => kinds[at] === kind);
    const removed = of("removed").map((id) => ({
      id: nodeId(id),
      incarnation: memberNamed(id).incarnation,
    }));
    return { ...buildConfiguration(of("voter"), of("learner")), removed };
  })
  .filter(({ voters }) => voters.length > 0);

/** Any change of it that is no contradiction; of several kinds at once. */
function anyChange({ voters, learners, members, removed }: Configuration): fc.Arbitrary<ConfigurationChange> {
  const known = new Set([...members, ...removed].map(({ id }) => `${id}`));
  const fates = fc.array(fc.constantFrom("stay", "remove", "promote", "move"), {
    minLength: members.length,
    maxLength: members.length,
  });
  return fc.tuple(fc.subarray(IDS.filter((id) => !known.has(id))), fates).map(([add, fate]) => {
    const of = (kind: string): NodeId[] => members.map(({ id }) => id).filter((_, at) => fate[at] === kind);
    const promote = of("promote").filter((id) => learners.includes(id));
    const gone = of("remove");
    const spared = voters.every((id) => gone.includes(id)) && promote.length === 0 ? gone.slice(1) : gone;
    const move = of("move").map((id) => ({ ...memberNamed(id), peer: `moved-${id}.test:1` }));
    return buildChange({ add, promote, remove: spared, move });
  });
}

const anyStep: fc.Arbitrary<readonly [Configuration, ConfigurationChange]> = anyConfiguration
  .chain((configuration) => anyChange(configuration).map((change) => [configuration, change] as const))
  .filter(([current, change]) => changeProblem(current, change) === undefined);

/** All sets of nodes that are a quorum, by the definition: more than half of each half. */
function quorums({ voters, outgoing }: Configuration): readonly (readonly string[])[] {
  const halves = outgoing.length === 0 ? [voters] : [voters, outgoing];
  const all: string[][] = [];
  for (let bits = 0; bits < 2 ** IDS.length; bits++) {
    const set = IDS.filter((_, at) => (bits & (2 ** at)) !== 0);
    if (halves.every((half) => 2 * half.filter((id) => set.includes(id)).length > half.length)) all.push(set);
  }
  return all;
}

/** Only the smallest: whatever meets those meets all. */
function smallest(sets: readonly (readonly string[])[]): readonly (readonly string[])[] {
  return sets.filter(
    (set) => !sets.some((other) => other.length < set.length && other.every((id) => set.includes(id))),
  );
}

function steps(current: Configuration, change: ConfigurationChange): readonly Configuration[] {
  const after = configurationAfter(current, change);
  return after.outgoing.length === 0 ? [current, after] : [current, after, leaveJoint(after)];
}

describe("the configurations of a random membership change", () => {
  it("are all valid, and only the intermediate configuration is joint", async () => {
    await fc.assert(
      fc.property(anyStep, ([current, change]) => {
        const all = steps(current, change);
        for (const one of all) expect(configurationProblem(one)).toBeUndefined();
        expect(all.length).toBe(changesVoters(current, change) ? 3 : 2);
        expect(all.at(-1)?.outgoing).toEqual([]);
        if (all.length === 2) expect(all[1]?.voters).toEqual(current.voters);
      }),
    );
  });

  it("have overlapping quorums from each step to the next (I12)", async () => {
    await fc.assert(
      fc.property(anyStep, ([current, change]) => {
        const all = steps(current, change).map((one) => smallest(quorums(one)));
        for (let at = 1; at < all.length; at++) {
          for (const one of all[at - 1] ?? []) {
            for (const other of all[at] ?? []) expect(one.some((id) => other.includes(id))).toBe(true);
          }
        }
      }),
      { numRuns: cases(60) },
    );
  });

  it("can have disjoint quorums if the joint configuration is skipped", () => {
    const current = buildConfiguration(["a", "b", "c"], ["d", "e"]);
    const change = buildChange({ promote: ["d", "e"], remove: ["a", "b"] });
    const last = leaveJoint(configurationAfter(current, change));
    const apart = quorums(current).some((one) =>
      quorums(last).some((other) => !one.some((id) => other.includes(id))),
    );
    expect(apart).toBe(true);
  });

  it("have a member record for exactly their voters and learners, with updated addresses for moved nodes", async () => {
    await fc.assert(
      fc.property(anyStep, ([current, change]) => {
        for (const one of steps(current, change)) {
          const named = new Set([...one.voters, ...one.outgoing, ...one.learners]);
          expect(one.members.map(({ id }) => id)).toEqual([...named].toSorted());
          for (const member of one.members) {
            const moved = change.move.find(({ id }) => id === member.id);
            const known = memberOf(current, member.id) ?? change.add.find(({ id }) => id === member.id);
            expect([moved, known]).toContainEqual(member);
          }
        }
        const [, first] = steps(current, change);
        for (const moved of change.move) expect(memberOf(first as Configuration, moved.id)).toEqual(moved);
      }),
    );
  });

  it("add exactly the removed nodes to the list of removed nodes, and never drop an earlier one", async () => {
    await fc.assert(
      fc.property(anyStep, ([current, change]) => {
        const all = steps(current, change);
        for (let at = 1; at < all.length; at++) {
          const gone = all[at]?.removed.map(({ id }) => id) ?? [];
          for (const { id } of all[at - 1]?.removed ?? []) expect(gone).toContain(id);
          expect(gone).toEqual(gone.toSorted());
        }
        const before = current.removed.map(({ id }) => id);
        const after = all.at(-1)?.removed ?? [];
        expect(after.map(({ id }) => id)).toEqual([...before, ...change.remove].toSorted());
        for (const { id, incarnation } of after) expect(incarnation).toBe(memberNamed(id).incarnation);
      }),
    );
  });

  it("end with the voters and learners that were asked for", async () => {
    await fc.assert(
      fc.property(anyStep, ([current, { add, promote, remove, move }]) => {
        const last = steps(current, { add, promote, remove, move }).at(-1);
        const voters = [...current.voters, ...promote].filter((id) => !remove.includes(id));
        const learners = [...current.learners, ...add.map(({ id }) => id)].filter(
          (id) => !promote.includes(id) && !remove.includes(id),
        );
        expect(last?.voters).toEqual(voters.toSorted());
        expect(last?.learners).toEqual(learners.toSorted());
      }),
    );
  });
});
