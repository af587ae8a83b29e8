/** Kills the leader while the cluster removes many rows that fell due at the same instant. */

import { setTimeout as sleep } from "node:timers/promises";
import { NodeClient, type RaftallyClient } from "../../src/client/index.ts";
import { type Launch, mergedLaunch } from "../cluster/node-process.ts";
import type { ProcessCluster } from "../cluster/process-cluster.ts";
import { clocksIn, needsFaketime } from "./clock-jump.ts";
import { type Scenario, waitForWrites } from "./scenario.ts";
import { onNodes, type ScenarioContext } from "./setup.ts";

const COUNTERS = 50_000;
const HOLDS = 5_000;
const IDS = 10_000;
const BATCH = 1_000;
/** The clocks jump to the deadline, so a slow machine has this long to create the rows. */
const AHEAD_S = 3_600;
/** Only detects hangs. */
const TIMEOUT_MS = 600_000;
const PATIENT = { timeoutMs: 60_000 };
/** Otherwise libfaketime reads a file for each timestamp. */
const CACHED_CLOCK: Launch = { env: { FAKETIME_NO_CACHE: "0", FAKETIME_CACHE_DURATION: "1" } };

const DAILY = "midnight:daily:";
const VISITORS = `${DAILY}visitors`;
const STOCK = "midnight:stock";
/** The last numbered key in sort order, so it is removed late. */
const REUSED = `${DAILY}9999`;

async function fill(client: RaftallyClient, expires: Date): Promise<void> {
  await client.set(STOCK, HOLDS);
  const operations = [
    ...Array.from({ length: COUNTERS }, (_, at) => ({ key: `${DAILY}${at}`, expires })),
    ...Array.from({ length: IDS }, (_, at) => ({ key: VISITORS, once: `${at}`, expires })),
    ...Array.from({ length: HOLDS }, (_, at) => ({ key: STOCK, by: -1, once: `${at}`, hold: expires })),
  ];
  for (let first = 0; first < operations.length; first += BATCH)
    await client.batch(operations.slice(first, first + BATCH));
}

async function countExpiries(url: string): Promise<number> {
  return (await new NodeClient(url).status(PATIENT)).status.ends ?? Number.NaN;
}

async function readBacklogAge(url: string): Promise<number> {
  const age = /^raftally_backlog_age_seconds (\S+)$/m.exec(await new NodeClient(url).metrics(PATIENT))?.[1];
  if (age === undefined) throw new Error(`${url} does not report the age of its backlog`);
  return Number(age);
}

async function waitUntil(what: string, pollMs: number, condition: () => Promise<boolean>): Promise<void> {
  for (const until = performance.now() + TIMEOUT_MS; !(await condition()); await sleep(pollMs))
    if (performance.now() > until) throw new Error(`timed out waiting for ${what}`);
}

function expectValue(what: string, found: bigint | undefined, expected: bigint | undefined): void {
  if (found !== expected) throw new Error(`${what} is ${found}, expected ${expected}`);
}

/** Expired counters and IDs must be invisible before they are removed. */
async function reuseKeys(client: RaftallyClient): Promise<void> {
  expectValue(`the expired ${REUSED}`, (await client.get(REUSED))?.value, undefined);
  expectValue(`the new ${REUSED}`, (await client.increment(REUSED)).value, 1n);
  expectValue(`the new ${VISITORS}`, (await client.increment(VISITORS, { once: `${IDS - 1}` })).value, 1n);
}

/** Each hold must be released exactly once, and the removal must spare the reused keys and the reused ID. */
async function verify(cluster: ProcessCluster): Promise<void> {
  await cluster.client(0, PATIENT).increment(VISITORS, { once: `${IDS - 1}` });
  for (const { id } of cluster.nodes) {
    const client = cluster.clientOf(id);
    expectValue(`${STOCK} at ${id}`, (await client.get(STOCK))?.value, BigInt(HOLDS));
    expectValue(`${REUSED} at ${id}`, (await client.get(REUSED))?.value, 1n);
    expectValue(`the sum of ${DAILY} at ${id}`, (await client.sum({ prefix: DAILY })).sum, 2n);
  }
}

async function midnight({
  cluster,
  nemesis,
  harness: { load, faults, log },
}: ScenarioContext): Promise<void> {
  const client = cluster.client(0, PATIENT);
  await fill(client, new Date(Date.now() + AHEAD_S * 1_000));
  await waitForWrites(load, 200);
  const { url } = cluster.node(await cluster.leader());
  const due = await countExpiries(url);
  for (const id of nemesis.ids) clocksIn(cluster.directory).set(id, AHEAD_S);
  await waitUntil("the first removal", 10, async () => (await countExpiries(url)) < due);
  const killed = await cluster.leader();
  await nemesis.kill("kill", killed);
  await reuseKeys(client);
  // The successor has applied writes of its own term, so no entry of the killed leader removes the rows that are left.
  const successor = cluster.node(await cluster.leader());
  const [left, age] = await Promise.all([countExpiries(successor.url), readBacklogAge(successor.url)]);
  const detail = `${successor.id} took over with ${left} of ${due} expiries left`;
  faults.recordInstant("midnight", [killed], { effective: left > 1 && age > 0, detail });
  log(detail);
  await waitForWrites(load, 200);
  await nemesis.start(killed);
  // A start resets the clock of the node.
  clocksIn(cluster.directory).set(killed, AHEAD_S);
  for (const node of cluster.nodes) {
    // One row remains: it names the new ID set of the reused counter.
    const isGone = async (): Promise<boolean> =>
      (await countExpiries(node.url)) <= 1 && (await readBacklogAge(node.url)) === 0;
    await waitUntil(`the end of the backlog at ${node.id}`, 200, isGone);
  }
  await verify(cluster);
  await waitForWrites(load, 200);
}

export const MIDNIGHT_SCENARIO: Scenario = {
  name: "midnight",
  about: "lets 50,000 counters and 5,000 holds expire at once, and kills the leader during the backlog",
  requiredFaults: { kill: 1, midnight: 1 },
  ...onNodes(midnight, {
    launch: (id, directory) => mergedLaunch(clocksIn(directory).launch(id), CACHED_CLOCK),
  }),
  skipReason: needsFaketime,
};
