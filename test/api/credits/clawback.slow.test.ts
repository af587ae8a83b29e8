/** A void with `rebill` leaves a subject as if the grant had never been made. */

import { describe, expect, it } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

const TYPO = `${ACME}/grants/typo`;
const REBILL = `${TYPO}?rebill=true`;

type Step = (api: CreditBench) => Promise<unknown>;

/** Step N of a journey runs on day N of March. */
const day = (number: number): string => new Date(Date.UTC(2030, 2, number, 12)).toISOString();

let events = 0;
const use =
  (by: number): Step =>
  (api) =>
    api.record(`e${++events}`, by);
const allow =
  (max: number): Step =>
  (api) =>
    api.put("tokens/subjects/acme", { max });
const grant =
  (amount: number, expires?: string): Step =>
  (api) =>
    api.grant(`g${amount}`, amount, expires);
const subscribe =
  (on: number, asOf: number = on): Step =>
  (api) =>
    api.ok("PATCH", "/v1/subjects/acme", { plan: "pro", anchor: day(on), newPeriod: true, asOf: day(asOf) });
const reset: Step = (api) => api.ok("POST", `${ACME}/reset`);
const april: Step = (api) => api.passTo(day(33));
const wait: Step = () => Promise.resolve();
const typo: Step = (api) => api.grant("typo", 5_000, "90d");
const plainVoid: Step = (api) => api.ok("DELETE", TYPO);

const rebill: Step = async (api) => {
  const before = await readBooks(api);
  const preview = await api.ok("DELETE", `${REBILL}&dryRun=true`);
  expect(await readBooks(api)).toEqual(before);
  expect(await api.ok("DELETE", REBILL)).toEqual(preview);
  const after = await readBooks(api);
  expect(preview).toMatchObject({
    state: "voided",
    used: 0,
    changed: true,
    rebilled: { overage: after.overage - before.overage },
  });
  expect(await api.ok("DELETE", REBILL)).toMatchObject({
    changed: false,
    rebilled: { amount: 0, overage: 0 },
  });
  expect(await readBooks(api)).toEqual(after);
};

async function travel(steps: readonly Step[]): Promise<CreditBench> {
  const api = await CreditBench.start({ max: 1_000, maxOverage: 200, lateEvents: "20d" });
  await api.ok("PUT", "/v1/plans/pro", { limits: { tokens: { max: 100 } } });
  for (const [at, step] of steps.entries()) {
    await api.passTo(day(at + 1));
    await step(api);
  }
  return api;
}

async function readBooks(api: CreditBench) {
  const rows = await api.usage("&since=2029-01-01T00:00:00Z");
  return {
    rows: rows.map(({ included, granted, overage }) => ({ included, granted, overage })),
    overage: rows.reduce((sum, { overage }) => sum + Number(overage), 0),
    remaining: (await api.get(ACME))["remaining"],
    spent: (await api.grants()).flatMap(({ id, used }) => (used === 0 ? [] : [[id, used]])),
  };
}

describe("voiding a mistaken credit grant with rebill=true (bill its usage again)", () => {
  const spill = [use(1_000), typo, use(300), subscribe(2)];

  it.each<[string, Step[], overage: number]>([
    ["the grant has just paid for overage", [use(1_150), typo, rebill], 150],
    ["the grant was already voided without rebill", [use(1_150), typo, plainVoid, use(20), rebill], 170],
    ["the grant has paid nothing", [use(10), typo, rebill], 0],
    ["the grant is fully spent", [use(1_150), typo, use(6_000), rebill], 6_150],
    ["some usage that the grant paid for was refunded", [use(1_150), typo, use(-40), rebill], 110],
    [
      "an earlier grant was spent first, and a refund follows",
      [grant(30), use(1_150), typo, rebill, use(-130)],
      0,
    ],
    ["other grants can pay part of the usage", [use(1_150), typo, grant(30), grant(50), rebill], 70],
    ["other grants can pay all of the usage", [use(1_150), typo, grant(30), grant(500), rebill], 0],
    ["another grant has expired unspent", [grant(30, "1h"), typo, use(1_150), rebill], 150],
    ["the quota was raised after the grant", [use(1_150), typo, allow(1_100), grant(500), rebill], 0],
    [
      "the quota was raised and lowered again after the grant",
      [use(1_150), typo, allow(1_100), allow(1_000), rebill],
      50,
    ],
    ["the quota was lowered before the grant", [use(10), allow(100), use(240), typo, rebill], 150],
    ["the usage was reset before the grant", [use(900), reset, use(1_150), typo, rebill], 150],
    [
      "the grant paid for overage from before a usage reset",
      [use(1_150), reset, use(1_020), typo, rebill],
      170,
    ],
    [
      "a late subscription webhook arrives afterwards",
      [use(1_150), wait, typo, use(30), rebill, subscribe(2)],
      150,
    ],
    [
      "the grant paid for usage that a late subscription webhook moved to a new period",
      [...spill, rebill],
      200,
    ],
    [
      "the grant paid for usage before and after a late subscription webhook, and the quota was raised",
      [use(1_000), use(300), subscribe(2), typo, use(40), allow(320), rebill],
      20,
    ],
    [
      "the grant paid for usage before and after a late subscription webhook, and another grant exists",
      [use(1_000), use(300), subscribe(2), typo, use(40), grant(210), rebill],
      30,
    ],
  ])("leaves the same bill as without the grant if %s", async (_, steps, overage) => {
    const books = await readBooks(await travel(steps));
    const unharmed = await travel(
      steps.map((step) => ([typo, plainVoid, rebill].includes(step) ? wait : step)),
    );
    expect(books).toEqual(await readBooks(unharmed));
    expect(books.overage).toBe(overage);
  });

  it.each<[string, Step[]]>([
    ["another grant has paid for later usage", [use(1_150), typo, grant(30, "9d"), use(10)]],
    [
      "another grant has paid for usage between two charges to the mistaken grant",
      [use(1_150), typo, grant(30, "9d"), use(40)],
    ],
    ["a usage reset", [use(1_150), typo, reset]],
    ["a usage reset and more usage", [use(1_150), typo, reset, use(1_500)]],
    ["a reset of usage that included overage", [typo, use(6_100), reset]],
    ["a second usage reset that follows the grant", [use(1_150), reset, typo, use(10), reset]],
    ["a late subscription webhook and a usage reset", [...spill, use(10), reset]],
    ["the billing period has ended", [use(1_150), typo, april]],
  ])("gets GRANT_CONFLICT and changes nothing after %s", async (_, steps) => {
    const api = await travel(steps);
    const before = await readBooks(api);
    for (const path of [`${REBILL}&dryRun=true`, REBILL])
      expect(await api.refusal("DELETE", path)).toBe("GRANT_CONFLICT");
    expect(await readBooks(api)).toEqual(before);
    expect(await plainVoid(api)).toMatchObject({ changed: true });
  });

  it("does not rebill what the grant paid in the previous billing period", async () => {
    const api = await travel([use(1_150), typo, use(300), subscribe(2)]);
    expect(await api.ok("DELETE", REBILL)).toMatchObject({
      used: 150,
      rebilled: { amount: 200, overage: 200 },
    });
  });

  it("stores a credit-exhausted alert if the rebilled usage uses up the other grants", async () => {
    const api = await travel([use(1_150), typo, grant(30), rebill]);
    expect(await api.get("/v1/notices")).toMatchObject({ notices: [{ kind: "exhausted" }] });
  });

  it("gets 422 if it reuses the idempotency key of a void without rebill", async () => {
    const [api, key] = [await travel([use(1_150), typo]), { "Idempotency-Key": "k" }];
    expect(await (await api.send("DELETE", TYPO, undefined, key)).json()).not.toHaveProperty("rebilled");
    expect((await api.send("DELETE", REBILL, undefined, key)).status).toBe(422);
  });

  it("needs the customers permission for the subject, even in a dry run", async () => {
    const api = await travel([use(1_150), typo]);
    const tokens = await api.tokens(
      { customers: ["tokens:acme:"] },
      { customers: ["tokens:globex:"] },
      { read: [""] },
    );
    for (const path of [`${REBILL}&dryRun=true`, REBILL])
      expect(await api.statuses(tokens, "DELETE", path)).toEqual([200, 403, 403]);
  });
});
