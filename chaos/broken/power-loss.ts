/**
 * Cuts the power of all nodes at once, repeatedly. Killing processes cannot test this, because the kernel keeps their
 * writes.
 */

import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { FAULTY_NODE, FUSE_VARIABLE, SEGMENT_VARIABLE } from "../faulty/index.ts";
import { type Act, served } from "../scenario.ts";
import type { PowerLoss } from "../shim/power-loss.ts";
import { Machines } from "./machines.ts";

/** The number of power failures. Each of them must have undone at least one change. */
export const POWER_LOSSES = 6;
const SERVED = 400;

/** The first node runs with the product's thresholds. The others have a log of many small segments, and an unarmed fuse. */
export function mixedMachines(): Promise<Machines> {
  const env = { [FUSE_VARIABLE]: "unarmed.fuse", [SEGMENT_VARIABLE]: "2000" };
  return Machines.start((id) => (id === "n1" ? {} : { program: FAULTY_NODE, env }));
}

/** Totals over all power failures. */
interface Sum {
  takenBack: number;
  torn: number;
  names: number;
}

/**
 * Makes the machines lose power under load.
 * @param times the number of power failures.
 */
export async function losePower(machines: Machines, act: Act, times: number = POWER_LOSSES): Promise<void> {
  const { load, random, say } = act;
  const { cluster } = machines;
  const sum: Sum = { takenBack: 0, torn: 0, names: 0 };
  for (let round = 0; round < times; round++) {
    // With slow syncs the power more often fails between a write and its sync.
    for (const id of machines.ids) machines.disk(id).control.delaySyncs(random.pick([0, 1, 4]));
    await served(load, SERVED / 2);
    // A killed node's start relies on a state.db that the power failure may then take back.
    await cluster.kill(random.pick(machines.ids.slice(1)));
    await cluster.startAll();
    const snapshot = takeSnapshot(machines, act);
    await served(load, SERVED / 2 + random.below(100));
    await loseOnce(machines, act, sum);
    await snapshot;
    while (random.chance(0.4)) {
      // Cut the power again while the nodes are recovering.
      for (const id of machines.ids) cluster.spawn(id);
      await sleep(random.between(0, 1_500));
      await loseOnce(machines, act, sum);
    }
    await cluster.startAll();
  }
  await served(load, SERVED);
  machines.checkModel();
  say(
    `the power losses discarded ${sum.takenBack} unsynced disk writes (${sum.torn} partly) and ${sum.names} directory changes`,
  );
}

async function loseOnce(machines: Machines, { faults, random, say }: Act, sum: Sum): Promise<void> {
  const losses = await machines.losePower(random);
  const detail = losses.map((loss, at) => `${machines.ids[at]} ${inWords(loss)}`).join("; ");
  const effective = losses.some(({ takenBack, namesTakenBack }) => takenBack + namesTakenBack > 0);
  faults.once("power-loss", machines.ids, { effective, detail });
  say(`discarded ${losses.reduce((all, { takenBack }) => all + takenBack, 0)} unsynced disk writes`);
  for (const { takenBack, torn, namesTakenBack } of losses) {
    sum.takenBack += takenBack;
    sum.torn += torn;
    sum.names += namesTakenBack;
  }
}

function inWords({ mode, block, unsynced, takenBack, torn, namesTakenBack }: PowerLoss): string {
  return `lost ${takenBack} of ${unsynced} writes (${torn} torn), ${namesTakenBack} names (${mode}, ${block} B)`;
}

/** Takes a backup, which makes a node take a snapshot. The power may fail during it. */
async function takeSnapshot({ cluster }: Machines, { random }: Act): Promise<void> {
  const { id, url } = random.pick(cluster.nodes);
  const file = join(cluster.directory, `${id}-${random.below(1_000_000)}.backup`);
  await sleep(random.between(0, 1_500));
  await cluster.run("backup", file, "--url", url, "--timeout", "2s").catch(() => undefined);
  rmSync(file, { force: true });
}
