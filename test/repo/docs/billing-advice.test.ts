/** Checks the invoices that the manual's advice on refunds and unlimited plans leads to, and those of the mistakes that it warns of. */

import { describe, expect, it } from "vitest";
import { CreditBench } from "../../api/kits/credit-kit.ts";
import { findBlock } from "./blocks.ts";

/** The body of the first request in a block. @param at replaces the `at` that the block reads from a file */
function parseBody(block: string, at?: unknown): object {
  const filled = block.replace(/'\$\(jq \.at \S+\)'/, JSON.stringify(at ?? null));
  return JSON.parse(/--json '(.*?)'/.exec(filled)?.[1] ?? "");
}

/** acme has the plan, and the policy allows 100 a month. */
async function subscribe(plan: object): Promise<CreditBench> {
  const api = await CreditBench.start({ lateEvents: "3d" });
  await api.ok("PUT", "/v1/plans/paid", plan);
  await api.ok("PATCH", "/v1/subjects/acme", { plan: "paid" });
  return api;
}

/** The rows of the invoice job, once January and February have closed. */
async function readInvoices(api: CreditBench): Promise<object[]> {
  await api.passTo("2030-03-05T00:00:00Z");
  return api.usage("&closedFrom=2030-01-01T00:00:00Z");
}

describe("a refund", () => {
  it.for([
    { sent: "as the manual shows it", change: {}, overage: 0 },
    { sent: "without at", change: { at: undefined }, overage: 20_000 },
  ])(
    "that is sent $sent after the month's end leaves an overage of $overage",
    async ({ change, overage }) => {
      const api = await CreditBench.start({ max: 150_000, lateEvents: "3d" });
      const { at } = await api.record("req-4", 170_000, { subject: "globex" });
      await api.passTo("2030-02-02T00:00:00Z");
      const refund = parseBody(findBlock("docs/how-to/billing.md", "refund-1"), at);
      await api.ok("POST", "/v1/usage", { ...refund, ...change });
      expect((await readInvoices(api))[0]).toMatchObject({ key: "tokens:globex:2030-01", overage });
    },
  );

  it.for([
    { dated: true, overage: 0 },
    { dated: false, overage: 700 },
  ])(
    "that corrects 900 to 800 after a cancellation bills $overage (with at: $dated)",
    async ({ dated, overage }) => {
      const api = await subscribe({ limits: { tokens: { max: 1_000 } } });
      const { at } = await api.record("wrong", 900);
      await api.passTo("2030-01-12T00:00:00Z");
      await api.ok("PATCH", "/v1/subjects/acme", { plan: null });
      await api.passTo("2030-01-13T00:00:00Z");
      await api.record("refund", -900, dated ? { at } : {});
      await api.record("right", 800, dated ? { at } : {});
      expect(await readInvoices(api)).toMatchObject([{ used: 800, overage }]);
    },
  );

  it("counts even if no event has recorded its amount", async () => {
    const api = await CreditBench.start();
    await api.record("call", 10);
    expect(await api.record("refund", -50)).toMatchObject({ status: "counted", used: -40 });
  });

  it.for([
    { way: "ifClosed", overage: 50 },
    { way: "a grant", overage: 0 },
  ])(
    "of 50 for a closed period by $way leaves an overage of $overage if the next month stays within the allowance",
    async ({ way, overage }) => {
      const api = await CreditBench.start({ lateEvents: "3d" });
      const { at } = await api.record("january", 150);
      await api.passTo("2030-02-10T00:00:00Z");
      expect(await api.record("refund", -50, { at })).toMatchObject({ status: "tooLate" });
      if (way === "a grant") await api.grant("refund", 50);
      else
        expect(await api.record("refund", -50, { at, ifClosed: "current" })).toMatchObject({
          status: "counted",
        });
      await api.record("february", 80);
      expect(await readInvoices(api)).toMatchObject([{ overage: 50 }, { overage: 0 }]);
      await api.record("march", 150);
      expect(await api.usage()).toMatchObject([{ used: 150, overage }]);
    },
  );
});

describe("an unlimited plan", () => {
  const COST = 1_000_000_000_000;

  it("from the manual allows a huge call, bills no overage and spends no credit, even after a cancellation", async () => {
    const api = await subscribe(parseBody(findBlock("docs/how-to/paid-api.md", "plans/unlimited")));
    await api.grant("order", 50);
    expect(await api.reserve("call", COST)).toMatchObject({ allowed: true });
    await api.record("call", COST);
    await api.passTo("2030-01-12T00:00:00Z");
    await api.ok("PATCH", "/v1/subjects/acme", { plan: null });
    expect(await readInvoices(api)).toMatchObject([{ used: COST, granted: 0, overage: 0 }]);
  });

  it("with a max of null gets a warning, and has the policy's limit", async () => {
    const plan = { limits: { tokens: { max: null } } };
    const api = await subscribe(plan);
    expect(await api.ok("PUT", "/v1/plans/other", plan)).toMatchObject({
      warnings: [{ code: "EMPTY_PLAN_LIMIT" }],
    });
    expect(await api.check(101)).toMatchObject({ allowed: false, limit: 100 });
  });

  it("that is not enforced bills the usage beyond the policy's limit as overage", async () => {
    const api = await subscribe({ limits: { tokens: { enforce: false } } });
    expect(await api.check(COST)).toMatchObject({ allowed: true });
    expect(await readInvoices(api)).toMatchObject([{ overage: COST - 100 }]);
  });
});
