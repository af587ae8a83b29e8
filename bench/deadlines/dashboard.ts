/** The requests of an open list of counters, at the pace of src/dashboard/counters. A browser would take the nodes' CPU. */

import { setTimeout as sleep } from "node:timers/promises";
import type { RaftallyClient } from "../../src/client/index.ts";

const TURN_MS = 2_000;
const TURN_EVENTS_MAX = 5_000;

/** Sends requests until `signal` aborts, and returns a summary of them. */
export async function openDashboard(client: RaftallyClient, signal: AbortSignal): Promise<string> {
  let [sent, failed] = [0, 0];
  const repeat = async (
    request: () => Promise<unknown>,
    pauseMs: (tookMs: number) => number,
  ): Promise<void> => {
    while (!signal.aborted) {
      const beganMs = performance.now();
      sent++;
      await request().catch(() => {
        if (!signal.aborted) failed++;
      });
      await sleep(pauseMs(performance.now() - beganMs), undefined, { signal }).catch(() => undefined);
    }
  };
  const afterRead = (minMs: number) => (tookMs: number) => Math.min(Math.max(minMs, 5 * tookMs), 10_000);
  const restOfTurn = (tookMs: number): number => TURN_MS - (tookMs % TURN_MS);
  const follow = async (stream: AsyncIterable<unknown>): Promise<void> => {
    let events = 0;
    for await (const _ of stream) if (++events === TURN_EVENTS_MAX) return;
  };
  const read = { prefix: "", consistency: "stale", timeoutMs: 8_000, signal } as const;
  await Promise.all([
    repeat(() => client.list({ ...read, limit: 50 }), afterRead(1_000)),
    repeat(() => client.sum(read), afterRead(3_000)),
    repeat(() => follow(client.watch({ prefix: "", consistency: "stale", signal })), restOfTurn),
    repeat(() => follow(client.clusterEvents({ pictures: 250, node: "*", signal })), restOfTurn),
  ]);
  return `${failed} of ${sent} dashboard requests failed`;
}
