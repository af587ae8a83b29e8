import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { cases } from "../support/cases.ts";
import { add, ReducerCluster, type Setup } from "./cluster.ts";

const LIMITS: Readonly<Record<string, Setup>> = {
  "too many bytes are pending": { node: { pendingBytesMax: 500 } },
  "too many bytes are unapplied": { node: { unappliedBytesMax: 300 } },
  "too many bytes are uncommitted": { raft: { uncommittedBytesMax: 100 } },
};

/** Some writes that arrive together, and what stalls meanwhile: the leader's disk, its state machine, or the followers' disks. */
const step = fc.record({
  writes: fc.integer({ min: 1, max: 3 }),
  stalled: fc.constantFrom("nothing", "disk", "machine", "followers"),
  rounds: fc.integer({ min: 1, max: 6 }),
});

describe("a write", () => {
  it.each(Object.entries(LIMITS))(
    "is applied on no node if the leader has refused it because %s",
    async (_, setup) => {
      let refused = 0;
      const property = fc.property(fc.array(step, { minLength: 4 }), (steps) => {
        const cluster = new ReducerCluster(3, setup);
        const leader = cluster.at(1);
        cluster.elect(leader);
        const stall = (stalled: string): void => {
          leader.holdMachine = stalled === "machine";
          for (const member of cluster.members)
            member.holdDisk = stalled === (member === leader ? "disk" : "followers");
        };
        const ids: number[] = [];
        for (const { writes, stalled, rounds } of steps) {
          stall(stalled);
          for (let round = 0; round < rounds; round++) {
            for (let count = 0; count < writes; count++)
              ids.push(cluster.write(leader, add(`k${ids.length}`)));
            cluster.settle();
          }
        }
        stall("nothing");
        cluster.tick(30);
        for (const [at, id] of ids.entries()) {
          const answer = leader.answer(id);
          const isApplied = answer?.kind === "applied";
          if (!isApplied) expect(answer).toMatchObject({ kind: "failed", code: "OVERLOADED" });
          refused += Number(!isApplied);
          for (const { table } of cluster.members)
            expect(table.counter(`k${at}`)?.value).toBe(isApplied ? 1n : undefined);
        }
      });
      await fc.assert(property, { numRuns: 4 + cases(20) });
      expect(refused).toBeGreaterThan(0);
    },
  );
});
