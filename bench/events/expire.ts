/** Expires all events at once, and checks that their space is reused. */

import { setTimeout as sleep } from "node:timers/promises";
import { numberText } from "../report/format.ts";
import { type EventCluster, poll } from "./cluster.ts";
import { AT, POLICY } from "./load.ts";
import type { Phases } from "./phases.ts";

const BATCH = 500;
const AHEAD_MS = 5_000;
/** Time to set the expiry of one counter. */
const COUNTER_MS = 0.2;
/** The deletion is complete if the database has halved, and has then not shrunk for this long. */
const SETTLED_MS = 15_000;
const STALLED_MS = 120_000;

function formatChange(beforeBytes: number, afterBytes: number): string {
  return `from ${(beforeBytes / 1e6).toFixed(1)} to ${(afterBytes / 1e6).toFixed(1)} MB`;
}

async function expireAll({ client }: EventCluster): Promise<string> {
  const keys: string[] = [];
  for await (const { key } of client.usage.list({ policy: POLICY, at: AT })) keys.push(key);
  const expires = new Date(Date.now() + AHEAD_MS + keys.length * COUNTER_MS);
  for (let first = 0; first < keys.length; first += BATCH)
    await client.batch(keys.slice(first, first + BATCH).map((key) => ({ op: "expire", key, expires })));
  await sleep(Math.max(0, expires.getTime() - Date.now()));
  return `${numberText(keys.length)} counters expired`;
}

async function waitUntilShrunk(system: EventCluster, fullBytes: number): Promise<string> {
  const beganMs = performance.now();
  let [leastBytes, shrunkMs] = [fullBytes, beganMs];
  return await poll("the database to shrink", async () => {
    const { usedBytes } = system.size();
    if (usedBytes < leastBytes) [leastBytes, shrunkMs] = [usedBytes, performance.now()];
    const quietMs = performance.now() - shrunkMs;
    const change = formatChange(fullBytes, usedBytes);
    if (quietMs > STALLED_MS) throw new Error(`the used pages only went ${change}`);
    if (quietMs < SETTLED_MS || leastBytes > fullBytes / 2) return undefined;
    return `the used pages shrank ${change} in ${numberText((shrunkMs - beganMs) / 1_000)} s`;
  });
}

export async function runExpiry(system: EventCluster, phases: Phases, step: number): Promise<void> {
  // One phase: between two phases, the deletion would run unmeasured.
  await phases.run("expire", async () => {
    const { usedBytes } = system.size();
    return `${await expireAll(system)}; ${await waitUntilShrunk(system, usedBytes)}`;
  });
  await phases.run("load another step", async () => {
    const [first, before] = [system.load.sent, system.size()];
    await system.load.run(step);
    const totals = await system.verifyTotals(first);
    const after = await poll(
      "a flush",
      async () => {
        const size = system.size();
        return size.usedBytes === before.usedBytes ? undefined : size;
      },
      STALLED_MS,
    );
    const change = formatChange(before.fileBytes, after.fileBytes);
    if (after.fileBytes > before.fileBytes) throw new Error(`the file has grown ${change}`);
    return `the file has not grown (${change}, used pages ${formatChange(before.usedBytes, after.usedBytes)}); ${totals}`;
  });
}
