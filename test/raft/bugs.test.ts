import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { index } from "../../src/raft/index.ts";
import { BUGS } from "./bugs.ts";
import { RaftCluster } from "./kit.ts";

const TESTS = new URL("../", import.meta.url);

function titles(path: string): readonly string[] {
  const text = readFileSync(new URL(path, TESTS), "utf8");
  return [...text.matchAll(/\bit\(\s*["'`]([^\n]*)/g)].map((match) => match[1] ?? "");
}

describe("the list of known bugs of other Raft implementations", () => {
  it("contains each number from T01 to T56 once", () => {
    const numbers = Array.from({ length: 56 }, (_, at) => `T${String(at + 1).padStart(2, "0")}`);
    expect(BUGS.map(({ number }) => number)).toEqual(numbers);
  });

  for (const { number, what, verdict } of BUGS) {
    if ("tested" in verdict) {
      it(`${number} has a regression test in ${verdict.tested}, for the bug "${what}"`, () => {
        expect(titles(`raft/${verdict.tested}`).some((title) => title.startsWith(`${number}: `))).toBe(true);
        const { also } = verdict;
        if (also !== undefined)
          expect(titles(also.elsewhere).some((title) => title.startsWith(also.title))).toBe(true);
      });
    } else if ("elsewhere" in verdict) {
      it(`${number} has a regression test in ${verdict.elsewhere}, for the bug "${what}"`, () => {
        expect(titles(verdict.elsewhere).some((title) => title.startsWith(verdict.title))).toBe(true);
      });
    } else {
      it(`${number} needs no test, and the list gives a reason: ${verdict.absent}`, () => {
        expect(verdict.absent.length).toBeGreaterThan(20);
      });
    }
  }
});

describe("starting the Raft core", () => {
  it("T53: throws if the state machine is older than the log's first entry", () => {
    const cluster = new RaftCluster({ voters: ["a"] });
    cluster.elect("a");
    cluster.propose("a", "x");
    cluster.settle();
    cluster.snapshot("a");
    cluster.settle();
    cluster.crash("a");
    const { disk } = cluster.node("a");
    disk.recover = () => {};
    disk.machine = { applied: index(1), history: [] };
    expect(() => cluster.start("a")).toThrow("older than the log's first entry");
  });
});
