/**
 * Measures how long real nodes accept no writes after their leader was killed, with disks slowed down by the shim.
 *
 *     node test/chaos/outages.ts SYNC_MS DEATHS      prints the duration and the number of terms of each outage
 */

import { Machines } from "../../chaos/cluster/machines.ts";

export interface RealOutage {
  readonly ms: number;
  readonly terms: number;
}

/** The number of writes before the first death, so that there is a leader. */
const WARM_WRITES = 1;
/** An answer that arrives sooner than this comes from the dead leader, ms. */
const LAST_WORDS_MS = 10;

/** Kills the leader this many times, one after the other, while a client writes. */
export async function realOutages(
  machines: Machines,
  syncMs: number,
  deaths: number,
): Promise<readonly RealOutage[]> {
  const { cluster, ids } = machines;
  const outages: RealOutage[] = [];
  const delay = (ms: number): void => {
    for (const id of ids) machines.disk(id).control.delaySyncs(ms);
  };
  const termOf = async (): Promise<number> => Math.max(...(await cluster.views()).map(({ term }) => term));
  for (let death = 0; death < deaths; death++) {
    const client = cluster.client(death, { timeoutMs: 120_000 });
    delay(syncMs);
    for (let write = 0; write < WARM_WRITES; write++) await client.increment("outages");
    const leader = await cluster.leader();
    const term = await termOf();
    // Kill the leader while a write is in progress.
    const open = client.increment("outages").then(() => performance.now());
    await cluster.kill(leader);
    const diedMs = performance.now();
    let servedMs = await open;
    if (servedMs < diedMs + LAST_WORDS_MS) {
      await client.increment("outages");
      servedMs = performance.now();
    }
    outages.push({ ms: servedMs - diedMs, terms: (await termOf()) - term });
    delay(0);
    if (death < deaths - 1) await cluster.startNode(leader);
  }
  return outages;
}

if (import.meta.main) {
  const [syncMs = 300, deaths = 5] = process.argv.slice(2).map(Number);
  const machines = await Machines.start();
  try {
    for (const { ms, terms } of await realOutages(machines, syncMs, deaths)) {
      process.stdout.write(`${Math.round(ms)} ms, ${terms} term${terms === 1 ? "" : "s"}\n`);
    }
  } finally {
    await machines.scenarioCluster.stop();
  }
}
