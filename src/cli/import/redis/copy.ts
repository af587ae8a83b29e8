/** Compares the counters of a Redis scan with those in the cluster, and writes the ones that differ. */

import { BATCH_MAX, REDIS_EXPIRY_TOLERANCE_MS } from "../../../base/index.ts";
import { type Counter, type Operation, type RaftallyClient, Refused } from "../../../client/index.ts";
import { knownCounters } from "../counters/known.ts";
import { overwrittenPeriod, PolicyPeriods } from "../counters/policy-periods.ts";
import { ImportError, quote } from "../report/findings.ts";
import type { RedisCounter } from "./scan.ts";

const EXAMPLES_MAX = 20;

export interface Difference {
  readonly inRedis: RedisCounter;
  /** Undefined if the counter does not exist yet. */
  readonly inCluster: Counter | undefined;
}

export interface Copied {
  /** The number of integers in Redis. */
  found: number;
  created: number;
  updated: number;
  /** The first few counters that differ. */
  readonly examples: Difference[];
}

interface CopyOptions {
  /** Without a client, the counters are only counted. */
  readonly client: RaftallyClient | undefined;
  readonly dryRun: boolean;
  readonly withHolds: boolean;
  /** Called after each batch, with the totals so far. */
  readonly onBatch: (copied: Copied) => void;
}

/** In a dry run, the result describes what a real run would write. */
export async function copyCounters(
  groups: AsyncIterable<readonly RedisCounter[]>,
  { client, dryRun, withHolds, onBatch }: CopyOptions,
): Promise<Copied> {
  const copied: Copied = { found: 0, created: 0, updated: 0, examples: [] };
  const periods = client && (await PolicyPeriods.read(client));
  for await (const batch of inBatches(groups)) {
    copied.found += batch.length;
    const differences = client === undefined ? [] : await findDifferences(batch, client);
    const owned = differences.find(({ inRedis }) => periods?.has(inRedis.key));
    if (owned !== undefined) throw overwrittenPeriod(owned.inRedis.key, "a narrower --match");
    const held = withHolds ? undefined : differences.find(({ inCluster }) => inCluster?.held);
    if (held !== undefined)
      throw new ImportError(
        `The import would overwrite ${quote(held.inRedis.key)}, which has holds.`,
        "--with-holds if the values in Redis include the holds, or a narrower --match",
      );
    if (client !== undefined && !dryRun && differences.length > 0) await write(differences, client);
    for (const { inCluster } of differences) copied[inCluster === undefined ? "created" : "updated"] += 1;
    copied.examples.push(...differences.slice(0, EXAMPLES_MAX - copied.examples.length));
    onBatch(copied);
  }
  return copied;
}

async function* inBatches(
  groups: AsyncIterable<readonly RedisCounter[]>,
): AsyncGenerator<readonly RedisCounter[], void, void> {
  let batch: RedisCounter[] = [];
  for await (const group of groups) {
    for (const counter of group) {
      if (batch.push(counter) < BATCH_MAX) continue;
      yield batch;
      batch = [];
    }
  }
  if (batch.length > 0) yield batch;
}

async function findDifferences(
  batch: readonly RedisCounter[],
  client: RaftallyClient,
): Promise<readonly Difference[]> {
  const keys = batch.map(({ key }) => key);
  const known = new Map((await knownCounters(keys, client)).map((counter) => [counter.key, counter]));
  return batch
    .map((inRedis) => ({ inRedis, inCluster: known.get(inRedis.key) }))
    .filter(
      ({ inRedis, inCluster }) => inCluster?.value !== inRedis.value || !isSameExpiry(inRedis, inCluster),
    );
}

export function isSameExpiry(
  { expiresAt: inRedis }: RedisCounter,
  { expiresAt: inCluster }: Counter,
): boolean {
  if (inRedis === undefined || inCluster === undefined) return inRedis === inCluster;
  return Math.abs(inRedis - Date.parse(inCluster)) < REDIS_EXPIRY_TOLERANCE_MS;
}

/** A counter that has expired since the scan is deleted, because the cluster refuses to set an expiry in the past. */
async function write(differences: readonly Difference[], client: RaftallyClient): Promise<void> {
  for (let now = Date.now(); ; now = Math.max(now, Date.now())) {
    try {
      await client.batch(differences.map(({ inRedis }) => toOperation(inRedis, now)));
      return;
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      const { key, expiresAt } = differences[error.position ?? -1]?.inRedis ?? {};
      // The key was a string or a hash at an earlier run.
      if (error.code === "WRONG_TYPE" && key !== undefined) await client.delete(key);
      else if (error.code === "EXPIRY_PASSED" && expiresAt !== undefined) now = expiresAt;
      else throw error;
    }
  }
}

function toOperation({ key, value, expiresAt }: RedisCounter, now: number): Operation {
  if (expiresAt !== undefined && expiresAt <= now) return { op: "delete", key };
  return {
    op: "set",
    key,
    value,
    withoutHolds: false,
    ...(expiresAt === undefined ? {} : { expires: new Date(expiresAt) }),
  };
}
