/** The pages and dialogs that show or change a customer's overage, in a browser with a real node. */

import type { Page } from "playwright-core";
import { afterAll, afterEach, describe, expect, it, onTestFinished, type TestContext } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";
import { counterAddress, limitsAddress, subjectAddress } from "../../src/dashboard/app/route.ts";
import { startTestNode } from "../../src/testing/index.ts";
import { CUSTOMER_NOW } from "../support/customer.ts";
import { violations } from "./axe.ts";
import { button, expectText } from "./counter-steps.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const LIMITS = limitsAddress("emails", "acme");
const SUBJECT = subjectAddress("acme");

async function open(context: TestContext, address: string) {
  await stage.begin(context);
  const node = await startTestNode({ now: CUSTOMER_NOW });
  onTestFinished(() => node.stop());
  const client = new RaftallyClient({
    urls: [node.url],
    token: node.token,
    discoverMs: 0,
    timeoutMs: 60_000,
  });
  await client.policies.put("emails", { max: 500, per: "month", maxOverage: 100_000 });
  for (const [name, max] of Object.entries({ pro: 1_000, team: 2_000, large: 5_000 }))
    await client.plans.put(name, { limits: { emails: { max } } });
  await client.subjects.update("acme", { plan: "pro" });
  await client.usage.record({ policy: "emails", subject: "acme", event: "campaign", by: 2_265 });
  const { page } = await stage.open(node.url + address);
  const billed = async () => (await client.usage.page({ policy: "emails" })).usage[0]?.overage;
  return { node, client, page, billed };
}

async function confirm(page: Page, action: string): Promise<void> {
  await button(page.getByRole("dialog"), action).click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
}

describe("a customer who has used 2,265 of its plan's 1,000", { timeout: 180_000 }, () => {
  it.for([LIMITS, counterAddress("emails:acme"), counterAddress("emails:acme:2030-03")])(
    "has its overage of 1,265 as the headline at %s",
    async (address, context) => {
      const { page } = await open(context, address);
      await expectText(page.locator(".limits-left"), ["1,265 overage"]);
      await expectText(page.locator(".limits-used"), [
        "1,000 of 1,000 allowance used",
        "1,265 of 100,000 overage used",
      ]);
      expect(await violations(page)).toEqual([]);
    },
  );

  it("has the plan's limit in the empty override form, which previews the overage that a raise writes off", async (context) => {
    const { page, billed } = await open(context, LIMITS);
    await button(page, "Override…").click();
    const field = page.getByLabel("Limit", { exact: true });
    const figures = page.locator("dialog dd");
    expect(await field.getAttribute("placeholder")).toBe("1000");
    await expectText(figures, ["1,265", "0", "1,265"]);
    await field.fill("9,000");
    await expectText(figures, ["1,265", "1,265", "0"]);
    await field.fill("1,500");
    await expectText(figures, ["1,265", "500", "765"]);
    expect(await page.locator("dialog .change-caution").textContent()).toContain("500");
    expect(await violations(page)).toEqual([]);
    await confirm(page, "Save");
    expect(await billed()).toBe(765n);
  });

  it("gets a preview of the overage that a higher plan writes off", async (context) => {
    const { page, billed } = await open(context, SUBJECT);
    await button(page, "Change plan…").click();
    for (const [plan, ...figures] of [
      ["", "0", "1,265"],
      ["large", "1,265", "0"],
      ["team", "1,000", "265"],
    ] as const) {
      await page.getByLabel("Plan", { exact: true }).selectOption(plan);
      await expectText(page.locator("dialog dd"), ["1,265", ...figures]);
    }
    await confirm(page, "Change");
    expect(await billed()).toBe(265n);
  });

  it("gets a preview when the removal of a lower override writes overage off", async (context) => {
    const { client, page, billed } = await open(context, LIMITS);
    await client.policies.override("emails", "acme", { max: 1_000 });
    await client.subjects.update("acme", { plan: "team" });
    await page.reload();
    await button(page, "Remove override…").click();
    await expectText(page.locator("dialog dd"), ["1,265", "1,000", "265"]);
    await confirm(page, "Remove");
    expect(await billed()).toBe(265n);
  });

  it("still owes 1,265 after a reset, as the dialog and the pages say", async (context) => {
    const { node, page, billed } = await open(context, LIMITS);
    await button(page, "Reset…").click();
    expect(await page.locator("dialog .change-caution").textContent()).toContain("1,265");
    await confirm(page, "Reset");
    expect(await billed()).toBe(1_265n);
    for (const address of [LIMITS, SUBJECT]) {
      await page.goto(node.url + address);
      await page
        .locator(".limits-subject")
        .getByText(/^1,265 .*still due/)
        .waitFor();
      await expectText(page.locator(".limits-left"), ["1,265 overage"]);
    }
  });

  it("shows a grant that the overage uses up without waiting for a poll, and offers to bill it again", async (context) => {
    const { client, page, billed } = await open(context, SUBJECT);
    // Only the slow polls stop, so the tables can change only because of the grant.
    await page.addInitScript(() => {
      const start = window.setTimeout;
      Object.assign(window, { setTimeout: (run: () => void, ms = 0) => (ms < 10_000 ? start(run, ms) : 0) });
    });
    await page.reload();
    await button(page, "Grant credit…").click();
    await page.getByLabel("Amount").fill("300");
    await page.getByLabel("Expires").fill("2031-01-31");
    await page.getByLabel("ID", { exact: true }).fill("ticket-1");
    await confirm(page, "Grant");
    await page.getByRole("row", { name: /^ticket-1 spent 300 / }).waitFor();
    await page.getByRole("row", { name: /^2030-03 .* 300 965/ }).waitFor();
    expect(await client.grants.list("emails", "acme")).toMatchObject([
      { expiresAt: "2031-01-31T00:00:00.000Z" },
    ]);

    await button(page, "Grant credit…").click();
    await page.getByLabel("ID", { exact: true }).fill("ticket-1");
    await page.locator("dialog .change-caution", { hasText: "300" }).waitFor();
    await button(page, "Cancel").click();
    await button(page, "Bill again…").click();
    expect(await page.getByRole("dialog").getByRole("heading").textContent()).toMatch(/^Bill .*ticket-1/);
    await expectText(page.locator("dialog dd"), ["300", "0", "300", "300", "300"]);
    await confirm(page, "Bill again");
    expect(await billed()).toBe(1_265n);
  });

  it("has links to credit and a reset on its period's page, instead of the changes that the cluster refuses", async (context) => {
    const { page } = await open(context, counterAddress("emails:acme:2030-03"));
    await page.getByRole("link", { name: "Grant credit" }).waitFor();
    await expectText(page.locator(".one-actions button"), ["Add…"]);
    await page.getByRole("link", { name: "reset the running period" }).click();
    await button(page, "Reset…").waitFor();
  });

  it("has a notice with the amounts of its first refusal", async (context) => {
    const { client, page } = await open(context, "/subjects");
    await client.policies.put("words", { max: 10_000, per: "month", notifyAt: [80] });
    for (const cost of [6_500, 4_000]) await client.limit({ policy: "words", subject: "globex", cost });
    await page.reload();
    const notices = page.getByRole("table", { name: "Notices" });
    await notices.getByRole("row", { name: /globex.*refused a cost of 4,000, with 3,500 left/ }).waitFor();
  });

  it("leaves an open search and the notices when it is erased, and its page says that nothing is stored", async (context) => {
    const { node, client, page } = await open(context, "/subjects");
    await client.policies.update("emails", { notifyAt: [80] });
    for (const subject of ["globex", "initech"])
      await client.usage.record({ policy: "emails", subject, event: subject, by: 450 });
    await page.reload();
    const links = (table: string) => page.getByRole("table", { name: table }).getByRole("link");
    await expectText(links("Subjects"), ["acme", "globex", "initech"]);
    await expectText(links("Notices"), ["initech", "globex"]);
    const { page: own } = await stage.open(node.url + subjectAddress("globex"));
    const caution = own.locator("#subject-overview .change-caution");
    await own.locator(".limits-left").waitFor();
    expect(await caution.count()).toBe(0);
    await client.subjects.erase("globex", { force: true });
    await expectText(links("Subjects"), ["acme", "initech"]);
    await expectText(links("Notices"), ["initech"]);
    await caution.waitFor();

    await node.advance("31d");
    const searched = own.waitForResponse(/search=initech/);
    await own.goto(node.url + subjectAddress("initech"));
    await searched;
    await own.getByRole("row", { name: /^2030-03 / }).waitFor();
    expect(await caution.count()).toBe(0);
  });
});
