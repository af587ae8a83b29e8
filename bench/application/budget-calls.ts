/** The calls of an application that caps the spending of each customer, project and API key. Each call counts 1. */

import type { RaftallyClient } from "../../src/client/index.ts";
import { type BudgetCall, HOLD_SECONDS } from "./job.ts";

/** A reservation holds this estimate, and its settlement then records 1. */
export const ESTIMATE = 2;
/** The only subject of the call `labelled`. */
export const LARGE_CUSTOMER = "large";

const KEYS_PER_PROJECT = 5;
const KEYS_PER_CUSTOMER = 20;
const HOLD = `${HOLD_SECONDS}s`;

export interface ApiKey {
  readonly customer: string;
  readonly project: string;
  readonly key: string;
}

export function findApiKey(number: number): ApiKey {
  return {
    customer: String(Math.floor(number / KEYS_PER_CUSTOMER)),
    project: `project-${Math.floor(number / KEYS_PER_PROJECT)}`,
    key: `key-${number}`,
  };
}

export function listBudgetNames({ project, key }: ApiKey): readonly string[] {
  return ["total", `project=${project}`, `key=${key}`];
}

/** A *shadow policy* caps the same three levels without budgets, with a subject for each. */
export function nameShadowPolicy(policy: string): string {
  return `${policy}-shadow`;
}

export function listShadowSubjects({ customer, project, key }: ApiKey): readonly string[] {
  return [customer, `${customer}/${project}`, `${customer}/${key}`];
}

/** Each call takes the number of an API key. */
export function createBudgetCalls(
  client: RaftallyClient,
  policy: string,
): Record<BudgetCall, (number: string) => Promise<unknown>> {
  const shadow = nameShadowPolicy(policy);
  return {
    budgets: async (number) => {
      const { customer, project, key } = findApiKey(Number(number));
      const limit = { policy, subject: customer, cost: ESTIMATE };
      const call = await client.reserve([limit], { hold: HOLD, labels: { project, key } });
      await call.settle({ [policy]: 1 });
    },
    shadow: async (number) => {
      const apiKey = findApiKey(Number(number));
      const limits = [
        { policy, subject: apiKey.customer, cost: ESTIMATE },
        ...listShadowSubjects(apiKey).map((subject) => ({ policy: shadow, subject, cost: ESTIMATE })),
      ];
      const call = await client.reserve(limits, { hold: HOLD });
      await call.settle({ [policy]: 1, [shadow]: 1 });
    },
    labelled: (number) =>
      client.limit({ policy, subject: LARGE_CUSTOMER, labels: { key: findApiKey(Number(number)).key } }),
  };
}
