/** The page of a subject, in a browser with real nodes. */

import { readFileSync } from "node:fs";
import type { Page } from "playwright-core";
import { afterAll, afterEach, expect, it, onTestFinished } from "vitest";
import { ProcessCluster } from "../../chaos/index.ts";
import { RaftallyClient } from "../../src/client/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { startTestNode } from "../../src/testing/index.ts";
import { raftally } from "../cli/terminal.ts";
import { CUSTOMER_NOW, createCustomer } from "../support/customer.ts";
import { violations } from "./axe.ts";
import { Stage } from "./stage.ts";

const SECRET = "the secret of a cluster with a node down";
const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const WAIT = { timeout: 30_000 };
const SLOW = { timeout: 300_000 };
const ANY = expect.any(String);

async function expectRows(page: Page, name: string, rows: readonly unknown[]): Promise<void> {
  const found = page.getByRole("table", { name }).locator("tbody tr");
  const read = () =>
    found.evaluateAll((all) => all.map((row) => [...row.children].map((cell) => cell.textContent)));
  await expect.poll(read, WAIT).toEqual(rows);
}

async function expectTexts(page: Page, selector: string, texts: readonly unknown[]): Promise<void> {
  await expect.poll(() => page.locator(selector).allTextContents(), WAIT).toEqual(texts);
}

async function startCustomer() {
  const node = await startTestNode({ now: CUSTOMER_NOW });
  onTestFinished(() => node.stop());
  return { node, client: await createCustomer(node) };
}

it(
  "shows why a customer was refused six minutes ago, and its billing periods with a CSV export",
  SLOW,
  async (context) => {
    await stage.begin(context);
    const { node } = await startCustomer();
    await node.advance("6m");
    const { page, complaints } = await stage.open(`${node.url}/limits`);
    await page.getByRole("link", { name: "Subjects" }).click();
    await page.getByRole("search").getByRole("textbox").fill("CM");
    await page.waitForURL(/search=CM/);
    await page.getByRole("link", { name: "acme" }).click();
    await expectRows(page, "Refusals", [
      [
        expect.stringMatching(/^2030-03-21 09:3[01]/),
        "tokens",
        expect.stringMatching(/3,000.* 2,400 .*credit/),
        "10",
      ],
    ]);
    await expectTexts(
      page,
      ".limits-subject h3",
      [/^api.*policy$/, /^jobs.*override$/, /^tokens.*plan$/].map((one) => expect.stringMatching(one)),
    );
    await expectTexts(page, ".limits-left", ["60 left", "3 left", "2,400 left"]);
    await expectTexts(page, ".limits-used", [
      "0 of 60 used",
      "2 of 5 used",
      "50,000 of 50,000 allowance used",
      "2,600 of 5,000 credit used",
    ]);
    await expectRows(page, "Periods", [
      ["2030-03", "running", "52,600", "50,000", "50,000", "2,600", "0", ANY, "Rebill…"],
      ["2030-02", "closed", "10,500", "10,000", "10,000", "0", "500", ANY, ""],
      ["2030-01", "closed", "8,200", "10,000", "8,200", "0", "0", ANY, ""],
    ]);
    await page.getByRole("button", { name: "2030-02" }).click();
    await expectTexts(page, ".subject-label bdi", ['@<b>a,"b"']);
    expect(await page.getByRole("slider").getAttribute("aria-valuetext")).toBe("2030-02-10: 11,000");
    const download = page.waitForEvent("download");
    await page.getByRole("row", { name: "2030-02" }).getByRole("button", { name: "CSV" }).click();
    expect(readFileSync(await (await download).path(), "utf8").split("\n")).toEqual([
      "event,label,by,at,recordedAt",
      expect.stringContaining(`'=1+1,"'@<b>a,""b""",11000,2030-02-10T12:00:00.000Z,`),
      ",(no event),-500,,",
      "",
    ]);
    for (const options of [{}, { scheme: "dark", width: 320 }] as const) {
      const { page: other } = await stage.open(page.url(), options);
      await other.locator(".subject-label").first().waitFor();
      expect(await violations(other)).toEqual([]);
      expect(await other.evaluate("document.documentElement.scrollWidth - window.innerWidth")).toBe(0);
      await other.close();
    }
    await page.goto(`${node.url}/counters?key=tokens:acme:2030-02`);
    await expectTexts(page, "#one-summary .tag", ["closed"]);
    await page.getByRole("link", { name: "Grant credit" }).waitFor();
    expect(await page.locator(".one-actions button").count()).toBe(0);
    expect(complaints.filter((text) => /^(?:exception|policy)/.test(text))).toEqual([]);
  },
);

it("shows an open estimate as held, and as the cause of a refusal", SLOW, async (context) => {
  await stage.begin(context);
  const node = await startTestNode({ now: CUSTOMER_NOW });
  onTestFinished(() => node.stop());
  const client = new RaftallyClient({ urls: [node.url], token: node.token, timeoutMs: 60_000 });
  await client.policies.put("tpm", { max: 100_000, window: "1m", algorithm: "sliding" });
  for (const estimate of [70_000, 32_000])
    await client.reserve([{ policy: "tpm", subject: "acme", estimate }], { hold: "1h" });
  const { page } = await stage.open(`${node.url}/limits`);
  await page.getByRole("link", { name: "Subjects" }).click();
  await page.getByRole("search").getByRole("textbox").fill("acme");
  await page.getByRole("link", { name: "acme" }).click();
  await expectRows(page, "Refusals", [
    [ANY, "tpm", expect.stringMatching(/32,000.* 30,000 .*estimates/), "1"],
  ]);
  await expectTexts(page, ".limits-left", ["30,000 left"]);
  await expectTexts(page, ".limits-subject .one-facts > span", ["0 of 100,000 used", "70,000 held"]);
  expect(await page.locator(".limits-subject .limits-held").getAttribute("style")).toContain("70%");
  await page.getByRole("link", { name: "tpm" }).first().click();
  await page.waitForURL(/\/limits/);
  await page.getByText("70,000 held").waitFor(WAIT);
});

it(
  "warns, like the CLI, when undoing a backdated plan leaves usage above the limit",
  SLOW,
  async (context) => {
    await stage.begin(context);
    const { node, client } = await startCustomer();
    await client.policies.put("images", { max: 100, per: "month" });
    await client.plans.put("large", { limits: { images: { max: 5_000 } } });
    await client.grants.put("images", "ada", "order-8", { amount: 1_000 });
    const asOf = await node.now();
    await node.advance("1m");
    await client.usage.record({ policy: "images", subject: "ada", event: "job", by: 900 });
    await client.subjects.update("ada", { plan: "large", asOf });
    const { page } = await stage.open(`${node.url}/subjects?name=ada`);
    await page.getByRole("button", { name: /plan…/i }).click();
    await page.getByRole("dialog").getByLabel("Plan").selectOption("");
    await page.getByRole("button", { name: "Change", exact: true }).click();
    await page.getByRole("status").filter({ hasText: "#undo-a-mistaken-plan" }).waitFor();
    const caution = page.locator(".change-caution", { hasText: /images:ada:2030-03 .*800/ });
    await caution.waitFor();
    expect(await violations(page)).toEqual([]);
    await caution.getByRole("link").click();
    await page.locator("#undo-a-mistaken-plan").waitFor();
    const warn = async (...args: string[]) => (await raftally([...args, "--url", node.url])).error;
    expect(await warn("subject", "ada")).toContain("raftally rebill images");
    const undo = ["plan", "assign", "ada", "--none", "--as-of", asOf.toISOString()];
    expect(await warn(...undo)).toContain("#undo-a-mistaken-plan");
    await page.goBack();
    await page
      .getByRole("table", { name: "Periods of images" })
      .getByRole("button", { name: "Rebill…" })
      .click();
    const dialog = page.getByRole("dialog");
    await dialog.getByRole("checkbox").check();
    await expectRows(page, "before and after", [
      ["Now", "900", "0", "0"],
      ["Afterwards", "100", "800", "0"],
    ]);
    expect(await violations(page)).toEqual([]);
    await dialog.getByRole("button", { name: "Rebill", exact: true }).click();
    await caution.waitFor({ state: "detached" });
    expect(await client.grants.list("images", "ada")).toMatchObject([{ remaining: 200n }]);
  },
);

it(
  "shows neither a reset time nor a limit of 0 for a customer who has only prepaid credit",
  SLOW,
  async (context) => {
    await stage.begin(context);
    const { node, client } = await startCustomer();
    await client.policies.put("images", { max: 0, per: "month" });
    await client.grants.put("images", "ada", "order-8", { amount: 100 });
    for (const cost of [90, 20]) await client.limit({ policy: "images", subject: "ada", cost });
    const { page } = await stage.open(`${node.url}/subjects?name=ada`);
    await expectRows(page, "Refusals", [[ANY, "images", expect.stringMatching(/20.* 10 of credit/), "1"]]);
    await expectRows(page, "Periods of images", [["2030-03", "running", "90", "90", "0", ANY, "Rebill…"]]);
    const card = page.locator(".limits-subject", { hasText: "images" });
    expect(await card.innerText()).not.toMatch(/resets|month/);
    await client.policies.update("images", { maxOverage: 5 });
    await card.getByText("overage resets").waitFor();
  },
);

it(
  "changes a customer's plan, grants credit once despite a double click, and shows a restricted token only its key prefixes",
  SLOW,
  async (context) => {
    await stage.begin(context);
    const { node, client } = await startCustomer();
    const support = await client.createToken("support", { customers: [""] });
    await client.setAccess({});
    const { page } = await stage.open(`${node.url}/subjects?name=acme`);
    const signIn = async (secret: string): Promise<void> => {
      await page.getByLabel("Token", { exact: true }).fill(secret);
      await page.keyboard.press("Enter");
    };
    await signIn(support.token);
    await page.getByRole("button", { name: "Grant credit…" }).click();
    await page.getByLabel("Amount").fill("1,000");
    // Both clicks come before the form can render itself as busy.
    await page
      .locator("dialog.ops-dialog [type=submit]")
      .evaluate((button: HTMLElement) => [button.click(), button.click()]);
    await page.getByRole("button", { name: "Change plan…" }).click();
    await page.getByLabel("Plan", { exact: true }).selectOption({ label: "team · tokens 200,000" });
    await page.getByRole("dialog").getByRole("button", { name: "Change" }).click();
    await page.getByText("of 200,000 allowance used").waitFor();
    await expectRows(
      page,
      "Grants",
      ["1,000", "5,000"].map((amount) => [ANY, "live", amount, ANY, ANY, ANY, ANY, "Void…"]),
    );

    await client.limit({ policy: "jobs", subject: "acme", cost: 4 });
    const { token } = await client.createToken("reader", { read: ["jobs:acme:"] });
    await client.revokeToken("support");
    await page.reload();
    await signIn(token);
    await expectTexts(page, ".limits-subject h3 a", ["jobs"]);
    await expectRows(page, "Refusals", [[ANY, "jobs", expect.stringMatching(/4.* 5 .* 3 /), "1"]]);
    expect(await page.locator("#subject-overview button").count()).toBe(0);
  },
);

it(
  "grants credit only once if the user reloads and resubmits after a lost response",
  SLOW,
  async (context) => {
    await stage.begin(context);
    const { node, client } = await startCustomer();
    const { page } = await stage.open(`${node.url}/subjects?name=globex`);
    const grant = async (): Promise<void> => {
      await page.getByRole("button", { name: "Grant credit…" }).click();
      await page.getByLabel("Amount").fill("100");
      await page.keyboard.press("Enter");
    };
    const countGrants = async () => (await client.grants.list("tokens", "globex")).length;
    let isLost = true;
    await page.route("**/grants/*", (route) => (isLost ? route.fetch() : route.continue()));
    await grant();
    await expect.poll(countGrants, WAIT).toBe(1);
    await expectTexts(page, "dialog dd", ["100", "100"]);
    await page.reload();
    isLost = false;
    for (const expected of [1, 2]) {
      await grant();
      await page.getByRole("dialog").waitFor({ state: "detached" });
      expect(await countGrants()).toBe(expected);
    }
  },
);

it(
  "support staff can find a customer in the subject list, grant credit, and void the mistyped grant, which leaves 0 credit",
  SLOW,
  async (context) => {
    await stage.begin(context);
    const { node, client } = await startCustomer();
    await client.subjects.update("globex", { plan: "team" });
    await client.usage.record({ policy: "tokens", subject: "acme", event: "over", by: 2_500 });
    const { token } = await client.createToken("support", { customers: [""] });
    await client.setAccess({});
    const { page, complaints } = await stage.open(node.url);
    await page.getByLabel("Token", { exact: true }).fill(token);
    await page.keyboard.press("Enter");
    await page.getByRole("table", { name: "Notices" }).getByText("credit is used up").waitFor();
    await page.getByLabel("Plan", { exact: true }).selectOption("pro");
    await expectRows(page, "Subjects", [
      ["acme", "pro", expect.stringContaining("tokens: 100 overage, 0 left"), "tokens used up"],
    ]);
    expect(await violations(page)).toEqual([]);

    await page.getByRole("table", { name: "Subjects" }).getByRole("link", { name: "acme" }).click();
    await page.getByRole("button", { name: "Grant credit…" }).click();
    await page.getByLabel("Amount").fill("5,000,000");
    await expectTexts(page, "dialog dd", ["0", "100", "4,999,900"]);
    await page.keyboard.press("Enter");
    await page.locator(".limits-left", { hasText: "4,999,900 left" }).waitFor();
    await page.getByRole("button", { name: "Void…" }).click();
    await expectTexts(page, "dialog dd", ["5,000,000", "100", "4,999,900"]);
    await page.getByRole("dialog").getByRole("button", { name: "Void" }).click();
    await expectTexts(page, ".limits-left", [ANY, ANY, "0 left"]);
    expect(await client.grants.list("tokens", "acme")).toContainEqual(
      expect.objectContaining({ state: "voided", used: 100n }),
    );
    await expectTexts(page, "#subject-overview .one-actions [role=status]", [
      expect.stringMatching(/^Voided.* 100 /),
    ]);
    await expectRows(page, "Grants", [
      [ANY, "voided", "5,000,000", "100", "0", ANY, ANY, "Bill again…"],
      ["order-7", "spent", "5,000", "5,000", "0", ANY, ANY, ""],
    ]);
    await client.policies.update("tokens", { maxOverage: 20_000 });
    await expectTexts(page, ".limits-left", [ANY, ANY, "20,000 left"]);
    await expectTexts(page, ".limits-used[data-part=overage]", ["0 of 20,000 overage used"]);

    await page.getByRole("button", { name: "Bill again…" }).click();
    await expectTexts(page, "dialog dd", ["5,000,000", "0", "5,000,000", "100", "100"]);
    expect(await violations(page)).toEqual([]);
    await page.getByRole("dialog").getByRole("button", { name: "Bill again" }).click();
    await expectTexts(page, ".limits-used[data-part=overage]", ["100 of 20,000 overage used"]);
    expect(complaints.filter((text) => /^(?:exception|policy)/.test(text))).toEqual([]);
  },
);

it(
  "shows overage first in the list and on the page, and keeps the allowance readable beside a large maxOverage",
  SLOW,
  async (context) => {
    await stage.begin(context);
    const node = await startTestNode({ now: CUSTOMER_NOW });
    onTestFinished(() => node.stop());
    const client = new RaftallyClient({ urls: [node.url], token: node.token, discoverMs: 0 });
    await client.policies.put("emails", { max: 1_000, per: "month", maxOverage: 100_000 });
    await client.grants.put("emails", "c-credit", "order-1", { amount: 500 });
    await client.policies.override("emails", "c-small", { maxOverage: 250 });
    // Each part of the bar has its share of the width and its filling, in percent.
    const customers = [
      ["c-capped", 101_000, "100,000 overage, 0 left", "33:100 67:100"],
      ["c-credit", 1_200, "100,300 left including overage", "33:100 17:40 50:0"],
      ["c-over", 2_265, "1,265 overage, 98,735 left", "33:100 67:50"],
      ["c-small", 1_050, "50 overage, 200 left", "80:100 20:20"],
      ["c-within", 400, "100,600 left including overage", "50:40 50:0"],
    ] as const;
    for (const [subject, by] of customers)
      await client.usage.record({ policy: "emails", subject, event: subject, by });
    const { page } = await stage.open(`${node.url}/subjects?search=c-`);
    const measureBars = () =>
      page.locator(".limits-parts").evaluateAll((bars) =>
        bars.map((bar) => {
          const width = (element: Element | null) => element?.getBoundingClientRect().width ?? 0;
          const parts = [...bar.children];
          const total = parts.reduce((sum, part) => sum + width(part), 0);
          const ratios = parts.map((part) => [
            width(part) / total,
            width(part.firstElementChild) / width(part),
          ]);
          return ratios.map((pair) => pair.map((ratio) => Math.round(100 * ratio)).join(":")).join(" ");
        }),
      );
    await expectRows(
      page,
      "Subjects",
      customers.map(([subject, , text]) => [subject, "–", `emails: ${text}`, ANY]),
    );
    expect(await measureBars()).toEqual(customers.map(([, , , bar]) => bar));
    for (const [subject, , text, bar] of customers) {
      await page.goto(`${node.url}/subjects?name=${subject}`);
      await expectTexts(page, ".limits-left", [text.split(/, | including/)[0]]);
      expect(await page.locator(".limits-subject").innerText()).toContain(text.match(/\S+ left/)?.[0]);
      expect(await measureBars()).toEqual([bar]);
    }
  },
);

it("shows a customer as out of credit if its grant was spent in an earlier period", SLOW, async (context) => {
  await stage.begin(context);
  const node = await startTestNode({ now: CUSTOMER_NOW });
  onTestFinished(() => node.stop());
  const client = new RaftallyClient({ urls: [node.url], token: node.token, discoverMs: 0 });
  for (const policy of ["tokens", "unused"]) await client.policies.put(policy, { max: 0, per: "month" });
  await client.grants.put("tokens", "acme", "order-1", { amount: 10 });
  await client.usage.record({ policy: "tokens", subject: "acme", event: "all", by: 10 });
  await node.advance("31d");
  const { page } = await stage.open(`${node.url}/limits`);
  await page.route("**/v1/subjects/acme", (route) => route.fulfill({ status: 400 }));
  await page.getByRole("link", { name: "Subjects" }).click();
  await page.getByRole("search").getByRole("textbox").fill("acm");
  await expectRows(page, "Subjects", [["acme", "?", "", "?"]]);
  await page.unrouteAll();
  await page.reload();
  await expectRows(page, "Subjects", [
    ["acme", "–", expect.stringContaining("tokens: 0 left"), "tokens used up"],
  ]);
  await page.getByRole("link", { name: "acme" }).click();
  await page.getByRole("button", { name: "Grant credit…" }).click();
  await page.getByLabel("Policy", { exact: true }).selectOption("tokens");
  await page.getByLabel("Amount").fill("10");
  await expectTexts(page, "dialog dd", ["0", "10"]);
  await page.getByLabel("ID", { exact: true }).fill("order-1");
  await expectTexts(page, "dialog dd", ["0", "0"]);
});

it(
  "the dialog for granting credit previews that 100 of 1,000 credits pay off earlier overage, even after a usage reset",
  SLOW,
  async (context) => {
    await stage.begin(context);
    const { node, client } = await startCustomer();
    await client.usage.record({ policy: "tokens", subject: "acme", event: "over", by: 2_500 });
    await client.policies.reset("tokens", "acme");
    const { page } = await stage.open(`${node.url}/subjects?name=acme`);
    await page.getByRole("button", { name: "Grant credit…" }).click();
    await page.getByLabel("Amount").fill("1,000");
    await expectTexts(page, "dialog dd", ["0", "100", "900"]);
    await page.keyboard.press("Enter");
    await expectTexts(page, ".limits-left", [ANY, ANY, "50,900 left"]);
  },
);

it(
  "releases a cart's hold from the counter's page, and lists plans under Limits and webhooks under Operations",
  SLOW,
  async (context) => {
    await stage.begin(context);
    const { node, client } = await startCustomer();
    await client.set("pears", 5);
    await client.holdCart({ event: "order-1", items: { pears: 2 }, hold: "1h" });
    await client.webhooks.add(`${node.url}/no-receiver`);
    const { page } = await stage.open(`${node.url}/counters?key=pears`);
    await page.getByRole("button", { name: "Release…" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Release" }).click();
    await page.getByRole("button", { name: "Release…" }).waitFor({ state: "detached" });
    expect(await client.get("pears")).toMatchObject({ value: 5n });
    await page.getByRole("link", { name: "Limits" }).click();
    await page.getByRole("row", { name: "team 0 tokens: max 200,000" }).waitFor();
    await page.getByRole("link", { name: "Operations" }).click();
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByLabel("Token", { exact: true }).fill(node.token);
    await page.keyboard.press("Enter");
    await expectRows(page, "Webhooks", [
      ["default", "active", "none", "0", "1", "label", "–", `${node.url}/no-receiver`],
    ]);
  },
);

it(
  "after a customer's billing anchor changes, tags the old period's counter as ended, and the next period's as closed 10 days later",
  SLOW,
  async (context) => {
    await stage.begin(context);
    const { node, client } = await startCustomer();
    // The new period's name is earlier than both its start and the name of the period that it ends.
    await client.subjects.update("acme", { anchor: "2030-02-25T00:00:00Z", newPeriod: true });
    await node.advance("1m");
    const { key } = await client.limit({ policy: "tokens", subject: "acme" });
    const { page } = await stage.open(`${node.url}/counters?key=tokens:acme:2030-03`);
    await expectTexts(page, "#one-summary .tag", ["ended"]);
    await node.advance("10d");
    await page.goto(`${node.url}/counters?key=${key}`);
    await expectTexts(page, "#one-summary .tag", ["closed"]);
    await page.goto(`${node.url}/subjects?name=acme`);
    await page.getByRole("button", { name: "from 2030-03-21" }).waitFor();
  },
);

it(
  "finds a blocked address, and shows its bucket as written and the reason for its reset",
  SLOW,
  async (context) => {
    await stage.begin(context);
    const { node, client } = await startCustomer();
    await client.policies.put("mail", {
      max: 500,
      window: "1h",
      algorithm: "bucket",
      burst: 3,
      blockFor: "1h",
    });
    for (const cost of [3, 3]) await client.limit({ policy: "mail", subject: "2001:db8::7", cost });
    const { page } = await stage.open(`${node.url}/subjects?search=2001:db8::7`);
    await expectRows(page, "Subjects", [["2001:db8:0:0::/64", "–", ANY, "blocked by mail"]]);
    await page.getByRole("table", { name: "Subjects" }).getByRole("link").click();
    await page.getByRole("heading", { name: "mail 500 per 1h with a burst of 3" }).getByRole("link").click();
    await page.getByRole("button", { name: "Reset…" }).click();
    await page.getByLabel("Reason").fill("ticket 7");
    await page.keyboard.press("Enter");
    await page.getByRole("dialog").waitFor({ state: "detached" });
    await page.goBack();
    const changes = page.locator("#changes-card td");
    expect(await changes.first().textContent()).toMatch(/reset .* mail .*block: ticket 7$/);
    expect((await changes.allTextContents()).join()).not.toMatch(/plan/);
    await page.goto(`${node.url}/subjects?name=acme`);
    await changes.filter({ hasText: "created the plan pro" }).waitFor();
    expect(await changes.filter({ hasText: "plan team" }).count()).toBe(0);
  },
);

it("trims the spaces around a pasted subject name in the search", SLOW, async (context) => {
  await stage.begin(context);
  const { node } = await startCustomer();
  const { page } = await stage.open(`${node.url}/subjects?search=+globex+`);
  expect(await page.locator("#search-card a").getAttribute("href")).toMatch(/name=globex$/);
});

it(
  "lists a subject's refusals from the running nodes, and names a node that is down",
  SLOW,
  async (context) => {
    await stage.begin(context);
    const cluster = await ProcessCluster.start({
      size: 3,
      launch: () => ({ env: { RAFTALLY_SECRET: SECRET } }),
    });
    onTestFinished(() => cluster.stop());
    await cluster.client(0, { token: operatorToken(SECRET) }).policies.put("api", { max: 0, window: "1h" });
    for (const cost of [1, 2, 3]) {
      const body = JSON.stringify({ policy: "api", subject: "acme", cost });
      await fetch(`${cluster.node(`n${cost}`).url}/v1/limit`, {
        method: "POST",
        headers: { "Content-Type": "application/json", Prefer: "forward" },
        body,
      });
    }
    await cluster.kill("n3");
    await cluster.leader();
    const { url } = cluster.node("n1");
    const { page } = await stage.open(`${url}/subjects?search=cm`);
    await page.getByRole("link", { name: "acme" }).click();
    await expectRows(
      page,
      "Refusals",
      ["2", "1"].map((cost) => [ANY, "api", expect.stringContaining(cost), "1"]),
    );
    await page.locator("#subject-refusals-card .notice", { hasText: "n3" }).waitFor();
    const { out, error } = await raftally(["subject", "acme"], { RAFTALLY_URL: url });
    expect([out, error]).toEqual([expect.stringMatching(/api +2 +0/), expect.stringContaining("n3")]);
    expect(out + (await page.locator("#subject-refusals-card").innerText())).not.toMatch(/\bcomplete/i);
  },
);
