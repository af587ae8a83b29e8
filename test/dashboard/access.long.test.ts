/** The dashboard of a cluster that requires authentication: the sign-in, and what each token may see. */

import type { Page } from "playwright-core";
import { afterAll, afterEach, expect, it } from "vitest";
import { until } from "../support/until.ts";
import { awaitText, verdict } from "./browser.ts";
import { Stage } from "./stage.ts";

const stage = new Stage();
afterEach(() => stage.closePages());
afterAll(() => stage.close(), 60_000);

const LONG = { timeout: 120_000 };
const GRANTS = {
  "operator-1": { read: [""], write: [""], operate: [""] },
  "shop-1": { read: ["stock:"], count: ["stock:"] },
};

async function signIn(page: Page, token: string): Promise<void> {
  await page.getByLabel("Token", { exact: true }).fill(token);
  await page.keyboard.press("Enter");
}

it(
  "asks for an API token, rejects a wrong token, and keeps a valid token across reloads until sign-out",
  LONG,
  async (context) => {
    const cluster = await stage.recorded(context, 3);
    await cluster.require(GRANTS);
    const { page } = await stage.open(cluster.url);
    const field = page.getByLabel("Token", { exact: true });
    await field.waitFor();
    expect(await field.getAttribute("type")).toBe("password");
    expect(await page.locator("#counter-card").isVisible()).toBe(false);
    await signIn(page, "operator-2");
    expect(await awaitText(page.locator("#access-problem"))).toBeMessage("unknown token");
    expect(await field.getAttribute("aria-invalid")).toBe("true");
    await signIn(page, " operator-1 ");
    await verdict(page, /3 of 3 nodes/);
    expect(await field.isVisible()).toBe(false);
    expect(await page.evaluate(() => document.activeElement?.id)).toBe("main");
    const kept = await page.evaluate(() =>
      JSON.stringify([location.href, document.cookie, { ...localStorage }]),
    );
    expect(kept).not.toContain("operator-1");
    expect(await page.content()).not.toContain("operator-1");
    await page.reload();
    await verdict(page, /3 of 3 nodes/);
    await page.getByRole("button", { name: "Sign out" }).click();
    await field.waitFor();
    expect(await page.locator("#counter-card").isVisible()).toBe(false);
    expect(await page.evaluate(() => sessionStorage.length)).toBe(0);
  },
);

it("discards a saved token that was revoked before the reload", LONG, async (context) => {
  const cluster = await stage.recorded(context, 1);
  await cluster.require(GRANTS);
  const { page } = await stage.open(cluster.url);
  await signIn(page, "operator-1");
  await verdict(page, /1 of 1 node/);
  await page.goto("about:blank");
  await cluster.require({});
  await page.goto(cluster.url);
  expect(await awaitText(page.locator("#access-problem"))).toBeMessage("revoked token");
  expect(await page.evaluate(() => sessionStorage.length)).toBe(0);
});

it("asks for a token again when the token is revoked while the page is open", LONG, async (context) => {
  const cluster = await stage.recorded(context, 3);
  await cluster.require(GRANTS);
  const { page } = await stage.open(cluster.url);
  await signIn(page, "operator-1");
  await verdict(page, /3 of 3 nodes/);
  await cluster.require({});
  // The page's watch may notice the revocation first, which removes the button. The shortcut does not wait for it.
  await page.keyboard.press("i");
  expect(await awaitText(page.locator("#access-problem"))).toBeMessage("revoked token");
  await cluster.require(GRANTS);
  await signIn(page, "operator-1");
  await page.getByRole("button", { name: "Sign out" }).waitFor();
});

async function fill(url: string): Promise<void> {
  for (const key of ["stock:apples", "stock:pears", "visits"]) {
    await fetch(`${url}/v1/counters/${key}/increment`, { method: "POST" });
  }
}

it("lists only the counters under the prefix that the token may read", LONG, async (context) => {
  const cluster = await stage.recorded(context, 1);
  await fill(cluster.url);
  await cluster.require(GRANTS);
  const { page } = await stage.open(cluster.url);
  await signIn(page, "shop-1");
  await verdict(page, /1 of 1 node/);
  await page.getByRole("link", { name: "Counters", exact: true }).click();
  await page.getByRole("link", { name: "stock:apples", exact: true }).waitFor();
  expect(await page.locator("#list-card tbody tr").count()).toBe(2);
});

it("shows only the anonymously readable counters until an operator signs in", LONG, async (context) => {
  const cluster = await stage.recorded(context, 1);
  await fill(cluster.url);
  await cluster.require({ ...GRANTS, "": { read: ["visits"] } });
  const { page } = await stage.open(cluster.url);
  await page.locator("#list-card tbody tr", { hasText: "visits" }).waitFor();
  expect(await page.locator("#nodes-card").isVisible()).toBe(false);
  await signIn(page, "operator-1");
  await page.locator("#list-card tbody tr", { hasText: "stock:apples" }).waitFor();
  await page.getByRole("link", { name: "Cluster", exact: true }).click();
  await verdict(page, /1 of 1 node/);
});

it(
  "shows the chaos panel only to operators, and warns if an exposed cluster needs no token",
  LONG,
  async (context) => {
    const cluster = await stage.recorded(context, 1);
    cluster.set("n1", { status: { anonymousFrom: "network" } });
    await cluster.require(GRANTS);
    const { page } = await stage.open(cluster.url);
    const breaks = page.locator("#chaos-card");
    const note = page.locator("#access").getByRole("note");
    // As a node of a local cluster answers that other machines can reach.
    await page.route("**/v1/control", async (route) => {
      const response = await route.fetch();
      const json = { beyondLoopback: true, local: { url: cluster.url, token: "control" } };
      await route.fulfill(response.ok() ? { response, json } : { response });
    });
    await signIn(page, "shop-1");
    await verdict(page, /1 of 1 node/);
    expect([await breaks.isVisible(), await note.isVisible()]).toEqual([false, false]);
    await page.getByRole("button", { name: "Sign out" }).click();
    await signIn(page, "operator-1");
    await breaks.waitFor();
    expect(await note.isVisible()).toBe(false);
    await cluster.require(undefined);
    // The page asks once who may do what, and a node knows it a moment later.
    await until(async () => (await fetch(`${cluster.url}/v1/counters`)).ok, "access is open");
    await page.reload();
    await note.waitFor();
    expect(await page.getByRole("link", { name: "Require a token" }).getAttribute("href")).toBe(
      "./docs/security",
    );
  },
);
