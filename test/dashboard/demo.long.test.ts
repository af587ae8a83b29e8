/** The demo counter in a real browser, on a cluster without `--chaos`. */

import type { Page } from "playwright-core";
import { afterAll, afterEach, expect, it } from "vitest";
import { DEMO_KEY } from "../../src/dashboard/live/demo.ts";
import { verdict } from "./browser.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const LONG = { timeout: 120_000 };

/** Records the path and the body of each write by its idempotency key, so that a retry does not appear twice. */
function recordWrites(page: Page): Map<string | undefined, string> {
  const writes = new Map<string | undefined, string>();
  page.on("request", (request) => {
    if (request.method() !== "POST") return;
    const path = decodeURIComponent(new URL(request.url()).pathname);
    writes.set(request.headers()["idempotency-key"], `${path} ${request.postData()}`);
  });
  return writes;
}

async function listShortcuts(page: Page): Promise<string[]> {
  await page.keyboard.press("?");
  await page.locator("dialog.keys[open]").waitFor();
  const keys = await page.locator("dialog.keys dt").allTextContents();
  await page.keyboard.press("Escape");
  return keys;
}

async function openWithToken(url: string, token: string): Promise<Page> {
  const { page } = await stage.open(url);
  await page.getByLabel("Token", { exact: true }).fill(token);
  await page.keyboard.press("Enter");
  await verdict(page, /1 of 1 node/);
  return page;
}

it(
  "on a cluster started without --chaos, the dashboard increments only the demo counter, and offers no load generator",
  LONG,
  async (context) => {
    const cluster = await stage.recorded(context, 1);
    const { page, complaints } = await stage.open(cluster.url);
    const writes = recordWrites(page);
    await page.locator(".counter-under", { hasText: /^revision/ }).waitFor();
    expect(await page.locator("#counter-card :is(input, [role=switch])").count()).toBe(0);
    expect(await listShortcuts(page)).not.toContain("h");
    for (const key of ["h", "i", "I", "c", "Enter"]) await page.keyboard.press(key);
    await page.locator(".counter-value .sr", { hasText: /^12$/ }).waitFor({ state: "attached" });
    await page.locator(".counter-mine", { hasText: /^3 counted/ }).waitFor();
    expect(await page.locator(".clicks-scale span").allTextContents()).toEqual([
      expect.stringMatching(/^[\d.]+ m?s$/),
      "0",
    ]);
    const path = `/v1/counters/${DEMO_KEY}/increment`;
    expect([...writes.values()]).toEqual([1, 10, 1].map((by) => `${path} {"by":${by}}`));
    await page.locator(".spark").first().waitFor({ state: "detached" });
    expect(complaints).toEqual([]);
  },
);

it(
  "offers the increment buttons and shortcuts only to a token that may write the demo counter",
  LONG,
  async (context) => {
    const cluster = await stage.recorded(context, 1);
    await cluster.require({
      shop: { read: ["stock:"], write: ["stock:"] },
      demo: { read: [DEMO_KEY], count: [DEMO_KEY] },
    });
    const shop = await openWithToken(cluster.url, "shop");
    const writes = recordWrites(shop);
    expect(await shop.locator(".counter-under", { hasNotText: "…" }).textContent()).toBeMessage(
      "demo counter not readable",
    );
    expect(await shop.locator("#counter-card button").count()).toBe(0);
    for (const key of ["i", "I", "h"]) await shop.keyboard.press(key);
    expect(await listShortcuts(shop)).not.toContain("i");
    expect(writes.size).toBe(0);

    const demo = await openWithToken(cluster.url, "demo");
    await demo.getByRole("button", { name: "+10" }).click();
    await demo.locator(".counter-result", { hasText: "+10 →" }).waitFor();
  },
);

it("pressing / in the cluster view focuses the search for counters", LONG, async (context) => {
  const cluster = await stage.recorded(context, 1);
  const { page } = await stage.open(cluster.url);
  await page.locator(".counter-under", { hasText: /^revision/ }).waitFor();
  expect(await listShortcuts(page)).toEqual(expect.arrayContaining(["i", "I", "c", "e", "t", "/", "?"]));
  await page.keyboard.press("/");
  const field = page.getByRole("searchbox", { name: "Search counters" });
  await field.and(page.locator(":focus")).waitFor();
  expect(await field.inputValue()).toBe("");
  await field.blur();
  expect((await listShortcuts(page)).filter((key) => key === "/")).toHaveLength(1);
});
