/** The pages of policies that count users or a peak, in a browser with a real node. */

import { readFileSync } from "node:fs";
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
  await client.policies.put("mau", { max: 2, per: "month", measure: "distinct" });
  await client.policies.put("seats", { max: 10, per: "month", measure: "peak" });
  const acme = { subject: "acme", at: new Date(CUSTOMER_NOW) };
  await client.usage.record([
    ...["ada", "bob", "ada", "eve"].map((event) => ({ ...acme, policy: "mau", event })),
    ...[4, 3, 8].map((by, at) => ({ ...acme, policy: "seats", event: `r${at}`, by })),
  ]);
  await client.limit({ policy: "seats", subject: "acme", cost: 12, event: "r3" });
  const { page } = await stage.open(node.url + address);
  return { page, go: (next: string) => page.goto(node.url + next) };
}

describe("a customer with 3 users and a peak of 8", { timeout: 300_000 }, () => {
  it("has its users and its peak on the limits page, which offers an override but no reset", async (context) => {
    const { page, go } = await open(context, limitsAddress("seats", "acme"));
    await expectText(page.locator("td[data-label=Limit]"), ["2 users per month", "peak 10 per month"]);
    await expectText(page.locator(".limits-left"), ["peak 8"]);
    await expectText(page.locator(".limits-subject button"), ["Override…", "Remove override…"]);
    await go(limitsAddress("mau", "acme"));
    await expectText(page.locator(".limits-left"), ["1 overage"]);
    expect(await page.locator(".limits-subject .one-facts").textContent()).toContain("3 users");
  });

  it("has periods, refusals and a statement on its own page that do not read as sums", async (context) => {
    const { page } = await open(context, subjectAddress("acme"));
    await expectText(page.locator("td[data-label=Users], td[data-label=Peak]"), ["3", "8"]);
    const charts = page.locator(".subject-breakdown > div:first-child h3");
    expect(await charts.allTextContents()).toEqual([
      expect.stringMatching(/^New users/),
      expect.stringMatching(/^Rises/),
    ]);
    expect(await page.locator("td[data-label=Reason]").textContent()).toContain("peak of 12");
    expect(await violations(page)).toEqual([]);
    const downloading = page.waitForEvent("download");
    await page.locator("td[data-label=Statement] button").last().click();
    const lines = readFileSync(await (await downloading).path(), "utf8")
      .trim()
      .split(/\r?\n/);
    expect(lines.map((line) => line.split(",").at(-1))).toEqual(["reading", "4", "3", "8"]);
    await button(page, "Grant credit…").click();
    await page.getByLabel("Policy", { exact: true }).selectOption("seats");
    expect(await page.locator("dialog .change-caution").textContent()).toContain("one period");
  });

  it("has readings on the page of its period, with no total of peaks and no way to add", async (context) => {
    const { page } = await open(context, counterAddress("seats:acme:2030-03"));
    await expectText(page.locator("td[data-label=Reading]"), ["8", "3", "4"]);
    await expectText(page.locator("td[data-label=Rise]"), ["4", "0", "4"]);
    await expectText(page.locator(".one-actions a"), ["Grant credit", "override the limit"]);
    await expectText(page.locator("#one-history-card dt"), ["Highest", "Lowest"]);
    expect(await page.locator(".one-actions button").count()).toBe(0);
    expect(await page.locator("main").textContent()).not.toContain("/increment");
    expect(await violations(page)).toEqual([]);
  });
});
