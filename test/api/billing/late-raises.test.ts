/** A raise whose webhook is late must leave the same credit as a prompt one. The policy allows 100 a month. */

import { describe, expect, it } from "vitest";
import { Prng } from "../../../src/base/index.ts";
import { cases } from "../../support/cases.ts";
import { ACME, CreditBench } from "../kits/credit-kit.ts";

const minute = (count: number): string => new Date(Date.UTC(2030, 0, 20, 10, count)).toISOString();

type Delivery = "prompt" | "late" | "reversed";

/**
 * Runs one step a minute, and returns the spent part of each grant, the overage and what remains. `plan` and `subscribe` are webhooks,
 * which also arrive at the end, twice. `assign` is never late.
 */
async function run(story: string, delivery: Delivery) {
  const api = await CreditBench.start({ lateEvents: "3d" });
  const [steps, webhooks] = [story.split(", "), [] as object[]];
  const send = (body: object) => api.ok("PATCH", "/v1/subjects/acme", body);
  let calendar = {};
  for (const [position, step] of steps.entries()) {
    const [verb = "", number, expires] = step.split(" ");
    const [amount, id, asOf] = [Number(number), `s${position}`, minute(position)];
    await api.passTo(asOf);
    const plan = async (): Promise<void> => {
      await api.ok("PUT", `/v1/plans/${id}`, { limits: { tokens: { max: amount } } });
      const body = { plan: id, asOf, ...calendar };
      webhooks.push(body);
      if (delivery === "prompt" || verb === "assign") await send(body);
    };
    if (verb === "subscribe" || verb === "anchor") calendar = { anchor: asOf, newPeriod: true };
    const actions: Record<string, () => unknown> = {
      plan,
      assign: plan,
      subscribe: plan,
      anchor: () => undefined,
      deliver: () => send(webhooks[amount] ?? {}),
      use: () => api.record(id, amount),
      backfill: () => api.record(id, amount, { at: minute(0) }),
      check: () => api.check(amount),
      hold: () => api.reserve(id, amount, { hold: "2h" }),
      grant: () => api.grant(id, amount, expires),
      void: () => api.ok("DELETE", `${ACME}/grants/s${amount}`),
      reset: () => api.ok("POST", `${ACME}/reset`),
      close: () => api.passTo("2030-02-05T00:00:00Z"),
    };
    await (actions[verb] ?? expect.unreachable(verb))();
  }
  if (steps.at(-1) !== "close") await api.passTo(minute(steps.length));
  for (const body of [...(delivery === "reversed" ? webhooks.toReversed() : webhooks), ...webhooks])
    await send(body);
  const rows = await api.usage("&since=2029-01-01T00:00:00Z");
  const result = {
    spent: (await api.grants()).map(({ used }) => used),
    overage: rows.reduce((sum, { overage }) => sum + Number(overage), 0),
    remaining: (await api.check(0))["remaining"],
  };
  api.service.telemetry.close();
  return result;
}

describe.for<Delivery>(["prompt", "late", "reversed"])("%s webhooks", (delivery) => {
  it.each<[story: string, spent: number[], overage: number, remaining: number]>([
    ["grant 50, use 100, plan 500, use 30", [0], 0, 420],
    ["grant 50, use 100, subscribe 500, use 30", [0], 0, 520],
    ["grant 50, use 120, plan 500, use 30", [20], 0, 400],
    ["grant 50, use 120, subscribe 500, use 30", [20], 0, 500],
    ["grant 50, use 90, subscribe 500, use 30", [0], 0, 520],
    ["grant 50, use 100, plan 140, use 80", [40], 0, 10],
    ["grant 50, use 100, plan 120, use 80", [50], 10, 0],
    ["grant 50, use 100, subscribe 40, use 80", [40], 0, 10],
    ["grant 10, grant 40, use 105, plan 500, use 30", [5, 0], 0, 415],
    ["grant 50, use 120, plan 500, use 10, plan 900, use 15", [20], 0, 805],
    ["grant 50, use 120, subscribe 500, use 10, plan 900, use 15", [20], 0, 905],
    ["grant 50, use 120, assign 110, plan 500, use 30", [20], 0, 400],
    ["grant 50, use 100, plan 110, use 30, plan 500, use 5", [20], 0, 415],
    ["use 150, assign 200, grant 50, use 50, plan 500, use 30", [0], 0, 320],
    ["grant 90, use 100, subscribe 20, use 10, deliver 0, use 15, plan 500, use 30", [5], 0, 535],
    ["use 100, plan 500, use 30, grant 50", [0], 0, 420],
    ["grant 50, use 100, plan 500, use 30, use -10", [0], 0, 430],
    ["grant 50, use 100, plan 500, backfill 30", [0], 0, 420],
    ["grant 50, check 120, plan 500, use 30", [20], 0, 400],
    ["grant 50, use 100, plan 130, use 30, hold 20", [0], 0, 30],
    ["grant 50, use 120, reset, plan 500, use 30", [20], 0, 500],
    ["grant 50, use 120, reset, use 100, plan 500, use 30", [20], 0, 400],
    ["grant 50, use 120, plan 500, use 30, reset, use 5", [20], 0, 525],
    ["grant 50, use 100, subscribe 500, use 80, reset", [0], 0, 550],
    ["grant 50, use 100, plan 500, use 30, void 0", [0], 0, 370],
    ["grant 50 200s, use 100, plan 500, use 30", [0], 0, 370],
  ])("leave the same credit after %s", async (story, spent, overage, remaining) => {
    expect(await run(story, delivery)).toEqual({ spent, overage, remaining });
  });
});

it("returns nothing for a check without an event, whose time is unknown", async () => {
  expect(await run("grant 50, use 100, plan 500, check 10, use 30", "late")).toMatchObject({ spent: [10] });
});

it("returns no more than the usage since the raise", async () => {
  expect(await run("use 140, plan 500, grant 90, use 30", "late")).toMatchObject({ spent: [40] });
});

it("lets a top-up before a subscription's webhook pay the earlier overage", async () => {
  const story = "use 140, subscribe 180, grant 40";
  expect(await run(story, "prompt")).toEqual({ spent: [0], overage: 40, remaining: 220 });
  expect(await run(story, "late")).toEqual({ spent: [40], overage: 0, remaining: 180 });
});

it("lets a refund before the webhook free allowance instead of earlier credit", async () => {
  const story = "grant 900, use 140, plan 180, use 80, use -10";
  expect(await run(story, "prompt")).toEqual({ spent: [30], overage: 0, remaining: 870 });
  expect(await run(story, "late")).toEqual({ spent: [40], overage: 0, remaining: 870 });
});

it("returns nothing from a closed period", async () => {
  expect(await run("grant 50, use 100, plan 500, use 30, close", "late")).toMatchObject({ spent: [30] });
});

it("returns credit to 50 grants, and the rest as one grant", async () => {
  const { spent, remaining } = await run(`${"grant 1, ".repeat(53)}use 100, plan 500, use 53`, "late");
  expect([spent.length, spent.filter((used) => used === 1).length, remaining]).toEqual([54, 3, 400]);
});

it("leaves the same credit after random raises in either order", async () => {
  for (let seed = 1; seed <= cases(60); seed++) {
    const prng = new Prng(seed);
    const steps = ["grant 30", "grant 900", `use ${prng.between(60, 140)}`];
    let max = 100;
    for (let step = 0; step < 9; step++) {
      max += prng.between(1, 30);
      steps.push(
        prng.chance(0.35) ? `${prng.pick(["plan", "plan", "assign"])} ${max}` : `use ${prng.between(1, 60)}`,
      );
    }
    const story = steps.join(", ");
    expect(await run(story, prng.pick(["late", "reversed"])), story).toEqual(await run(story, "prompt"));
  }
});

it.each([
  "grant 50, use 120, assign 500, subscribe 900, use 30",
  "grant 50, use 100, anchor, use 20, plan 500, use 10, plan 900, use 5",
])("keeps the credit spent that precedes a new period's plan: %s", async (story) => {
  expect(await run(story, "late")).toMatchObject({ spent: [20] });
});

it("returns credit only until a downgrade that has overtaken the raise", async () => {
  const story = "grant 50, use 100, plan 500, use 10, plan 100, use 15";
  expect(await run(story, "reversed")).toEqual({ spent: [15], overage: 0, remaining: 35 });
});
