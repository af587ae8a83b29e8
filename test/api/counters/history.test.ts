/** `GET /v1/counters/:key/history` and `GET /v1/top`. */

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import type { ResponseBody } from "../../../src/node/schemas/index.ts";
import { type Bench, expectRefusal, get, makeBench, OPERATOR, post } from "../kits/kit.ts";

let bench: Bench;

beforeEach(() => {
  bench = makeBench();
});

afterEach(() => vi.useRealTimers());

async function set(counters: Readonly<Record<string, bigint>>): Promise<void> {
  for (const [key, value] of Object.entries(counters))
    await bench.service.write({ operation: { kind: "set", key, value } });
}

async function history(query: string): Promise<ResponseBody<"History">> {
  const response = await get(bench, `/v1/counters/k/history?${query}`);
  expect(response.status).toBe(200);
  return (await response.json()) as ResponseBody<"History">;
}

async function names(query: string): Promise<readonly string[]> {
  return (await history(query)).periods.map(({ period }) => period);
}

const MAX = 2n ** 63n - 1n;

describe("a counter's history by period", () => {
  it("has zeros for periods without a counter and an exact total, and ignores counters of other period units", async () => {
    await set({
      "k:2026-03-01": MAX,
      "k:2026-03-03": MAX,
      "k:2026-03-04": 1n,
      "k:2026-03-02T10": 1n,
      "k:2026-03": 1n,
    });
    const response = await get(bench, "/v1/counters/k/history?per=day&from=2026-03-01&to=2026-03-03");
    const day = (n: number, value: bigint): string =>
      `{"period":"2026-03-0${n}","start":"2026-03-0${n}T00:00:00.000Z","value":${value}}`;
    expect(await response.text()).toBe(
      `{"key":"k","from":"2026-03-01T00:00:00.000Z","to":"2026-03-04T00:00:00.000Z","total":${2n * MAX},` +
        `"periods":[${day(1, MAX)},${day(2, 0n)},${day(3, MAX)}],"index":5,"term":3}`,
    );
    expect(bench.service.reads.filter(({ query }) => query.kind !== "settings")).toHaveLength(1);
  });

  it.each([
    [
      "only March if the range ends exactly as April begins",
      "per=month&from=2026-03-01T00:00:00Z&to=2026-04-01T00:00:00Z",
      ["2026-03"],
    ],
    [
      "February to April if the range just overlaps both ends of March",
      "per=month&from=2026-02-28T23:59:59Z&to=2026-04-01T00:00:00.001Z",
      ["2026-02", "2026-03", "2026-04"],
    ],
    ["both years from 2025 to 2026", "per=year&from=2025&to=2026", ["2025", "2026"]],
    ["week 53 and week 1 across a new year", "per=week&last=2&to=2027-01-04", ["2026-W53", "2027-W01"]],
    [
      "one day for a single date at UTC+14",
      "per=day&from=2026-03-01&to=2026-03-01&zone=Pacific/Kiritimati",
      ["2026-03-01"],
    ],
    [
      "one day for a single date at UTC-12",
      "per=day&from=2026-03-01&to=2026-03-01&zone=Etc/GMT%2B12",
      ["2026-03-01"],
    ],
    [
      "no entry for the day that Samoa skipped in 2011",
      "per=day&from=2011-12-29&to=2011-12-31&zone=Pacific/Apia",
      ["2011-12-29", "2011-12-31"],
    ],
    [
      "both occurrences of the hour that repeats when summer time ends",
      "per=hour&last=2&to=2026-10-25T02:00:00Z&zone=Europe/Berlin",
      ["2026-10-25T02", "2026-10-25T02b"],
    ],
    ["no year before 1970", "per=year&last=5&to=1971", ["1970", "1971"]],
  ])("for a requested time range lists %s", async (_, query, expected) => {
    expect(await names(query)).toEqual(expected);
  });

  it("with a billing day of the 31st has periods that start on January 31, February 28 and March 31", async () => {
    const { periods, to } = await history("per=month&anchor=2026-01-31T09:30:00Z&from=2026-02&to=2026-03");
    expect([...periods.map(({ start }) => start), to]).toEqual(
      ["01-31", "02-28", "03-31", "04-30"].map((day) => `2026-${day}T09:30:00.000Z`),
    );
  });

  it.each(["minute", "hour", "day", "week", "month", "year"])(
    "ends with the current %s by the cluster's clock, even if the node's clock is ahead",
    async (per) => {
      bench.service.time = Date.UTC(2026, 2, 1, 23) - 1;
      // The node's clock is 3 ms ahead of the cluster's, and already in the next minute, hour, day and week.
      vi.setSystemTime(bench.service.time + 3);
      const body = JSON.stringify({ by: 4, per, zone: "Europe/Berlin" });
      await post(bench, "/v1/counters/k/increment", { body });
      const { periods } = await history(`per=${per}&zone=Europe/Berlin&last=3`);
      expect(periods.map(({ value }) => value)).toEqual([0, 0, 4]);
    },
  );

  it("has 30 periods by default", async () => {
    expect(await names("per=day")).toHaveLength(30);
  });

  it("returns up to 1,500 periods, and refuses a longer range", async () => {
    expect(await names("per=minute&from=2026-03-01&to=2026-03-02T01:00:00Z")).toHaveLength(1_500);
    const response = await get(
      bench,
      "/v1/counters/k/history?per=minute&from=2026-03-01&to=2026-03-02T01:00:01Z",
    );
    await expectRefusal(response, "INVALID_QUERY", /more than 1500 periods/);
  });
});

describe.each(["/v1/counters/k/history", "/v1/top"])("a request to %s", (path) => {
  it.each([
    ["a query without the period unit (per)", "last=1", /^per is required/],
    ["both a start date (from) and a period count (last)", "per=day&from=2026&last=1", /either from/],
    ["1,501 periods, one over the limit", "per=day&last=1501", /^last must be/],
    ["the start date February 30", "per=day&from=2026-02-30", /^from must be a date/],
    ["a start date in month 13", "per=day&from=2026-13", /^from must be a date/],
    ["an end date in the year 9999", "per=day&last=1&to=9999", /^to must be a date/],
    ["an unencoded plus sign in the UTC offset", "per=day&from=2026-03-01T00:00:00+01:00", /%2B/],
    ["a start date after the end date", "per=day&from=2026-03-02&to=2026-03-01", /before to/],
    ["a start date in the future", "per=day&from=8000", /before now/],
    ["a billing day (anchor) with daily periods", "per=day&last=1&anchor=2026-01-31", /^anchor needs/],
    ["the ambiguous time zone BST", "per=day&last=1&zone=BST", /ambiguous/],
  ])("gets INVALID_QUERY for %s", async (_, query, detail) => {
    await expectRefusal(await get(bench, `${path}?${query}`), "INVALID_QUERY", detail);
  });
});

describe("the top keys (GET /v1/top)", () => {
  it("get QUERY_TOO_LARGE if reading the counters takes too long", async () => {
    bench.service.insteadOfAnswers = { kind: "tooMuch", detail: "too many" };
    await expectRefusal(await get(bench, "/v1/top?per=day"), "QUERY_TOO_LARGE");
  });

  it("are ranked by their exact totals over the counters of the requested period unit", async () => {
    await set({ "c:a:2026-03-01": MAX, "c:a:2026-03-31": MAX, "c:b:2026-03-02": 2n, "c:c:2026-03-02": 1n });
    await set({
      "c:c:2026-03-02T10": 9n,
      "c:c:2026-03": 9n,
      "c:c:2026-04-01": 9n,
      "c:2026-03-02": 9n,
      "c:c": 9n,
    });
    const response = await get(bench, "/v1/top?prefix=c:&per=day&from=2026-03&to=2026-03&limit=2");
    expect(await response.text()).toContain(
      `"total":${2n * MAX + 3n},"count":3,"keys":[{"key":"c:a","total":${2n * MAX}},{"key":"c:b","total":2}]`,
    );
  });
});

it("a token with a key prefix may read histories, top keys and holds under that prefix, and gets 403 outside it", async () => {
  const body = JSON.stringify({ name: "acme", may: { read: ["c:acme:"] } });
  const created = await post(bench, "/v1/tokens", { body, headers: { Authorization: `Bearer ${OPERATOR}` } });
  const { token } = (await created.json()) as { token: string };
  await bench.service.write({ operation: { kind: "setting", name: "access", value: '{"may":{}}' } });
  const status = async (path: string): Promise<number> =>
    (await get(bench, path, { Authorization: `Bearer ${token}` })).status;
  for (const [scope, expected] of [
    ["c:acme:", 200],
    ["c:", 403],
    ["c:globex:", 403],
  ] as const) {
    expect(await status(`/v1/top?prefix=${scope}&per=day&last=1`)).toBe(expected);
    expect(await status(`/v1/counters/${scope}x/history?per=day&last=1`)).toBe(expected);
    expect(await status(`/v1/counters/${scope}x/holds`)).toBe(expected);
  }
});
