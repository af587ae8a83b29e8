/** Set, expire and delete with `per`, sets with a past expiry, and holds with `expires`. */

import { beforeEach, describe, expect, it } from "vitest";
import type { ErrorCode } from "../../../src/base/index.ts";
import { type Bench, expectRefusal, makeBench, OPERATOR } from "../kits/kit.ts";

let bench: Bench;
beforeEach(() => {
  bench = makeBench();
  bench.service.time = Date.parse("2030-01-31T23:30:00Z");
});

type Request = readonly [method: string, path: string, body?: object | undefined, headers?: object];

async function send(...[method, path, body, headers]: Request): Promise<Response> {
  const content = body && { body: JSON.stringify(body) };
  const type = body && { "Content-Type": "application/json" };
  return await bench.api.request(`/v1/${path}`, { method, headers: { ...type, ...headers }, ...content });
}

async function succeed(...request: Request): Promise<unknown> {
  const response = await send(...request);
  const result = await response.json();
  expect(response.ok, JSON.stringify(result)).toBe(true);
  return result;
}

const refuse = async (code: ErrorCode, ...request: Request) => expectRefusal(await send(...request), code);
const increment = (body: object) => succeed("POST", "counters/a/increment", body);
const PAST = "2030-01-31T23:30:00Z";
const WRITES: readonly (readonly [method: string, path: string, body: object | undefined])[] = [
  ["PUT", "counters/a", { value: 7, per: "day" }],
  ["PUT", "counters/a/expiry", { expires: "1h", per: "day" }],
  ["DELETE", "counters/a?per=day", undefined],
];

describe("set, expire and delete on a periodic counter (`per`)", () => {
  it("change only the current day's counter, and measure its TTL from the end of that day", async () => {
    const berlin = { per: "day", zone: "Europe/Berlin" };
    const key = "a:2030-02-01";
    await increment({});
    const set = await succeed("PUT", "counters/a", { ...berlin, value: 7, expires: "1h" });
    expect(set).toMatchObject({ key, value: 7, expiresAt: "2030-02-02T00:00:00.000Z" });
    const expired = await succeed("PUT", "counters/a/expiry", { ...berlin, expires: "2h" });
    expect(expired).toMatchObject({ key, value: 7, expiresAt: "2030-02-02T01:00:00.000Z" });
    await refuse("COUNTER_NOT_FOUND", "PUT", "counters/a/expiry", { per: "day", expires: "2h" });
    const path = "counters/a?per=day&zone=Europe/Berlin";
    await refuse("REVISION_MISMATCH", "DELETE", path, undefined, { "If-Match": '"1"' });
    expect(await succeed("DELETE", path)).toMatchObject({ key, changed: true });
    expect([bench.service.counter(key), bench.service.counter("a")?.value]).toEqual([undefined, 1n]);
  });

  it("act on the past billing month that the billing day (`anchor`) and a timestamp (`at`) select in a batch", async () => {
    const month = { key: "a", per: "month", anchor: "2026-01-15", at: "2029-12-20T00:00:00Z" };
    const key = "a:2029-12@15T000000";
    const operations = [
      { op: "set", ...month, value: 3 },
      { op: "expire", ...month, expires: "30d" },
      { op: "delete", ...month },
    ];
    expect(await succeed("POST", "batch", { operations })).toMatchObject({
      results: [
        { key, value: 3 },
        { key, expiresAt: "2030-02-14T00:00:00.000Z" },
        { key, value: 0, changed: true },
      ],
    });
    await refuse("CLOCK_SKEW", "DELETE", "counters/a?per=month&anchor=2026-01-15");
  });

  it.each(WRITES)(
    "replay the first result if %s %s is retried with its idempotency key on the next day, and leave that day's counter alone",
    async (method, path, body) => {
      await increment({ per: "day" });
      const request = [method, path, body, { "Idempotency-Key": "k" }] as const;
      const { index: _, ...first } = (await succeed(...request)) as { index: number };
      bench.service.time += 3_600_000;
      await increment({ per: "day" });
      expect(await succeed(...request)).toMatchObject({ ...first, key: "a:2030-01-31" });
      expect(bench.service.counter("a:2030-02-01")?.value).toBe(1n);
    },
  );

  it("are refused to a token with only the `count` permission, and allowed with `write`", async () => {
    await increment({ per: "day" });
    const tokenWith = async (name: string): Promise<object> => {
      const body = { name, may: { [name]: ["a"] } };
      const created = await succeed("POST", "tokens", body, { Authorization: `Bearer ${OPERATOR}` });
      return { Authorization: `Bearer ${(created as { token: string }).token}` };
    };
    const [count, write] = [await tokenWith("count"), await tokenWith("write")];
    await succeed("PUT", "access", { anyone: {} }, { Authorization: `Bearer ${OPERATOR}` });
    await refuse(
      "NOT_ALLOWED",
      "POST",
      "batch",
      { operations: [{ op: "delete", key: "a", per: "day" }] },
      count,
    );
    for (const [method, path, body] of WRITES) {
      await refuse("NOT_ALLOWED", method, path, body, count);
      await succeed(method, path, body, write);
    }
  });

  it("are refused with a zone or timestamp but no valid period unit, or if the period's suffix makes the key too long", async () => {
    await refuse("INVALID_BODY", "PUT", "counters/a", { value: 1, zone: "UTC" });
    await refuse("INVALID_BODY", "PUT", "counters/a/expiry", { expires: "1h", at: PAST });
    await refuse("INVALID_QUERY", "DELETE", "counters/a?zone=UTC");
    await refuse("INVALID_QUERY", "DELETE", "counters/a?per=decade");
    for (const rest of [{ op: "set", value: 1 }, { op: "expire", expires: "1h" }, { op: "delete" }]) {
      await refuse("INVALID_BODY", "POST", "batch", { operations: [{ key: "a", at: PAST, ...rest }] });
      const operations = [{ key: "a" }, { key: "k".repeat(510), per: "day", ...rest }];
      expect(await refuse("INVALID_KEY", "POST", "batch", { operations })).toMatchObject({ position: 1 });
    }
    expect(bench.service.index).toBe(0);
  });
});

describe("setting a counter with an expiry in the past", () => {
  it("gets EXPIRY_PASSED, and leaves the counter unchanged", async () => {
    await increment({ by: 3 });
    await refuse("EXPIRY_PASSED", "PUT", "counters/a", { value: 1, expires: PAST });
    const operations = [{ key: "a" }, { op: "set", key: "a", value: 1, expires: PAST }];
    expect(await refuse("EXPIRY_PASSED", "POST", "batch", { operations })).toMatchObject({ position: 1 });
    expect(bench.service.counter("a")).toMatchObject({ value: 3n, revision: 1 });
  });

  it("gets EXPIRY_PASSED if it targets yesterday's counter with a TTL that has run out since that day ended", async () => {
    const body = { value: 1, per: "day", at: "2030-01-30T12:00:00Z" };
    await refuse("EXPIRY_PASSED", "PUT", "counters/a", { ...body, expires: "23h30m" });
    await succeed("PUT", "counters/a", { ...body, expires: "23h31m" });
  });
});

describe("a hold that also gives its counter a TTL (`expires`)", () => {
  const HOLD = { once: "job", hold: "10s", expires: "1m" };

  it("makes a per-minute counter expire that long after the minute ends, even if the hold is confirmed", async () => {
    expect(await increment({ ...HOLD, per: "minute" })).toMatchObject({
      expiresAt: "2030-01-31T23:32:00.000Z",
      hold: { expiresAt: "2030-01-31T23:30:10.000Z" },
    });
    await succeed("POST", "counters/a/confirm", { once: "job", per: "minute" });
    bench.service.time += 120_000;
    await increment({});
    expect(bench.service.counter("a:2030-01-31T2330")).toBeUndefined();
  });

  it("extends the TTLs of both the hold and the counter when it is repeated with `renew`, and neither without", async () => {
    const first = { expiresAt: "2030-01-31T23:31:00.000Z", hold: { expiresAt: "2030-01-31T23:30:10.000Z" } };
    await increment(HOLD);
    bench.service.time += 5_000;
    expect(await increment(HOLD)).toMatchObject({ ...first, changed: false });
    expect(await increment({ ...HOLD, once: "other" })).toMatchObject({ expiresAt: first.expiresAt });
    expect(await increment({ ...HOLD, renew: true })).toMatchObject({
      value: 2,
      changed: true,
      expiresAt: "2030-01-31T23:31:05.000Z",
      hold: { expiresAt: "2030-01-31T23:30:15.000Z" },
    });
  });

  it("is deleted when the counter expires first, and does not change a new counter of that key", async () => {
    await increment({ ...HOLD, hold: "2m" });
    bench.service.time += 60_000;
    await refuse("HOLD_NOT_FOUND", "POST", "counters/a/confirm", { once: "job" });
    await increment({ by: 5 });
    bench.service.time += 60_000;
    expect(await increment({})).toMatchObject({ value: 6 });
  });

  it("is refused if that expiry of the counter is already in the past", async () => {
    await refuse("EXPIRY_PASSED", "POST", "counters/a/increment", { ...HOLD, expires: PAST });
    await refuse("EVENT_TOO_LATE", "POST", "counters/a/increment", {
      ...HOLD,
      per: "day",
      at: "2030-01-01T00:00:00Z",
    });
    await increment(HOLD);
    await refuse("EXPIRY_PASSED", "POST", "counters/a/increment", { ...HOLD, expires: PAST, renew: true });
  });
});
