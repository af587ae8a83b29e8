/** Destroys all data directories under billing load, and restores the cluster from the directory of its backup schedule. */

import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ProcessCluster } from "../cluster/process-cluster.ts";
import { type Running, startProgram } from "../cluster/program.ts";
import { Customer, createBillingPolicy } from "../workload/billing.ts";
import { type Scenario, waitForWrites } from "./scenario.ts";
import { onNodes, type ScenarioContext } from "./setup.ts";

const CUSTOMERS = 12;
/** Every write that was acknowledged this long before the disaster must survive. */
const LOSS_MS_MAX = 2_000;
/** After the runner's load has stopped, the customers continue for this long, and up to a second more. */
const BILLING_ALONE_MS = 4_000;
const PATIENT = { timeoutMs: 60_000 };

/**
 * The history checkers allow no lost write, so the runner's load stops first. Its final reads then check the restored cluster.
 * @returns the time of the disaster, by `performance.now()`.
 */
async function runUntilDisaster(
  { cluster, nemesis, harness: { load, faults, random } }: ScenarioContext,
  customers: readonly Customer[],
  schedule: Running,
): Promise<number> {
  const stop = new AbortController();
  const billing = Promise.all(
    customers.map((one, at) => one.run(cluster.client(at, PATIENT), random, stop.signal)),
  );
  const disturb = async (): Promise<number> => {
    await schedule.until(/verified/);
    await waitForWrites(load, 500);
    const leader = await cluster.leader();
    await nemesis.kill("kill", leader);
    await waitForWrites(load, 500);
    await nemesis.start(leader);
    await waitForWrites(load, 500);
    await load.stop();
    await sleep(BILLING_ALONE_MS + random.below(1_000));
    const ids = cluster.nodes.map(({ id }) => id);
    const effective = ids.every((id) => cluster.isRunning(id));
    const atMs = performance.now();
    schedule.child.kill("SIGKILL");
    await cluster.kill(...ids);
    for (const id of ids) rmSync(cluster.data(id), { recursive: true });
    faults.recordInstant("disaster", ids, { effective });
    return atMs;
  };
  const [atMs] = await Promise.all([disturb().finally(() => stop.abort()), billing]);
  return atMs;
}

/** Returns the number of acknowledged writes that the restore has lost. */
async function verifyAndRepair(
  cluster: ProcessCluster,
  customer: Customer,
  disasterMs: number,
): Promise<number> {
  const client = cluster.client(0, PATIENT);
  const safe = customer.countAcknowledged(disasterMs - LOSS_MS_MAX);
  const restored = await customer.verify(client, safe);
  // The writes that have survived are sent again too, and must not count twice.
  await customer.resend(client, safe);
  await customer.verify(client, customer.sent);
  return Math.max(0, customer.countAcknowledged(Number.POSITIVE_INFINITY) - restored);
}

async function disaster(context: ScenarioContext): Promise<void> {
  const { cluster, harness } = context;
  const folder = join(cluster.directory, "backups");
  await createBillingPolicy(cluster.client(0, PATIENT));
  const customers = Array.from({ length: CUSTOMERS }, (_, at) => new Customer(`customer-${at}`));
  const schedule = startProgram(["backup", folder, "--every", "6h", "--url", cluster.urls.join(",")]);
  const disasterMs = await runUntilDisaster(context, customers, schedule).finally(() =>
    schedule.child.kill("SIGKILL"),
  );
  await schedule.ended;
  await cluster.restore(folder, "r1");
  for (const id of ["r2", "r3"]) await cluster.addNode(id);
  const lost = await Promise.all(customers.map((customer) => verifyAndRepair(cluster, customer, disasterMs)));
  const sent = customers.reduce((sum, customer) => sum + customer.sent, 0);
  harness.log(
    `the restore lost ${lost.reduce((sum, count) => sum + count)} of ${sent} billing writes, all from the last ` +
      `${LOSS_MS_MAX} ms; the invoices and grants equal the model's, before and after these were sent again`,
  );
}

export const DISASTER_SCENARIO: Scenario = {
  name: "disaster",
  about: "destroys all three data directories under billing load, and restores the archived log",
  requiredFaults: { kill: 1, disaster: 1 },
  ...onNodes(disaster),
};
