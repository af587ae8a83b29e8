import { describe, expect, it } from "vitest";
import type { Labels, Operation, Outcome } from "../../../../src/state-machine/index.ts";
import { putBudget } from "../../../state-machine/generators/budget-commands.ts";
import { check } from "../../../state-machine/generators/limiter-commands.ts";
import { budgetsHold } from "../../checkers/budgets-hold.ts";

const KEY = "p:x:1";
const WEB = ["project=web"];
const DONE = { kind: "done", results: [], replayed: false } as const;
const QUOTA = { capacity: 99n, used: 0n, windowMs: 100, resetAt: 100, retryAfterMs: 0, counter: KEY };

type Step = readonly [Operation, Outcome, time?: number];

/** An allowed call. A hold lasts 10 ms. */
function call(
  mode: "check" | "hold" | "usage",
  id: string,
  by: bigint,
  labels?: Labels,
  time?: number,
): Step {
  const fields = { check: {}, hold: { hold: { afterMs: 10 } }, usage: { isUsage: true } } as const;
  const event = { isHeld: mode === "hold", isDuplicate: false, by, at: 1 };
  return [
    { ...check({ policy: "p", subject: "x", cost: by, event: id, labels }), ...fields[mode] },
    { ...DONE, verdicts: [{ isExceeded: false, isEnforced: true, ...QUOTA, event }] },
    ...(time === undefined ? [] : ([time] as const)),
  ] as Step;
}

function resize(by: bigint): Step {
  return [{ kind: "resizeHold", key: KEY, id: "a", by }, DONE];
}

function run(budget: string, ...steps: readonly Step[]): () => void {
  return () => {
    const applied = budgetsHold(() => undefined);
    for (const [operation, outcome, time = 1] of [
      [putBudget("p", "x", budget, { max: 5n }), DONE] as Step,
      ...steps,
    ])
      applied({ time }, [{ command: { operation }, outcome }]);
  };
}

describe("the checker of budgets", () => {
  const held = call("hold", "a", 3n, WEB);

  it("detects an allowed check that exceeds a label's budget or the total", () => {
    run("project=web", held, call("check", "b", 2n, WEB), call("check", "c", 9n, ["project=app"]))();
    expect(run("project=web", held, call("check", "b", 3n, WEB))).toThrow("has 6 of 5");
    expect(run("total", held, call("check", "b", 3n))).toThrow("has 6 of 5");
  });

  it("detects a resize or a settlement that exceeds the budget of its reservation", () => {
    run("project=web", held, resize(5n), call("check", "a", 5n))();
    expect(run("project=web", held, resize(6n))).toThrow("has 6 of 5");
    expect(run("project=web", held, call("check", "a", 6n))).toThrow("has 6 of 5");
  });

  it("accepts usage above a budget, and a check that takes the place of an expired hold", () => {
    run("project=web", held, call("check", "b", 5n, WEB, 11))();
    run("project=web", held, call("usage", "b", 9n, WEB), call("check", "a", 3n))();
    expect(run("project=web", call("usage", "b", 9n, WEB), held)).toThrow("has 12 of 5");
  });
});
