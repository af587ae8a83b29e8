/** Scenarios in which a part of one node is slow or stuck, and one in which all disks are slow. */

import { setTimeout as sleep } from "node:timers/promises";
import { DEGRADATIONS, DegradableMachines } from "../cluster/degradable-machines.ts";
import { needsShim } from "../cluster/machines.ts";
import { waitUntil } from "../wait.ts";
import { type Harness, type Scenario, waitForWrites } from "./scenario.ts";

/** A fault continues for this long after the nodes have noticed it, so that a needless election can show. */
const HOLD_MS = 4_000;
const REQUEST_MS = 2_000;
const POLL_MS = 200;

/** The status code of `/readyz`; undefined without a response. */
async function readReadiness(url: string): Promise<number | undefined> {
  const signal = AbortSignal.timeout(REQUEST_MS);
  const response = await fetch(`${url}/readyz`, { signal }).catch(() => undefined);
  await response?.body?.cancel();
  return response?.status;
}

/** Asks through another member, because the node's own front end may be stuck. */
async function isSlow({ cluster }: DegradableMachines, id: string, part: string): Promise<boolean> {
  const url = cluster.nodes.find((node) => node.id !== id)?.url;
  const status = await fetch(`${url}/v1/cluster?node=${id}`, { signal: AbortSignal.timeout(REQUEST_MS) })
    .then((response) => response.json() as Promise<{ slowParts?: readonly { part: string }[] }>)
    .catch(() => undefined);
  return status?.slowParts?.some((slow) => slow.part === part) === true;
}

async function readTerm({ cluster }: DegradableMachines): Promise<number> {
  return Math.max(...(await cluster.views()).map(({ term }) => term));
}

async function expectReady(machines: DegradableMachines, ids: readonly string[]): Promise<void> {
  for (const untilMs = performance.now() + HOLD_MS; performance.now() < untilMs; await sleep(POLL_MS))
    for (const id of ids)
      if ((await readReadiness(machines.probesUrl(id))) === 503) throw new Error(`${id} is not ready`);
}

async function expectElections(
  machines: DegradableMachines,
  termBefore: number,
  expected: number,
): Promise<void> {
  const elections = (await readTerm(machines)) - termBefore;
  if (elections !== expected) throw new Error(`there were ${elections} elections instead of ${expected}`);
}

async function degrade(
  machines: DegradableMachines,
  { load, faults, random, log }: Harness,
  { name, part }: (typeof DEGRADATIONS)[number],
  role: "leader" | "follower",
): Promise<void> {
  const { cluster } = machines;
  const ids = cluster.nodes.map((node) => node.id);
  await waitForWrites(load, 200);
  const leader = await cluster.leader();
  const term = await readTerm(machines);
  const id = role === "leader" ? leader : random.pick(ids.filter((other) => other !== leader));
  const fault = faults.begin(name, [id], { detail: role, hitsLeader: role === "leader" });
  machines.inject(name, id);
  await waitUntil(`${id} reports ${part} as slow`, () => isSlow(machines, id, part));
  await waitUntil(`another node than ${id} leads`, async () => (await cluster.leader()) !== id);
  await waitUntil(`${id} is not ready`, async () => (await readReadiness(machines.probesUrl(id))) === 503);
  await waitForWrites(load, 200);
  await expectReady(
    machines,
    ids.filter((other) => other !== id),
  );
  const urls = [machines.probesUrl(id), cluster.node(id).url];
  if ((await Promise.all(urls.map(readReadiness))).includes(200))
    throw new Error(`${id} is ready during the fault`);
  machines.heal();
  fault.end({ effective: true });
  for (const url of urls)
    await waitUntil(`${id} is ready again`, async () => (await readReadiness(url)) === 200);
  await waitForWrites(load, 200);
  await expectElections(machines, term, role === "leader" ? 1 : 0);
  log(`${id}, the ${role}, reported ${part} as slow, and is ready again`);
}

async function slowAllDisks(machines: DegradableMachines, { load, faults }: Harness): Promise<void> {
  const ids = machines.cluster.nodes.map((node) => node.id);
  await waitForWrites(load, 500);
  const term = await readTerm(machines);
  const fault = faults.begin("slow-syncs", ids);
  for (const id of ids) machines.inject("slow-syncs", id);
  await expectReady(machines, ids);
  for (const id of ids) await waitUntil(`${id} reports its log as slow`, () => isSlow(machines, id, "log"));
  await expectReady(machines, ids);
  machines.heal();
  fault.end({ effective: true });
  // The nodes do not recover at the same instant, and the last one to recover must stay ready.
  await expectReady(machines, ids);
  await waitForWrites(load, 500);
  await expectElections(machines, term, 0);
}

function onDegradableMachines(
  run: (machines: DegradableMachines, harness: Harness) => Promise<void>,
): Pick<Scenario, "expectsNoFailures" | "skipReason" | "setup"> {
  return {
    expectsNoFailures: false,
    skipReason: needsShim,
    setup: async () => {
      const machines = await DegradableMachines.start();
      return {
        cluster: machines.scenarioCluster,
        run: (harness) => run(machines, harness).finally(() => machines.heal()),
      };
    },
  };
}

export const DEGRADED_NODE_SCENARIOS: readonly Scenario[] = [
  ...DEGRADATIONS.map((degradation) => ({
    name: degradation.name,
    about: `degrades the leader and then a follower (${degradation.about}); leadership must move once`,
    requiredFaults: { [degradation.name]: 2 },
    ...onDegradableMachines(async (machines, harness) => {
      await degrade(machines, harness, degradation, "leader");
      await degrade(machines, harness, degradation, "follower");
    }),
  })),
  {
    name: "all-disks-slow",
    about: "delays the syncs of all nodes by 250 ms; the leader must stay, and all nodes must stay ready",
    requiredFaults: { "slow-syncs": 1 },
    ...onDegradableMachines(slowAllDisks),
  },
];
