import { describe, expect, it } from "vitest";
import { compare, KINDS, type Tally } from "./exactness.ts";

function compareMany(kind: string, histories: number, firstSeed: number): Tally {
  const tally: Tally = { histories: 0, linearizable: 0 };
  for (let at = 0; at < histories; at++) {
    const difference = compare(kind, firstSeed + at, tally);
    // Only what differs, because an expectation takes as long as a comparison.
    if (difference !== undefined) expect.fail(difference);
  }
  return tally;
}

describe.each(Object.keys(KINDS))(
  'a random history of counter operations, from the generator "%s",',
  (kind) => {
    it("is judged linearizable by the checkers exactly if a brute-force search agrees, for 1,500 seeds", () => {
      const tally = compareMany(kind, 1_500, 1);
      expect(tally.linearizable).toBeGreaterThan(300);
      expect(tally.histories - tally.linearizable).toBeGreaterThan(300);
    });

    it("is judged linearizable by the checkers exactly if a brute-force search agrees, for 100,000 more seeds", {
      timeout: 300_000,
    }, () => {
      expect(compareMany(kind, 100_000, 1_000_000).histories).toBe(100_000);
    });
  },
);
