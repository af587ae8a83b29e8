/** Copies the strings and hashes that a Redis scan finds. The cluster compares them, and writes those that differ. */

import { BATCH_MAX } from "../../../base/index.ts";
import type { RaftallyClient } from "../../../client/index.ts";
import type { RedisScan, RedisSmallValue } from "./scan.ts";

/** JSON can take six times as many bytes, and the request must fit into 1 MiB. */
const BATCH_CHARACTERS_MAX = 100_000;

export interface SmallValuesCopied {
  found: number;
  /** In a dry run, the number that a real run would write. */
  written: number;
}

export class SmallValueCopier {
  readonly copied: SmallValuesCopied = { found: 0, written: 0 };
  readonly #scan: RedisScan;
  readonly #client: RaftallyClient | undefined;
  readonly #dryRun: boolean;

  /** Without a client, the values are only counted. */
  constructor(scan: RedisScan, client: RaftallyClient | undefined, dryRun: boolean) {
    this.#scan = scan;
    this.#client = client;
    this.#dryRun = dryRun;
  }

  /** Takes the values that the scan has found so far. */
  async copy(): Promise<void> {
    const values = this.#scan.smallValues.splice(0);
    for (let start = 0, end = 0; start < values.length; start = end) {
      for (let size = 0; end < values.length && end - start < BATCH_MAX && size < BATCH_CHARACTERS_MAX; end++)
        size += JSON.stringify(values[end]).length;
      const batch = values.slice(start, end);
      for (const [at, result] of (await this.#send(batch)).entries())
        this.#count(batch[at]?.label ?? "", result);
    }
  }

  async #send(batch: readonly RedisSmallValue[]): Promise<readonly string[]> {
    if (this.#client === undefined) return batch.map(() => "unchanged");
    const values = batch.map(({ key, value, expiresAt }) => ({
      key,
      value,
      expires: expiresAt === undefined ? undefined : new Date(expiresAt),
    }));
    return (await this.#client.copySmallValues(values, this.#dryRun)).results;
  }

  #count(name: string, result: string): void {
    const { skipped } = this.#scan;
    if (result === "hasIds")
      skipped.push({
        name,
        reason: "the cluster has a counter with IDs or holds, or a period of a policy, under this key",
      });
    else if (["created", "updated", "unchanged"].includes(result)) {
      this.copied.found++;
      if (result !== "unchanged") this.copied.written++;
    } else skipped.push({ name, reason: `the cluster reports "${result}"` });
  }
}
