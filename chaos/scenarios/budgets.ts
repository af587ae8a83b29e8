/**
 * Kills and partitions nodes while customers spend their budgets. A spent customer makes way for a new one, so the faults meet
 * budgets that are nearly spent.
 */

import { findExceededBudgets, findWrongAmounts } from "../checkers/budgets.ts";
import { createSpendingPolicy, Spender } from "../workload/spending.ts";
import { isolate, partition } from "./links.ts";
import { type Scenario, waitForWrites } from "./scenario.ts";
import { onProxies, type ScenarioContext } from "./setup.ts";

const ROUNDS = 2;
const CUSTOMERS_AT_ONCE = 3;
const CALLERS = 6;
/** Long enough for an election. */
const CUT_MS = 4_000;
/** Outlasts any fault, so that every call has a known outcome. */
const PATIENT = { timeoutMs: 60_000 };

async function disturb({ cluster, nemesis, harness: { load, random } }: ScenarioContext): Promise<void> {
  const restart = async (kind: "kill" | "kill-all", ids: readonly string[]): Promise<void> => {
    await nemesis.kill(kind, ...ids);
    if (kind === "kill") await waitForWrites(load, 100);
    await nemesis.start(...ids);
  };
  const faults = [
    async () => restart("kill", [await cluster.leader()]),
    async () => isolate(nemesis, await cluster.leader(), CUT_MS),
    () => restart("kill-all", nemesis.ids),
    () => partition(nemesis, random, CUT_MS),
  ];
  for (let round = 0; round < ROUNDS; round++)
    for (const fault of faults) {
      await waitForWrites(load, 200);
      await fault();
    }
  await waitForWrites(load, 200);
}

async function verify({ cluster }: ScenarioContext, customers: readonly Spender[]): Promise<void> {
  const readers = cluster.nodes.map(({ id }) => cluster.clientOf(id, PATIENT));
  for (const customer of customers) {
    const reports = await Promise.all(readers.map((client) => customer.read(client)));
    const problems = new Set([
      ...findExceededBudgets(customer),
      ...reports.flatMap((report) => findWrongAmounts(customer, report)),
    ]);
    if (problems.size > 0) throw new Error(`${customer.subject}: ${[...problems].join("; ")}`);
  }
}

function reportEvidence({ harness: { log, faults } }: ScenarioContext, customers: readonly Spender[]): void {
  const refusals = customers.flatMap((customer) => customer.refusals);
  const allowed = customers.flatMap(({ steps }) => steps).filter(({ change }) => change > 0).length;
  log(
    `the budgets of ${customers.length} customers allowed ${allowed} checks and refused ${refusals.length}; ` +
      "none was exceeded, and on every node each name's parts add up to the invoice",
  );
  for (const budget of Object.keys(customers[0]?.budgets ?? {}))
    if (!refusals.includes(budget)) faults.markInconclusive(`the budget ${budget} never refused a check`);
}

async function spendThroughFaults(context: ScenarioContext): Promise<void> {
  const { cluster, harness } = context;
  await createSpendingPolicy(cluster.client(0, PATIENT));
  const clients = Array.from({ length: CALLERS }, (_, at) => cluster.client(at, PATIENT));
  const customers: Spender[] = [];
  let isEnding = false;
  const spend = async (): Promise<void> => {
    while (!isEnding) {
      const customer = new Spender(`customer-${customers.length}`);
      customers.push(customer);
      await customer.run(clients, harness.random);
    }
  };
  const end = (): void => {
    isEnding = true;
  };
  const tasks = [disturb(context), ...Array.from({ length: CUSTOMERS_AT_ONCE }, spend)];
  for (const result of await Promise.allSettled(tasks.map((task) => task.finally(end))))
    if (result.status === "rejected") throw result.reason;
  await verify(context, customers);
  reportEvidence(context, customers);
}

export const BUDGETS_SCENARIO: Scenario = {
  name: "budgets",
  about: "kills and partitions nodes while customers spend the budgets of their projects and keys",
  requiredFaults: { kill: ROUNDS, "isolate-leader": ROUNDS, "kill-all": ROUNDS, partition: ROUNDS },
  ...onProxies(spendThroughFaults),
};
