/** Unrelated messages and work never reset a timer. */

import { describe, expect, it } from "vitest";
import { nodeId } from "../../src/raft/index.ts";
import { entryId, message } from "./builders.ts";
import { RaftCluster, SETTINGS } from "./kit.ts";

const { electionTicks } = SETTINGS;
const FIRST = { from: "a", to: "b" } as const;
const OLD = entryId(0, 0);
const LONG = entryId(99, 99);

/** What others may say to a node in `term` that hears no leader. */
const NOISE = {
  "asks for a pre-vote that is granted": (term: number) =>
    message("requestPreVote", { ...FIRST, term: term + 1 }, { last: LONG }),
  "asks for a pre-vote that is refused": (term: number) =>
    message("requestPreVote", { ...FIRST, term: term + 1 }, { last: OLD }),
  "asks for a vote that is refused": (term: number) =>
    message("requestVote", { ...FIRST, term }, { last: OLD, transfer: false }),
  "asks for a vote of an earlier term": (term: number) =>
    message("requestVote", { ...FIRST, term: term - 1 }, { last: LONG, transfer: false }),
  "refuses a pre-vote": (term: number) => message("preVoteResponse", { ...FIRST, term }, { granted: false }),
  "refuses its vote": (term: number) => message("voteResponse", { ...FIRST, term }, { granted: false }),
  "led an earlier term, and its heartbeat is late": (term: number) =>
    message(
      "heartbeat",
      { ...FIRST, term: term - 1 },
      { commit: OLD.index, leaderCommit: OLD.index, round: 0 },
    ),
  "answers a heartbeat": (term: number) => message("heartbeatResponse", { ...FIRST, term }, { round: 0 }),
  "asks for a read index": (term: number) => message("readIndex", { ...FIRST, term }, { id: 1 }),
} as const;

describe("a node without contact to a leader", () => {
  it.each(Object.entries(NOISE))(
    "starts a new pre-vote at each election timeout, even if on every tick another node %s",
    (_, noise) => {
      const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
      cluster.elect("c");
      cluster.elect("a");
      const { trace } = cluster.node("b");
      let last = 0;
      for (let at = 1; at <= 12 * electionTicks; at++) {
        const seen = trace.length;
        cluster.tick("b");
        cluster.persist("b");
        if (trace.slice(seen).some((event) => event.kind === "role" && event.role === "preCandidate"))
          last = at;
        expect(at - last, "ticks since it asked last").toBeLessThan(2 * electionTicks);
        cluster.receive(noise(cluster.status("b").term));
        cluster.wire = [];
      }
    },
  );
});

describe("a leader under continuous load", () => {
  it("steps down within two election timeouts if only a minority responds", () => {
    const cluster = new RaftCluster({ voters: ["a", "b", "c", "d", "e"] });
    cluster.elect("a");
    for (let at = 0; at < 2 * electionTicks; at++) {
      cluster.propose("a", `v${at}`);
      cluster.read("a");
      cluster.tick("a");
      cluster.settle(["c", "d", "e"]);
    }
    expect(cluster.raft("a").isLeader).toBe(false);
  });

  it("steps down after an election timeout if its own disk completes no write", () => {
    const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
    cluster.elect("a");
    for (let at = 0; at <= electionTicks; at++) {
      cluster.propose("a", `v${at}`);
      cluster.tick("a");
      for (const id of ["b", "c"]) {
        cluster.deliverAll({ to: id });
        cluster.persist(id);
      }
      cluster.deliverAll({ to: "a" });
    }
    expect(cluster.raft("a").isLeader).toBe(false);
  });

  it("aborts a leadership transfer if the successor responds but never catches up", () => {
    const cluster = new RaftCluster({ voters: ["a", "b", "c"] });
    cluster.elect("a");
    cluster.propose("a", "v");
    cluster.drop({ to: "b", kind: "append" });
    cluster.step("a", { kind: "transfer", to: nodeId("b") });
    expect(cluster.raft("a").transferring).toBe(true);
    for (let at = 0; at < electionTicks; at++) {
      cluster.tick("a");
      cluster.drop({ to: "b", kind: "append" });
      cluster.settle();
    }
    expect(cluster.raft("a").transferring).toBe(false);
  });
});
