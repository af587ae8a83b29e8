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
  "undoing a backdated upgrade with a downgrade dated %s warns that more usage is billed as included than the plan allows, until it is rebilled",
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

it("undoing a backdated upgrade warns that the old plan includes too much usage; refunding the excess and recording it again charges it to credit", async () => {
  const { api, assign, readRow } = await start();
  await api.passTo("2030-02-02T00:00:00Z");
  await assign("large", { asOf: MISTAKE });
  expect(await assign("small", { asOf: MISTAKE })).toEqual(WARNED);
  for (const by of [-800, 800]) await api.record(`fix${by}`, by, { at: "2030-01-31T23:59:59Z" });
  expect(await readRow()).toMatchObject({ used: 900, included: 100, granted: 800 });
});

it("a backdated upgrade that a later downgrade has already ended warns that more usage is billed as included than the current plan allows", async () => {
  const { assign } = await start();
  await assign("small", { asOf: "2030-01-18T00:00:00Z" });
  expect(await assign("large", { asOf: MISTAKE })).toEqual(["OUTDATED_CHANGE", ...WARNED]);
});

it("after a backdated upgrade is undone, the warning that included usage exceeds the plan's limit stops once the billing period closes", async () => {
  const { api, assign, readRow } = await start();
  for (const plan of ["large", "small"]) await assign(plan, { asOf: MISTAKE });
  await api.passTo("2030-02-05T00:00:00Z");
  expect(await assign("small", { asOf: MISTAKE })).toEqual([]);
  expect(await readRow()).toMatchObject({ closed: true, aboveLimit: 800 });
});

it("a closed period shows the usage that a mistyped max has included, and no later limit changes that", async () => {
  const api = await CreditBench.start({ lateEvents: "3d" });
  await api.record("job", 300);
  await api.record("job", 90, { subject: "globex" });
  for (const [time, max] of [
    [MISTAKE, 10_000],
    [LATER, 100],
    ["2030-02-05T00:00:00Z", 50],
  ] as const) {
    await api.passTo(time);
    await api.patch("tokens", { max });
  }
  const [acme, globex] = await api.usage("&closedFrom=2030-01-01T00:00:00Z");
  expect(acme).toMatchObject({ limit: 100, included: 300, overage: 0, aboveLimit: 200 });
  expect(globex).not.toHaveProperty("aboveLimit");
});

it("a change of plan that is dated into a closed period gives no aboveLimit to its ordinary downgrade", async () => {
  const { api, assign, readRow } = await start();
  await assign("large");
  await api.record("more", 2_000);
  await assign("small");
  await api.passTo("2030-02-05T00:00:00Z");
  await assign("small", { asOf: "2030-01-25T00:00:00Z" });
  expect(await readRow()).not.toHaveProperty("aboveLimit");
});

it("a closed period keeps its aboveLimit when a plan that had lost the policy is deleted", async () => {
  const { api, assign, readRow } = await start();
  await api.put("other", { max: 1, per: "month" });
  await assign("large");
  await api.record("more", 2_000);
  await api.passTo("2030-01-25T00:00:00Z");
  await api.ok("PUT", "/v1/plans/large", { limits: { other: { max: 5 } } });
  await api.passTo("2030-02-05T00:00:00Z");
  expect(await readRow()).toMatchObject({ closed: true, aboveLimit: 2_000 });
  await assign("small");
  await api.ok("DELETE", "/v1/plans/large");
  expect(await readRow()).toMatchObject({ aboveLimit: 2_000 });
});

it("a downgrade to a limit below the period's usage gives no INCLUDED_ABOVE_LIMIT warning if no plan change was backdated", async () => {
  const { api, assign, readRow } = await start();
  await assign("large");
  await api.record("more", 2_000);
  expect(await assign("small")).toEqual([]);
  expect(await readRow()).toMatchObject({ limit: 100, included: 2_100 });
});

it("a backdated plan change gives no INCLUDED_ABOVE_LIMIT warning if the included usage exceeds the limit only because of a usage reset", async () => {
  const { api, assign, readRow } = await start();
  await api.ok("POST", `${ACME}/reset`);
  await api.record("more", 100);
  expect(await assign("small", { asOf: MISTAKE })).toEqual([]);
  expect(await readRow()).toMatchObject({ limit: 100, included: 200 });
});

it("a backdated subscription that starts a new period gives no INCLUDED_ABOVE_LIMIT warning if its allowance covers the usage since its start", async () => {
  const { assign, readRow } = await start();
  await assign("small", { asOf: "2030-01-14T00:00:00Z" });
  expect(await assign("large", { asOf: MISTAKE, anchor: MISTAKE, newPeriod: true })).toEqual([]);
  expect(await readRow()).toMatchObject({ limit: 100, included: 900 });
});
