import { describe, expect, it } from "vitest";
import {
  type Account,
  findExceededBudgets,
  findWrongAmounts,
  type Report,
  type Step,
} from "../../../chaos/checkers/budgets.ts";

const BUDGETS = { total: 15, "project=web": 10 };
const step = (call: string, project: string | null, change: number): Step => ({
  call,
  labels: { project },
  change,
});

/** The settlement of `a` makes room for `b`, and both budgets end exactly spent. */
const RESERVE = step("a", "web", 8);
const SETTLE = step("a", "web", -5);
const SPEND = step("b", "web", 7);
const UNLABELED = step("c", null, 5);
const ACCOUNT: Account = { budgets: BUDGETS, steps: [RESERVE, SETTLE, SPEND, UNLABELED] };

const parts = (web: number, rest: number): Report["parts"] => ({
  project: [
    { label: "web", used: web },
    { label: null, used: rest },
  ],
});
const REPORT: Report = { used: 15, held: 0, parts: parts(10, 5), spent: BUDGETS };

describe("the budget checker", () => {
  it("accepts budgets that are spent exactly, with an invoice that the calls explain", () => {
    expect([findExceededBudgets(ACCOUNT), findWrongAmounts(ACCOUNT, REPORT)]).toEqual([[], []]);
  });

  it("finds a check that was allowed while a hold took its room, although the final sums fit", () => {
    const account = { budgets: BUDGETS, steps: [RESERVE, SPEND, SETTLE, UNLABELED] };
    expect(findWrongAmounts(account, REPORT)).toEqual([]);
    expect(findExceededBudgets(account)).toEqual([expect.stringMatching(/^b .* project=web .* 15 of 10$/)]);
  });

  it("counts a call of any label in the budget total", () => {
    const account = { budgets: BUDGETS, steps: [...ACCOUNT.steps, step("d", "app", 1)] };
    expect(findExceededBudgets(account)).toEqual([expect.stringMatching(/^d .* total .* 16 of 15$/)]);
  });

  it.each<[string, Partial<Report>, RegExp]>([
    ["a call that counted twice", { used: 20, parts: parts(10, 10) }, /invoice is 20/],
    ["a hold that stayed", { held: 8 }, /held amount is 8/],
    ["parts that do not add up to the invoice", { parts: parts(10, 0) }, /sum of the parts by project is 10/],
    ["a settlement that lost its labels", { parts: parts(7, 8) }, /project=web is 7/],
    ["a lost budget", { spent: { total: 15 } }, /budget project=web is undefined/],
    ["a budget with another sum than its part", { spent: { ...BUDGETS, total: 14 } }, /budget total is 14/],
  ])("finds %s", (_, damage, problem) => {
    expect(findWrongAmounts(ACCOUNT, { ...REPORT, ...damage })).toContainEqual(
      expect.stringMatching(problem),
    );
  });
});
