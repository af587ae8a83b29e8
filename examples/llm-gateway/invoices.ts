/**
 * Writes an invoice for each period that has closed since the last run. A run that crashes can be repeated: a closed
 * period keeps its amount, its ID gets the same number again, and the checkpoint moves only after the last invoice.
 */

import { existsSync } from "node:fs";
import { mkdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import {
  type LeftOutCounter,
  printExact,
  type RaftallyClient,
  type UsageRow,
} from "../../src/client/index.ts";
import { writeDurably } from "./files.ts";
import { roundToCents } from "./prices.ts";

export interface InvoiceJob {
  readonly client: RaftallyClient;
  readonly policy: string;
  readonly directory: string;
  /** The number of periods or events in one response, up to 1,000. */
  readonly pageSize: number;
}

export interface InvoiceRun {
  readonly numbers: readonly bigint[];
  /** The counters with another `per` or `anchor` than their customer's. They have no invoice, and no later run names them. */
  readonly leftOut: readonly LeftOutCounter[];
  /** Every period that closed before this timestamp has its invoice. */
  readonly closedTo: string;
}

const NUMBERS_KEY = "invoice-numbers";
const BEGINNING = "1970-01-01T00:00:00Z";

/** @throws {Error} after the last invoice, if periods may have expired without one. The checkpoint then stays. */
export async function writeInvoices(job: InvoiceJob): Promise<InvoiceRun> {
  const { client, policy, directory, pageSize: limit } = job;
  await mkdir(directory, { recursive: true });
  const checkpoint = join(directory, "checkpoint");
  const closedFrom = existsSync(checkpoint) ? await readFile(checkpoint, "utf8") : BEGINNING;
  const numbers: bigint[] = [];
  const leftOut: LeftOutCounter[] = [];
  let expired: string | undefined;
  let closedTo = closedFrom;
  let cursor: string | undefined;
  do {
    // A row has up to 1,000 parts, which is enough for models, but may not be for keys.
    const page = await client.usage.page({ policy, closedFrom, groupBy: "labels.model", limit, cursor });
    for (const row of page.usage) numbers.push(await writeInvoice(job, row));
    expired ??= page.warnings?.find(({ code }) => code === "PERIODS_EXPIRED")?.detail;
    leftOut.push(...(page.leftOutCounters ?? []));
    closedTo = page.closedTo ?? closedTo;
    cursor = page.cursor;
  } while (cursor !== undefined);
  if (expired !== undefined) {
    const advice = `${expired} To continue, write ${closedTo} to ${checkpoint}.`;
    throw new Error([advice, ...leftOut.map(formatLeftOut)].join("\n"));
  }
  await writeDurably(checkpoint, closedTo);
  return { numbers, leftOut, closedTo };
}

export function formatLeftOut({ key, value }: LeftOutCounter): string {
  return `On no invoice: ${key}, with the value ${value}`;
}

async function writeInvoice(job: InvoiceJob, row: UsageRow): Promise<bigint> {
  const { id, subject, key, start, end, used, granted: prepaid, overage, parts = [] } = row;
  const { from: number } = await job.client.allocate(NUMBERS_KEY, 1, { event: id });
  // The subscription and the credits are paid for already. The other amounts stay in microdollars.
  const cents = roundToCents(overage);
  const models = Object.fromEntries(parts.map(({ label, used }) => [label ?? "other", used]));
  const statement = await readStatement(job, key);
  const invoice = {
    number,
    customer: subject,
    key,
    start,
    end,
    used,
    models,
    prepaid,
    overage,
    cents,
    ...statement,
  };
  await writeDurably(join(job.directory, `${number}.json`), `${printExact(invoice)}\n`);
  return number;
}

/** `unexplained` is 0 unless somebody has changed the counter without an event. */
async function readStatement({ client, pageSize: limit }: InvoiceJob, key: string) {
  let page = await client.events(key, { limit });
  const events = [...page.events];
  while (page.cursor !== undefined) {
    page = await client.events(key, { limit, cursor: page.cursor });
    events.push(...page.events);
  }
  const calls = events.map(({ event, at, by, labels }) => ({ id: event, at, cost: by, labels }));
  return { unexplained: page.unexplained, calls };
}
