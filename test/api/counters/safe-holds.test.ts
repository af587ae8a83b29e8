/** Calls about a hold that must neither create stock nor take more than there is. */

import { beforeEach, describe, expect, it } from "vitest";
import { UsageBench } from "../kits/usage-kit.ts";

const STOCK = "/v1/counters/stock";
const CART = { event: "cart", hold: "15m" };
const HOLD_MS = 15 * 60_000;

let api: UsageBench;

beforeEach(async () => {
  api = new UsageBench();
  await api.increment("stock", { by: 10 });
  await api.increment("stock", { ...CART, by: -2, min: 0 });
  return () => api.service.telemetry.close();
});

describe("a renewal with event and without by", () => {
  const renewal = { ...CART, renew: true };

  it("extends a hold that has not expired", async () => {
    api.service.time += HOLD_MS - 1;
    await api.increment("stock", renewal);
    api.service.time += HOLD_MS - 1;
    expect(await api.ok("POST", `${STOCK}/confirm`, { event: "cart" })).toMatchObject({ value: 8 });
  });

  it("gets HOLD_NOT_FOUND after the expiry, so that no confirmation adds to the stock", async () => {
    api.service.time += HOLD_MS;
    expect(await api.refusal("POST", `${STOCK}/increment`, renewal)).toBe("HOLD_NOT_FOUND");
    expect(await api.refusal("POST", `${STOCK}/confirm`, { event: "cart" })).toBe("HOLD_NOT_FOUND");
    expect(await api.counters()).toEqual({ stock: 10 });
  });

  it("refuses its whole batch after a release", async () => {
    await api.ok("POST", `${STOCK}/release`, { event: "cart" });
    const operations = [{ key: "other" }, { key: "stock", ...renewal }];
    expect(await api.refusal("POST", "/v1/batch", { operations })).toBe("HOLD_NOT_FOUND");
    expect(await api.counters()).toEqual({ stock: 10 });
  });

  it("holds 1 after the expiry in cluster version 13", async () => {
    api.service.logVersion = 13;
    api.service.time += HOLD_MS;
    expect(await api.increment("stock", renewal)).toMatchObject({ value: 11, held: 1 });
  });
});

it.for([
  ["event and by", { event: "job", by: 1 }],
  ["once", { once: "job" }],
] as const)("a heartbeat with %s creates its hold, and again after the expiry", async ([, id]) => {
  for (const waitMs of [0, 1_000, HOLD_MS]) {
    api.service.time += waitMs;
    expect(await api.increment("online", { ...id, hold: "1m", renew: true })).toMatchObject({ value: 1 });
  }
});

describe.for(["resize", "increment"])("a hold of -2 that is changed by %s", (action) => {
  const change = (by: number) => ["POST", `${STOCK}/${action}`, { event: "cart", by }] as const;

  it("cannot get a positive amount, and stays as it is", async () => {
    expect(await api.refusal(...change(3))).toBe("EVENT_CONFLICT");
    expect(await api.ok("POST", `${STOCK}/confirm`, { event: "cart" })).toMatchObject({ value: 8 });
  });

  it.for([0, -1, -10])("can get the amount %i", async (by) => {
    expect(await api.ok(...change(by))).toMatchObject({ value: 10 + by });
  });

  it("gets the other sign in cluster version 13", async () => {
    api.service.logVersion = 13;
    expect(await api.ok(...change(3))).toMatchObject({ value: 13 });
  });
});

it("a positive hold cannot get a negative amount", async () => {
  await api.increment("jobs", { ...CART, by: 2 });
  for (const action of ["resize", "increment"])
    expect(await api.refusal("POST", `/v1/counters/jobs/${action}`, { event: "cart", by: -1 })).toBe(
      "EVENT_CONFLICT",
    );
});

describe("a negative resize without min", () => {
  const resize = (body: object) => api.send("POST", `${STOCK}/resize`, { event: "cart", ...body });

  it("stops at 0, and reports how much is left", async () => {
    const response = await resize({ by: -11 });
    expect(await response.json()).toMatchObject({ code: "LIMIT_REACHED", value: 8, remaining: 8 });
    expect(response.headers.get("Retry-After")).toBeNull();
  });

  it("is told to wait for a hold that expires before its own", async () => {
    await api.increment("stock", { event: "other", hold: "1m", by: -5 });
    const response = await resize({ by: -6 });
    expect(await response.json()).toMatchObject({ code: "LIMIT_REACHED", remaining: 3, held: -7 });
    expect(response.headers.get("Retry-After")).toBe("60");
  });

  it("can shrink a hold while the counter stays below 0", async () => {
    await api.increment("stock", { by: -20 });
    expect(await (await resize({ by: -1 })).json()).toMatchObject({ value: -11 });
  });

  it("goes below 0 once it names a lower min", async () => {
    expect(await (await resize({ by: -15, min: -5 })).json()).toMatchObject({ value: -5 });
  });

  it("goes below 0 in cluster version 13, and its retry gets that result in version 14", async () => {
    const send = () =>
      api.send("POST", `${STOCK}/resize`, { event: "cart", by: -15 }, { "Idempotency-Key": "k" });
    for (const version of [13, 14]) {
      api.service.logVersion = version;
      expect(await (await send()).json()).toMatchObject({ value: -5 });
    }
  });
});
