/** The counters view in a real browser, against a real cluster. */

import { readFileSync } from "node:fs";
import type { Page } from "playwright-core";
import { afterAll, afterEach, expect, it } from "vitest";
import type { LocalCluster } from "../../chaos/index.ts";
import { raftally } from "../cli/terminal.ts";
import { until } from "../support/until.ts";
import { violations } from "./axe.ts";
import { awaitText } from "./browser.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const LONG = { timeout: 120_000 };
const POLL = { timeout: 20_000 };
const USERS = Array.from({ length: 120 }, (_, at) => `user:${String(at).padStart(3, "0")}`);
const MARKUP = "<img src=x>/../a+b&c";

async function fill(cluster: LocalCluster): Promise<void> {
  await cluster
    .client()
    .batch([
      ...USERS.map((key, value) => ({ op: "set", key, value }) as const),
      { op: "set", key: "items:acme", value: 1 },
      { op: "set", key: "items\u00a0", value: 2n ** 63n - 1n },
      { op: "set", key: "visits", value: 1, expires: "3h" },
      { op: "set", key: MARKUP, value: -1 },
    ]);
}

async function lists(page: Page, keys: readonly string[]): Promise<void> {
  await expect.poll(() => page.locator("#list-card tbody th").allTextContents(), POLL).toEqual(keys);
}

function press(page: Page, name: string): Promise<void> {
  return page.getByRole("button", { name, exact: true }).click();
}

async function saveCsv(page: Page): Promise<string> {
  const download = page.waitForEvent("download");
  await press(page, "Save as CSV");
  await page.getByRole("status").filter({ hasText: "use raftally backup" }).waitFor();
  return readFileSync(await (await download).path(), "utf8");
}

/** Calls `increment` until `key` leads the busiest keys with a rate. */
async function makeBusy(page: Page, increment: () => Promise<unknown>, key: string): Promise<void> {
  const first = page
    .locator("#busiest-card tbody tr")
    .first()
    .filter({ hasText: key })
    .filter({ hasText: "+" });
  await until(async () => {
    await increment();
    return first.isVisible();
  }, `${key} is the busiest key`);
}

it(
  "the counter list searches, pages, sorts and exports, and keeps its state in the URL",
  LONG,
  async (context) => {
    const cluster = await stage.real(context);
    await fill(cluster);
    const { page, complaints } = await stage.open(`${cluster.home}/counters?search=user:&page=3`);
    await lists(page, USERS.slice(100));
    await page.getByText("120 counters, sum 7,140").waitFor();
    expect(await page.getByRole("button", { name: "Next" }).isDisabled()).toBe(true);
    await press(page, "Previous");
    await lists(page, USERS.slice(50, 100));
    await press(page, "Largest");
    await press(page, "Next");
    await lists(page, USERS.slice(20, 70).reverse());

    const field = page.getByRole("searchbox", { name: "Search counters" });
    await page.keyboard.press("/");
    await page.keyboard.type("*:11[0-1]");
    await lists(page, ["user:111", "user:110"]);
    await field.fill("items");
    await lists(page, ["items<U+00A0>", "items:acme"]);
    expect(await page.locator("#list-card .value").first().textContent()).toBe("9,223,372,036,854,775,807");
    expect(await saveCsv(page)).toBe(
      'key,value,expires,held\n"items\u00a0",9223372036854775807,,0\nitems:acme,1,,0\n',
    );
    await page.goBack();
    await lists(page, USERS.slice(20, 70).reverse());
    expect(await field.inputValue()).toBe("user:");

    await field.fill("acme");
    expect(await awaitText(page.locator("#list-card .list-status", { hasNotText: "…" }))).toBeMessage(
      "no match",
    );
    const create = page.getByRole("link", { name: "Open or create “acme”" });
    expect(await create.getAttribute("href")).toBe("./counters?key=acme");
    await page.getByRole("link", { name: "Match anywhere in the key" }).click();
    await lists(page, ["items:acme"]);

    await field.fill("");
    await press(page, "Tree");
    await press(page, "items:");
    const tree = [MARKUP, "items:", "acme", "items<U+00A0>", "user:", "visits"];
    await lists(page, tree);
    expect(await page.locator("#list-card tr", { hasText: "user:" }).textContent()).toBe(
      "user:120 counters7,140",
    );
    expect(await violations(page)).toEqual([]);
    expect(complaints).toEqual([]);
    await page.getByRole("link", { name: MARKUP }).click();
    expect(new URL(page.url()).searchParams.get("key")).toBe(MARKUP);
    await page.goBack();
    await lists(page, tree);
  },
);

it(
  "the counter list updates values, TTLs and the busiest keys as counters change, and fits a phone's width in the dark theme",
  LONG,
  async (context) => {
    const cluster = await stage.real(context);
    const client = cluster.client();
    await client.batch([{ op: "set", key: "live:a", value: 1, expires: "90m" }]);
    const { page, complaints } = await stage.open(`${cluster.home}/counters?search=live:`, {
      width: 390,
      scheme: "dark",
    });
    await page.locator("#list-card time", { hasText: /^in 1 h \d+ min$/ }).waitFor();
    await page.getByText("No counter is changing.").waitFor();
    await client.increment("live:a", 41);
    await page.locator("#list-card .value", { hasText: /^42$/ }).waitFor();
    await makeBusy(
      page,
      () => client.batch([{ key: "live:a" }, { key: "live:b", by: 5 }, { key: "other", by: 99 }]),
      "live:b",
    );
    await lists(page, ["live:a", "live:b"]);
    expect(await violations(page)).toEqual([]);
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(390);
    await client.set("live:b", 2n ** 63n - 1n);
    await page.locator("#list-card .value", { hasText: "775,807" }).waitFor();
    expect(await page.locator(".list-scroll").evaluate((box) => box.scrollWidth - box.clientWidth)).toBe(0);
    await client.batch([{ op: "set", key: "live:a", value: 1, expires: "1s" }]);
    await lists(page, ["live:b"]);
    expect(complaints).toEqual([]);
  },
);

// This test comes last, because it leaves the cluster requiring tokens.
it(
  "lists only the keys under a token's prefixes, and nothing once the token is revoked",
  LONG,
  async (context) => {
    const cluster = await stage.real(context);
    await fill(cluster);
    const operate = (line: string) =>
      raftally([...line.split(" "), "--url", cluster.home], { RAFTALLY_SECRET: cluster.plan().secret });
    const create = async (line: string): Promise<string> =>
      JSON.parse((await operate(`token create ${line} --json`)).out).token;
    const token = await create("page --may read --prefix items: --prefix user:");
    const writer = cluster.client(0, { token: await create("app --may count") });
    await operate("access require");
    const { page } = await stage.open(`${cluster.home}/counters`);
    await page.getByLabel("Token", { exact: true }).fill(token);
    await page.keyboard.press("Enter");
    await lists(page, ["items:acme", ...USERS.slice(0, 49)]);
    await page.getByText("121 counters, sum 7,141").waitFor();
    expect((await saveCsv(page)).split("\n")).toHaveLength(123);
    await makeBusy(page, () => writer.batch([{ key: "user:007" }, { key: "visits", by: 99 }]), "user:007");
    await page.locator("#busiest-card .tag", { hasText: "sampled" }).waitFor();
    await page.getByRole("searchbox").fill("visits");
    expect(await awaitText(page.locator("#list-card .list-status", { hasNotText: "…" }))).toBeMessage(
      "search not readable",
    );
    expect(await page.getByRole("link", { name: "Open or create" }).count()).toBe(0);
    await page.getByRole("searchbox").fill("*e");
    await lists(page, ["items:acme"]);
    await operate("token revoke page");
    await page.getByLabel("Token", { exact: true }).waitFor();
    expect(await page.content()).not.toContain("items:acme");
  },
);
