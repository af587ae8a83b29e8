/** Requests for the tests of budgets and named labels. */

import type { ApiOptions } from "../../../src/api/index.ts";
import { ACME, CreditBench } from "./credit-kit.ts";
import type { Fields } from "./limit-kit.ts";

export const BUDGETS: string = `${ACME}/budgets`;

export class BudgetBench extends CreditBench {
  /** Creates the policy `tokens`, by default with 100 a month and the label `key`. */
  static override async start(policy: object = {}, options: Partial<ApiOptions> = {}): Promise<BudgetBench> {
    const bench = new BudgetBench(options);
    await bench.put("tokens", { max: 100, per: "month", labels: ["key"], ...policy });
    return bench;
  }

  budget(name: string, max: number, notifyAt?: readonly number[] | null): Promise<Fields> {
    return this.ok("PUT", `${BUDGETS}/${encodeURIComponent(name)}`, { max, notifyAt });
  }

  async budgets(): Promise<Fields[]> {
    return (await this.get(BUDGETS))["budgets"] as Fields[];
  }

  /** Checks `cost` for acme with the label `key`. */
  spend(key: string | null, cost: number, others: object = {}): Promise<Fields> {
    return this.limit({ policy: "tokens", subject: "acme", cost, labels: { key }, ...others });
  }

  /** Records one unit for each of `count` values of the label `key`. */
  async useKeys(count: number, subject: string = "acme"): Promise<void> {
    for (let first = 0; first < count; first += 500) {
      const events = Array.from({ length: Math.min(500, count - first) }, (_, at) => {
        const key = `k${first + at}`;
        return { policy: "tokens", subject, event: key, labels: { key } };
      });
      await this.ok("POST", "/v1/usage", { events });
    }
  }

  /** The usage of each value of a label, in the first row. */
  async parts(name: string = "key"): Promise<Record<string, number>> {
    const [row] = await this.usage(`&groupBy=labels.${name}`);
    const parts = (row?.["parts"] ?? []) as { label: string | null; used: number }[];
    return Object.fromEntries(parts.map(({ label, used }) => [label, used]));
  }
}
