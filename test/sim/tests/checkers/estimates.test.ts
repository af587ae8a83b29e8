import { describe, expect, it } from "vitest";
import type { Limit, Operation, Outcome } from "../../../../src/state-machine/index.ts";
import {
  ESTIMATED,
  ESTIMATED_RULE,
  STEADY_SUBJECT,
} from "../../../state-machine/generators/estimate-commands.ts";
import { check } from "../../../state-machine/generators/limiter-commands.ts";
import { estimatesHold } from "../../checkers/estimates-hold.ts";
import type { Execution } from "../../checkers/reference.ts";

const { max } = ESTIMATED_RULE;
const ALLOWED = { isExceeded: false, isEnforced: true, capacity: max, used: 0n, retryAfterMs: 0 };

type Call = readonly [intent: Limit["intent"], event: string, cost: bigint];

/** Each call is allowed, and none is reported as a duplicate. */
function run(policy: string, ...calls: readonly Call[]): () => void {
  return () => {
    const applied = estimatesHold(() => undefined);
    for (const [intent, id, cost] of calls) {
      const isHeld = intent === "estimate";
      const operation: Operation = {
        ...check({ policy, subject: STEADY_SUBJECT, event: id, cost, intent }),
        ...(isHeld ? { hold: { afterMs: 10 } } : { isUsage: true }),
      };
      const event = { isHeld, isDuplicate: false, by: cost, at: undefined };
      const verdict = { ...ALLOWED, windowMs: 1, resetAt: 1, counter: undefined, event };
      const outcome: Outcome = { kind: "done", results: [], replayed: false, verdicts: [verdict] };
      applied({ time: 1 }, [{ command: { operation }, outcome } as Execution]);
    }
  };
}

describe.for([...ESTIMATED])("the checker of estimates in %s", (policy) => {
  const full: Call = ["estimate", "a", max];

  it("detects a settlement that counts twice", () => {
    run(policy, full, ["settle", "a", 1n])();
    expect(run(policy, full, ["settle", "a", 1n], ["settle", "a", 1n])).toThrow("no settlement counts twice");
  });

  it("detects a call that is allowed beside too many estimates or settled amounts", () => {
    run(policy, full, ["cancel", "a", 0n], ["estimate", "b", max])();
    run(policy, full, ["settle", "a", 1n], ["estimate", "b", max - 1n])();
    expect(run(policy, full, ["estimate", "b", 1n])).toThrow("no call gains a burst");
    expect(run(policy, full, ["settle", "a", 1n], ["estimate", "b", max])).toThrow("no call gains a burst");
  });
});
