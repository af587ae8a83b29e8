/** Keeps each settlement in a file until the cluster has answered, so that it survives an outage and a restart. */

import { mkdirSync } from "node:fs";
import { readdir, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { RaftallyClient } from "../../src/client/index.ts";
import { writeDurably } from "./files.ts";

export interface Settlement {
  readonly policy: string;
  readonly subject: string;
  readonly by: number;
  readonly event: string;
  /** The `at` of the reservation. It selects the period even after the hold has expired. */
  readonly at: string;
}

const BATCH_EVENTS_MAX = 1_000;
const POLL_MS = 500;

export class Outbox {
  readonly #pending: string;
  readonly #rejected: string;

  constructor(directory: string) {
    this.#pending = join(directory, "pending");
    this.#rejected = join(directory, "rejected");
    for (const path of [this.#pending, this.#rejected]) mkdirSync(path, { recursive: true });
  }

  add(settlement: Settlement): Promise<void> {
    return writeDurably(join(this.#pending, `${settlement.event}.json`), JSON.stringify(settlement));
  }

  /** Delivers settlements until `signal` aborts. After an error it sends them again, and the cluster skips duplicates. */
  async run(client: RaftallyClient, signal: AbortSignal, onError: (error: unknown) => void): Promise<void> {
    while (!signal.aborted) {
      await this.drain(client, signal).catch(onError);
      await sleep(POLL_MS);
    }
  }

  /** Delivers the settlements that are waiting. */
  async drain(client: RaftallyClient, signal: AbortSignal): Promise<void> {
    for (let isFull = true; isFull; ) isFull = (await this.#deliver(client, signal)) === BATCH_EVENTS_MAX;
  }

  async #deliver(client: RaftallyClient, signal: AbortSignal): Promise<number> {
    const names = (await readdir(this.#pending)).filter((name) => name.endsWith(".json"));
    const settlements: Settlement[] = [];
    for (const name of names.slice(0, BATCH_EVENTS_MAX))
      settlements.push(JSON.parse(await readFile(join(this.#pending, name), "utf8")));
    if (settlements.length === 0) return 0;
    const events = settlements.map((settlement) => ({ ...settlement, ifClosed: "current" as const }));
    const results = await client.usage.record(events, { signal });
    for (const [position, settlement] of settlements.entries()) {
      const name = `${settlement.event}.json`;
      const status = results[position]?.status;
      // A retry cannot help with an expired period or a conflict, so a person has to decide.
      if (status !== "counted" && status !== "duplicate")
        await writeDurably(join(this.#rejected, name), JSON.stringify({ ...settlement, status }));
      await rm(join(this.#pending, name));
    }
    return settlements.length;
  }
}
