/** Confirmations of an ID that is recorded already. */

import { beforeEach, describe, expect, it } from "vitest";
import { UsageBench } from "../kits/usage-kit.ts";

const CONFIRM = "/v1/counters/stock/confirm";

let api: UsageBench;

beforeEach(() => {
  api = new UsageBench();
  return () => api.service.telemetry.close();
});

describe("after 7 of a hold of 10 are confirmed", () => {
  beforeEach(async () => {
    await api.increment("stock", { by: 20 });
    await api.increment("stock", { by: -10, event: "order", hold: "1h" });
    await api.ok("POST", CONFIRM, { event: "order", by: -7 });
  });

  it.for([
    [12, 200, { changed: false }],
    [13, 409, { code: "EVENT_CONFLICT", detail: "The event was recorded with the amount -7." }],
  ] as const)(
    "a confirmation of the other 3 in cluster version %i gets the status %i",
    async ([version, status, body]) => {
      api.service.logVersion = version;
      const response = await api.send("POST", CONFIRM, { event: "order", by: -3 });
      expect([response.status, await response.json()]).toMatchObject([status, body]);
      expect(await api.counters()).toEqual({ stock: 13 });
    },
  );

  it.for([0, -10, 7])("a confirmation of %i gets EVENT_CONFLICT", async (by) => {
    expect(await api.refusal("POST", CONFIRM, { event: "order", by })).toBe("EVENT_CONFLICT");
  });

  it("a confirmation of 3 conflicts even if it names the event in once, as the clients do with a plain ID", async () => {
    expect(await api.refusal("POST", CONFIRM, { once: "order", by: -3 })).toBe("EVENT_CONFLICT");
  });

  it.for([-7, undefined])("a confirmation whose by is %s is a repeat", async (by) => {
    expect(await api.ok("POST", CONFIRM, { event: "order", by })).toMatchObject({
      value: 13,
      changed: false,
    });
  });

  it("a batch with a confirmation of 3 changes nothing", async () => {
    const operations = [
      { op: "increment", key: "shipped", by: 3 },
      { op: "confirm", key: "stock", event: "order", by: -3 },
    ];
    expect(await api.refusal("POST", "/v1/batch", { operations })).toBe("EVENT_CONFLICT");
    expect(await api.counters()).toEqual({ stock: 13 });
  });
});

it("a hold that was created with once stores no amount, so any second confirmation is a repeat", async () => {
  await api.increment("stock", { by: 10, once: "order", hold: "1h" });
  await api.ok("POST", CONFIRM, { once: "order", by: 7 });
  expect(await api.ok("POST", CONFIRM, { once: "order", by: 3 })).toMatchObject({ value: 7, changed: false });
});

it("a batch that confirms one event with two amounts changes nothing", async () => {
  await api.increment("stock", { by: 10, event: "order", hold: "1h" });
  const operations = [7, 3].map((by) => ({ op: "confirm", key: "stock", event: "order", by }));
  expect(await api.refusal("POST", "/v1/batch", { operations })).toBe("EVENT_CONFLICT");
  expect(await api.get("/v1/counters/stock")).toMatchObject({ value: 10, held: 10 });
});

it("a confirmation is compared with the event of the previous period", async () => {
  const order = { event: "order", per: "day" };
  await api.increment("stock", { ...order, by: 10, hold: "1h" });
  await api.ok("POST", CONFIRM, { ...order, by: 7 });
  await api.passTo("2030-01-11T01:00:00Z");
  expect(await api.refusal("POST", CONFIRM, { ...order, by: 3 })).toBe("EVENT_CONFLICT");
  expect(await api.ok("POST", CONFIRM, { ...order, by: 7 })).toMatchObject({ changed: false });
});

it("a confirmation of an event that a limit has cut short is compared with the amount that has counted", async () => {
  await api.increment("stock", { by: 10, max: 7, onLimit: "saturate", event: "order" });
  expect(await api.refusal("POST", CONFIRM, { event: "order", by: 10 })).toBe("EVENT_CONFLICT");
  expect(await api.ok("POST", CONFIRM, { event: "order", by: 7 })).toMatchObject({ changed: false });
});
