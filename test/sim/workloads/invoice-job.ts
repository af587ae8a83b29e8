/** One run of an invoice job, as a generator of reads. */

import { usagePage } from "../../../src/node/service/limiter/usage-report.ts";
import { type Reads, readStep } from "../../../src/node/service/read-steps.ts";
import { BILLED, type Invoice } from "../checkers/invoices-hold.ts";

export interface InvoiceRun {
  readonly closedTo: number;
  readonly invoices: readonly Invoice[];
}

/**
 * Lists the periods that have closed since `closedFrom`, with their statements. Returns undefined if a read fails.
 * @param limit - the length of each page.
 */
export function* runInvoiceJob(closedFrom: number, limit: number): Reads<InvoiceRun | undefined> {
  const invoices: Invoice[] = [];
  let after: string | undefined;
  let closedTo: number | undefined;
  do {
    const read = yield* readStep({ kind: "rules", subjects: [{ policy: BILLED }] }, "linearizable");
    if (!("answer" in read)) return undefined;
    const { rules, appliedTime } = read.answer;
    const policy = rules[0]?.policy;
    if (policy?.settings.unit === undefined) return undefined;
    closedTo ??= appliedTime;
    const selection = { kind: "closed", from: closedFrom, to: closedTo } as const;
    const page = yield* usagePage({
      policy,
      unit: policy.settings.unit,
      appliedTime,
      selection,
      after,
      limit,
    });
    if ("kind" in page) return undefined;
    for (const { key, subject, from, until, max, used } of page.rows) {
      const lines = yield* readLines(key, 4 * limit);
      if (lines === undefined) return undefined;
      invoices.push({ key, subject, from, until, max, used, lines });
    }
    after = page.next;
  } while (after !== undefined);
  return { closedTo, invoices };
}

function* readLines(key: string, limit: number): Reads<readonly bigint[] | undefined> {
  const lines: bigint[] = [];
  for (;;) {
    const query = { kind: "statement", key, after: lines.length, isNewestFirst: false, limit } as const;
    const read = yield* readStep(query, "linearizable");
    if (!("answer" in read)) return undefined;
    lines.push(...read.answer.events.map(({ by }) => by));
    if (!read.answer.more) return lines;
  }
}
