/** The manual at /docs in a real browser, behind a proxy that serves the node under a sub-path. */

import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import type { Browser, Page, Route } from "playwright-core";
import { afterAll, describe, expect, it, onTestFinished, type TestContext } from "vitest";
import { makeBench } from "../api/kits/kit.ts";
import { requires } from "../support/capability.ts";
import { launch } from "../support/chromium.ts";
import { violations } from "./axe.ts";
import { open, type PageOptions, type Watched } from "./browser.ts";

const PREFIX = "/tools/raftally";

let browser: Browser | undefined;
let proxy: Server | undefined;
let root = "";

afterAll(async () => {
  await browser?.close();
  proxy?.close();
});

async function start(context: TestContext): Promise<Browser> {
  if (browser !== undefined) return browser;
  requires(context, "chromium");
  const { api } = makeBench();
  proxy = createServer(async ({ url = "", headers: { accept = "" } }, response) => {
    if (!url.startsWith(PREFIX)) return void response.writeHead(404).end();
    const answer = await api.request(url.slice(PREFIX.length), { headers: { accept } });
    // @hono/node-server replaces the global `Response` once any test file has listened, and its `bytes()` throws.
    const body = Buffer.from(await answer.arrayBuffer());
    response.writeHead(answer.status, Object.fromEntries(answer.headers)).end(body);
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  root = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}${PREFIX}`;
  browser = await launch();
  return browser;
}

async function visit(context: TestContext, path: string, options?: PageOptions): Promise<Watched> {
  const watched = await open(await start(context), root + path, options);
  onTestFinished(() => watched.context.close());
  return watched;
}

/** Copies the first block that has the text, and returns what the clipboard then pastes. */
async function copy(page: Page, text: string): Promise<string> {
  const block = page.locator(".code", { hasText: text }).first();
  await block.getByRole("button").click();
  await block.getByRole("button", { name: "Copied", exact: true }).waitFor();
  await page.evaluate(() => document.body.appendChild(document.createElement("textarea")).focus());
  await page.keyboard.press("ControlOrMeta+V");
  return page.locator("body > textarea").inputValue();
}

/** Replaces the query of the open search, and returns its status line. */
async function search(page: Page, query: string): Promise<string> {
  await page.getByRole("searchbox").fill("");
  await page.locator("dialog p:empty").waitFor({ state: "attached" });
  await page.getByRole("searchbox").fill(query);
  return page.locator("dialog p:not(:empty)").innerText();
}

describe("the manual", { timeout: 120_000 }, () => {
  it.for(["/docs", "/docs/", "/docs/security"])(
    "opens the matching page when the user presses /, types part of an error code and presses Enter, starting at %s",
    async (path, context) => {
      const { page, complaints } = await visit(context, path);
      await page.keyboard.press("/");
      await page.keyboard.type("hold_too_sm");
      await page.locator("dialog li:first-child", { hasText: "HOLD_TOO_SMALL" }).waitFor();
      await page.keyboard.press("ArrowDown");
      await page.keyboard.press("Enter");
      await page.waitForURL(`${root}/docs/errors#hold-too-small`);
      expect(complaints).toEqual([]);
    },
  );

  it.for(["light", "dark"] as const)(
    "finds a search term despite a typo, and shows accessible results on a phone in the %s theme",
    async (scheme, context) => {
      const { page } = await visit(context, "/docs/errors", { width: 320, height: 640, scheme });
      await page.getByRole("button", { name: "Search" }).click();
      await page.getByRole("searchbox").fill("kuberentes");
      await page.locator("dialog mark", { hasText: "Kubernetes" }).first().waitFor();
      expect(await violations(page)).toEqual([]);
      await page.getByRole("searchbox").fill("zzzzqq(((");
      await expect.poll(() => page.locator("dialog li").count()).toBe(0);
      await page.keyboard.press("Escape");
      expect(await page.getByRole("dialog").isVisible()).toBe(false);
    },
  );

  it("ranks a topic's how-to guide first in the search results", async (context) => {
    const { page } = await visit(context, "/docs/errors");
    await page.keyboard.press("/");
    for (const [query, guide] of Object.entries({
      increment: "how-to/count",
      "get count": "how-to/count",
      tier: "how-to/paid-api",
      tiers: "how-to/paid-api",
      prepaid: "how-to/paid-api",
      backfill: "how-to/import-export",
      downgrade: "how-to/subscriptions",
      concurrency: "how-to/concurrency",
      Python: "how-to/python",
      backups: "operations/backups",
      backup: "operations/backups",
    })) {
      await search(page, query);
      const first = await page.locator("dialog li a").first().getAttribute("href");
      expect.soft(first?.split("#")[0], query).toBe(`${root}/docs/${guide}`);
    }
  });

  it.for(["/docs/architecture", "/docs/how-to/per-tenant"])(
    "shows a browser a page with the menu and the search for the unknown path %s",
    async (path, context) => {
      const { page } = await visit(context, path);
      expect([(await page.reload())?.status(), await violations(page)]).toEqual([404, []]);
      const link = page.locator("#manual-menu a", { hasText: "Dashboard" });
      expect(await link.evaluate((one: HTMLAnchorElement) => one.href)).toBe(
        `${root}/docs/getting-started/dashboard`,
      );
      await page.getByRole("button", { name: "Search" }).click();
      await search(page, "prepaid");
      await page.locator("dialog li a").first().click();
      await page.waitForURL(({ href }) => href.startsWith(`${root}/docs/how-to/paid-api`));
      expect((await fetch(root + path)).headers.get("content-type")).toContain("json");
    },
  );

  it("leads a browser from a path with a trailing slash to the page", async (context) => {
    const { page } = await visit(context, "/docs/how-to/rate-limits/?from=chat");
    expect(page.url()).toBe(`${root}/docs/how-to/rate-limits?from=chat`);
    expect((await fetch(`${root}/docs/how-to/rate-limits/`)).status).toBe(404);
  });

  it("leads from an anchor of the API reference's first page to the page that has the route", async (context) => {
    const { page, complaints } = await visit(context, "/docs/reference/api#setCounter");
    await page.waitForURL(`${root}/docs/reference/api-counters#put-v1counterskey`);
    await page.goto(`${root}/docs/reference/api#conventions`);
    expect(await page.locator(".forward a:visible").count()).toBe(0);
    await page.evaluate(() => location.assign("#usagerow"));
    await page.waitForURL(`${root}/docs/reference/api-usage#usagerow`);
    await page.goBack();
    expect([page.url(), complaints]).toEqual([`${root}/docs/reference/api#conventions`, []]);
  });

  it("with JavaScript disabled shows a link to the page that has the route", async (context) => {
    const page = await (await start(context)).newPage({ javaScriptEnabled: false });
    onTestFinished(() => page.close());
    await page.goto(`${root}/docs/reference/api#post-v1batch`);
    await page.locator(".forward a:visible").click();
    await page.waitForURL(`${root}/docs/reference/api-batches#post-v1batch`);
  });

  it("does not fuzzy-match short search words, and labels results that are only fuzzy matches", async (context) => {
    const { page } = await visit(context, "/docs/errors");
    await page.keyboard.press("/");
    for (const query of ["rift", "rifts", "mold"]) {
      await search(page, query);
      expect(await page.locator("dialog li").count(), query).toBe(0);
    }
    const exact = await search(page, "kubernetes");
    const similar = await search(page, "kuberentes");
    expect(await page.locator("dialog li").count()).toBeGreaterThan(0);
    expect(similar.split(":")[0]).not.toBe(exact.split(":")[0]);
  });

  it("opens the first result if the user presses Enter before the index has loaded", async (context) => {
    const { page } = await visit(context, "/docs/errors");
    const requested = Promise.withResolvers<Route>();
    await page.route("**/search.json", requested.resolve);
    await page.keyboard.press("/");
    await page.keyboard.type("backups");
    await page.keyboard.press("Enter");
    await (await requested.promise).continue();
    await page.waitForURL(`${root}/docs/operations/backups`, { timeout: 60_000 });
  });

  it("reports a search index that fails to load, and retries at the next keystroke", async (context) => {
    const { page } = await visit(context, "/docs/errors");
    await page.route("**/search.json", (route) => route.fulfill({ status: 429 }), { times: 1 });
    await page.keyboard.press("Control+k");
    await page.getByRole("status").filter({ hasText: "429" }).waitFor();
    await page.keyboard.type("backup");
    await page.locator("dialog li").first().waitFor();
  });

  it.for([true, false])(
    "behind a proxy puts the proxy's URL into a copied command (clipboard API available: %s)",
    async (isSecure, context) => {
      const { page } = await visit(context, "/docs/reference/api-other");
      if (!isSecure)
        await page.evaluate(
          "Object.defineProperty(window, 'isSecureContext', { value: false }); delete Navigator.prototype.clipboard",
        );
      expect(await copy(page, "/items/acme/count")).toBe(`curl ${root}/items/acme/count`);
    },
  );

  it("copies the commands of a transcript without prompts and output", async (context) => {
    const { page } = await visit(context, "/docs/operations/diagnose");
    const block = page.locator(".code:has(kbd)").first();
    const text = (await block.locator("code").textContent()) ?? "";
    const [first = ""] = text.split("\n");
    const copied = await copy(page, first);
    expect(`$ ${copied}`.split("\n")[0]).toBe(first);
    expect(copied).not.toContain(text.split("\n").at(-1));
  });

  it("shares the chosen theme with the dashboard, and draws diagrams in it", async (context) => {
    const { page, complaints } = await visit(context, "/docs/internals/architecture");
    const ink = (): Promise<string> =>
      page
        .locator(".diagram text")
        .first()
        .evaluate((text) => getComputedStyle(text).fill);
    expect(await ink()).toBe("rgb(23, 24, 28)");
    await page.locator("button.theme").click();
    await page.reload();
    expect(await ink()).toBe("rgb(238, 241, 244)");
    expect(await page.evaluate(() => localStorage.getItem("raftally-theme"))).toBe("dark");
    expect(complaints).toEqual([]);
  });

  it("with JavaScript disabled still shows diagrams, syntax highlighting and the dark theme, and hides all buttons", async (context) => {
    const page = await (await start(context)).newPage({ javaScriptEnabled: false, colorScheme: "dark" });
    onTestFinished(() => page.close());
    await page.goto(`${root}/docs/internals/architecture`);
    expect(await page.locator(".diagram svg").first().isVisible()).toBe(true);
    await page.getByRole("link", { name: "Errors", exact: true }).first().click();
    await page.waitForURL(`${root}/docs/errors`);
    expect(
      await page
        .locator(".str")
        .first()
        .evaluate((token) => getComputedStyle(token).color),
    ).toBe("rgb(79, 211, 170)");
    expect(await page.getByRole("button").count()).toBe(0);
  });
});
