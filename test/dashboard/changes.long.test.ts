/** The history of changes, and the reason in each dialog, in a browser with a real node. */

import type { Page } from "playwright-core";
import { afterAll, afterEach, expect, it, onTestFinished } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";
import { startTestNode } from "../../src/testing/index.ts";
import { CUSTOMER_NOW, createCustomer } from "../support/customer.ts";
import { violations } from "./axe.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const WAIT = { timeout: 30_000 };
const SLOW = { timeout: 300_000 };

const sentences = (page: Page): Promise<string[]> => page.locator("#changes-card td").allTextContents();

async function submit(page: Page, action: string, reason: string): Promise<void> {
  const dialog = page.getByRole("dialog");
  await dialog.getByLabel("Reason").fill(reason);
  await dialog.getByRole("button", { name: action, exact: true }).click();
  await dialog.waitFor({ state: "detached" });
}

async function expectLatest(page: Page, sentence: RegExp): Promise<void> {
  await expect.poll(async () => (await sentences(page))[0], WAIT).toMatch(sentence);
}

it(
  "each dialog about a subject stores its reason, and the subject's page shows the changes as text",
  SLOW,
  async (context) => {
    await stage.begin(context);
    const node = await startTestNode({ now: CUSTOMER_NOW });
    onTestFinished(() => node.stop());
    const client = await createCustomer(node);
    await client.policies.override("tokens", "globex", { max: 1 });
    const { page, complaints } = await stage.open(`${node.url}/limits?policy=tokens&subject=acme`);
    await page.getByRole("button", { name: /^Override/ }).click();
    await page.getByRole("dialog").getByLabel("Limit", { exact: true }).fill("60,000");
    await submit(page, "Save", "ticket 7");
    await page.getByRole("button", { name: /^Remove/ }).click();
    await submit(page, "Remove", "ticket 8");
    await page.getByRole("button", { name: /^Reset/ }).click();
    await submit(page, "Reset", "");
    await page.goto(`${node.url}/subjects?name=acme`);
    await expect
      .poll(async () => (await sentences(page)).slice(0, 3), WAIT)
      .toEqual(
        [/reset acme.* 52,600 .* 0$/, /removed.*: ticket 8$/, /60,000: ticket 7$/].map((one) =>
          expect.stringMatching(one),
        ),
      );
    await page.getByRole("button", { name: "Grant credit…" }).click();
    await page.getByLabel("Amount").fill("1500");
    await submit(page, "Grant", "<b>goodwill</b> \u202e");
    await expectLatest(page, /granted acme 1,500.*: <b>goodwill<\/b> <U\+202E>$/);
    await page.getByRole("button", { name: /^Void/ }).last().click();
    await submit(page, "Void", "typo");
    await expectLatest(page, /voided.*: typo$/);
    await page.getByRole("button", { name: "Change plan…" }).click();
    await page.getByRole("dialog").getByLabel("Plan").selectOption("");
    await submit(page, "Change", "cancelled by phone");
    await expectLatest(page, /plan.*: cancelled by phone$/);
    const { changes } = await client.changes.page({ subject: "acme" });
    const times = () => page.locator("#changes-card time").allTextContents();
    expect(await times()).toEqual(changes.slice(0, 10).map(({ at }) => at));
    await page.locator("#changes-card").getByRole("button", { name: "Next" }).click();
    await expect.poll(times, WAIT).toEqual(changes.slice(10, 20).map(({ at }) => at));
    expect((await sentences(page)).join()).not.toContain("globex");
    for (const options of [{}, { scheme: "dark", width: 320 }] as const) {
      const { page: other } = await stage.open(page.url(), options);
      await other.locator("#changes-card td").first().waitFor();
      expect(await violations(other)).toEqual([]);
      expect(await other.evaluate("document.documentElement.scrollWidth - window.innerWidth")).toBe(0);
      await other.close();
    }
    expect(complaints.filter((text) => /^(?:exception|policy)/.test(text))).toEqual([]);
  },
);

it("Operations shows the operator who created and revoked a token, and why", SLOW, async (context) => {
  await stage.begin(context);
  const node = await startTestNode();
  onTestFinished(() => node.stop());
  await new RaftallyClient({ urls: [node.url], token: node.token }).setAccess({}, { reason: "launch" });
  const { page } = await stage.open(`${node.url}/operations`);
  await page.getByLabel("Token", { exact: true }).fill(node.token);
  await page.keyboard.press("Enter");
  await expectLatest(page, /^operator .*: launch$/);
  await page.getByRole("button", { name: "Create token" }).click();
  await page.getByRole("dialog").getByLabel("Name").fill("shop");
  await submit(page, "Create", "new till");
  await expectLatest(page, /^operator created .*shop.*: new till$/);
  await page.getByRole("button", { name: /^Revoke/ }).click();
  await submit(page, "Revoke", "leaked");
  await expectLatest(page, /^operator revoked .*shop.*: leaked$/);
});
