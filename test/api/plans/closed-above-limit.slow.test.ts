/** Random edits and changes of plan before and after January closes. Each read of its invoice must give the same row. */

import { expect, it } from "vitest";
import { DAY_MS, Prng } from "../../../src/base/index.ts";
import { ownSeed, slowCases } from "../../support/cases.ts";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

const START = Date.parse("2030-01-10T00:00:00Z");
const CLOSES_AT = Date.parse("2030-02-04T00:00:00Z");
const PLANS = ["small", "large"];
const LIMITS = [50, 100, 1_000, 5_000];

/** Some of these requests are refused, such as the deletion of a plan that acme has. */
async function changeLimit(api: CreditBench, prng: Prng, time: number): Promise<void> {
  const max = prng.pick(LIMITS);
  const plan = prng.pick(PLANS);
  const asOf = prng.chance(0.5) ? new Date(prng.between(START, time)) : undefined;
  const assign = ["PATCH", "/v1/subjects/acme", { plan: prng.pick([...PLANS, null]), asOf }] as const;
  const [method, path, body] = prng.pick<readonly [string, string, object?]>([
    assign,
    assign,
    assign,
    ["PATCH", "/v1/policies/tokens", { max }],
    ["PUT", `/v1/plans/${plan}`, { limits: { tokens: { max } } }],
    ["PUT", `/v1/plans/${plan}`, { limits: { other: { max } } }],
    ["DELETE", `/v1/plans/${plan}`],
    ["PUT", ACME, { max }],
    ["DELETE", ACME],
    ["DELETE", ACME],
  ]);
  await api.send(method, path, body);
}

/** Returns whether the invoice has `aboveLimit`. */
async function expectSameInvoice(seed: number): Promise<boolean> {
  const prng = new Prng(seed);
  const api = await CreditBench.start({ lateEvents: "3d" });
  await api.put("other", { max: 1, per: "month" });
  for (const plan of PLANS)
    await api.ok("PUT", `/v1/plans/${plan}`, { limits: { tokens: { max: prng.pick(LIMITS) } } });
  const passTo = (time: number) => api.passTo(new Date(time).toISOString());
  for (let time = START; time < CLOSES_AT; time += 2 * DAY_MS) {
    await passTo(time);
    await changeLimit(api, prng, time);
    await api.record(`e${time}`, prng.between(1, 200));
  }
  await passTo(CLOSES_AT + 1);
  const closed = "&closedFrom=2030-01-01T00:00:00Z&closedTo=2030-02-04T00:00:00.001Z";
  const [invoice] = await api.usage(closed);
  for (let time = CLOSES_AT + DAY_MS; time < CLOSES_AT + 15 * DAY_MS; time += DAY_MS) {
    await passTo(time);
    await changeLimit(api, prng, time);
    // A webhook reads its rows with their parts.
    const [{ parts, ...row } = {}] = await api.usage(closed + prng.pick(["", "&groupBy=label"]));
    expect(row["aboveLimit"], `seed ${seed}`).toBe(invoice?.["aboveLimit"]);
    expect(row, `seed ${seed}`).toEqual(invoice);
  }
  return invoice?.["aboveLimit"] !== undefined;
}

it("a closed period keeps its row, with aboveLimit, through later edits of limits and backdated changes of plan", async () => {
  const seeds = slowCases(120);
  let above = 0;
  for (let seed = ownSeed(1); seed < ownSeed(1) + seeds; seed++) if (await expectSameInvoice(seed)) above++;
  expect(above).toBeGreaterThan(seeds / 10);
});
