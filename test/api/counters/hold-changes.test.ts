import { beforeEach, describe, expect, it } from "vitest";
import { type Bench, expectRefusal, get, makeBench, post } from "../kits/kit.ts";

let bench: Bench;
beforeEach(() => {
  bench = makeBench();
  bench.service.time = Date.parse("2030-01-31T23:59:00Z");
});

function send(action: string, body: object, headers = {}) {
  return post(bench, `/v1/counters/seats/${action}`, { body: JSON.stringify(body), headers });
}

async function succeed(action: string, body: object, headers = {}) {
  const response = await send(action, body, headers);
  const result = await response.json();
  expect(response.status, JSON.stringify(result)).toBe(200);
  return result;
}

function batch(...operations: object[]) {
  return post(bench, "/v1/batch", { body: JSON.stringify({ operations }) });
}

const CART = { by: -1, min: 0, once: "cart", hold: "15m" };
const HELD_UNTIL = "2030-02-01T00:14:00.000Z";

describe("a hold that is sent again with the same ID and another amount", () => {
  it("is refused, unless it saturates, or renews without an amount", async () => {
    await succeed("increment", { by: 9 });
    await succeed("increment", { ...CART, by: -3 });
    for (const other of [{ by: -2 }, { by: -2, renew: true }, { by: undefined }])
      await expectRefusal(await send("increment", { ...CART, ...other }), "EVENT_CONFLICT");
    for (const other of [{ by: -3 }, { by: -20, onLimit: "saturate" }, { by: undefined, renew: true }])
      expect(await succeed("increment", { ...CART, ...other })).toMatchObject({ value: 6, hold: { by: -3 } });
  });

  it("changes nothing in cluster version 10, and gets the original amount and expiry in the response", async () => {
    bench.service.logVersion = 10;
    await succeed("increment", { by: 2 });
    const hold = { by: -1, expiresAt: HELD_UNTIL };
    expect(await succeed("increment", CART)).toMatchObject({ value: 1, hold });
    bench.service.time += 1_000;
    const headers = { "Idempotency-Key": "again" };
    for (let attempt = 0; attempt < 2; attempt++)
      expect(await succeed("increment", { ...CART, by: -2 }, headers)).toMatchObject({
        value: 1,
        changed: false,
        hold,
      });
    await succeed("confirm", { once: "cart" });
    expect(await succeed("increment", CART)).not.toHaveProperty("hold");
  });
});

describe("resizing a hold", () => {
  beforeEach(async () => {
    await succeed("increment", { by: 2 });
    await succeed("increment", CART);
  });

  it("changes the counter by the difference, is refused if that passes min, and the new amount is undone when the hold expires", async () => {
    const refusal = await expectRefusal(
      await send("resize", { once: "cart", by: -3, min: 0 }),
      "LIMIT_REACHED",
    );
    expect(refusal).toMatchObject({ value: 1, remaining: 1 });
    expect(await succeed("resize", { once: "cart", by: -2, min: 0 })).toMatchObject({
      value: 0,
      changed: true,
      hold: { by: -2, expiresAt: HELD_UNTIL },
    });
    expect(await succeed("resize", { once: "cart", by: -2, min: 0 })).toMatchObject({ changed: false });
    bench.service.time = Date.parse(HELD_UNTIL);
    await expectRefusal(await send("resize", { once: "cart", by: -1 }), "HOLD_NOT_FOUND");
    expect(await (await get(bench, "/v1/counters/seats")).json()).toMatchObject({ value: 2 });
  });

  it("is refused with the remaining room below `max` if shrinking a negative hold would exceed `max`", async () => {
    await succeed("resize", { once: "cart", by: -5, min: -9 });
    const response = await send("resize", { once: "cart", by: -1, min: -9, max: -1 });
    expect(await expectRefusal(response, "LIMIT_REACHED")).toMatchObject({ value: -3, remaining: 2 });
  });

  it("gets expiresAt but no Retry-After when refused on an expiring counter, because the hold is deleted with the counter", async () => {
    await succeed("increment", { by: -1, expires: "1m" });
    const response = await send("resize", { once: "cart", by: -2, min: 0 });
    expect(response.headers.get("retry-after")).toBeNull();
    expect(await expectRefusal(response, "LIMIT_REACHED")).toMatchObject({
      expiresAt: "2030-02-01T00:00:00.000Z",
    });
  });

  it("moves the hold's expiry on request, but not into the past", async () => {
    const moved = await succeed("resize", { once: "cart", by: -1, hold: "1h" });
    expect(moved).toMatchObject({ changed: true, hold: { expiresAt: "2030-02-01T00:59:00.000Z" } });
    const past = await send("resize", { once: "cart", by: -1, hold: "2030-01-01T00:00:00Z" });
    await expectRefusal(past, "EXPIRY_PASSED");
  });

  it("is undone with the rest of a refused batch", async () => {
    const resize = { op: "resize", key: "seats", once: "cart", by: -2, min: 0 };
    await expectRefusal(await batch(resize, { key: "seats", by: -1, min: 0 }), "LIMIT_REACHED");
    expect(await succeed("increment", CART)).toMatchObject({ value: 1, hold: { by: -1 } });
    expect(await (await batch(resize)).json()).toMatchObject({ results: [{ value: 0, hold: { by: -2 } }] });
  });
});

describe("confirming part of a hold", () => {
  it.each([1, -1])(
    "keeps the confirmed 4 of 10 and releases the rest, for amounts with the sign of %i",
    async (sign) => {
      await succeed("increment", { by: 10 * sign, once: "job", hold: "1m" });
      for (const by of [11, -4])
        await expectRefusal(await send("confirm", { once: "job", by: by * sign }), "HOLD_TOO_SMALL");
      expect(await succeed("confirm", { once: "job", by: 4 * sign })).toMatchObject({ value: 4 * sign });
      bench.service.time += 120_000;
      expect(await succeed("confirm", { once: "job", by: 4 * sign })).toMatchObject({
        value: 4 * sign,
        changed: false,
      });
    },
  );
});

describe.each([
  [{ per: "day" }, "2030-01-31", 86_400_000],
  [{ per: "month" }, "2030-01", 28 * 86_400_000],
  [{ per: "minute", zone: "Asia/Kolkata" }, "2030-02-01T0529", 60_000],
])("a hold on a counter that restarts each period (%j)", (period, name, nextPeriodMs) => {
  const hold = (once: string) => succeed("increment", { ...period, by: 5, once, hold: "90d" });

  it("can be released, resized and confirmed in its own period and in the next", async () => {
    const { key } = (await hold("a")) as { key: string };
    expect(key.replaceAll(/[^0-9]/g, "")).toBe(name.replaceAll(/[^0-9]/g, ""));
    for (const once of ["b", "c"]) await hold(once);
    expect(await succeed("release", { ...period, once: "a" })).toMatchObject({
      key,
      value: 10,
      changed: true,
    });
    bench.service.time += 60_000;
    expect(await succeed("resize", { ...period, once: "b", by: 6 })).toMatchObject({ key, value: 11 });
    expect(await succeed("release", { ...period, once: "b" })).toMatchObject({ key, value: 5 });
    for (const changed of [true, false])
      expect(await succeed("confirm", { ...period, once: "c", by: 2 })).toMatchObject({
        key,
        value: 2,
        changed,
      });
  });

  it("gets HOLD_NOT_FOUND for a confirm two periods later, unless the confirm has the hold's timestamp (at)", async () => {
    const at = new Date(bench.service.time).toISOString();
    await hold("a");
    bench.service.time += 60_000 + nextPeriodMs;
    await expectRefusal(await send("confirm", { ...period, once: "a" }), "HOLD_NOT_FOUND");
    expect(await succeed("confirm", { ...period, once: "a", at })).toMatchObject({ value: 5, changed: true });
  });
});

describe("an increment with an expiry time in the past", () => {
  const PAST = "2030-01-31T23:54:00Z";

  it.each([
    ["the counter", { expires: PAST }],
    ["a hold", { once: "a", hold: PAST }],
  ])("gets EXPIRY_PASSED and creates no counter, if the expiry is for %s", async (_, options) => {
    await expectRefusal(await send("increment", { max: 3, ...options }), "EXPIRY_PASSED");
    await expectRefusal(await get(bench, "/v1/counters/seats"), "COUNTER_NOT_FOUND");
  });

  it("gets EXPIRY_PASSED, and leaves an existing counter unchanged", async () => {
    await succeed("increment", { by: 2 });
    await expectRefusal(await send("increment", { expires: PAST }), "EXPIRY_PASSED");
    expect(await succeed("increment", {})).toMatchObject({ value: 3 });
  });

  it("replays its original result for an idempotency key that succeeded before the expiry", async () => {
    const [body, headers] = [{ expires: "2030-02-01T00:00:00Z" }, { "Idempotency-Key": "first" }];
    const { value, revision } = (await succeed("increment", body, headers)) as Record<string, number>;
    bench.service.time += 120_000;
    expect(await succeed("increment", body, headers)).toMatchObject({ value, revision });
    await expectRefusal(await send("increment", body), "EXPIRY_PASSED");
  });
});

describe("a batch in which several quotas are used up", () => {
  const HOURLY = { key: "calls", per: "hour", max: 1 };
  const MONTHLY = { key: "calls", per: "month", max: 1 };

  it.each([
    ["the hourly quota before the monthly one", [HOURLY, { key: "other" }, MONTHLY], 2],
    ["the monthly quota before the hourly one", [MONTHLY, { key: "other" }, HOURLY], 0],
  ])(
    "is refused with the Retry-After of the quota that resets last, and changes nothing, with %s",
    async (_, operations, position) => {
      bench.service.time = Date.parse("2030-02-27T23:44:00Z");
      expect((await batch(...operations)).status).toBe(200);
      const response = await batch(...operations);
      expect(response.headers.get("retry-after")).toBe(String(86_400 + 16 * 60));
      const refusal = await expectRefusal(response, "LIMIT_REACHED");
      expect(refusal).toMatchObject({ position, expiresAt: "2030-03-01T00:00:00.000Z" });
      expect(await (await get(bench, "/v1/counters/other")).json()).toMatchObject({ value: 1 });
    },
  );

  const LIFETIME = { key: "trial", max: 1 };

  it.each([
    ["second in the batch", [HOURLY, LIFETIME, MONTHLY], 1],
    ["first in the batch", [LIFETIME, HOURLY], 0],
  ])("gets no Retry-After if a quota that never resets is %s", async (_, operations, position) => {
    expect((await batch(...operations)).status).toBe(200);
    const response = await batch(...operations);
    expect(response.headers.get("retry-after")).toBeNull();
    expect(await expectRefusal(response, "LIMIT_REACHED")).toMatchObject({ position });
  });
});
