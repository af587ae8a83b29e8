/** The limits view, in a browser with real nodes. */

import type { Page } from "playwright-core";
import { afterAll, afterEach, expect, it } from "vitest";
import { RaftallyClient } from "../../src/client/index.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { SECRET, startHiddenNodes } from "../support/one-address.ts";
import { violations } from "./axe.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const WAIT = { timeout: 60_000 };
const MARKUP = "<b>../a:b%\u202e?&#";
const LONG = "long-".repeat(120);

function operator(url: string): RaftallyClient {
  return new RaftallyClient({ urls: [url], token: operatorToken(SECRET), discoverMs: 0, timeoutMs: 60_000 });
}

/** Each call has its own connection, so that the calls reach every front-end thread. */
async function check(url: string, body: object, times = 1): Promise<void> {
  for (let call = 0; call < times; call++) {
    const headers = { "content-type": "application/json", connection: "close" };
    const response = await fetch(`${url}/v1/limit`, { method: "POST", headers, body: JSON.stringify(body) });
    expect(response.status, await response.text()).toBe(200);
  }
}

function readRows(page: Page, card: string): Promise<string[][]> {
  return page
    .locator(`#${card}-card tbody tr`)
    .evaluateAll((rows) =>
      rows.map((row) => [...row.children].map((cell) => cell.textContent?.trim() ?? "")),
    );
}

async function expectUsage(page: Page, text: string): Promise<void> {
  await expect.poll(() => page.locator(".limits-used").allTextContents(), WAIT).toEqual([`${text} used`]);
}

async function confirm(page: Page, action: string): Promise<void> {
  await page.getByRole("dialog").getByRole("button", { name: action }).click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
}

async function lookUp(page: Page, policy: string, subject: string): Promise<void> {
  await page.getByLabel("Policy", { exact: true }).fill(policy);
  await page.getByLabel("Subject", { exact: true }).fill(subject);
  await page.keyboard.press("Enter");
}

async function signIn(url: string, token: string): Promise<Page> {
  const { page } = await stage.open(url);
  await page.getByLabel("Token", { exact: true }).fill(token);
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "Sign out" }).waitFor();
  return page;
}

it("the limits page sums the rate limit refusals of all nodes and threads through one address, and names a node that is down", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const nodes = await startHiddenNodes({ size: 3, advertised: "closed", writes: "forward", threads: 2 });
  const url = nodes[0]?.url ?? "";
  await operator(url).policies.put("api", { max: 0, window: "1h" });
  const { page } = await stage.open(`${url}/limits`);
  for (const node of nodes) await check(node.url, { policy: "api", subject: "acme" }, 10);
  await expect.poll(() => readRows(page, "refused"), WAIT).toEqual([["acme", "api", "30", "0"]]);
  const { refusals } = await operator(url).subjects.refusals("acme");
  expect(refusals.reduce((sum, { calls }) => sum + calls, 0)).toBe(30);
  nodes[2]?.process.child.kill("SIGKILL");
  await page.locator("#policies-card .notice", { hasText: "raftally-2" }).waitFor(WAIT);
  await expect.poll(() => readRows(page, "refused"), WAIT).toEqual([["acme", "api", "20", "0"]]);
});

it("explains how to create a first policy, then lists policies and refused subjects with markup escaped", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const [node] = await startHiddenNodes({ size: 1, advertised: "own", writes: "redirect" });
  const url = node?.url ?? "";
  const { page, complaints } = await stage.open(`${url}/counters`);
  await page.getByRole("link", { name: "Limits" }).waitFor();
  await page.keyboard.press("4");
  await page.locator("#policies-card pre", { hasText: `${url}/v1/policies/api` }).waitFor();
  expect(await page.title()).toBe("Limits · Raftally");
  expect(await violations(page)).toEqual([]);

  const { policies } = operator(url);
  await policies.put("api", { max: 6, window: "1h" });
  await policies.put("trial", { max: 10, window: "1s", algorithm: "bucket", burst: 50, enforce: false });
  await check(url, { policy: "api", subject: MARKUP }, 10);
  await expect
    .poll(() => readRows(page, "policies"), WAIT)
    .toEqual([
      ["api", expect.stringContaining("6 per 1h"), "0", "6", "4", "0"],
      [expect.stringMatching(/^trial ./), expect.stringMatching(/10 per 1s.*50/), "0", "0", "0", "0"],
    ]);
  await check(url, { policy: "api", subject: LONG, cost: 7 }, 2);
  await check(url, { key: "logins:ada", max: 0, window: "1h" });
  await expect
    .poll(() => readRows(page, "refused"), WAIT)
    .toEqual([
      ["<b>../a:b%<U+202E>?&#", "api", "4", "0"],
      [expect.stringMatching(/^long-long-.*…/), "api", "2", "0"],
      ["logins:ada", expect.any(String), "1", "0"],
    ]);
  await page.locator("#refused-card tbody").getByRole("link").click();
  await page.locator("#subject-overview").getByRole("link", { name: "api" }).click();
  await expectUsage(page, "6 of 6");

  for (const options of [{}, { scheme: "dark" }, { width: 320, height: 640 }] as const) {
    const { page: other, context: browser } = await stage.open(page.url(), options);
    await expectUsage(other, "6 of 6");
    await other.locator("#refused-card tbody").waitFor();
    await other.locator("#policies-card tbody").waitFor();
    expect(await violations(other)).toEqual([]);
    expect(await other.evaluate("document.documentElement.scrollWidth - window.innerWidth")).toBe(0);
    await browser.close();
  }
  expect(complaints.filter((text) => /^(?:exception|policy)/.test(text))).toEqual([]);
});

it("the limits page overrides a subject's limit, resets its usage, and offers only the actions that the token allows", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const [node] = await startHiddenNodes({ size: 1, advertised: "own", writes: "redirect" });
  const url = node?.url ?? "";
  const client = operator(url);
  const readOverride = async (): Promise<unknown> =>
    (await client.policies.subject("tokens", "a:b")).override;
  await client.policies.put("api", { max: 100, window: "1h" });
  await client.policies.put("tokens", { max: 1_000, per: "month" });
  await client.policies.override("tokens", "a:b", { zone: "Europe/Berlin", enforce: false });
  await check(url, { policy: "api", subject: LONG, cost: 73 });

  const { page, complaints } = await stage.open(`${url}/limits`);
  await page.locator("#policies-card").getByRole("link", { name: "api" }).click();
  await page.keyboard.press("s");
  await page.keyboard.insertText(LONG);
  await page.keyboard.press("Enter");
  await expectUsage(page, "73 of 100");
  await page.getByRole("button", { name: "Override…", exact: true }).click();
  await page.getByLabel("Limit", { exact: true }).fill("1.5");
  await page.keyboard.press("Enter");
  await page.getByRole("dialog").getByRole("alert").waitFor();
  expect(await violations(page)).toEqual([]);
  await page.getByLabel("Limit", { exact: true }).fill("5,000");
  await confirm(page, "Save");
  await expectUsage(page, "73 of 5,000");
  await page.getByRole("button", { name: "Reset…" }).click();
  await confirm(page, "Reset");
  await expectUsage(page, "0 of 5,000");
  await page.getByRole("button", { name: "Remove override…" }).click();
  await confirm(page, "Remove");
  await expectUsage(page, "0 of 100");
  await lookUp(page, "unknown", "acme");
  await page.locator("#subject-card").getByRole("alert").waitFor();
  await page.goBack();
  await expect.poll(() => page.getByLabel("Policy", { exact: true }).inputValue(), WAIT).toBe("api");
  expect(complaints.filter((text) => /^(?:exception|policy)/.test(text))).toEqual([]);
  await page.close();

  const reader = await client.createToken("reader", { read: ["api:"] });
  const limiter = await client.createToken("limiter", { limit: [""] });
  await client.setAccess({});
  const admin = await signIn(`${url}/operations`, operatorToken(SECRET));
  await admin.getByRole("button", { name: "Create token" }).click();
  await admin.getByLabel("Name").fill("support");
  await admin.getByLabel("Permission 1", { exact: true }).selectOption("customers");
  await admin.getByLabel("Key prefix 1").fill("tokens:a%3Ab:");
  await confirm(admin, "Create");
  const support = await signIn(`${url}/limits`, await admin.getByLabel("Secret of support").inputValue());
  await lookUp(support, "tokens", "a:b");
  await support.getByRole("button", { name: "Override…", exact: true }).click();
  await support.getByLabel("Limit", { exact: true }).fill("7");
  await confirm(support, "Save");
  expect(await readOverride()).toEqual({ max: 7n, zone: "Europe/Berlin", enforce: false });
  expect(await readRows(support, "policies")).toEqual([]);

  const reading = await signIn(`${url}/limits?policy=api&subject=acme`, reader.token);
  await expectUsage(reading, "0 of 100");
  await expect
    .poll(async () => (await readRows(reading, "policies")).map(([name]) => name), WAIT)
    .toEqual(["api"]);
  expect(await reading.locator(".limits-subject button").count()).toBe(0);
  const limiting = await signIn(`${url}/limits`, limiter.token);
  await limiting.locator("#policies-card .list-status").waitFor();
  expect(await limiting.locator("#subject-card").count()).toBe(0);
});

/** `<b>eve` has an override of 0 and a timed block, `bob` and `dan` have a timed block, and `ada` has only used up its limit. */
async function startWithBlocks(): Promise<{ readonly url: string; readonly client: RaftallyClient }> {
  const [node] = await startHiddenNodes({ size: 1, advertised: "own", writes: "redirect" });
  const url = node?.url ?? "";
  const client = operator(url);
  await client.policies.put("login", { max: 1, window: "1h", blockFor: "2h" });
  await client.policies.override("login", "<b>eve", { max: 0, enforce: true });
  for (const subject of ["ada", "<b>eve", "bob", "bob", "dan", "dan"])
    await check(url, { policy: "login", subject });
  return { url, client };
}

async function expectBlocked(page: Page, subjects: readonly string[]): Promise<void> {
  await expect
    .poll(async () => (await readRows(page, "blocked")).map(([name]) => name), WAIT)
    .toEqual(subjects);
}

it("the limits page keeps the list of blocked subjects current, and unblocks them", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const { url, client } = await startWithBlocks();
  const { page } = await stage.open(`${url}/limits`);
  await page.getByRole("button", { name: "List for login" }).click();
  const timed = [expect.stringContaining("exceeded"), expect.stringMatching(/ UTC$/), "Unblock…"];
  await expect
    .poll(() => readRows(page, "blocked"), WAIT)
    .toEqual([
      ["<b>eve", expect.stringContaining("override"), expect.stringContaining("removed"), "Unblock…"],
      ["bob", ...timed],
      ["dan", ...timed],
    ]);
  expect(await violations(page)).toEqual([]);

  await page.getByRole("button", { name: "Unblock dan" }).click();
  await page.getByRole("dialog").getByText(/ UTC/).waitFor();
  await client.subjects.erase("dan", { force: true });
  await check(url, { policy: "login", subject: "ada" });
  await expectBlocked(page, ["<b>eve", "ada", "bob"]);
  await page.getByRole("dialog").getByRole("button", { name: "Unblock", disabled: true }).waitFor();
  await confirm(page, "Cancel");

  for (const subject of ["<b>eve", "bob"]) {
    await page.getByRole("button", { name: `Unblock ${subject}` }).click();
    await page.getByRole("dialog").getByText(/ UTC/).waitFor();
    await page.getByLabel("Reason").fill("ticket 7");
    expect(await violations(page)).toEqual([]);
    await confirm(page, "Unblock");
    const usage = await client.policies.subject("login", subject);
    expect([usage.remaining, usage.blockedUntil]).toEqual([1n, undefined]);
  }
  await expectBlocked(page, ["ada"]);
  const { changes } = await client.changes.page({ limit: 3 });
  expect(changes.map(({ kind, subject, reason }) => `${kind} ${subject}: ${reason}`)).toEqual([
    "reset bob: ticket 7",
    "reset <b>eve: ticket 7",
    "override <b>eve: ticket 7",
  ]);
  expect((await client.policies.subject("login", "<b>eve")).override).toEqual({ enforce: true });
});

it("the limits page reads past empty pages of blocked subjects, and pauses longer after a slow scan", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const { url } = await startWithBlocks();
  const { page } = await stage.open("about:blank");
  await page.clock.install();
  let scans = 0;
  // A scan has 20 empty pages of 250 ms each, so the pause after it lasts at least 100 s.
  await page.route(
    ({ pathname }) => pathname.endsWith("/blocked"),
    async (route) => {
      const position = Number(new URL(route.request().url()).searchParams.get("cursor"));
      if (position === 0) scans++;
      if (position === 20)
        return route.fulfill({ json: { subjects: [{ subject: "zoe", reason: "override" }] } });
      await page.clock.fastForward(250);
      return route.fulfill({ json: { subjects: [], next: `${position + 1}` } });
    },
  );
  await page.goto(`${url}/limits`);
  await page.getByRole("button", { name: "List for login" }).click();
  await expectBlocked(page, ["zoe"]);
  const before = scans;
  // Each jump fires the due timers once, and the pause and the interval are two timers.
  for (let jump = 0; jump < 3; jump++) await page.clock.fastForward(10_000);
  await page.waitForResponse("**/v1/policies");
  expect(scans).toBe(before);
  await page.clock.fastForward(3_600_000);
  await expect.poll(() => scans, WAIT).toBeGreaterThan(before);
});

it("says that an override does not lift a timed block, and tells a block from a used-up limit", {
  timeout: 300_000,
}, async (context) => {
  await stage.begin(context);
  const { url, client } = await startWithBlocks();
  const { page } = await stage.open(`${url}/limits?policy=login&subject=bob`);
  await page.getByRole("button", { name: "Override…", exact: true }).click();
  await page
    .getByRole("dialog")
    .locator(".change-caution", { hasText: /blocked until.*Reset/ })
    .waitFor();
  await page.getByLabel("Limit", { exact: true }).fill("50");
  await confirm(page, "Save");
  await page.locator("#subject-card").getByRole("status").filter({ hasText: "block" }).waitFor();
  expect((await client.policies.subject("login", "bob")).blockedUntil).toBeDefined();

  await client.policies.override("login", "mallory", { max: 0 });
  await page.goto(`${url}/subjects?search=a`);
  const readStatuses = () => page.locator('td[data-label="Status"]').allTextContents();
  await expect.poll(readStatuses, WAIT).toEqual(["login used up", "blocked by login", "blocked by login"]);
  expect(await violations(page)).toEqual([]);
  await page.getByRole("link", { name: "mallory" }).first().click();
  await page.locator("#subject-overview .tag", { hasText: "blocked" }).waitFor();
});
