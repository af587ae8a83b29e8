/** The responses about budgets. */

import { z } from "zod";
import { bigInteger, int64, whole } from "./fields.ts";

const name = z.string().describe("`NAME=VALUE`, or `total`");
const max = int64.describe("The most usage in one period");
const settings = {
  name,
  max,
  notifyAt: z.array(whole).describe("The percentages of `max` that store a notice").optional(),
};

const usage = {
  used: bigInteger.describe("The period's recorded usage, without holds. It can exceed `max`"),
  held: bigInteger.describe("How much is reserved"),
  remaining: int64.describe("How much of the budget is left; never negative"),
};

const callBudget = z.object({
  name,
  allowed: z.boolean().describe("False if this budget has refused the call"),
  max,
  ...usage,
});

/** The field `budget` of a verdict or a usage result. */
export const budgetOfCall = callBudget
  .optional()
  .describe(
    "The budget with the least left, among `total` and those of the call's labels. Absent if there is none",
  );

const budget = z.object({ ...settings, ...usage });
const policyBudget = z.object({ subject: z.string(), ...settings });
const next = z.string().describe("The `cursor` for the next page. Absent on the last page").optional();

export const BUDGET_SCHEMAS = {
  CallBudget: callBudget,
  Budget: budget,
  BudgetChange: z.object({
    ...settings,
    changed: z.boolean().describe("False if the budget had these settings already"),
  }),
  Budgets: z.object({ budgets: z.array(budget), next }),
  PolicyBudget: policyBudget,
  PolicyBudgets: z.object({ budgets: z.array(policyBudget), next }),
};
