/** The parts of a counter's page that need no browser: period names, ranges, input, and Redis addresses. */

import { describe, expect, it } from "vitest";
import { type Before, changeOperations, parseChange } from "../../src/dashboard/counters/change.ts";
import { historyRange, parseSelection, shiftRange, splitKey } from "../../src/dashboard/counters/periods.ts";
import { redisSnippet } from "../../src/dashboard/counters/snippets.ts";

const nowMs = Date.parse("2026-12-24T12:00:00Z");

describe("the period chart of a counter", () => {
  it.each([
    ["a year", "2026", "year"],
    ["a month", "2026-12", "month"],
    ["a month with a billing anchor", "2026-02@31T093000", "month"],
    ["a week", "2026-W53", "week"],
    ["a week with a billing anchor", "2026-W52@4T093000", "week"],
    ["a year with a billing anchor", "2026@0131T093000", "year"],
    ["a month, despite a trailing ~3", "2026-12~3", "month"],
    ["no period if a weekly anchor has day 31", "2026-W52@31T093000", undefined],
    ["no period if a day has a billing anchor", "2026-12-24@31T093000", undefined],
    ["no period if text follows the @", "2026@example", undefined],
    ["a day", "2026-12-24", "day"],
    ["the hour that repeats when summer time ends", "2026-10-25T02b", "hour"],
    ["a minute in the hour that repeats when summer time ends", "2026-10-25T02b30", "minute"],
    ["a minute", "2026-12-24T0000", "minute"],
    ["no period if the month is 13", "2026-13", undefined],
    ["no period if the week is 54", "2026-W54", undefined],
    ["no period if it is an implausible year", "4711", undefined],
  ])("reads the key suffix as %s: %s", (_, name, per) => {
    const { base, period } = splitKey(`a:b:${name}`);
    expect([base, period?.per]).toEqual([per === undefined ? `a:b:${name}` : "a:b", per]);
  });

  it("ends its range at the present for a recent period, and centres the range on an old period", () => {
    const end = (key: string, query = ""): string | undefined =>
      parseSelection(new URLSearchParams(query), { own: splitKey(key).period, nowMs })?.to;
    expect(end("a:2026-12-20")).toBeUndefined();
    expect(end("a:2026-03-01")).toBe("2026-03-16T00:00:00Z");
    expect(end("a:2026-07-01T1200", "zone=Asia/Kathmandu")).toBe("2026-07-01T06:45:00Z");
  });

  it("interprets a billing anchor as local time in the chosen zone", () => {
    const { anchor } = historyRange({ per: "month", anchor: "01T003000", zone: "Europe/Berlin" });
    expect(anchor).toBe("2025-12-31T23:30:00Z");
  });

  it("pages back and forth without skipping a period, and drops its fixed end date once it is paged up to the present", () => {
    const shown = { from: "2024-01-01T00:00:00Z", to: "2025-01-01T00:00:00Z", count: 12 };
    expect(shiftRange({ per: "month" }, shown, -1, nowMs).to).toBe(shown.from);
    expect(shiftRange({ per: "month" }, shown, 1, nowMs).to).toMatch(/^2025-12-/);
    expect(
      shiftRange({ per: "month" }, { ...shown, to: "2026-01-01T00:00:00Z" }, 1, nowMs).to,
    ).toBeUndefined();
  });
});

describe("the form that changes a counter", () => {
  const before: Before = { key: "a", value: 2n ** 63n - 2n, revision: 1, holds: undefined };

  it.each([
    ["a fractional value", "set", "1.5", /whole number/],
    ["a value with a decimal comma", "set", "1,5", /whole number/],
    ["a value beyond 64 bits", "set", "9223372036854775808", /64-bit/],
    ["an addition that would overflow 64 bits", "add", "2", /result must fit/],
    ["a TTL with the ambiguous unit M", "expire", "3M", /minutes/],
    ["an expiry with a time but no zone", "expire", "2030-01-01 09:30", /duration/],
    ["an expiry in the past", "expire", "2026-12-24T12:30:00+01:00", /future/],
  ] as const)("shows an error for %s", (_, kind, text, message) => {
    expect(parseChange(kind, text, { before, guard: "revision", nowMs })).toMatch(message);
  });

  it.each([
    ["2030-12-31T23:30+01:00", "2030-12-31T23:30+01:00"],
    ["2030-12-31", "2030-12-31T00:00Z"],
    ["2030-12-31 08:15:00 UTC", "2030-12-31T08:15:00Z"],
  ])("accepts the expiry %s", (text, expires) => {
    expect(parseChange("expire", text, { before, guard: "revision", nowMs })).toEqual({
      kind: "expire",
      expires,
    });
  });

  it("parses a 64-bit value with thousands separators exactly", () => {
    const change = parseChange("set", "-9,223,372,036,854,775,807", { before, guard: "revision", nowMs });
    expect(change).toEqual({ kind: "set", value: 1n - 2n ** 63n });
  });
});

describe("the redis-cli snippet for a counter", () => {
  const redis = { redisAddress: "[::]:6379", apiUrl: "https://n1.example:4000", hasDatabases: false };
  const target = { url: "https://proxy.example", hasToken: false, redis };

  it("replaces a wildcard listen address with the node's host name, and for a key in Redis database 15 notes that databases must be enabled", () => {
    expect(redisSnippet({ kind: "read", key: "__db:15:a" }, target)).toEqual({
      code: "redis-cli -h n1.example -p 6379 --tls -n 15 GET a",
      note: expect.stringContaining("databases enable"),
    });
  });

  it.each([
    ["the database is 0, which needs no prefix", "__db:0:a"],
    ["the database number is above 15", "__db:16:a"],
    ["the database number has a leading zero", "__db:01:a"],
    ["the name after the prefix is empty", "__db:1:"],
    ["the name after the prefix is two dots", "__db:1:.."],
  ])("is not offered for a key with a Redis database prefix if %s", (_, key) => {
    expect(redisSnippet({ kind: "add", key }, target).code).toBeUndefined();
  });
});

it("guards an addition to a missing counter without a set, which a policy refuses for its periods", () => {
  const key = "tokens:acme:2030-01";
  expect(changeOperations({ kind: "add", by: 5n }, { key, value: 0n, revision: 0 }, "revision")).toEqual([
    { op: "delete", key, ifRevision: 0 },
    { key, by: 5n },
  ]);
});
