/** Budgets and named labels, in a browser with one real node. Each test has its own subject. */

import { readFileSync } from "node:fs";
import type { Locator, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, describe, expect, it, type TestContext } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";
import { counterAddress, limitsAddress, subjectAddress } from "../../src/dashboard/app/route.ts";
import { startTestNode, type TestNode } from "../../src/testing/index.ts";
import { CUSTOMER_NOW } from "../support/customer.ts";
import { violations } from "./axe.ts";
import { awaitText, type PageOptions } from "./browser.ts";
import { button, expectText, signIn } from "./counter-steps.ts";
import { Stage } from "./stage.ts";

const policy = "spend";
/** A value that must be neither markup, nor a formula, nor two cells. */
const ODD = '=<b>a,"b"\u202e';
const NO_LABELS = { project: null, key: null };
const ODD_SHOWN = '=<b>a,"b"<U+202E>';
const ANY = expect.any(String);

const stage = new Stage();
let node: TestNode;
let client: RaftallyClient;

beforeAll(async () => {
  node = await startTestNode({ now: CUSTOMER_NOW });
  client = new RaftallyClient({ urls: [node.url], token: node.token, discoverMs: 0, timeoutMs: 120_000 });
  await client.policies.put(policy, { max: 100_000, per: "month", labels: ["project", "key"] });
  await client.setAccess({});
});
afterEach(() => stage.closePages());
afterAll(async () => {
  await stage.close();
  await node.stop();
}, 60_000);

async function open(
  context: TestContext,
  address: string,
  token = node.token,
  options?: PageOptions,
): Promise<Page> {
  await stage.begin(context);
  const { page } = await stage.open(node.url + address, options);
  await signIn(page, token);
  return page;
}

/** The subject has used 1,025 and holds 100. Its budget for `project=web` has 100 left, and has refused a call. */
async function createUsage(subject: string): Promise<void> {
  await client.budgets.put(policy, subject, "project=web", { max: 700, notifyAt: [50, 100] });
  await client.budgets.put(policy, subject, `key=${ODD}`, { max: 250 });
  await client.usage.record([
    { policy, subject, event: "a", by: 500, labels: { project: "web", key: "007", model: "large" } },
    { policy, subject, event: "b", by: 300, labels: { project: "1e3", key: ODD, constructor: "x" } },
    { policy, subject, event: "c", by: 225, label: "plain", labels: NO_LABELS },
  ]);
  const labels = { project: "web", key: null };
  await client.limit({ policy, subject, cost: 100, event: "d", hold: "1h", labels });
  await client.limit({ policy, subject, cost: 250, labels });
}

async function expectBudgets(page: Page, rows: readonly unknown[]): Promise<void> {
  const found = page.getByRole("table", { name: "Budgets" }).locator("tbody tr");
  const read = () =>
    found.evaluateAll((all) => all.map((row) => [...row.children].map((cell) => cell.textContent)));
  await expect.poll(read, { timeout: 30_000 }).toEqual(rows);
}

async function submit(page: Page, fields: Record<string, string> = {}): Promise<Locator> {
  const dialog = page.getByRole("dialog");
  for (const [label, text] of Object.entries(fields))
    await dialog.getByLabel(label, { exact: true }).fill(text);
  await dialog.locator("[type=submit]").click();
  return dialog;
}

async function change(page: Page, label: string, fields: Record<string, string> = {}): Promise<void> {
  await button(page, label).click();
  await (await submit(page, fields)).waitFor({ state: "detached" });
}

async function download(page: Page, within: Locator): Promise<string[]> {
  const downloading = page.waitForEvent("download");
  await button(within, "Save as CSV").click();
  return readFileSync(await (await downloading).path(), "utf8")
    .trimEnd()
    .split("\n");
}

describe("a subject's budgets", { timeout: 300_000 }, () => {
  it("are listed with their usage, and are added, edited and deleted with a reason", async (context) => {
    await createUsage("acme");
    const page = await open(context, subjectAddress("acme"));
    await expectBudgets(page, [
      [`key=${ODD_SHOWN}`, "250", "300", "0", "50 over", "–", ANY],
      ["project=web", "700", "500", "100", "100", "50% and 100%", ANY],
    ]);
    await change(page, "Add budget…", {
      Budget: "key = 007",
      Limit: "1,000",
      "Notify at": "90%, 80",
      Reason: "new key",
    });
    await button(page, "Edit key=007").waitFor();
    await button(page, "Edit project=web").click();
    await page.getByLabel("Limit", { exact: true }).fill("600");
    expect(await awaitText(page.locator("dialog .change-caution"))).toBeMessage("budget leaves nothing");
    expect(await violations(page)).toEqual([]);
    await (await submit(page, { Reason: "too dear" })).waitFor({ state: "detached" });
    await change(page, `Delete key=${ODD_SHOWN}`);
    await expectBudgets(page, [
      ["key=007", "1,000", "500", "0", "500", "80% and 90%", ANY],
      ["project=web", "600", "500", "100", "nothing", "50% and 100%", ANY],
    ]);
    const changes = [
      /deleted .*<b>a/,
      /lowered .*project=web .*700 to 600: too dear$/,
      /created .*key=007 .*1,000.*: new key$/,
    ];
    await expect
      .poll(async () => (await page.locator("#changes-card td").allTextContents()).slice(0, 3))
      .toEqual(changes.map((pattern) => expect.stringMatching(pattern)));
    await change(page, "Edit project=web", { "Notify at": "" });
    expect((await client.budgets.list(policy, "acme"))[1]).not.toHaveProperty("notifyAt");
  });

  it("are not added with a wrong name, a wrong amount or the name of another", async (context) => {
    await client.budgets.put(policy, "typo", "total", { max: 5 });
    const page = await open(context, subjectAddress("typo"));
    await button(page, "Add budget…").click();
    const problems: (string | null)[] = [];
    for (const mistake of [
      { Budget: "web" },
      { Budget: "model=large" },
      { Budget: "total" },
      { Limit: "1.5" },
      { "Notify at": "half" },
      { "Notify at": "2000" },
    ]) {
      const dialog = await submit(page, { Budget: "project=web", Limit: "9", "Notify at": "", ...mistake });
      problems.push(
        await awaitText(dialog.getByRole("alert").filter({ hasNotText: problems.at(-1) ?? /^$/ })),
      );
    }
    expect(problems.join("\n")).toBeMessage("problems of the budget form");
    expect(await client.budgets.list(policy, "typo")).toMatchObject([{ name: "total", max: 5n }]);
  });

  it("are guarded against another change and an erasure while their dialog is open", async (context) => {
    await client.budgets.put(policy, "busy", "key=k1", { max: 5 });
    const page = await open(context, subjectAddress("busy"));
    const problem = page.locator("dialog .ops-problem");
    await button(page, "Edit key=k1").click();
    await client.budgets.put(policy, "busy", "key=k1", { max: 50 });
    await submit(page, { "Notify at": "80" });
    expect(await awaitText(problem)).toBeMessage("changed meanwhile", /The budget[^.]* 50\./);
    expect(await client.budgets.list(policy, "busy")).toMatchObject([{ max: 50n }]);
    expect(await page.locator("#subject-overview .change-caution").count()).toBe(0);
    await client.subjects.erase("busy", { force: true });
    await (await submit(page)).getByRole("checkbox").waitFor();
    expect(await awaitText(problem)).toBeMessage("subject erased");
    expect(await client.budgets.list(policy, "busy")).toEqual([]);
  });

  it("have pages and a search if there are 5,000", async (context) => {
    const names = Array.from({ length: 5_000 }, (_, at) => `key=k${String(at).padStart(4, "0")}`);
    for (let at = 0; at < names.length; at += 50)
      await Promise.all(
        names.slice(at, at + 50).map((name) => client.budgets.put(policy, "large", name, { max: 10 })),
      );
    const page = await open(context, subjectAddress("large"));
    const shown = page.locator(".budgets tbody th");
    await expectText(shown, names.slice(0, 20));
    await button(page.locator(".budgets"), "Next").click();
    await expectText(shown, names.slice(20, 40));
    await page.getByLabel("Find a budget").fill("key=k4321");
    await change(page, "Edit key=k4321", { Limit: "77" });
    await expectBudgets(page, [["key=k4321", "77", "0", "0", "77", "–", ANY]]);
    await change(page, "Add budget…", { Budget: "project=zoo", Limit: "3" });
    await expectText(shown, ["project=zoo"]);
    await page.getByLabel("Find a budget").fill("");
    await expectText(shown, names.slice(20, 40));
  });

  it("have no buttons for the customer's own read token, and fit a narrow window", async (context) => {
    await createUsage("reader");
    const { token } = await client.createToken("reader", { read: ["spend:reader:"] });
    const page = await open(context, subjectAddress("reader"), token, { scheme: "dark", width: 320 });
    await expectText(page.locator(".budgets tbody th"), [`key=${ODD_SHOWN}`, "project=web"]);
    expect(await page.locator(".budgets button").count()).toBe(0);
    await button(page, "model").click();
    await expectText(page.locator(".subject-label"), ["no model525", "large500"]);
    expect(await violations(page)).toEqual([]);
    expect(await page.evaluate("document.documentElement.scrollWidth - window.innerWidth")).toBe(0);
  });

  it("say in each dialog that credit, a plan or a reset does not help a spent total", async (context) => {
    await client.plans.put("pro", { limits: { [policy]: { max: 500_000 } } });
    await client.budgets.put(policy, "capped", "total", { max: 50 });
    await client.usage.record({ policy, subject: "capped", event: "a", by: 50, labels: NO_LABELS });
    const page = await open(context, subjectAddress("capped"));
    const caution = page.locator("dialog .change-caution");
    await expectText(page.locator(".limits-left"), ["0 left"]);
    await expectText(page.locator("#subject-overview .tag"), ["limited by a budget of 50"]);
    await button(page, "Grant credit…").click();
    expect(await awaitText(caution)).toBeMessage("total budget spent");
    await button(page, "Cancel").click();
    await button(page, "Change plan…").click();
    await page.getByLabel("Plan", { exact: true }).selectOption("pro");
    expect(await awaitText(caution)).toMatch(/refused.*budget/);
    await page.goto(node.url + limitsAddress(policy, "capped"));
    await change(page, "Reset…");
    expect(await awaitText(page.locator("#subject-card p[role=status]"))).toMatch(/budget/);
  });

  it("are named in refusals, notices, the policy and a webhook", async (context) => {
    await createUsage("globex");
    await client.limit({ policy, subject: "globex", labels: { project: null, key: ODD } });
    const page = await open(context, subjectAddress("globex"));
    await expect
      .poll(async () => (await page.locator("td[data-label=Reason]").allTextContents()).sort())
      .toEqual([
        expect.stringContaining(`key=${ODD_SHOWN} had 0 of 250`),
        expect.stringContaining("project=web had 100 of 700"),
      ]);
    await page.getByRole("link", { name: "Subjects" }).click();
    const notices = page.locator("#notices-card tr", { hasText: "globex" });
    await notices.filter({ hasText: "budget project=web reached 50% of 700" }).waitFor();
    await notices.filter({ hasText: `budget key=${ODD_SHOWN} refused` }).waitFor();
    await page.getByRole("link", { name: "Limits" }).click();
    await page.locator("#policies-card td", { hasText: "labels project and key" }).waitFor();
    await page.locator("#refused-card tr", { hasText: /globex.*2 \(2 by budgets\)/ }).waitFor();
    await client.webhooks.add(`${node.url}/no-receiver`, { groupBy: "labels.project" });
    await page.getByRole("link", { name: "Operations" }).click();
    await expectText(page.locator('td[data-label="Parts by"]'), ["labels.project"]);
  });
});

describe("a period with named labels", { timeout: 300_000 }, () => {
  it("is divided by any name, and keeps the values as text on the page and in both CSV files", async (context) => {
    await createUsage("initech");
    const page = await open(context, subjectAddress("initech"));
    const parts = page.locator(".subject-label");
    await expectText(parts, ["web500", "1e3300", "no project225"]);
    await page.getByLabel("Divide by").fill("");
    await expectText(parts, ["other usage800", "plain225"]);
    await page.getByLabel("Divide by").fill("key");
    await expectText(parts, ["007500", `${ODD_SHOWN}300`, "no key225"]);
    const cell = `"'=<b>a,""b""\u202e"`;
    expect(await download(page, page.locator(".subject-parts"))).toEqual([
      "labels.key,used",
      "007,500",
      `${cell},300`,
      ",225",
    ]);
    const lines = await download(page, page.locator("td[data-label=Statement]"));
    expect(lines.map((line) => line.replace(/2030-[^,]*/g, "T"))).toEqual([
      "event,label,by,at,recordedAt,labels.constructor,labels.key,labels.model,labels.project",
      "a,,500,T,T,,007,large,web",
      `b,,300,T,T,x,${cell},,1e3`,
      "c,plain,225,T,T,,,,",
    ]);
    await page.goto(node.url + counterAddress("spend:initech:2030-03"));
    await expectText(page.locator("td[data-label=Labels]"), [
      "",
      `constructor=xkey=${ODD_SHOWN}project=1e3`,
      "key=007model=largeproject=web",
    ]);
    expect(await violations(page)).toEqual([]);
  });

  it("ranks the largest of 2,500 values first, and exports them all", async (context) => {
    const events = Array.from({ length: 2_500 }, (_, at) => ({
      ...{ policy, subject: "keys", event: `e${at}`, by: at === 2_499 ? 7 : 1 },
      labels: { project: `p${String(at).padStart(4, "0")}`, key: null },
    }));
    for (let at = 0; at < events.length; at += 500) await client.usage.record(events.slice(at, at + 500));
    const page = await open(context, subjectAddress("keys"));
    await page.getByText("2,490 more").waitFor();
    expect(await page.locator(".subject-label").first().textContent()).toBe("p24997");
    expect(await download(page, page.locator(".subject-parts"))).toHaveLength(2_501);
    await button(page, "Show more").click();
    await page.getByText("1,499 more").waitFor();
  });
});
