/** Customers who record usage and buy credit, with a model of their invoices and grants. */

import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import type { RaftallyClient } from "../../src/client/index.ts";
import type { Random } from "../random.ts";

const POLICY = "tokens";
const ALLOWANCE = 200;
const THINK_MS = 40;
/** One write in this many is a grant. Grants and usage are about equal, so customers have credit and overage in turn. */
const GRANT_EVERY = 12;

interface Write {
  readonly kind: "usage" | "grant";
  readonly id: string;
  readonly amount: number;
  /** By `performance.now()`. */
  acknowledgedMs?: number;
}

interface Account {
  readonly invoice: Readonly<Record<"used" | "included" | "granted" | "overage", number>>;
  /** What is left of each grant that is not spent, by its ID. */
  readonly credit: Readonly<Record<string, number>>;
}

/** Usage takes the allowance first, and then the grants from the oldest on. A new grant pays the running period's overage. */
function modelAccount(writes: readonly Write[]): Account {
  const used = writes.reduce((sum, { kind, amount }) => sum + (kind === "usage" ? amount : 0), 0);
  const included = Math.min(used, ALLOWANCE);
  const credit: Record<string, number> = {};
  let overage = used - included;
  for (const { id, amount } of writes.filter(({ kind }) => kind === "grant")) {
    if (amount > overage) credit[id] = amount - overage;
    overage = Math.max(0, overage - amount);
  }
  return { invoice: { used, included, granted: used - included - overage, overage }, credit };
}

/** Anchors the month just before now, so that no period ends during a run. */
export async function createBillingPolicy(client: RaftallyClient): Promise<void> {
  const anchor = new Date(Date.now() - 3_600_000);
  await client.policies.put(POLICY, { max: ALLOWANCE, per: "month", anchor, lateEvents: "3d" });
}

/** Sends one write at a time, so any state of the cluster has a prefix of the customer's journal. */
export class Customer {
  readonly subject: string;
  readonly #journal: Write[] = [];

  constructor(subject: string) {
    this.subject = subject;
  }

  get sent(): number {
    return this.#journal.length;
  }

  /** The number of writes that were acknowledged by this time of `performance.now()`. */
  countAcknowledged(byMs: number): number {
    return this.#journal.filter(({ acknowledgedMs = Number.POSITIVE_INFINITY }) => acknowledgedMs <= byMs)
      .length;
  }

  /** Ends when `signal` aborts, which leaves the outcome of the last write unknown. */
  async run(client: RaftallyClient, random: Random, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const id = `write-${String(this.sent).padStart(6, "0")}`;
      const write: Write =
        random.below(GRANT_EVERY) === 0
          ? { kind: "grant", id, amount: 1 + random.below(100) }
          : { kind: "usage", id, amount: 1 + random.below(9) };
      this.#journal.push(write);
      try {
        await this.#send(client, write, signal);
      } catch (error) {
        if (signal.aborted) return;
        throw error;
      }
      write.acknowledgedMs = performance.now();
      await sleep(THINK_MS);
    }
  }

  /** Sends the journal again from position `from` on, with the original IDs. */
  async resend(client: RaftallyClient, from: number): Promise<void> {
    for (const write of this.#journal.slice(from)) await this.#send(client, write);
  }

  async #send(client: RaftallyClient, { kind, id, amount }: Write, signal?: AbortSignal): Promise<void> {
    const { subject } = this;
    const options = signal && { signal };
    if (kind === "grant") await client.grants.put(POLICY, subject, id, { amount }, options);
    else await client.usage.record({ policy: POLICY, subject, event: id, by: amount }, options);
  }

  /**
   * Returns the number of writes whose model equals the cluster's invoice and grants.
   * @throws {Error} if no prefix of at least `least` writes does.
   */
  async verify(client: RaftallyClient, least: number): Promise<number> {
    const found = await this.#read(client);
    for (let count = this.sent; count >= least; count--)
      if (isDeepStrictEqual(found, modelAccount(this.#journal.slice(0, count)))) return count;
    const expected = JSON.stringify(modelAccount(this.#journal.slice(0, least)));
    throw new Error(
      `${this.subject} has ${JSON.stringify(found)}, which no ${least} to ${this.sent} of its writes explain; ${least} give ${expected}`,
    );
  }

  async #read(client: RaftallyClient): Promise<Account> {
    const { subject } = this;
    const { usage } = await client.usage.page({ policy: POLICY, subject });
    const { used = 0n, included = 0n, granted = 0n, overage = 0n } = usage[0] ?? {};
    const live = (await client.grants.list(POLICY, subject)).filter(({ remaining }) => remaining > 0n);
    return {
      invoice: {
        used: Number(used),
        included: Number(included),
        granted: Number(granted),
        overage: Number(overage),
      },
      credit: Object.fromEntries(live.map(({ id, remaining }) => [id, Number(remaining)])),
    };
  }
}
