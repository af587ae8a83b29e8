/** Budgets on a period that began before the upgrade. */

import { writeFileSync } from "node:fs";
import { expect } from "vitest";
import type { ProcessCluster } from "../../chaos/index.ts";
import type { RaftallyClient } from "../../src/client/index.ts";
import { raftally } from "../cli/terminal.ts";
import { expectEqualStates, makeLeader, NODES, OPERATOR, operator } from "./mixed-cluster.ts";

const ACME = { policy: "spend", subject: "acme" };

/** Records 30, and leaves a hold of 20 open. The anchor keeps the period from ending during the test. */
export async function startOldPeriod(client: RaftallyClient): Promise<void> {
  await client.policies.put("spend", { max: 1_000, per: "month", anchor: new Date(Date.now() - 3_600_000) });
  await client.usage.record({ ...ACME, event: "old", by: 30 });
  await client.limit({ ...ACME, event: "open", cost: 20, hold: "1h" });
}

export async function expectCommandsToWork(url: string, file: string): Promise<void> {
  const run = (...words: string[]) =>
    raftally([...words, "--url", url, "--token", OPERATOR, "--timeout", "60s"]);
  expect(await run("subject", "acme")).toMatchObject({ exitCode: 0 });
  const exported = await run("policy", "export", "spend", "--budgets");
  expect(JSON.parse(exported.out).policies.spend).toMatchObject({ labels: null, budgets: {} });
  writeFileSync(file, exported.out);
  expect(await run("policy", "apply", file)).toMatchObject({ exitCode: 0, out: "" });
}

/** Leaves 60 of the total's 100 used and 25 held, of which the project has 15 and 25. */
export async function spendOldPeriod(client: RaftallyClient): Promise<void> {
  await client.policies.update("spend", { labels: ["project"] });
  await client.budgets.put("spend", "acme", "total", { max: 100 });
  await client.budgets.put("spend", "acme", "project=web", { max: 45 });
  const labels = { project: "web" };
  // The old usage and the old hold count in the total.
  expect(await client.limit({ ...ACME, cost: 51, labels: { project: null } })).toMatchObject({
    allowed: false,
    budget: { name: "total", used: 30n, held: 20n },
  });
  await client.usage.record({ ...ACME, event: "open", by: 15, labels });
  await client.limit({ ...ACME, cost: 15, labels: { project: "app" } });
  await client.limit({ ...ACME, event: "new", cost: 25, hold: "1h", labels });
  await expectBudgets(client);
}

async function expectBudgets(client: RaftallyClient): Promise<void> {
  const check = async (project: string, cost: number) => {
    const { allowed, budget } = await client.limit({ ...ACME, cost, labels: { project }, dryRun: true });
    return allowed || budget?.name;
  };
  expect(await client.budgets.list("spend", "acme")).toEqual([
    { name: "project=web", max: 45n, used: 15n, held: 25n, remaining: 5n },
    { name: "total", max: 100n, used: 60n, held: 25n, remaining: 15n },
  ]);
  const results = [
    await check("web", 5),
    await check("web", 6),
    await check("app", 15),
    await check("app", 16),
  ];
  expect(results).toEqual([true, "project=web", true, "total"]);
  const [row] = await Array.fromAsync(client.usage.list({ ...ACME, groupBy: "labels.project" }));
  expect(row?.parts?.map(({ label, used }) => [label ?? null, used])).toEqual([
    ["app", 15n],
    ["web", 15n],
    [null, 30n],
  ]);
}

/** Restarts all nodes. A shrink drops the logs of n1 and n2, so n3 can only catch up from a snapshot. */
export async function expectBudgetsToSurvive(cluster: ProcessCluster): Promise<void> {
  expect(await cluster.terminate("n3")).toBe(0);
  await operator(cluster).increment("missed");
  for (const id of ["n1", "n2"]) {
    expect(await cluster.terminate(id)).toBe(0);
    expect(await raftally(["shrink", "--data", cluster.data(id)])).toMatchObject({ exitCode: 0 });
  }
  await cluster.startAll();
  await expectEqualStates(cluster);
  const headers = { Authorization: `Bearer ${OPERATOR}` };
  const metrics = await (await fetch(`${cluster.node("n3").url}/metrics`, { headers })).text();
  expect(metrics).toMatch(/^raftally_snapshots_installed_total(?:\{.*\})? [1-9]/m);
  for (const id of NODES) {
    await makeLeader(cluster, id);
    await expectBudgets(cluster.clientOf(id, { token: OPERATOR, timeoutMs: 60_000 }));
  }
  await operator(cluster).usage.record({ ...ACME, event: "new", by: 10, labels: { project: "web" } });
  expect((await operator(cluster).budgets.list("spend", "acme"))[0]).toMatchObject({ used: 25n, held: 0n });
}
