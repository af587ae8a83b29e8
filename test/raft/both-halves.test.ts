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

const silent = (answering: readonly string[]): readonly string[] =>
  OTHERS.filter((id) => !answering.includes(id));

describe.each([
  ["remains a voter", { promote: ["d", "e"], remove: ["b", "c"] }],
  ["is being removed", { promote: ["d", "e"], remove: ["a", "b"] }],
] as const satisfies readonly (readonly [string, Change])[])(
  "a joint configuration whose leader %s",
  (_, change) => {
    /** a leads a, b and c, and has just appended a change that nobody has heard of. */
    function changing(): { cluster: RaftCluster; changed: number } {
      const cluster = new RaftCluster({ voters: ["a", "b", "c"], learners: ["d", "e"] });
      cluster.elect("a");
      cluster.heartbeat("a");
      const changed = cluster.configure("a", change);
      expect(cluster.raft("a").configuration.outgoing).toEqual(["a", "b", "c"]);
      return { cluster, changed };
    }

    it.each(ANSWERING.map((answering) => [answering.join(" ") || "nobody", answering] as const))(
      "commits, serves reads and keeps its leader only with both majorities (responding peers: %s)",
      (_who, answering) => {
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
  ["is being added", { voters: ["a", "d", "e"], outgoing: ["b", "c", "d"] }],
  ["remains", { voters: ["a", "d", "e"], outgoing: ["a", "b", "c"] }],
  ["is being removed", { voters: ["c", "d", "e"], outgoing: ["a", "b", "c"] }],
])("a voter that %s in a joint configuration", (_, shape) => {
  it.each(ANSWERING.map((answering) => [answering.join(" ") || "nobody", answering] as const))(
    "wins a pre-vote or an election only with both the old and the new majority (responding peers: %s)",
    (_who, answering) => {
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
