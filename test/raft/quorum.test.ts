/** Majorities and sound configurations, by example; `counting.test.ts` shows what holds for all. */

import { describe, expect, it } from "vitest";
import {
  type Configuration,
  configurationProblem,
  index,
  isNoConfiguration,
  isQuorum,
  isVoter,
  majority,
  NO_CONFIGURATION,
  nodeId,
  peersOf,
  quorumIndex,
  tally,
} from "../../src/raft/index.ts";
import { buildConfiguration, memberNamed } from "./builders.ts";

const NAMES = ["a", "b", "c", "d", "e", "f", "g"] as const;

describe("a majority", () => {
  it.each([
    [0, 0],
    [1, 1],
    [2, 2],
    [3, 2],
    [4, 3],
    [5, 3],
    [6, 4],
    [7, 4],
  ])("of %i voters is %i", (size, needed) => {
    expect(majority(size)).toBe(needed);
    if (size === 0) return;
    const configuration = buildConfiguration(NAMES.slice(0, size));
    const holding = (count: number) => (id: string) => NAMES.slice(0, count).some((name) => name === id);
    expect(isQuorum(configuration, holding(needed))).toBe(true);
    expect(isQuorum(configuration, holding(needed - 1))).toBe(false);
  });

  it("of both the old and the new voters is needed in a joint configuration; an empty configuration has no quorum", () => {
    const joint = buildConfiguration(["a", "b", "c"], ["z"], ["c", "d", "e"]);
    const among =
      (...ids: readonly string[]) =>
      (id: string) =>
        ids.includes(id);
    expect(isQuorum(joint, among("a", "b", "z"))).toBe(false);
    expect(isQuorum(joint, among("d", "e", "z"))).toBe(false);
    expect(isQuorum(joint, among("a", "c", "d"))).toBe(true);
    expect(isQuorum(joint, among("a", "b", "d", "e"))).toBe(true);
    expect(isQuorum(NO_CONFIGURATION, () => true)).toBe(false);
  });

  it("of voters determines the index that may commit, without learners; a joint configuration uses the lower index of its two majorities", () => {
    const at: Readonly<Record<string, number>> = { a: 9, b: 8, c: 3, d: 5, e: 2, z: 20 };
    const matchOf = (id: string): ReturnType<typeof index> => index(at[id] ?? 0);
    expect(quorumIndex(buildConfiguration(["a", "b", "c"], ["z"]), matchOf)).toBe(8);
    expect(quorumIndex(buildConfiguration(["a", "b", "c"], [], ["c", "d", "e"]), matchOf)).toBe(3);
    expect(quorumIndex(buildConfiguration(["c", "d", "e"], [], ["a", "b", "c"]), matchOf)).toBe(3);
    expect(quorumIndex(buildConfiguration(["a", "b"]), matchOf)).toBe(8);
    expect(quorumIndex(buildConfiguration(["a", "b"], ["z"]), matchOf)).toBe(8);
    expect(quorumIndex(NO_CONFIGURATION, matchOf)).toBe(0);
  });
});

describe("an election", () => {
  const votes = (said: Readonly<Record<string, boolean>>): ReadonlyMap<ReturnType<typeof nodeId>, boolean> =>
    new Map(Object.entries(said).map(([id, granted]) => [nodeId(id), granted]));

  it("in a joint configuration is won with both majorities, lost if either is impossible, and otherwise pending", () => {
    const joint = buildConfiguration(["a", "b", "c"], [], ["c", "d", "e"]);
    expect(tally(joint, votes({ a: true, b: true }))).toBe("pending");
    expect(tally(joint, votes({ a: true, b: true, d: true, e: true }))).toBe("won");
    expect(tally(joint, votes({ a: true, b: true, d: false, e: false }))).toBe("lost");
    expect(tally(joint, votes({ a: false, b: false, d: true, e: true }))).toBe("lost");
    expect(tally(buildConfiguration(["a", "b"]), votes({ a: true, b: false }))).toBe("lost");
  });

  it("ignores the votes of learners and unknown nodes", () => {
    const configuration = buildConfiguration(["a", "b", "c"], ["z"]);
    expect(tally(configuration, votes({ a: true, z: true, x: true }))).toBe("pending");
    expect(tally(configuration, votes({ z: false, x: false, y: false }))).toBe("pending");
  });
});

describe("in a configuration", () => {
  const joint = buildConfiguration(["a", "b"], ["z"], ["b", "c"]);

  it("both old and new voters count as voters, and learners and unknown nodes do not", () => {
    expect(["a", "b", "c", "z", "x"].filter((id) => isVoter(joint, nodeId(id)))).toEqual(["a", "b", "c"]);
  });

  it("a node's replication peers are all old voters, new voters and learners except itself", () => {
    expect(peersOf(joint, nodeId("b"))).toEqual(["a", "c", "z"]);
    expect(peersOf(joint, nodeId("x"))).toEqual(["a", "b", "c", "z"]);
  });

  it("any voter, learner or member record makes it non-empty, but a record of a removed node does not", () => {
    expect(isNoConfiguration(NO_CONFIGURATION)).toBe(true);
    expect(isNoConfiguration({ ...NO_CONFIGURATION, removed: [memberNamed("a")] })).toBe(true);
    for (const set of ["voters", "outgoing", "learners"] as const) {
      expect(isNoConfiguration({ ...NO_CONFIGURATION, [set]: [nodeId("a")] }), set).toBe(false);
    }
    expect(isNoConfiguration({ ...NO_CONFIGURATION, members: [memberNamed("a")] })).toBe(false);
  });
});

describe("a configuration", () => {
  const sound = buildConfiguration(["a", "b"], ["z"], ["b", "c"]);
  const ids = (...names: readonly string[]): Configuration["voters"] => names.map(nodeId);

  it("is valid if no node is both voter and learner or listed twice, and each node has one member record", () => {
    expect(configurationProblem(sound)).toBeUndefined();
    expect(configurationProblem({ ...sound, removed: [memberNamed("g")] })).toBeUndefined();
  });

  it.each<[string, string, Partial<Configuration>]>([
    ["it has no voters", "no voter", { voters: [] }],
    ["a new voter is listed twice", "duplicate node", { voters: ids("a", "b", "a") }],
    ["an old voter is listed twice", "duplicate node", { outgoing: ids("c", "b", "c") }],
    ["a learner is listed twice", "duplicate node", { learners: ids("z", "z") }],
    ["a learner is also a new voter", "voting learner", { learners: ids("z", "a") }],
    ["a learner is also an old voter", "voting learner", { learners: ids("z", "c") }],
    ["a node has two member records", "duplicate member", { members: [...sound.members, memberNamed("a")] }],
    ["a new voter has no member record", "missing member", { voters: ids("a", "b", "x") }],
    ["an old voter has no member record", "missing member", { outgoing: ids("b", "c", "x") }],
    ["a learner has no member record", "missing member", { learners: ids("z", "x") }],
    [
      "a member record belongs to no voter or learner",
      "member without a role",
      { members: [...sound.members, memberNamed("x")] },
    ],
    [
      "the removed nodes contain a duplicate",
      "duplicate removal",
      { removed: [memberNamed("g"), memberNamed("g")] },
    ],
    ["a current member is also listed as removed", "removed member", { removed: [memberNamed("a")] }],
  ])("is rejected if %s", (_, name, part) => {
    expect(configurationProblem({ ...sound, ...part })).toBeMessage(`configuration: ${name}`);
  });
});
