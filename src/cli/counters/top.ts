/** `raftally top`: shows the largest counters and their growth rates, and refreshes the display on a terminal. */

import { setTimeout as sleep } from "node:timers/promises";
import { countOf, PAGE_MAX } from "../../base/index.ts";
import {
  type Counter,
  type Json,
  printExact,
  type RaftallyClient,
  RaftallyError,
} from "../../client/index.ts";
import type { TOP_OPTIONS } from "../lazy-options.ts";
import {
  type Column,
  createScanClient,
  displayKey,
  EXIT,
  explain,
  explainingErrors,
  omitUndefined,
  type ParsedBy,
  printable,
  type Screen,
  StopCondition,
  type Terminal,
} from "../shared/index.ts";
import { tableWithHeld } from "./held-amounts.ts";

/** One sample: the largest counters, and the sum and number of all counters. */
interface TopCounters {
  readonly atMs: number;
  readonly counters: readonly Counter[];
  readonly sum: bigint;
  readonly count: number;
}

/** A counter and its growth per second. The rate is undefined if the counter was not in the previous sample. */
interface Rated {
  readonly counter: Counter;
  readonly perSecond: number | undefined;
}

export async function top(parsed: ParsedBy<typeof TOP_OPTIONS>, terminal: Terminal): Promise<number> {
  const { justOnce, json, interval } = parsed.values;
  const screen = justOnce || json ? undefined : terminal.screen;
  return explainingErrors(parsed, terminal, "read the highest counters", async () => {
    const client = createScanClient(parsed);
    if (screen !== undefined) return refresh(parsed, client, screen);
    const before = await read(parsed, client);
    await sleep(interval);
    const now = await read(parsed, client);
    if (json) for (const line of jsonLines(now, before)) terminal.out(printExact(line));
    else for (const line of renderTable(now, before, terminal)) terminal.out(line);
    return EXIT.done;
  });
}

/** If the cluster stops responding, shows the error and keeps polling. */
async function refresh(
  parsed: ParsedBy<typeof TOP_OPTIONS>,
  client: RaftallyClient,
  screen: Screen,
): Promise<number> {
  using stop = new StopCondition(parsed);
  const { signal } = stop;
  let before: TopCounters | undefined;
  while (!signal.aborted) {
    try {
      const now = await read(parsed, client, signal);
      stop.markConnected();
      screen.show(
        renderTable(now, before, { screen, error: () => undefined }).slice(0, Math.max(3, screen.rows - 1)),
      );
      before = now;
    } catch (error) {
      if (signal.aborted) break;
      // Give up if the very first request fails (`before` is undefined), because there is probably no cluster at this
      // URL.
      if (!(error instanceof RaftallyError) || before === undefined) throw error;
      const { what, why } = explain("top", "read the highest counters", error);
      screen.show([what, `  why: ${printable(why)}`]);
    }
    await sleep(parsed.values.interval, undefined, { signal }).catch(() => undefined);
  }
  return EXIT.done;
}

async function read(
  { values }: ParsedBy<typeof TOP_OPTIONS>,
  client: RaftallyClient,
  signal?: AbortSignal,
): Promise<TopCounters> {
  const { prefix, match, limit = PAGE_MAX, consistency } = values;
  const scope = { consistency, ...omitUndefined({ prefix: prefix === "" ? undefined : prefix, signal }) };
  const options = {
    ...scope,
    ...omitUndefined({ match }),
    order: "-value",
    limit: Math.min(limit, PAGE_MAX),
  } as const;
  const [page, total] = await Promise.all([
    client.list(options),
    client.sum({ ...scope, skipNumbers: true }),
  ]);
  return { atMs: performance.now(), counters: page.counters, sum: total.sum, count: total.counters };
}

function withRates(now: TopCounters, before: TopCounters | undefined): readonly Rated[] {
  const values = new Map(before?.counters.map(({ key, value }) => [key, value]));
  return now.counters.map((counter) => {
    const value = values.get(counter.key);
    const perSecond =
      before === undefined || value === undefined ? undefined : rate(counter.value - value, now, before);
    return { counter, perSecond };
  });
}

function rate(gained: bigint, now: TopCounters, before: TopCounters): number {
  return (Number(gained) * 1_000) / Math.max(1, now.atMs - before.atMs);
}

const COLUMNS: readonly Column[] = [
  { title: "key", widthMax: 60 },
  { title: "value", align: "right" },
  { title: "per second", align: "right" },
];

function renderTable(
  now: TopCounters,
  before: TopCounters | undefined,
  terminal: Pick<Terminal, "screen" | "error">,
): readonly string[] {
  if (now.count === 0) return ["No counters match yet."];
  const total = before === undefined ? undefined : rate(now.sum - before.sum, now, before);
  const rows = withRates(now, before).map(({ counter, perSecond }) => [
    displayKey(terminal, counter.key),
    String(counter.value),
    formatGrowth(perSecond),
  ]);
  const counters = countOf(now.count, "counter");
  const growth = total === undefined ? "" : `, ${formatGrowth(total)} a second`;
  return [
    `${counters}, sum ${now.sum}${growth}`,
    "",
    ...tableWithHeld(terminal, COLUMNS, rows, now.counters),
  ];
}

function formatGrowth(perSecond: number | undefined): string {
  if (perSecond === undefined) return "-";
  const digits = perSecond === 0 || Math.abs(perSecond) >= 100 ? 0 : 1;
  return perSecond.toLocaleString("en", { minimumFractionDigits: digits, maximumFractionDigits: digits });
}

function jsonLines(now: TopCounters, before: TopCounters): readonly Json[] {
  return withRates(now, before).map(({ counter: { key, value, held, revision }, perSecond }) => ({
    key,
    value,
    held,
    revision,
    perSecond: perSecond === undefined ? null : Math.round(perSecond * 10) / 10,
  }));
}
