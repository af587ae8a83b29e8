/** Invalid configuration changes, each with its reason (including R9). */

import { describe, expect, it } from "vitest";
import {
  changeProblem,
  changesVoters,
  configurationAfter,
  leaveJoint,
  memberOf,
  nodeId,
} from "../../src/raft/index.ts";
import { buildChange, buildConfiguration, type Change, memberNamed } from "./builders.ts";

/** Voters a and b, learner z; g and h have left. */
const PRESENT = { ...buildConfiguration(["a", "b"], ["z"]), removed: [memberNamed("g"), memberNamed("h")] };

describe("a change of the configuration", () => {
  it.each<[string, Change]>([
    ["adds a learner", { add: ["x"] }],
    ["adds several learners", { add: ["x", "y"] }],
    ["promotes a learner", { promote: ["z"] }],
    ["removes a voter", { remove: ["a"] }],
    ["changes the address of a member", { move: [{ ...memberNamed("a"), peer: "elsewhere.test:1" }] }],
    ["replaces all voters", { promote: ["z"], remove: ["a", "b"] }],
  ])("is valid if it %s", (_what, change) => {
    expect(changeProblem(PRESENT, buildChange(change))).toBeUndefined();
  });

  it.each<[label: string, name: string, Change, ...values: string[]]>([
    ["changes nothing", "empty", {}],
    ["adds and promotes the same node", "duplicate node", { add: ["x"], promote: ["x"] }],
    ["promotes and removes the same node", "duplicate node", { promote: ["z"], remove: ["z"] }],
    [
      "both changes the address of a node and removes it",
      "duplicate node",
      { move: [memberNamed("a")], remove: ["a"] },
    ],
    ["adds an existing voter", "adds a member", { add: ["a"] }, "a"],
    ["adds an existing learner", "adds a member", { add: ["z"] }, "z"],
    ["adds a node that was removed earlier", "adds a removed node", { add: ["g"] }, "g"],
    ["promotes a voter", "not a learner", { promote: ["a"] }, "a"],
    ["promotes an unknown node", "not a learner", { promote: ["x"] }, "x"],
    ["removes an unknown node", "not a member", { remove: ["x"] }, "x"],
    ["removes a node that was already removed", "not a member", { remove: ["g"] }, "g"],
    ["changes the address of an unknown node", "not a member", { move: [memberNamed("x")] }, "x"],
    [
      "changes the address of a member but gives a different data directory ID",
      "wrong incarnation",
      { move: [{ ...memberNamed("a"), incarnation: "0".repeat(32) }] },
      "a",
    ],
    ["removes all voters", "removes all voters", { remove: ["a", "b"] }],
  ])("is rejected if it %s", (_, name, change, ...values) => {
    expect(changeProblem(PRESENT, buildChange(change))).toBeMessage(`change: ${name}`, ...values);
  });

  it("is rejected if an added node has the same data directory ID as a current member, a removed node or another added node", () => {
    for (const id of ["a", "z", "g"]) {
      const add = [{ ...memberNamed("x"), incarnation: memberNamed(id).incarnation }];
      expect(changeProblem(PRESENT, { ...buildChange({}), add })).toBeMessage("change: used directory", id);
    }
    const twins = ["x", "y"].map((id) => ({ ...memberNamed(id), incarnation: "1".repeat(32) }));
    expect(changeProblem(PRESENT, { ...buildChange({}), add: twins })).toBeMessage(
      "change: shared directory",
    );
  });

  it("needs a joint configuration if and only if it changes the voters", () => {
    const joint: readonly Change[] = [{ promote: ["z"] }, { remove: ["a"] }, { remove: ["z", "b"] }];
    const single: readonly Change[] = [{ add: ["x"] }, { remove: ["z"] }, { move: [memberNamed("a")] }];
    for (const change of joint) {
      expect(changesVoters(PRESENT, buildChange(change))).toBe(true);
      expect(configurationAfter(PRESENT, buildChange(change)).outgoing).toEqual(["a", "b"]);
    }
    for (const change of single) {
      expect(changesVoters(PRESENT, buildChange(change))).toBe(false);
      expect(configurationAfter(PRESENT, buildChange(change)).outgoing).toEqual([]);
    }
  });

  it("keeps a removed voter as a member during the joint configuration, then records it as removed", () => {
    const joint = configurationAfter(PRESENT, buildChange({ add: ["c"], promote: ["z"], remove: ["a"] }));
    expect(joint).toMatchObject({ voters: ["b", "z"], outgoing: ["a", "b"], learners: ["c"] });
    expect(joint.members.map(({ id }) => id)).toEqual(["a", "b", "c", "z"]);
    expect(joint.removed.map(({ id }) => id)).toEqual(["g", "h"]);
    const after = leaveJoint(joint);
    expect(after).toMatchObject({ voters: ["b", "z"], outgoing: [], learners: ["c"] });
    expect(after.members.map(({ id }) => id)).toEqual(["b", "c", "z"]);
    const [a, g] = [memberNamed("a"), memberNamed("g")];
    expect(after.removed).toEqual([
      { id: a.id, incarnation: a.incarnation },
      expect.objectContaining({ id: g.id, incarnation: g.incarnation }),
      expect.objectContaining({ id: "h" }),
    ]);
    expect(memberOf(after, nodeId("a"))).toBeUndefined();
    expect(memberOf(after, nodeId("z"))).toEqual(memberNamed("z"));
  });
});
