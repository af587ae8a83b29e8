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

  it("index is the lower of the old and the new voters' majority indexes, and ignores learners", () => {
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

describe("the nodes of a configuration", () => {
  const joint = buildConfiguration(["a", "b"], ["z"], ["b", "c"]);

  it("are voters if they are among the old or the new voters, but not if they are learners", () => {
    expect(["a", "b", "c", "z", "x"].filter((id) => isVoter(joint, nodeId(id)))).toEqual(["a", "b", "c"]);
  });

  it("are all replication peers, except the local node", () => {
    expect(peersOf(joint, nodeId("b"))).toEqual(["a", "c", "z"]);
    expect(peersOf(joint, nodeId("x"))).toEqual(["a", "b", "c", "z"]);
  });

  it("count as no configuration only if there are no voters, learners or member records", () => {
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

  it("is valid if each node is in one set and has one member record", () => {
    expect(configurationProblem(sound)).toBeUndefined();
    expect(configurationProblem({ ...sound, removed: [memberNamed("g")] })).toBeUndefined();
  });

  it.each<[string, Partial<Configuration>]>([
    ["no voter", { voters: [] }],
    ["duplicate node", { voters: ids("a", "b", "a") }],
    ["duplicate node", { outgoing: ids("c", "b", "c") }],
    ["duplicate node", { learners: ids("z", "z") }],
    ["voting learner", { learners: ids("z", "a") }],
    ["voting learner", { learners: ids("z", "c") }],
    ["duplicate member", { members: [...sound.members, memberNamed("a")] }],
    ["missing member", { voters: ids("a", "b", "x") }],
    ["missing member", { outgoing: ids("b", "c", "x") }],
    ["missing member", { learners: ids("z", "x") }],
    ["member without a role", { members: [...sound.members, memberNamed("x")] }],
    ["duplicate removal", { removed: [memberNamed("g"), memberNamed("g")] }],
    ["removed member", { removed: [memberNamed("a")] }],
  ])(
    'is rejected if its voters, learners, member records and removed nodes are inconsistent, with the error "%s"',
    (name, part) => {
      expect(configurationProblem({ ...sound, ...part })).toBeMessage(`configuration: ${name}`);
    },
  );
});
