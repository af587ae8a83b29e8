/** Checks the invoices that the manual's advice on refunds and unlimited plans leads to. */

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
  it("that is sent as the manual shows it after the month's end undoes that month's overage", async () => {
    const api = await CreditBench.start({ max: 150_000, lateEvents: "3d" });
    const { at } = await api.record("req-4", 170_000, { subject: "globex" });
    await api.passTo("2030-02-02T00:00:00Z");
    await api.ok("POST", "/v1/usage", parseBody(findBlock("docs/how-to/billing.md", "refund-1"), at));
    expect(await readInvoices(api)).toMatchObject([{ key: "tokens:globex:2030-01", overage: 0 }]);
  });

  it("that is sent as the manual shows it lowers the invoice line of its event's label", async () => {
    const api = await CreditBench.start({ lateEvents: "3d" });
    const send = (event: string, at?: unknown) =>
      api.ok("POST", "/v1/usage", parseBody(findBlock("docs/how-to/billing.md", `"event":"${event}"`), at));
    await send("refund-1", (await send("req-4"))["at"]);
    expect(await api.usage("&groupBy=label")).toMatchObject([{ parts: [{ label: "large", used: 140_000 }] }]);
  });

  it("that corrects 900 to 800 after a cancellation bills no overage", async () => {
    const api = await subscribe({ limits: { tokens: { max: 1_000 } } });
    const { at } = await api.record("wrong", 900);
    await api.passTo("2030-01-12T00:00:00Z");
    await api.ok("PATCH", "/v1/subjects/acme", { plan: null });
    await api.passTo("2030-01-13T00:00:00Z");
    await api.record("refund", -900, { at });
    await api.record("right", 800, { at });
    expect(await readInvoices(api)).toMatchObject([{ used: 800, overage: 0 }]);
  });

  it("of a closed period by a grant lasts through a month that stays within the allowance", async () => {
    const api = await CreditBench.start({ lateEvents: "3d" });
    await api.record("january", 150);
    await api.passTo("2030-02-10T00:00:00Z");
    await api.grant("refund", 50);
    await api.record("february", 80);
    expect(await readInvoices(api)).toMatchObject([{ overage: 50 }, { overage: 0 }]);
    await api.record("march", 150);
    expect(await api.usage()).toMatchObject([{ used: 150, overage: 0 }]);
  });
});

describe("an unlimited plan", () => {
  const COST = 1_000_000_000_000;

  it("from the manual allows a huge call, bills no overage and spends no credit, even after a cancellation", async () => {
    const plan = findBlock("docs/how-to/paid-api.md", "plans/unlimited").replace("spend", "tokens");
    const api = await subscribe(parseBody(plan));
    await api.grant("order", 50);
    expect(await api.reserve("call", COST)).toMatchObject({ allowed: true });
    await api.record("call", COST);
    await api.passTo("2030-01-12T00:00:00Z");
    await api.ok("PATCH", "/v1/subjects/acme", { plan: null });
    expect(await readInvoices(api)).toMatchObject([{ used: COST, granted: 0, overage: 0 }]);
  });

  it("that is not enforced bills the usage beyond the policy's limit as overage", async () => {
    const api = await subscribe({ limits: { tokens: { enforce: false } } });
    expect(await api.check(COST)).toMatchObject({ allowed: true });
    expect(await readInvoices(api)).toMatchObject([{ overage: COST - 100 }]);
  });
});
