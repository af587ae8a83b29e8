/** The warning about included usage above the limit, and the recipe "Undo a mistaken plan". The policy allows 100 a month. */

import { expect, it } from "vitest";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

const MISTAKE = "2030-01-15T00:00:00Z";
const LATER = "2030-01-20T00:00:00Z";
const WARNED = ["INCLUDED_ABOVE_LIMIT"];

/** Acme has the plan `small`, a grant of 1,000, and a usage of 900 after `MISTAKE`. */
async function start() {
  const api = await CreditBench.start({ lateEvents: "3d" });
  for (const [name, max] of Object.entries({ small: 100, large: 5_000 }))
    await api.ok("PUT", `/v1/plans/${name}`, { limits: { tokens: { max } } });
  const assign = async (plan: string, fields: object = {}): Promise<string[]> => {
    const { warnings = [] } = await api.ok("PATCH", "/v1/subjects/acme", { plan, ...fields });
    return (warnings as { code: string }[]).map(({ code }) => code);
  };
  await assign("small");
  await api.grant("order", 1_000);
  await api.passTo("2030-01-16T00:00:00Z");
  await api.record("job", 900);
  await api.passTo(LATER);
  const readRow = async () => (await api.usage("&since=2030-01-01T00:00:00Z"))[0];
  return { api, assign, readRow };
}

it.each([
  ["now", {}],
  ["at the upgrade", { asOf: MISTAKE }],
  ["after the upgrade", { asOf: LATER }],
])(
  "warns of included usage above the limit, until it is rebilled, if a downgrade dated %s undoes a backdated upgrade",
  async (_, fields) => {
    const { api, assign, readRow } = await start();
    expect(await assign("large", { asOf: MISTAKE })).toEqual([]);
    expect(await assign("small", fields)).toEqual(WARNED);
    expect(await readRow()).toMatchObject({ limit: 100, included: 900, granted: 0, aboveLimit: 800 });
    await api.record("more", 250);
    expect(await readRow()).toMatchObject({ granted: 250, aboveLimit: 800 });
    await api.record("fix-refund", -1_050);
    await api.record("fix", 1_050);
    expect(await readRow()).toMatchObject({ used: 1_150, included: 100, granted: 1_000, overage: 50 });
    expect(await assign("small", { asOf: LATER })).toEqual([]);
  },
);

it("warns of included usage above the limit in an ended period, where a refund and a new event rebill it", async () => {
  const { api, assign, readRow } = await start();
  await api.passTo("2030-02-02T00:00:00Z");
  await assign("large", { asOf: MISTAKE });
  expect(await assign("small", { asOf: MISTAKE })).toEqual(WARNED);
  for (const by of [-800, 800]) await api.record(`fix${by}`, by, { at: "2030-01-31T23:59:59Z" });
  expect(await readRow()).toMatchObject({ used: 900, included: 100, granted: 800 });
});

it("warns of included usage above the limit if a later change has already ended the backdated plan", async () => {
  const { assign } = await start();
  await assign("small", { asOf: "2030-01-18T00:00:00Z" });
  expect(await assign("large", { asOf: MISTAKE })).toEqual(["OUTDATED_CHANGE", ...WARNED]);
});

it("stops warning of included usage above the limit when the period closes", async () => {
  const { api, assign, readRow } = await start();
  for (const plan of ["large", "small"]) await assign(plan, { asOf: MISTAKE });
  await api.passTo("2030-02-05T00:00:00Z");
  expect(await assign("small", { asOf: MISTAKE })).toEqual([]);
  expect(await readRow()).not.toHaveProperty("aboveLimit");
});

it("does not warn of included usage above the limit after a downgrade if no change was backdated", async () => {
  const { api, assign, readRow } = await start();
  await assign("large");
  await api.record("more", 2_000);
  expect(await assign("small")).toEqual([]);
  expect(await readRow()).toMatchObject({ limit: 100, included: 2_100 });
});

it("does not warn of included usage above the limit if that usage precedes a reset", async () => {
  const { api, assign, readRow } = await start();
  await api.ok("POST", `${ACME}/reset`);
  await api.record("more", 100);
  expect(await assign("small", { asOf: MISTAKE })).toEqual([]);
  expect(await readRow()).toMatchObject({ limit: 100, included: 200 });
});

it("does not warn of included usage above the limit if a late subscription's allowance covers it", async () => {
  const { assign, readRow } = await start();
  await assign("small", { asOf: "2030-01-14T00:00:00Z" });
  expect(await assign("large", { asOf: MISTAKE, anchor: MISTAKE, newPeriod: true })).toEqual([]);
  expect(await readRow()).toMatchObject({ limit: 100, included: 900 });
});
