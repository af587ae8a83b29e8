/** A counter's own page, against a real cluster. The last tests require access. */

import type { Locator, Page } from "playwright-core";
import { afterAll, afterEach, expect, it } from "vitest";
import type { LocalCluster } from "../../chaos/index.ts";
import type { RaftallyClient, Rights } from "../../src/client/index.ts";
import { counterAddress } from "../../src/dashboard/app/route.ts";
import { operatorToken } from "../../src/node/access/index.ts";
import { violations } from "./axe.ts";
import { awaitText } from "./browser.ts";
import {
  beginChange,
  button,
  copyCode,
  expectMissing,
  expectText,
  runCode,
  signIn,
  type Tool,
} from "./counter-steps.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const LONG = { timeout: 180_000 };

function operator(cluster: LocalCluster): RaftallyClient {
  return cluster.client(0, { token: operatorToken(cluster.plan().secret), timeoutMs: 30_000 });
}

async function confirmAndConflict(dialog: Locator, name: string): Promise<void> {
  await button(dialog, name).click();
  expect(await awaitText(dialog.locator(".change-alert"))).toBeMessage("conflict");
}

/** Changes the view as a link does, without loading the page again. */
async function visit(page: Page, key: string): Promise<void> {
  await page.evaluate((address) => {
    history.pushState(null, "", address);
    dispatchEvent(new PopStateEvent("popstate"));
  }, counterAddress(key));
  await expectText(page.locator("#one-key"), [key]);
}

it(
  "charts a counter's periods, whether the page is opened for the base key or for one period's key",
  LONG,
  async (context) => {
    const cluster = await stage.real(context);
    const client = operator(cluster);
    const anchor = "2020-01-31T09:30:00+01:00";
    const key = "v*[1]";
    await client.batch([
      { key, per: "day", at: "2020-03-01T12:00:00Z", by: 5 },
      { key, per: "day", at: "2020-03-03T12:00:00Z", by: -7 },
      { key, per: "minute", by: 2 },
      { key, per: "month", anchor, zone: "Europe/Berlin", by: 40 },
      { key: `${key}:2020:other`, per: "week" },
    ]);
    const { page, complaints } = await stage.open(cluster.home + counterAddress(key));
    const totals = page.locator("#one-history-card .one-totals dd");
    const unit = page.getByRole("combobox", { name: "Unit" });
    await expectText(unit.locator("option"), ["day", "minute", "month from day 31, 09:30:00"]);
    await button(page, "Show the oldest period").click();
    await expectText(totals, ["-2", "5", "-7"]);
    await page.getByText("Table of the periods").click();
    await page.getByRole("link", { name: "2020-03-03" }).waitFor();
    expect(await violations(page)).toEqual([]);
    await page.getByRole("link", { name: "2020-03-03" }).click();
    await expectText(page.locator(".one-value"), ["-7"]);
    await client.increment(`${key}:2020-03-03`, 10);
    await expectText(page.locator(".one-value"), ["3"]);
    await expectText(totals, ["8", "5", "0"]);
    for (const name of ["ArrowLeft", "ArrowLeft", "Enter"]) await page.getByRole("slider").press(name);
    await expectText(page.locator("#one-key"), [`${key}:2020-03-01`]);
    // The dates start as those of the chart, or as today while the chart loads.
    await expectText(totals, ["8", "5", "0"]);
    await page.getByRole("combobox", { name: "Range" }).selectOption("dates");
    await page.getByLabel("From", { exact: true }).fill("2020-03-02");
    await expectText(totals, ["3", "3", "0"]);
    await page.getByRole("link", { name: key, exact: true }).click();
    await unit.selectOption("month@31T093000");
    await page.getByRole("combobox", { name: "Time zone" }).selectOption("Europe/Berlin");
    await page.reload();
    await expectText(totals, ["40", "40", "0"]);
    expect(page.url()).toContain("per=month&anchor=31T093000&zone=Europe%2FBerlin&last=12");
    expect(complaints.filter((text) => !text.includes("404"))).toEqual([]);
  },
);

it(
  "previews add, set, expire and delete, and asks for confirmation again after a concurrent write",
  LONG,
  async (context) => {
    const cluster = await stage.real(context);
    const client = operator(cluster);
    const { expiresAt } = await client.set("seats", 100, { expires: "30d" });
    const holds = Array.from({ length: 12 }, (_, at) => `order-${at + 10}`);
    await client.batch(holds.map((once) => ({ key: "seats", by: -1, once, hold: "1h" })));
    const { page } = await stage.open(`${cluster.home}/counters?key=seats`, { width: 390, scheme: "dark" });
    await expectText(page.locator(".one-holds tbody th"), holds.slice(0, 10));
    await button(page, "Next").click();
    await expectText(page.locator(".one-holds tbody th"), holds.slice(10));
    expect(await violations(page)).toEqual([]);

    const dialog = await beginChange(page, "Add", "5");
    const values = dialog.locator("tbody tr").first().locator("td");
    await expectText(values, ["88", "93"]);
    await client.increment("seats", 2);
    await button(dialog, "Add").click();
    await expectText(values, ["90", "95"]);
    expect((await client.get("seats"))?.value).toBe(90n);
    expect(await violations(page)).toEqual([]);
    await client.increment("seats", 10);
    await dialog.getByRole("checkbox").check();
    await button(dialog, "Add").click();
    await expectText(page.locator(".one-value"), ["105"]);

    await beginChange(page, "Set", "9007199254740993");
    await dialog.getByLabel("includes").check();
    await dialog.getByText("keeps its 12 holds (-12 in total)").waitFor();
    // The value is the same afterward, so only the revision shows this change.
    await client.batch([{ key: "seats" }, { key: "seats", by: -1 }]);
    await confirmAndConflict(dialog, "Set");
    expect((await client.get("seats"))?.value).toBe(105n);
    await button(dialog, "Set").click();
    await expectText(page.locator(".one-value"), ["9,007,199,254,740,993"]);
    expect(await client.holds("seats")).toMatchObject({ expiresAt, count: 12 });

    await beginChange(page, "Expire", "2090-01-01T01:00:00+01:00");
    await client.increment("seats");
    await confirmAndConflict(dialog, "Change the expiry");
    expect((await client.get("seats"))?.expiresAt).toBe(expiresAt);
    await button(dialog, "Change the expiry").click();
    await page.locator(".one-facts", { hasText: "expires 2090-01-01 00:00:00 UTC" }).waitFor();

    await beginChange(page, "Delete");
    await dialog.getByText("loses its 12 holds").waitFor();
    await client.release("seats", "order-10");
    await button(dialog, "Delete").click();
    await dialog.getByText("loses its 11 holds").waitFor();
    await button(dialog, "Delete").click();
    await expectMissing(page);
    expect(await client.get("seats")).toBeUndefined();
  },
);

it("asks whether a new value includes the counter's holds", LONG, async (context) => {
  const cluster = await stage.real(context);
  const client = operator(cluster);
  await client.set("plums", 10);
  await client.holdCart({ event: "order-1", items: { plums: 4 }, hold: "1h" });
  const { page } = await stage.open(cluster.home + counterAddress("plums"));
  for (const [choice, value] of [
    ["excludes", 16n],
    ["includes", 20n],
  ] as const) {
    const dialog = await beginChange(page, "Set", "20");
    expect(await button(dialog, "Set").isDisabled()).toBe(true);
    await dialog.getByLabel(choice).check();
    await expectText(dialog.locator(".change-new"), [`${value}`]);
    await button(dialog, "Set").click();
    await dialog.waitFor({ state: "detached" });
    expect((await client.get("plums"))?.value).toBe(value);
  }
});

it(
  "adding creates a missing counter, and keeps the TTL and the deduplication IDs of an existing counter",
  LONG,
  async (context) => {
    const cluster = await stage.real(context);
    const client = operator(cluster);
    const { page } = await stage.open(`${cluster.home}/counters?key=new`);
    await button(await beginChange(page, "Add", "5"), "Add").click();
    await expectText(page.locator(".one-value"), ["5"]);
    await client.increment("new", { once: "ann" });
    const { expiresAt } = await client.expire("new", "1h");
    await button(await beginChange(page, "Add", "-2"), "Add").click();
    await expectText(page.locator(".one-value"), ["4"]);
    await client.increment("new", { once: "ann" });
    expect(await client.get("new")).toMatchObject({ value: 4n, expiresAt });
    await client.expire("new", "1s");
    await expectMissing(page);
  },
);

it(
  "a counter's page shows an error and no buttons if the key is empty, two dots, too long or contains a line break",
  LONG,
  async (context) => {
    const cluster = await stage.real(context);
    const { page } = await stage.open(cluster.home + counterAddress("valid"));
    for (const key of ["", "..", "a\nb", "x".repeat(513)]) {
      await page.goto(cluster.home + counterAddress(key));
      await page.locator("#one-summary [role=alert]", { hasText: /key/i }).waitFor();
      expect(await page.locator("#one-summary button, #one-code-card").count()).toBe(0);
      expect(await violations(page)).toEqual([]);
    }
  },
);

it(
  "counts once when the user retries an unconditional add whose responses were lost",
  LONG,
  async (context) => {
    const cluster = await stage.real(context);
    const client = operator(cluster);
    const { page } = await stage.open(`${cluster.home}/counters?key=lost`);
    const dialog = await beginChange(page, "Add", "5");
    await client.increment("lost");
    await button(dialog, "Add").click();
    await dialog.getByRole("checkbox").check();
    await page.route("**/v1/batch", async (route) => {
      await route.fetch();
      await route.abort();
    });
    await button(dialog, "Add").click();
    expect(await awaitText(dialog.locator(".change-alert"))).toBeMessage("outcome unknown");
    await page.unrouteAll({ behavior: "wait" });
    expect((await client.get("lost"))?.value).toBe(6n);
    await button(dialog, "Retry").click();
    expect(await awaitText(page.locator("p.small[role=status]", { hasText: "6" }))).toBeMessage("added", 6);
    expect((await client.get("lost"))?.value).toBe(6n);
  },
);

async function openWithToken(
  cluster: LocalCluster,
  name: string,
  may: Rights,
): Promise<{ page: Page; token: string }> {
  const client = operator(cluster);
  const { token } = await client.createToken(name, may);
  await client.setAccess({});
  const { page } = await stage.open(`${cluster.home}/counters?key=start`);
  await signIn(page, token);
  return { page, token };
}

it("offers only the actions that the token's permissions allow for the key", LONG, async (context) => {
  const cluster = await stage.real(context);
  const client = operator(cluster);
  await client.batch(["a:read", "a:count", "a:increment"].map((key) => ({ key, by: 7 })));
  const may = { read: ["a:"], count: ["a:count"], increment: ["a:increment"] };
  const { page } = await openWithToken(cluster, "limited", may);
  await page.getByText("You do not have the permission to read this counter.").waitFor();
  const actions = page.locator("#one-summary > div > div > button");
  await visit(page, "a:read");
  await expectText(page.locator(".one-value"), ["7"]);
  expect([await actions.count(), await button(page, "Add 1").count()]).toEqual([0, 0]);

  await visit(page, "a:count");
  await expectText(actions, ["Add…"]);
  const dialog = await beginChange(page, "Add", "500");
  await client.increment("a:count", -1);
  await button(dialog, "Add").click();
  expect(await awaitText(dialog.locator("p.small.faint", { hasText: "6" }))).toBeMessage(
    "guarded by value",
    6,
  );
  await button(dialog, "Add").click();
  await expectText(page.locator(".one-value"), ["506"]);

  await visit(page, "a:increment");
  await beginChange(page, "Add", "101");
  await dialog.getByText("You may add only 1 to 100.").waitFor();
  await dialog.getByRole("textbox").fill("100");
  await page.keyboard.press("Enter");
  await expectText(page.locator(".one-value"), ["107"]);

  await client.revokeToken("limited");
  await client.increment("a:increment");
  await expectText(page.locator(".one-value"), []);
});

it(
  "offers code snippets that run for keys with special characters, and never include the token",
  LONG,
  async (context) => {
    const cluster = await stage.real(context, "curl", "redis-tools");
    const { page, token } = await openWithToken(cluster, "coder", { read: [""], count: [""] });
    const run = async (tool: Tool): Promise<string> => {
      const code = await copyCode(page, tool);
      expect(code).not.toContain(token);
      return runCode(tool, code, { token });
    };
    const odd = `-x 'a' "b" $(echo c) \`echo d\` \\n !! ; * {e,f} [1-2] /../%41?g=h#i&j+ <b>é😀`;
    for (const key of [odd, `__db:3:${odd}`]) {
      await visit(page, key);
      await button(page, "Add 1").click();
      for (const tool of ["curl", "TypeScript", "redis-cli"] as const) await run(tool);
      expect((await operator(cluster).get(key))?.value).toBe(3n);
      await button(page, "Read").click();
      expect(JSON.parse(await run("curl"))).toMatchObject({ key, value: 3 });
      expect(await run("redis-cli")).toBe("3\n");
    }
    await operator(cluster).increment(odd, { per: "day", by: 9 });
    await visit(page, odd);
    await button(page, "Read the periods").click();
    expect(JSON.parse(await run("curl"))).toMatchObject({ total: 9 });
    expect(await run("TypeScript")).toMatch(/total: \S*9n/);
  },
);
