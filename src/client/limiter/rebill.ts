/** The calls that show what an edit of `max` writes off, and repair a mistaken one. */

import { OPTIONS } from "../encoding/arguments.ts";
import { formatQuery, formatTime, int64 } from "../encoding/checks.ts";
import * as wire from "../encoding/wire.ts";
import { formatFlag, type StepSender, sendStep } from "../erasure/steps.ts";
import type {
  RebillAllOptions,
  RebilledRow,
  RebilledRows,
  RebillOptions,
  WriteOff,
  WriteOffOptions,
} from "./rebill-types.ts";

export async function rebillSubject(
  sender: StepSender,
  path: string,
  options: RebillOptions,
): Promise<RebilledRow> {
  OPTIONS.rebill.check(options);
  const query = formatQuery({
    at: formatTime(options.at, "at"),
    force: formatFlag(options.force),
    dryRun: formatFlag(options.dryRun),
  });
  return sendStep(sender, { method: "POST", path: path + query }, options, wire.RebilledRow, false);
}

export async function rebillAll(
  sender: StepSender,
  path: string,
  options: RebillAllOptions,
): Promise<RebilledRows> {
  OPTIONS.rebillAll.check(options);
  const fields = { plan: options.plan, at: formatTime(options.at, "at"), dryRun: formatFlag(options.dryRun) };
  let all: RebilledRows = { rows: [] };
  for (let cursor: string | undefined; ;) {
    const request = { method: "POST", path: path + formatQuery({ ...fields, cursor }) } as const;
    const { next, ...page } = await sendStep(
      sender,
      request,
      options,
      wire.RebilledPage,
      cursor !== undefined,
    );
    all = { ...all, ...page, rows: all.rows.concat(page.rows) };
    if (next === undefined) return all;
    cursor = next;
  }
}

export async function sumWriteOff(
  sender: StepSender,
  path: string,
  options: WriteOffOptions,
): Promise<WriteOff> {
  OPTIONS.writeOff.check(options);
  const { plan, subject } = options;
  const max = options.max === undefined ? undefined : `${int64("max", options.max)}`;
  let totals: WriteOff = { subjects: 0, amount: 0n };
  for (let cursor: string | undefined; ;) {
    const request = { method: "GET", path: path + formatQuery({ max, plan, subject, cursor }) } as const;
    const { subjects, amount, next } = await sendStep(
      sender,
      request,
      { ...options, dryRun: true },
      wire.WriteOff,
      false,
    );
    totals = { subjects: totals.subjects + subjects, amount: totals.amount + amount };
    if (next === undefined) return totals;
    cursor = next;
    options.onProgress?.(totals);
  }
}
