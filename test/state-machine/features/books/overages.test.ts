import { expect, it } from "vitest";
import {
  addOverage,
  limitOverages,
  splitOverages,
  sumOverages,
} from "../../../../src/state-machine/features/books/overages.ts";
import type { Overage } from "../../../../src/state-machine/features/books/types.ts";

const MINUTE_MS = 60_000;
const span = (first: number, last: number, amount: number): Overage => ({
  first,
  last,
  amount: BigInt(amount),
});

/** An overage of 1 in each minute. */
function everyMinute(minutes: number): Overage[] {
  let spans: Overage[] = [];
  for (let at = 0; at < minutes * MINUTE_MS; at += MINUTE_MS) spans = addOverage(spans, at, 1n, at);
  return spans;
}

it("merges 100 minutes of over-quota usage into eight time spans, each with its exact amount", () => {
  const spans = everyMinute(100);
  expect([spans.length, sumOverages(spans)]).toEqual([8, 100n]);
  expect(spans).toEqual(spans.map(({ first, last }) => span(first, last, (last - first) / MINUTE_MS + 1)));
  expect(spans.at(-1)?.amount).toBe(1n);
});

it("splits merged over-quota usage at any timestamp into the exact amounts before and after", () => {
  const spans = everyMinute(100);
  for (let minute = 0; minute <= 100; minute++) {
    const time = minute * MINUTE_MS;
    const parts = splitOverages(spans, time, BigInt(100 - minute));
    expect(sumOverages(parts.filter(({ last }) => last < time))).toBe(BigInt(minute));
    expect(sumOverages(parts.filter(({ first }) => first >= time))).toBe(BigInt(100 - minute));
  }
});

it("capping three time spans of over-quota usage (5 each) at a total of 7 keeps the oldest 7 and drops the rest", () => {
  expect(limitOverages([span(1, 2, 5), span(3, 4, 5), span(5, 6, 5)], 7n)).toEqual([
    span(1, 2, 5),
    span(3, 4, 2),
  ]);
});
