/** The page of a subject's counter, in a browser with a real node. */

import type { Page } from "playwright-core";
import { afterAll, afterEach, expect, it } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";
import { counterAddress, limitsAddress } from "../../src/dashboard/app/route.ts";
import { listAddress } from "../../src/dashboard/counters/list-query.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { SECRET, startHiddenNodes } from "../support/one-address.ts";
import { violations } from "./axe.ts";
import { beginChange, button, expectText, signIn } from "./counter-steps.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const DAY_MS = 86_400_000;
const SUBJECT = { policy: "tokens", subject: "<b>acme" };
const BASE = "tokens:<b>acme";
const EVENTS = Array.from({ length: 12 }, (_, at) => `<i>req-${at}`);

/** Records 1,200, holds 4,000 and adds 34 without an event. Returns the keys of the current and the next week. */
async function createUsage(client: RaftallyClient): Promise<readonly [current: string, next: string]> {
  const calendar = { zone: "Pacific/Auckland", anchor: new Date(Date.now() - 3 * DAY_MS) };
  // An import can seed a period with a negative value.
  await client.set("tokens:globex", -500, { per: "week", zone: calendar.zone });
  const settings = { max: 10_000, per: "week", zone: calendar.zone, lateEvents: "3d" } as const;
  await client.policies.put("tokens", settings, { adopt: true });
  await client.policies.override("tokens", SUBJECT.subject, { anchor: calendar.anchor });
  await client.usage.record(EVENTS.map((event) => ({ ...SUBJECT, event, by: 100 })));
  await client.limit({ ...SUBJECT, cost: 4_000, event: "<i>running", hold: "1h" });
  await client.limit({ ...SUBJECT, cost: 34 });
  const to = new Date(Date.now() + 7 * DAY_MS);
  const { periods } = await client.history(BASE, { per: "week", ...calendar, last: 2, to });
  return [`${BASE}:${periods[0]?.period}`, `${BASE}:${periods[1]?.period}`];
}

/** The node's clock cannot be moved, so the page is told that the subject counts in `key`. */
async function rollOver(page: Page, key: string): Promise<void> {
  await page.route("**/v1/policies/tokens/subjects/*", async (route) => {
    const response = await route.fetch();
    await route.fulfill({ response, json: { ...(await response.json()), key } });
  });
}

async function overrideBesideAnotherChange(page: Page, client: RaftallyClient): Promise<void> {
  await button(page, "Override…").click();
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Limit", { exact: true }).fill("20,000");
  const { override } = await client.policies.subject("tokens", SUBJECT.subject);
  await client.policies.override("tokens", SUBJECT.subject, { ...override, enforce: false });
  await button(dialog, "Save").click();
  await dialog.waitFor({ state: "detached" });
  const saved = await client.policies.subject("tokens", SUBJECT.subject);
  expect(saved.override).toEqual({ ...override, max: 20_000n, enforce: false });
}

async function showCredit(page: Page, url: string): Promise<void> {
  await page.goto(url + limitsAddress("tokens", "globex"));
  await page.locator(".limits-subject").getByText("10,500 left").waitFor();
  expect(await page.locator(".limits-parts span").getAttribute("style")).toBe("width: 0%;");
}

async function switchWithoutPolicy(page: Page, client: RaftallyClient, url: string): Promise<void> {
  await client.increment("visits", { by: 7, per: "year", anchor: new Date(Date.now() - 3 * DAY_MS) });
  await page.goto(url + counterAddress("visits"));
  await expectText(page.locator(".one-value"), ["7"]);
  await button(page, "Show the plain counter").click();
  await expectText(page.locator(".one-value"), []);
  await client.increment("visits", { by: 2, event: "first" });
  await expectText(page.locator(".one-value"), ["2"]);
  await expectText(page.locator("#one-statement-card tbody th"), ["first"]);
}

it("a subject's counter page shows the current period's usage, holds and events, and lets the user add to the counter", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const [node] = await startHiddenNodes({ size: 1, advertised: "own", writes: "redirect" });
  const url = node?.url ?? "";
  const client = new RaftallyClient({ urls: [url], token: operatorToken(SECRET), timeoutMs: 60_000 });
  const [current, next] = await createUsage(client);
  const { page, complaints } = await stage.open(url + counterAddress(BASE));
  const value = page.locator(".one-value");
  const statement = page.locator("#one-statement-card");
  await expectText(value, ["5,234"]);
  expect(await page.locator(".one-facts").last().textContent()).toMatch(/1,234 of 10,000.*4,000/);
  await expectText(page.locator(".limits-left"), ["4,766 left"]);
  await expectText(page.locator(".one-holds tbody th"), ["<i>running"]);
  await expectText(statement.locator("dd"), ["1,200", "4,000", "34"]);
  await expectText(statement.locator("tbody th"), EVENTS.slice(2).reverse());
  await expectText(page.locator("#one-history-card dd"), ["5,234", "4,000", "5,234", "0"]);
  expect(await page.getByRole("combobox", { name: "Time zone" }).inputValue()).toBe("Pacific/Auckland");
  expect(await page.locator(".bars-held").getAttribute("d")).toMatch(/^M25\./);
  expect(await violations(page)).toEqual([]);
  await button(statement, "Next").click();
  await expectText(statement.locator("tbody th"), EVENTS.slice(0, 2).reverse());

  const dialog = await beginChange(page, "Add", "6");
  await rollOver(page, next);
  await expectText(value, ["0"]);
  await dialog.locator(".change-caution").waitFor();
  await button(dialog, "Add").click();
  await dialog.waitFor({ state: "detached" });
  await button(await beginChange(page, "Add", "9"), "Add").click();
  await expectText(value, ["9"]);
  await expectText(statement.locator("dd"), ["0", "0", "9"]);
  const values = await Promise.all([current, next, BASE].map(async (key) => (await client.get(key))?.value));
  expect(values).toEqual([5_240n, 9n, undefined]);
  await page.unrouteAll({ behavior: "wait" });

  await page.locator(".one-limit").getByRole("link").click();
  await button(page, "Override…").waitFor();
  await expectText(page.locator(".limits-used"), ["1,240 of 10,000 used"]);
  await page.locator(".limits-subject").getByText("4,000 held").waitFor();
  await page.locator("#policies-card td", { hasText: "3d" }).waitFor();
  await overrideBesideAnotherChange(page, client);
  await page.goto(url + listAddress({ search: `${BASE}:` }));
  await page.getByRole("row", { name: /5,240/ }).getByText("4,000 held").waitFor();
  await switchWithoutPolicy(page, client, url);
  await showCredit(page, url);
  expect(complaints.filter((text) => !text.includes("Failed to load resource"))).toEqual([]);

  const { token } = await client.createToken("acme", { read: [`${BASE}:`] });
  await client.setAccess({});
  await page.setViewportSize({ width: 320, height: 640 });
  await page.goto(url + counterAddress(BASE));
  await signIn(page, token);
  await expectText(value, ["5,240"]);
  await expectText(statement.locator("dd"), ["1,200", "4,000", "40"]);
  expect(await page.locator(".one-limit").textContent()).toContain("20,000");
  expect(await page.locator("#one-summary button").count()).toBe(0);
  expect(await page.evaluate("document.documentElement.scrollWidth - window.innerWidth")).toBe(0);
});
