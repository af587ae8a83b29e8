/** Customers whose concurrent callers spend their budgets, and record what checkers/budgets.ts needs. */

import { setTimeout as sleep } from "node:timers/promises";
import type { RaftallyClient } from "../../src/client/index.ts";
import type { Account, Labels, Report, Step } from "../checkers/budgets.ts";
import type { Random } from "../random.ts";

const POLICY = "spend";
/** The policy does not list `model`, which is counted all the same. */
const VALUES = {
  project: ["web", "app", null],
  key: ["k1", "k2", "k3", "k4"],
  model: ["large", "small", null],
};
/** The labels' budgets are spent first, and `total` ends the customer after about 60 allowed calls. */
const BUDGETS = { total: 220, "project=web": 50, "project=app": 70, "key=k1": 30, "key=k2": 40 };
const COST_MAX = 9;
const HOLD_MS_MAX = 40;
/** A customer is done once `total` has refused this many calls. */
const REFUSALS_MAX = 12;

/** Anchors the month just before now, so that no period ends during a run. The quota itself never refuses. */
export async function createSpendingPolicy(client: RaftallyClient): Promise<void> {
  const anchor = new Date(Date.now() - 3_600_000);
  await client.policies.put(POLICY, { max: 1_000_000, per: "month", anchor, labels: ["project", "key"] });
}

export class Spender implements Account {
  readonly subject: string;
  readonly budgets: Account["budgets"] = BUDGETS;
  readonly steps: Step[] = [];
  /** The budget that refused each refused call. */
  readonly refusals: string[] = [];
  #calls = 0;

  constructor(subject: string) {
    this.subject = subject;
  }

  /** Sets the budgets, and lets one caller for each client spend them. Every call has a known outcome in the end. */
  async run(clients: readonly RaftallyClient[], random: Random): Promise<void> {
    for (const [name, max] of Object.entries(BUDGETS))
      await random.pick(clients).budgets.put(POLICY, this.subject, name, { max });
    const isDone = (): boolean => this.refusals.filter((name) => name === "total").length >= REFUSALS_MAX;
    await Promise.all(
      clients.map(async (client) => {
        // A cluster that never refuses must reach the checker too.
        while (!isDone() && this.steps.length < 10 * BUDGETS.total) await this.#call(client, random);
      }),
    );
  }

  async #call(client: RaftallyClient, random: Random): Promise<void> {
    const { subject } = this;
    const call = `${subject}/${this.#calls++}`;
    const labels: Labels = Object.fromEntries(
      Object.entries(VALUES).map(([name, values]) => [name, random.pick(values)]),
    );
    const cost = 1 + random.below(COST_MAX);
    const kind = random.pick([{}, { event: call }, { event: call, hold: "1h" }, { event: call, hold: "1h" }]);
    const { allowed, budget } = await client.limit({ policy: POLICY, subject, cost, labels, ...kind });
    if (allowed) this.steps.push({ call, labels, change: cost });
    else if (budget?.allowed === false) this.refusals.push(budget.name);
    else throw new Error(`${call} was refused, but by no budget`);
    await sleep(random.below(HOLD_MS_MAX));
    if (!allowed || !("hold" in kind)) return;
    const by = random.below(cost + 1);
    this.steps.push({ call, labels, change: by - cost });
    await client.usage.record({ policy: POLICY, subject, event: call, by, labels });
  }

  async read({ usage, budgets }: RaftallyClient): Promise<Report> {
    const { subject } = this;
    const readRow = async (groupBy?: `labels.${string}`) =>
      (await Array.fromAsync(usage.list({ policy: POLICY, subject, groupBy })))[0];
    const parts: Record<string, Report["parts"][string]> = {};
    for (const name of Object.keys(VALUES)) {
      const row = await readRow(`labels.${name}`);
      parts[name] = (row?.parts ?? []).map(({ label, used }) => ({
        label: label ?? null,
        used: Number(used),
      }));
    }
    const invoice = await readRow();
    const listed = await budgets.list(POLICY, subject);
    return {
      used: Number(invoice?.used ?? 0),
      held: Number(invoice?.held ?? 0),
      parts,
      spent: Object.fromEntries(listed.map(({ name, used, held }) => [name, Number(used + held)])),
    };
  }
}
