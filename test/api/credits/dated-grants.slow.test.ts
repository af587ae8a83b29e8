/** Grants with `asOf`, and repeats of a grant with another expiry. */

import { beforeEach, describe, expect, it } from "vitest";
import { DAY_MS } from "../../../src/base/index.ts";
import { LIVE_GRANTS_MAX } from "../../../src/state-machine/index.ts";
import { ACME, CreditBench } from "../kits/credit-kit.ts";
import type { Fields } from "../kits/limit-kit.ts";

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

  it("pays only the overage from before its expiry if it has expired since its asOf", async () => {
    expect(await grant({ asOf: BOUGHT, expires: "1d" })).toMatchObject({
      state: "expired",
      used: 400,
      remaining: 0,
    });
    expect(await invoices()).toEqual([
      [400, 0],
      [0, 200],
    ]);
    expect(await grant({ asOf: BOUGHT, expires: "1d" })).toMatchObject({ used: 400, changed: false });
  });

  it("pays for a late event from before its expiry, although it arrived expired", async () => {
    await grant({ asOf: BOUGHT, expires: "1d" });
    await api.record("before", 30, { at: "2030-02-01T19:59:59Z" });
    await api.record("after", 7, { at: "2030-02-01T20:00:00Z" });
    expect((await invoices())[1]).toEqual([30, 207]);
  });

  it("pays nothing if it has expired and January has closed", async () => {
    await api.passTo("2030-02-04T00:00:00Z");
    expect(await grant({ asOf: BOUGHT, expires: "1d" })).toMatchObject({ state: "expired", used: 0 });
  });

  it("is refused if it had expired at its asOf", async () => {
    expect(await api.refusal("PUT", PATH, { amount: 500, asOf: BOUGHT, expires: BOUGHT })).toBe(
      "EXPIRY_PASSED",
    );
  });

  it("is refused before cluster version 12 if it has expired", async () => {
    api.service.logVersion = 11;
    expect(await api.refusal("PUT", PATH, { amount: 500, asOf: BOUGHT, expires: "1d" })).toBe(
      "EXPIRY_PASSED",
    );
  });

  it("counts a duration from its asOf", async () => {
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

describe("a grant that arrives after its expiry on 15 January", () => {
  const EXPIRED = { asOf: "2030-01-11T00:00:00Z", expires: "2030-01-15T00:00:00Z" };
  const reset = () => api.ok("POST", `${ACME}/reset`);
  beforeEach(async () => {
    api = await CreditBench.start({ max: 0, maxOverage: 1_000 });
  });

  it("pays for exactly the events before that time, although the ledger has merged their spans", async () => {
    for (let hours = 0; hours < 14 * 24; hours += 6)
      await use(10, new Date(Date.parse(EXPIRED.asOf) + hours * 3_600_000).toISOString());
    expect(await grant(EXPIRED)).toMatchObject({ used: 160 });
    expect(await invoices()).toEqual([[160, 400]]);
  });

  it("pays at most its amount", async () => {
    await use(600, "2030-01-12T00:00:00Z");
    await use(50, "2030-01-16T00:00:00Z");
    expect(await grant(EXPIRED)).toMatchObject({ state: "spent" });
    expect(await invoices()).toEqual([[500, 150]]);
  });

  it("leaves the later overage, which a dated raise can still cover", async () => {
    await api.ok("PUT", "/v1/plans/pro", { limits: { tokens: { max: 1_000 } } });
    await use(100, "2030-01-12T00:00:00Z");
    await use(50, "2030-01-16T00:00:00Z");
    await grant(EXPIRED);
    await api.ok("PATCH", "/v1/subjects/acme", {
      plan: "pro",
      anchor: EXPIRED.expires,
      asOf: EXPIRED.expires,
    });
    expect(await invoices()).toEqual([[100, 0]]);
  });

  it("pays the overage that a reset has left due, and frees none of maxOverage for it", async () => {
    await use(100, "2030-01-12T00:00:00Z");
    await use(50, "2030-01-16T00:00:00Z");
    await reset();
    await use(7, "2030-01-17T00:00:00Z");
    await grant(EXPIRED);
    expect(await invoices()).toEqual([[100, 57]]);
    expect(await api.check(0)).toMatchObject({ remaining: 993 });
  });

  it("is stored even if the subject has the most live grants", async () => {
    await api.passTo("2030-01-16T00:00:00Z");
    for (let id = 0; id < LIVE_GRANTS_MAX; id++) await api.grant(`g${id}`, 1);
    expect(await grant(EXPIRED)).toMatchObject({ state: "expired" });
  });
});

const inDays = (days: number, errorMs = 0): string =>
  new Date(api.service.time + days * DAY_MS + errorMs).toISOString();

describe("a grant that expires 90 days from now, and is sent again a day later", () => {
  let first: Fields;
  beforeEach(async () => {
    api = await CreditBench.start();
    first = await grant({ expires: inDays(90) });
    await api.passTo(inDays(1));
  });

  it.for([0, 60_000, -60_000])("is a repeat if its lifetime differs by %i ms", async (errorMs) => {
    expect(await grant({ expires: inDays(90, errorMs) })).toEqual({ ...first, changed: false });
  });

  it.for([60_001, -60_001])("is refused if its lifetime differs by %i ms", async (errorMs) => {
    expect(await api.refusal("PUT", PATH, { amount: 500, expires: inDays(90, errorMs) })).toBe(
      "GRANT_CONFLICT",
    );
  });

  it("is refused with another asOf, and the remedy that the refusal names works", async () => {
    const asOf = inDays(0);
    const response = await api.send("PUT", PATH, { amount: 500, asOf, expires: inDays(90) });
    const { detail } = (await response.json()) as Fields;
    expect(detail).toBeMessage("grant with another expiry", String(first["expiresAt"]));
    for (const expires of ["90d", first["expiresAt"]])
      expect(await grant({ asOf, expires })).toEqual({ ...first, changed: false });
  });

  it.for([11, 12])("is refused with another amount in cluster version %i", async (version) => {
    api.service.logVersion = version;
    const response = await api.send("PUT", PATH, { amount: 501, expires: inDays(90) });
    const { detail } = (await response.json()) as Fields;
    expect(detail).toBeMessage(`grant with another amount in version ${version}`, 500);
  });
});

describe("a top-up with an asOf of an hour ago, which expires 90 days from now", () => {
  const HOUR_MS = 3_600_000;
  let asOf: string;
  let expiresAt: number;
  const repeatLater = async (laterMs: number, more: object = {}): Promise<number> => {
    const expires = new Date(expiresAt + laterMs).toISOString();
    return (await api.send("PUT", PATH, { amount: 500, asOf, expires, ...more })).status;
  };
  beforeEach(async () => {
    api = await CreditBench.start();
    asOf = inDays(0, -HOUR_MS);
    expiresAt = Date.parse(inDays(90));
    await grant({ asOf, expires: inDays(90) });
    await api.passTo(inDays(1));
  });

  it.for([0, 100])("is a repeat when it arrives again, after a day and %i more", async (days) => {
    await api.passTo(inDays(days));
    const [stored] = await api.grants();
    expect(await grant({ asOf, expires: inDays(90) })).toEqual({ ...stored, changed: false });
    expect(await api.grants()).toEqual([stored]);
  });

  it.for([
    [-1, 409],
    [1, 200],
    [DAY_MS + HOUR_MS + 60_000, 200],
    [DAY_MS + HOUR_MS + 60_001, 409],
  ] as const)(
    "gets, a day later and with an expiry that is %i ms later, the status %i",
    async ([ms, status]) => {
      expect(await repeatLater(ms)).toBe(status);
    },
  );

  it.for([-1, 60_001])("is refused if its asOf differs by %i ms", async (ms) => {
    expect(await repeatLater(DAY_MS, { asOf: new Date(Date.parse(asOf) + ms).toISOString() })).toBe(409);
  });
});

it("a top-up whose asOf and expiry come from a clock that is 2 s ahead is a repeat when it arrives again", async () => {
  api = await CreditBench.start();
  const asOf = inDays(0, 2_000);
  const first = await grant({ asOf, expires: inDays(90, 2_000) });
  await api.passTo(inDays(1));
  expect(await grant({ asOf, expires: inDays(90, 2_050) })).toEqual({ ...first, changed: false });
});

describe("the ID of a grant of 30 s", () => {
  let first: Fields;
  const buyAgain = (more: object = {}): Promise<Response> =>
    api.send("PUT", PATH, { amount: 500, expires: inDays(0, 30_000), ...more });
  beforeEach(async () => {
    api = await CreditBench.start();
    first = await grant({ expires: inDays(0, 30_000) });
  });

  it("takes a newly computed expiry as a repeat until the grant expires", async () => {
    await api.passTo(inDays(0, 29_999));
    expect((await buyAgain()).status).toBe(200);
  });

  it.for([false, true])("is refused for a purchase at its expiry (with asOf: %s)", async (isDated) => {
    await api.passTo(inDays(0, 30_000));
    const response = await buyAgain(isDated ? { asOf: inDays(0) } : {});
    const { code, detail } = (await response.json()) as Fields;
    expect(code).toBe("GRANT_CONFLICT");
    expect(detail).toBeMessage("grant that has expired", String(first["expiresAt"]));
  });

  it("is refused for a new purchase after the expiry of a grant that was spent", async () => {
    await use(10_000, inDays(0));
    await api.passTo(inDays(1));
    expect(await api.grants()).toMatchObject([{ state: "spent" }]);
    expect((await buyAgain()).status).toBe(409);
  });

  it("takes the same timestamp or a duration as a repeat after the expiry, with any asOf", async () => {
    await api.passTo(inDays(1));
    for (const asOf of [undefined, inDays(0)])
      for (const expires of [first["expiresAt"], "30s"])
        expect(await grant({ asOf, expires })).toMatchObject({ state: "expired", changed: false });
  });
});
