/**
 * Cuts the power of all nodes at once, repeatedly. Killing processes cannot test this, because the kernel keeps their
 * writes.
 */

import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Machines } from "../cluster/machines.ts";
import { FAILPOINT_NODE, FAILPOINT_VARIABLE, SEGMENT_VARIABLE } from "../failpoints/index.ts";
import type { PowerLoss } from "../shim/power-loss.ts";
import { type Harness, waitForWrites } from "./scenario.ts";

/** The number of power failures. Each of them must have undone at least one change. */
export const POWER_LOSSES = 6;
const WRITES_PER_ROUND = 400;

/** The first node runs with the product's thresholds. The others have a log of many small segments, and an unarmed failpoint. */
export function startMixedMachines(): Promise<Machines> {
  const env = { [FAILPOINT_VARIABLE]: "unarmed.failpoint", [SEGMENT_VARIABLE]: "2000" };
  return Machines.start((id) => (id === "n1" ? {} : { program: FAILPOINT_NODE, env }));
}

/** Totals over all power failures. */
interface Sum {
  undoneWrites: number;
  torn: number;
  names: number;
}

/**
 * Makes the machines lose power under load.
 * @param times the number of power failures.
 */
export async function losePower(
  machines: Machines,
  harness: Harness,
  times: number = POWER_LOSSES,
): Promise<void> {
  const { load, random, log } = harness;
  const { cluster } = machines;
  const sum: Sum = { undoneWrites: 0, torn: 0, names: 0 };
  for (let round = 0; round < times; round++) {
    // With slow syncs the power more often fails between a write and its sync.
    for (const id of machines.ids) machines.disk(id).control.delaySyncs(random.pick([0, 1, 4]));
    await waitForWrites(load, WRITES_PER_ROUND / 2);
    // A killed node's start relies on a state.db that the power failure may then take back.
    await cluster.kill(random.pick(machines.ids.slice(1)));
    await cluster.startAll();
    const snapshot = takeSnapshot(machines, harness);
    await waitForWrites(load, WRITES_PER_ROUND / 2 + random.below(100));
    await loseOnce(machines, harness, sum);
    await snapshot;
    while (random.chance(0.4)) {
      // Cut the power again while the nodes are recovering.
      for (const id of machines.ids) cluster.spawn(id);
      await sleep(random.between(0, 1_500));
      await loseOnce(machines, harness, sum);
    }
    await cluster.startAll();
  }
  await waitForWrites(load, WRITES_PER_ROUND);
  machines.checkModel();
  log(
    `the power losses discarded ${sum.undoneWrites} unsynced disk writes (${sum.torn} partly) and ${sum.names} directory changes`,
  );
}

async function loseOnce(machines: Machines, { faults, random, log }: Harness, sum: Sum): Promise<void> {
  const losses = await machines.losePower(random);
  const detail = losses.map((loss, at) => `${machines.ids[at]} ${formatLoss(loss)}`).join("; ");
  const effective = losses.some(({ undoneWrites, undoneNames }) => undoneWrites + undoneNames > 0);
  faults.recordInstant("power-loss", machines.ids, { effective, detail });
  log(`discarded ${losses.reduce((all, { undoneWrites }) => all + undoneWrites, 0)} unsynced disk writes`);
  for (const { undoneWrites, torn, undoneNames } of losses) {
    sum.undoneWrites += undoneWrites;
    sum.torn += torn;
    sum.names += undoneNames;
  }
}

function formatLoss({ mode, block, unsynced, undoneWrites, torn, undoneNames }: PowerLoss): string {
  return `lost ${undoneWrites} of ${unsynced} writes (${torn} torn), ${undoneNames} names (${mode}, ${block} B)`;
}

/** Takes a backup, which makes a node take a snapshot. The power may fail during it. */
async function takeSnapshot({ cluster }: Machines, { random }: Harness): Promise<void> {
  const { id, url } = random.pick(cluster.nodes);
  const file = join(cluster.directory, `${id}-${random.below(1_000_000)}.backup`);
  await sleep(random.between(0, 1_500));
  await cluster.run("backup", file, "--url", url, "--timeout", "2s").catch(() => undefined);
  rmSync(file, { force: true });
}
