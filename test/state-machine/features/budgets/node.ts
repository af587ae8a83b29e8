/** The subject `acme` in the monthly policy `p`, which lists the labels `key` and `project`. */

import assert from "node:assert/strict";
import { readNotice } from "../../../../src/state-machine/features/books/notices.ts";
import {
  type BudgetSettings,
  type CheckLimits,
  type Limit,
  type Notice,
  type Outcome,
  type PeriodAmounts,
  type PutBudget,
  readStatement,
  runQuery,
  toLabels,
  type Verdict,
} from "../../../../src/state-machine/index.ts";
import { PERIODS } from "../../../../src/state-machine/storage/period-rows/period-rows.ts";
import { check, HOUR_MS, type Settings } from "../../generators/limiter-commands.ts";
import { firstVerdict } from "../../kits/limiter-node.ts";
import { ErasingNode } from "../erasure/node.ts";

export const JANUARY = "p:acme:2026-01";
export const FEBRUARY_MS: number = Date.UTC(2026, 1);
export const HOLD: { readonly afterMs: number } = { afterMs: HOUR_MS };
export const SETTINGS = { max: 1_000n, unit: "month", labels: ["key", "project"] } as const;

export type Values = Readonly<Record<string, string | null>>;
export const WEB = { key: "k1", project: "web" } as const;

export function budget(
  name: string,
  settings: BudgetSettings | undefined,
  subject: string = "acme",
): PutBudget {
  return { kind: "budget", policy: "p", subject, name, settings };
}

export function call(
  cost: bigint,
  values: Values = WEB,
  fields: Pick<Limit, "event" | "at"> = {},
): CheckLimits {
  return check({ policy: "p", subject: "acme", cost, labels: toLabels(values), ...fields });
}

export class BudgetNode extends ErasingNode {
  /** @param budgets - the `max` of each budget. */
  constructor(budgets: Readonly<Record<string, bigint>> = {}, settings: Partial<Settings> = {}) {
    super({ ...SETTINGS, ...settings });
    for (const [name, max] of Object.entries(budgets))
      assert.equal(this.apply(budget(name, { max })).kind, "done");
  }

  spend(...given: Parameters<typeof call>): Verdict {
    return firstVerdict(this.run(call(...given)));
  }

  reserve(event: string, cost: bigint, values: Values = WEB): Verdict {
    return firstVerdict(this.run({ ...call(cost, values, { event }), hold: HOLD }));
  }

  use(event: string, cost: bigint, values: Values = {}, fields: Pick<Limit, "at"> = {}): Verdict {
    const outcome = this.run({ ...call(cost, values, { event, ...fields }), isUsage: true });
    return firstVerdict((outcome.kind === "done" && outcome.parts?.[0]) || outcome);
  }

  resize(id: string, by: bigint): Outcome {
    return this.apply({ kind: "resizeHold", key: JANUARY, id, by });
  }

  /** Returns `used` and `held`. */
  sum(name: string, key: string = JANUARY): [bigint, bigint] {
    const { used, held } = this.table.budgetUsage(key, name);
    return [used, held];
  }

  amounts(name?: string, after?: string, key: string = JANUARY): PeriodAmounts {
    const answer = runQuery(this.table, {
      kind: "periodLimits",
      policy: this.policy,
      periods: [{ subject: "acme", key, from: Date.UTC(2026, 0), until: FEBRUARY_MS, used: 0n, held: 0n }],
      groupBy: name === undefined ? undefined : { name, after },
      ends: [FEBRUARY_MS, FEBRUARY_MS],
      time: this.time,
    });
    return (answer.kind === "periodLimits" && answer.amounts[0]) || assert.fail();
  }

  /** The labels of January's events. */
  statement(): (string | undefined)[] {
    const query = { kind: "statement", key: JANUARY, isNewestFirst: false, limit: 1_000 } as const;
    return readStatement(this.table, query).events.map(({ labels }) => labels?.join(" "));
  }

  notices(): Notice[] {
    const { notices = 0, noticesRemoved = 0 } = this.table.totals();
    return Array.from({ length: notices - noticesRemoved }, (_, at) =>
      readNotice(this.table.rows(PERIODS), noticesRemoved + at + 1),
    );
  }
}
