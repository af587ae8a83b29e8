/**
 * Joint configurations (§6): every decision takes a majority of the incoming voters and one of the outgoing voters.
 * Tried with every set of nodes that answer.
 */

import { describe, expect, it } from "vitest";
import { hasQuorum } from "../sim/checkers/configurations.ts";
import { type Change, message } from "./builders.ts";
import { RaftCluster } from "./kit.ts";

const ALL = ["a", "b", "c", "d", "e"] as const;
const OTHERS = ALL.slice(1);
/** Every set of nodes beside a. */
const ANSWERING = Array.from({ length: 2 ** OTHERS.length }, (_, set) =>
  OTHERS.filter((_id, at) => Math.floor(set / 2 ** at) % 2 === 1),
);

/** Whether a and those that answer decide, counted by code that the product does not use. */
function decide(cluster: RaftCluster, answering: readonly string[]): boolean {
  return hasQuorum(cluster.raft("a").configuration, ({ id }) => id === "a" || answering.includes(id));
}

/** For titles: which of the two majorities a and the responding nodes form. */
function describeMajorities(
  shape: Record<"voters" | "outgoing", readonly string[]>,
  answering: readonly string[],
): string {
  const has = (half: readonly string[]): boolean =>
    2 * half.filter((id) => id === "a" || answering.includes(id)).length > half.length;
  if (has(shape.voters)) return has(shape.outgoing) ? "both majorities" : "only the new majority";
  return has(shape.outgoing) ? "only the old majority" : "neither majority";
}

/** One row for each set of responding nodes: its names, the expected result, and the set. */
function rows(
  shape: Record<"voters" | "outgoing", readonly string[]>,
  success: string,
  failure: string,
): [string, string, readonly string[]][] {
  return ANSWERING.map((answering) => {
    const majorities = describeMajorities(shape, answering);
    const result = majorities === "both majorities" ? success : failure;
    return [answering.join(", ") || "no peer", `${majorities}, so it ${result}`, answering];
  });
}

const silent = (answering: readonly string[]): readonly string[] =>
  OTHERS.filter((id) => !answering.includes(id));

describe.each([
  [
    "remains a voter (leader a; old voters a, b, c; new voters a, d, e)",
    { promote: ["d", "e"], remove: ["b", "c"] },
    ["a", "d", "e"],
  ],
  [
    "is being removed (leader a; old voters a, b, c; new voters c, d, e)",
    { promote: ["d", "e"], remove: ["a", "b"] },
    ["c", "d", "e"],
  ],
] as const satisfies readonly (readonly [string, Change, readonly string[]])[])(
  "a joint configuration whose leader %s",
  (_, change, voters) => {
    /** a leads a, b and c, and has just appended a change that nobody has heard of. */
    function changing(): { cluster: RaftCluster; changed: number } {
      const cluster = new RaftCluster({ voters: ["a", "b", "c"], learners: ["d", "e"] });
      cluster.elect("a");
      cluster.heartbeat("a");
      const changed = cluster.configure("a", change);
      expect(cluster.raft("a").configuration.outgoing).toEqual(["a", "b", "c"]);
      return { cluster, changed };
    }

    const shape = { voters, outgoing: ["a", "b", "c"] };
    it.each(rows(shape, "commits and serves reads", "commits nothing, serves no read and steps down"))(
      "with responses from %s, the leader has %s",
      (_who, _result, answering) => {
        const { cluster, changed } = changing();
        const decided = decide(cluster, answering);
        const write = cluster.propose("a", "v");
        const read = cluster.read("a");
        cluster.settle(silent(answering));
        const { outcomes, reads } = cluster.node("a");
        expect(outcomes.some(({ id, kind }) => id === changed && kind === "committed")).toBe(decided);
        expect(outcomes.some(({ id, kind }) => id === write && kind === "committed")).toBe(decided);
        expect(reads.some(({ id }) => id === read)).toBe(decided);
        if (decided) return;
        for (let at = 0; at < 2 * cluster.settings.electionTicks; at++) {
          cluster.tick("a");
          cluster.settle(silent(answering));
        }
        expect(cluster.raft("a").isLeader).toBe(false);
      },
    );
  },
);

describe.each([
  [
    "is being added (candidate a; old voters b, c, d; new voters a, d, e)",
    { voters: ["a", "d", "e"], outgoing: ["b", "c", "d"] },
  ],
  [
    "remains (candidate a; old voters a, b, c; new voters a, d, e)",
    { voters: ["a", "d", "e"], outgoing: ["a", "b", "c"] },
  ],
  [
    "is being removed (candidate a; old voters a, b, c; new voters c, d, e)",
    { voters: ["c", "d", "e"], outgoing: ["a", "b", "c"] },
  ],
])("a joint configuration with a voter that %s", (_, shape) => {
  it.each(rows(shape, "wins the pre-vote and the election", "wins neither the pre-vote nor the election"))(
    "with votes from %s, the candidate has %s",
    (_who, _result, answering) => {
      const cluster = new RaftCluster(shape);
      const decided = decide(cluster, answering);
      cluster.campaign("a");
      cluster.settle(silent(answering));
      expect(cluster.status("a").term).toBe(decided ? 1 : 0);
      const ordered = new RaftCluster(shape);
      ordered.receive(message("timeoutNow", { from: "b", to: "a", term: 0 }, {}));
      ordered.settle(silent(answering));
      const led = ordered.node("a").trace.some((event) => event.kind === "role" && event.role === "leader");
      expect(led).toBe(decided);
    },
  );
});
