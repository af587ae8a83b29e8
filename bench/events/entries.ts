/** Gives a large node a long log of small entries, and then restarts it with and without its database. */

import { readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "undici";
import type { ProcessCluster } from "../../chaos/index.ts";
import { peakMb } from "../contenders/memory-limit.ts";
import { numberText } from "../report/format.ts";
import { sampleOf, scrape } from "../rows/metrics.ts";
import { PATIENT, poll } from "./cluster.ts";
import { AT, POLICY } from "./load.ts";
import type { Print } from "./steps.ts";

export interface LoneNode {
  readonly cluster: ProcessCluster;
  readonly id: string;
  readonly data: string;
  /** Resolves when the node is ready. */
  start(): Promise<void>;
}

const SUBJECTS = 10_000;
/** After its start, a node checks the older part of its log. */
const LOG_CHECK_MS = 30_000;

async function sumUsage({ cluster, id }: LoneNode): Promise<bigint> {
  let total = 0n;
  for await (const { used } of cluster.clientOf(id, PATIENT).usage.list({ policy: POLICY, at: AT }))
    total += used;
  return total;
}

/** Waits for each response, so that each event is an entry of its own. */
async function sendSingly(url: string, count: number): Promise<void> {
  const [client, headers] = [new Client(url), { "content-type": "application/json" }];
  for (let sent = 0; sent < count; sent++) {
    const body = `{"policy":"${POLICY}","subject":"customer-${sent % SUBJECTS}","event":"${crypto.randomUUID()}"}`;
    let accepted = /"status":"counted"/;
    const attempt = async (): Promise<string | undefined> => {
      const response = await client
        .request({ method: "POST", path: "/v1/usage", headers, body })
        .catch(() => undefined);
      const text = await response?.body.text();
      if (response && response.statusCode < 500 && response.statusCode !== 429) return text;
      // The failed attempt may have been applied.
      accepted = /"status":"(?:counted|duplicate)"/;
      return undefined;
    };
    const text = await poll("the node to accept an event", attempt, PATIENT.timeoutMs);
    if (!accepted.test(text)) throw new Error(`an event was not counted: ${text}`);
  }
  await client.close();
}

function logMb(data: string): number {
  const files = readdirSync(data, { recursive: true, encoding: "utf8" }).filter((name) =>
    name.endsWith(".wal"),
  );
  return files.reduce((total, name) => total + statSync(join(data, name)).size, 0) / 1e6;
}

/**
 * @returns the highest peak of the node's resident memory, in MiB
 * @throws {Error} if an event is lost
 */
export async function runEntries(node: LoneNode, count: number, print: Print): Promise<number> {
  const { cluster, id, data } = node;
  let highestMb = 0;
  const peak = (): string => {
    const usedMb = peakMb(cluster.pid(id));
    highestMb = Math.max(highestMb, usedMb);
    return numberText(usedMb);
  };
  const restart = async (name: string, prepare?: () => void): Promise<void> => {
    if (cluster.isRunning(id)) await cluster.kill(id);
    prepare?.();
    const beganMs = performance.now();
    await node.start();
    const seconds = (performance.now() - beganMs) / 1_000;
    const costs = `${numberText(seconds)} s; ${numberText(logMb(data))} MB of log`;
    const whenReady = peak();
    await sleep(LOG_CHECK_MS);
    print(`- ${name}: ${costs}; peak RSS ${whenReady} MiB, and ${peak()} MiB half a minute later`);
  };
  await restart("restart the restored node");
  const [before, { url }] = [await sumUsage(node), cluster.node(id)];
  const first = await scrape(url);
  await sendSingly(url, count);
  const last = await scrape(url);
  const [entries, snapshots] = ["raftally_raft_commit_index", "raftally_snapshots_taken_total"].map(
    (name) => sampleOf(last, name) - sampleOf(first, name),
  );
  print(
    `- ${numberText(count)} single events: ${numberText(entries ?? 0)} entries, ${snapshots} snapshots; peak RSS ${peak()} MiB`,
  );
  if (snapshots !== 0) process.exitCode = 1;
  await restart("restart after them");
  await restart("restart without state.db", () => {
    for (const name of readdirSync(data)) if (name.startsWith("state.db")) rmSync(join(data, name));
  });
  const added = (await sumUsage(node)) - before;
  if (added !== BigInt(count)) throw new Error(`the rebuilt node has ${added} of ${count} events`);
  print(`- the rebuilt node has every event; peak RSS ${peak()} MiB`);
  return highestMb;
}
