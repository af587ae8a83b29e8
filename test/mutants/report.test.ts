import { describe, expect, it } from "vitest";
import { formatSummary } from "./report.ts";
import type { Verdict } from "./trial.ts";

const TEST = "test/raft/log.test.ts > counts";

function verdict(name: string, changes: Partial<Verdict>): Verdict {
  const killers = { simulator: ["I13"], tests: [TEST] };
  const mutant = {
    name,
    stands: "Reads are local",
    ...killers,
    slow: false,
    exemption: undefined,
    proof: undefined,
    changes: [],
  };
  return { mutant, by: [], strays: [], failed: [], seed: undefined, seeds: undefined, ms: 1, ...changes };
}

describe("the summary of a mutation test run", () => {
  it("reports PASSED for a single caught mutant, with its bug, the check that caught it, the seed and the evidence", () => {
    const lines = formatSummary([
      verdict("local", { by: ["I13 fresh"], detail: "I13 fresh: n2 is behind", seed: 7 }),
    ]);
    expect(lines.join("\n")).toMatch(/Reads are local.*"I13 fresh" \(seed 7\).*evidence +n2 is behind/s);
    expect(lines.at(-1)).toMatch(/^PASSED: /);
  });

  it.for([
    ["survived", {}, "NOT CAUGHT"],
    [
      "was caught only by a check that its catalogue entry does not name",
      { strays: ["I7 committed stays"] },
      "I7 committed stays",
    ],
    [
      "was caught by its test but missed by the simulator, under --all",
      { by: [TEST], failed: ["the simulator"] },
      "NOT BY the simulator",
    ],
  ] as const)("reports FAILED for two mutants, and describes only the one that %s", ([, changes, reason]) => {
    const lines = formatSummary([verdict("first", { by: [TEST] }), verdict("second", changes)]);
    expect(lines.join("\n")).toContain("second");
    expect(lines.join("\n")).toContain(reason);
    expect(lines.join("\n")).not.toContain("first");
    expect(lines.at(-1)).toMatch(/^FAILED: 1 of 2 /);
  });
});
