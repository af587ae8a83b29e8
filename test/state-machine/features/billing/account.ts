/** One subject of a monthly policy, with times that are easy to read. */

import assert from "node:assert/strict";
import { DAY_MS } from "../../../../src/base/index.ts";
import type { PolicySettings, RulePatch } from "../../../../src/state-machine/index.ts";
import { type Program, type Report, StateMachineCluster, type Usage } from "./cluster.ts";

export const MONTHLY: PolicySettings = {
  algorithm: "fixed",
  unit: "month",
  max: 100n,
  enforce: true,
  lateMs: 3 * DAY_MS,
};
export const OR_CURRENT = { ifClosed: "current" } as const;
const PREFIX = "p:acme:";

/** @param text - a time of 2030 in UTC, such as "01-31" or "01-31T23:58". */
export function parseTime(text: string): number {
  return Date.parse(text.includes("T") ? `2030-${text}Z` : `2030-${text}`);
}

function formatTime(time: number): string {
  return new Date(time).toISOString().replace(/^2030-|((T00:00)?:00)?\.000Z$|Z$/g, "");
}

export function formatRows({ rows }: Report): string[] {
  return rows
    .toSorted((a, b) => a.from - b.from)
    .map(
      ({ key, from, until, used, max }) =>
        `${key.replace(PREFIX, "")} ${formatTime(from)}..${formatTime(until)} ${used}/${max}`,
    );
}

export class Account extends StateMachineCluster {
  constructor(settings: Partial<PolicySettings> = {}, program?: Program) {
    super(parseTime("01-01"), program);
    assert(this.changePolicy({ settings: { ...MONTHLY, ...settings } }));
  }

  on(time: string): this {
    this.advanceTo(parseTime(time));
    return this;
  }

  /** Returns the status, and the name of the period in the key. */
  record(event: string, at?: string, rest: Partial<Usage> = {}, holdMs?: number): string {
    const reply = this.send(
      { subject: "acme", cost: 1n, event, at: at === undefined ? at : parseTime(at), ...rest },
      holdMs,
    );
    return "key" in reply ? `${reply.status} ${reply.key.replace(PREFIX, "")}` : reply.status;
  }

  patchPolicy(patch: RulePatch): void {
    assert(this.changePolicy({ patch }));
  }

  patchOverride(patch: RulePatch): void {
    assert(this.changeOverride("acme", { patch }));
  }

  /** Sends `newPeriod`. */
  subscribe(anchor: string, max: bigint = 500n): void {
    const newPeriod = parseTime(anchor);
    assert(
      this.changeOverride("acme", { patch: { anchor: new Date(newPeriod).toISOString(), max }, newPeriod }),
    );
  }

  /** Runs the invoice job, and returns its rows, followed by "warning" if it gets one. */
  invoice(): string[] {
    const report = this.runInvoiceJob();
    return [...formatRows(report), ...(report.mayHaveExpired ? ["warning"] : [])];
  }
}
