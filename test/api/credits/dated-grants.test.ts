/** Grants with `asOf`, and repeats of a grant with another expiry. */

import { beforeEach, describe, expect, it } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

const BOUGHT = "2030-01-31T20:00:00.000Z";
const PATH = `${ACME}/grants/pack`;

let api: CreditBench;
const grant = (fields: object = {}) => api.ok("PUT", PATH, { amount: 500, ...fields });
const invoices = async () =>
  (await api.usage("&since=2029-12-01T00:00:00Z")).map(({ granted, overage }) => [granted, overage]);

async function use(by: number, at: string): Promise<void> {
  await api.passTo(at);
  await api.record(at, by, { at });
}

describe("a grant that arrives in February", () => {
  beforeEach(async () => {
    api = await CreditBench.start({ max: 60, lateEvents: "3d" });
    await use(460, "2030-01-31T21:00:00Z");
    await use(260, "2030-02-02T00:00:00Z");
  });

  it("pays January's overage first with an asOf in January", async () => {
    expect(await grant({ asOf: BOUGHT })).toMatchObject({ used: 500, grantedAt: BOUGHT });
    expect(await invoices()).toEqual([
      [400, 0],
      [100, 100],
    ]);
  });

  it.for([undefined, "2030-02-01T00:00:00Z", "2040-01-01T00:00:00Z"])(
    "pays only February's overage with the asOf %s",
    async (asOf) => {
      const grantedAt = asOf?.startsWith("2030") ? "2030-02-01T00:00:00.000Z" : "2030-02-02T00:00:00.000Z";
      expect(await grant({ asOf })).toMatchObject({ used: 200, grantedAt });
    },
  );

  it("leaves January alone once that has closed", async () => {
    await api.passTo("2030-02-04T00:00:00Z");
    expect(await grant({ asOf: BOUGHT })).toMatchObject({ used: 200 });
    expect((await invoices())[0]).toEqual([0, 400]);
  });

  it("pays for a January event that arrives after it", async () => {
    await grant({ asOf: BOUGHT, amount: 1_000 });
    await api.record("late", 50, { at: "2030-01-31T22:00:00Z" });
    expect((await invoices())[0]).toEqual([450, 0]);
  });

  it("counts a duration from its asOf, and is refused if that has run out", async () => {
    const expired = { amount: 500, asOf: BOUGHT, expires: "1d" };
    expect(await api.refusal("PUT", PATH, expired)).toBe("EXPIRY_PASSED");
    expect(await grant({ asOf: BOUGHT, expires: "2d" })).toMatchObject({
      expiresAt: "2030-02-02T20:00:00.000Z",
    });
  });

  it("changes nothing if its ID is known, whatever its asOf", async () => {
    const first = await grant();
    expect(await grant({ asOf: BOUGHT })).toEqual({ ...first, changed: false });
  });

  it("is another request than one with the same idempotency key and another asOf", async () => {
    const headers = { "Idempotency-Key": "pack-of-acme-2030-01" };
    await api.ok("PUT", PATH, { amount: 500 }, headers);
    expect((await api.send("PUT", PATH, { amount: 500, asOf: BOUGHT }, headers)).status).toBe(422);
  });

  it("is refused with an asOf before 1970", async () => {
    expect(await api.refusal("PUT", PATH, { amount: 500, asOf: "1969-12-31T00:00:00Z" })).toBe(
      "INVALID_BODY",
    );
  });
});

it("a dated grant pays each open period since its asOf, oldest first, and none before", async () => {
  api = await CreditBench.start({ max: 0, per: "day" });
  for (const day of [10, 11, 15, 20]) await use(200, `2030-01-${day}T12:00:00Z`);
  await api.passTo("2030-01-25T00:00:00Z");
  await grant({ asOf: "2030-01-11T18:00:00Z" });
  expect((await invoices()).map(([granted]) => granted)).toEqual([0, 200, 200, 100]);
});

it.for([
  ["2040-01-01T00:00:00Z", "2040-01-01T01:00:00+01:00", 200],
  ["2040-01-01T00:00:00Z", "2040-01-02T00:00:00Z", 409],
  ["2040-01-01T00:00:00Z", undefined, 409],
  [undefined, "2040-01-01T00:00:00Z", 409],
  [undefined, "90d", 409],
  ["90d", undefined, 409],
  ["90d", "30d", 200],
] as const)(
  "a grant that expires %s, repeated with %s, gets the status %i",
  async ([first, second, status]) => {
    api = await CreditBench.start();
    const { changed, ...stored } = await grant({ expires: first });
    const response = await api.send("PUT", PATH, { amount: 500, expires: second });
    const body = status === 200 ? { changed: false } : { code: "GRANT_CONFLICT" };
    expect([response.status, await response.json()]).toMatchObject([status, body]);
    expect(await api.grants()).toEqual([stored]);
    expect(await api.ok("DELETE", PATH)).toMatchObject({ changed });
    expect(await api.ok("DELETE", PATH)).toMatchObject({ changed: false });
  },
);
